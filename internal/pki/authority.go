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

	"parley/internal/problem"
)

// File names in CA and Bundle directories.
const (
	caFile    = "ca.pem"
	caKeyFile = "ca-key.pem"
	certFile  = "cert.pem"
	keyFile   = "key.pem"
)

// Certificate lifetimes. Certificates are backdated by an hour to tolerate clock skew.
const (
	caLifetime   = 10 * 365 * 24 * time.Hour
	leafLifetime = 365 * 24 * time.Hour
	backdate     = time.Hour
)

// Authority is a certificate authority (CA) for development and tests. In production, operators use
// their own CA.
type Authority struct {
	cert *x509.Certificate
	key  crypto.Signer
	pem  []byte
}

// OpenAuthority loads the CA in dir, creating it if necessary.
func OpenAuthority(dir string) (*Authority, error) {
	certPEM, err := os.ReadFile(filepath.Join(dir, caFile))
	if errors.Is(err, fs.ErrNotExist) {
		return makeAuthority(dir)
	}
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot read the CA certificate in %s", dir)
	}
	keyPEM, err := os.ReadFile(filepath.Join(dir, caKeyFile))
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot read the CA key in %s", dir)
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
	return &Authority{cert: cert, key: signer, pem: certPEM}, nil
}

func makeAuthority(dir string) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	t := template(caLifetime)
	t.Subject = pkix.Name{CommonName: "Parley development CA"}
	t.IsCA, t.BasicConstraintsValid = true, true
	t.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return nil, err
	}
	keyPEM, err := encodeKey(key)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	a := &Authority{cert: cert, key: key, pem: encodeCert(der)}
	// Write the key first, because OpenAuthority assumes that the CA exists if its certificate
	// does.
	if err := writeFiles(dir, file{caKeyFile, keyPEM, 0o600}, file{caFile, a.pem, 0o644}); err != nil {
		return nil, err
	}
	return a, nil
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
	uri, err := url.Parse(id.URI())
	if err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "identity %q is not a valid URI", id.URI())
	}
	if _, err := ParseURI(uri.String()); err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	t := template(leafLifetime)
	t.Subject = pkix.Name{CommonName: string(id.Role) + " " + id.Name}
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
	der, err := x509.CreateCertificate(rand.Reader, t, a.cert, key.Public(), a.key)
	if err != nil {
		return nil, err
	}
	keyPEM, err := encodeKey(key)
	if err != nil {
		return nil, err
	}
	return newBundle(a.pem, encodeCert(der), keyPEM)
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
		return problem.Wrap(err, problem.Internal, "cannot create directory %s", dir)
	}
	for _, f := range files {
		if err := os.WriteFile(filepath.Join(dir, f.name), f.data, f.mode); err != nil {
			return problem.Wrap(err, problem.Internal, "cannot write %s in %s", f.name, dir)
		}
	}
	return nil
}
