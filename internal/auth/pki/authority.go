package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io/fs"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"parley/internal/disk"
	"parley/internal/problem"
	"parley/internal/textfile"
)

// File names in CA and Bundle directories.
const (
	caFile    = "ca.pem"
	caKeyFile = "ca-key.pem"
	chainFile = "chain.pem"
	certFile  = "cert.pem"
	keyFile   = "key.pem"
)

const caName = "Parley internal CA"

// Certificate lifetimes. Certificates are backdated by an hour to tolerate clock skew.
const (
	caLifetime = 10 * 365 * 24 * time.Hour
	backdate   = time.Hour
)

// DefaultLifetime is the lifetime of a role's certificate.
const DefaultLifetime = 365 * 24 * time.Hour

// Authority is a certificate authority (CA) whose key is in a directory.
type Authority struct {
	cert  *x509.Certificate
	key   crypto.Signer
	pem   []byte
	chain []byte // see AuthorityFiles
}

// OpenAuthority loads the CA in dir, creating it if necessary.
func OpenAuthority(dir string) (*Authority, error) {
	certPEM, err := textfile.ReadCredential(filepath.Join(dir, caFile))
	if errors.Is(err, fs.ErrNotExist) {
		return makeAuthority(dir)
	}
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot read the CA certificate in %s: %v", dir, err)
	}
	keyPEM, err := textfile.ReadCredential(filepath.Join(dir, caKeyFile))
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot read the CA key in %s: %v", dir, err)
	}
	cert, err := parseCert(certPEM)
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "%s in %s is not a valid certificate", caFile, dir)
	}
	block, _ := pem.Decode(keyPEM)
	if block == nil {
		return nil, problem.New(problem.Internal, "%s in %s is not a valid private key", caKeyFile, dir)
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "%s in %s is not a valid private key", caKeyFile, dir)
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, problem.New(problem.Internal, "%s in %s is not a signing key", caKeyFile, dir)
	}
	chain, err := os.ReadFile(filepath.Join(dir, chainFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, readError(filepath.Join(dir, chainFile), err)
	}
	return &Authority{cert: cert, key: signer, pem: certPEM, chain: chain}, nil
}

func makeAuthority(dir string) (*Authority, error) {
	a, err := newAuthority(caName)
	if err != nil {
		return nil, err
	}
	files, err := a.Files()
	if err != nil {
		return nil, err
	}
	return a, files.Write(dir)
}

func newAuthority(name string) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	t := template(caLifetime)
	t.Subject = pkix.Name{CommonName: name}
	t.IsCA, t.BasicConstraintsValid = true, true
	t.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	return selfSign(t, key)
}

func selfSign(t *x509.Certificate, key crypto.Signer) (*Authority, error) {
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return &Authority{cert: cert, key: key, pem: encodeCert(der)}, nil
}

// OpenRenewedAuthority is like OpenAuthority, but extends a CA certificate that has less than five
// years left. The key and name stay the same, so the old and the new CA certificate verify the same
// certificates.
func OpenRenewedAuthority(dir string) (*Authority, error) {
	a, err := OpenAuthority(dir)
	if err != nil || time.Until(a.cert.NotAfter) > caLifetime/2 {
		return a, err
	}
	t, fresh := *a.cert, template(caLifetime)
	t.SerialNumber, t.NotAfter = fresh.SerialNumber, fresh.NotAfter
	renewed, err := selfSign(&t, a.key)
	if err != nil {
		return nil, err
	}
	renewed.chain = a.chain
	return renewed, writeFiles(dir, file{caFile, renewed.pem, 0o644})
}

// CAPool returns a pool that contains the CA certificate.
func (a *Authority) CAPool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	return pool
}

// Issue issues a client and server certificate for a role, valid for one year. hosts lists its DNS
// names and IP addresses. Roles verify each other by identity, so only servers that browsers
// connect to need hosts.
func (a *Authority) Issue(id Identity, hosts []string) (*Bundle, error) {
	return a.IssueFor(id, hosts, DefaultLifetime)
}

// IssueFor is like Issue, with the given lifetime.
func (a *Authority) IssueFor(id Identity, hosts []string, lifetime time.Duration) (*Bundle, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	cert, err := a.certify(id, hosts, key.Public(), lifetime)
	if err != nil {
		return nil, err
	}
	keyPEM, err := encodeKey(key)
	if err != nil {
		return nil, err
	}
	return newBundle(a.pem, cert, keyPEM)
}

// certify returns a role's certificate for a key, in PEM format.
func (a *Authority) certify(id Identity, hosts []string, key crypto.PublicKey, lifetime time.Duration) ([]byte, error) {
	uri, err := url.Parse(id.URI())
	if err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "identity %q is not a valid URI", id.URI())
	}
	if _, err := ParseURI(uri.String()); err != nil {
		return nil, err
	}
	t := template(lifetime)
	issued := issuedPrefix + time.Now().UTC().Format(time.RFC3339Nano)
	t.Subject = pkix.Name{CommonName: string(id.Role) + " " + id.Name, OrganizationalUnit: []string{issued}}
	t.URIs = []*url.URL{uri}
	t.KeyUsage = x509.KeyUsageDigitalSignature
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, t, a.cert, key, a.key)
	if err != nil {
		return nil, err
	}
	return append(encodeCert(der), a.chain...), nil
}

// Extend reissues b's certificate with a new lifetime and the same key. Writing the result over b's
// files is safe while a process reads them, because the key matches both certificates.
func (a *Authority) Extend(b *Bundle, lifetime time.Duration) (*Bundle, error) {
	old := b.current.Load()
	t, fresh := *old.keyPair.Leaf, template(lifetime)
	t.SerialNumber, t.NotBefore, t.NotAfter = fresh.SerialNumber, fresh.NotBefore, fresh.NotAfter
	der, err := x509.CreateCertificate(rand.Reader, &t, a.cert, t.PublicKey, a.key)
	if err != nil {
		return nil, err
	}
	return newBundle(a.pem, append(encodeCert(der), a.chain...), old.key)
}

func template(lifetime time.Duration) *x509.Certificate {
	now := time.Now()
	serial := make([]byte, 16)
	_, _ = rand.Read(serial) // crypto/rand's Read never fails
	return &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial),
		NotBefore:    now.Add(-backdate), NotAfter: now.Add(lifetime),
	}
}

func parseCert(b []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(b)
	if block == nil {
		return nil, errors.New("no PEM block found")
	}
	return x509.ParseCertificate(block.Bytes)
}

func encodeCert(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func encodeKey(key crypto.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

type file struct {
	name string
	data []byte
	mode fs.FileMode
}

func writeFiles(dir string, files ...file) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return problem.Wrap(err, problem.Internal, "cannot create directory %s: %v", dir, err)
	}
	for _, f := range files {
		if err := disk.Replace(filepath.Join(dir, f.name), f.data, f.mode); err != nil {
			return problem.Wrap(err, problem.Internal, "cannot write %s in %s: %v", f.name, dir, err)
		}
	}
	return nil
}
