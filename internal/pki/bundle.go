package pki

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"parley/internal/problem"
)

// Bundle is what a process shows and trusts: its certificate with its key, and
// the authority's certificate. The TLS configs that it gives have what it holds at the
// time of each handshake, so that Renew changes nothing for connections that are open.
type Bundle struct {
	dir     string // it was loaded from; "" = it was issued here
	current atomic.Pointer[keyMaterial]
}

// keyMaterial are what a Bundle holds at a time; they are not changed.
type keyMaterial struct {
	identity      Identity
	ca, cert, key []byte // PEM
	pool          *x509.CertPool
	keyPair       tls.Certificate
}

func newBundle(ca, cert, key []byte) (*Bundle, error) {
	p, err := newKeyMaterial(ca, cert, key)
	if err != nil {
		return nil, err
	}
	b := &Bundle{}
	b.current.Store(p)
	return b, nil
}

func newKeyMaterial(ca, cert, key []byte) (*keyMaterial, error) {
	p := &keyMaterial{ca: ca, cert: cert, key: key, pool: x509.NewCertPool()}
	if !p.pool.AppendCertsFromPEM(ca) {
		return nil, problem.New(problem.Invalid, "%s holds no certificate", caFile)
	}
	var err error
	if p.keyPair, err = tls.X509KeyPair(cert, key); err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "%s and %s are no pair", certFile, keyFile)
	}
	if p.identity, err = identityOf(p.keyPair.Leaf); err != nil {
		return nil, err
	}
	return p, nil
}

// LoadBundle reads what Write has written.
func LoadBundle(dir string) (*Bundle, error) {
	p, err := loadKeyMaterial(dir)
	if err != nil {
		return nil, err
	}
	b := &Bundle{dir: dir}
	b.current.Store(p)
	return b, nil
}

func loadKeyMaterial(dir string) (*keyMaterial, error) {
	var parts [3][]byte
	for i, name := range []string{caFile, certFile, keyFile} {
		var err error
		if parts[i], err = os.ReadFile(filepath.Join(dir, name)); err != nil {
			return nil, problem.Wrap(err, problem.Invalid, "%s can't be read: give the directory of this role's certificate", filepath.Join(dir, name))
		}
	}
	return newKeyMaterial(parts[0], parts[1], parts[2])
}

// Renew reads the files again and reports whether they were new. What is broken, half written or
// somebody else's is refused, and changes nothing.
func (b *Bundle) Renew() (renewed bool, err error) {
	if b.dir == "" {
		return false, nil
	}
	p, err := loadKeyMaterial(b.dir)
	if err != nil {
		return false, err
	}
	was := b.current.Load()
	if bytes.Equal(p.ca, was.ca) && bytes.Equal(p.cert, was.cert) && bytes.Equal(p.key, was.key) {
		return false, nil
	}
	if p.identity != was.identity {
		return false, problem.New(problem.Conflict, "the certificate in %s is that of %s, and not of %s", b.dir, p.identity.URI(), was.identity.URI())
	}
	b.current.Store(p)
	return true, nil
}

// Write stores the bundle as ca.pem, cert.pem and key.pem (mode 0600).
func (b *Bundle) Write(dir string) error {
	p := b.current.Load()
	return writeFiles(dir, file{caFile, p.ca, 0o644}, file{certFile, p.cert, 0o644}, file{keyFile, p.key, 0o600})
}

// Identity is who the certificate says its holder is.
func (b *Bundle) Identity() Identity { return b.current.Load().identity }

// Ends is until when the certificate is good, and until when those are that vouch for it; zero if
// it is not from our authority.
func (b *Bundle) Ends() (own, issuer time.Time) {
	p := b.current.Load()
	leaf, intermediates := p.keyPair.Leaf, x509.NewCertPool()
	for _, der := range p.keyPair.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			intermediates.AddCert(c)
		}
	}
	chains, err := leaf.Verify(x509.VerifyOptions{
		Roots: p.pool, Intermediates: intermediates, CurrentTime: leaf.NotBefore, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	if err != nil {
		return leaf.NotAfter, issuer
	}
	for _, chain := range chains {
		first := chain[len(chain)-1].NotAfter
		for _, c := range chain[1:] {
			if c.NotAfter.Before(first) {
				first = c.NotAfter
			}
		}
		if first.After(issuer) {
			issuer = first
		}
	}
	return leaf.NotAfter, issuer
}

// CAPool holds the authority's certificate.
func (b *Bundle) CAPool() *x509.CertPool { return b.current.Load().pool }

// CAPEM is the authority's certificate, for those who have to trust it.
func (b *Bundle) CAPEM() []byte { return slices.Clone(b.current.Load().ca) }

// getCertificate is the certificate for a handshake with somebody who came to us.
func (b *Bundle) getCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return &b.current.Load().keyPair, nil
}

// Server is mutual TLS 1.3 that lets in only the roles named.
func (b *Bundle) Server(accept ...Role) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, GetCertificate: b.getCertificate,
		ClientAuth: tls.RequireAnyClientCert, // VerifyConnection checks it, with the authority of now
		VerifyConnection: func(cs tls.ConnectionState) error {
			if err := b.verifyChain(cs, x509.ExtKeyUsageClientAuth); err != nil {
				return err
			}
			return requireRole(cs, accept)
		},
	}
}

// Public is TLS for those who have no certificate of ours: people's clients.
func (b *Bundle) Public() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: b.getCertificate}
}

// Open is Public, and takes certificates of ours: who shows another is refused.
func (b *Bundle) Open() *tls.Config {
	c := b.Public()
	c.ClientAuth = tls.RequestClientCert
	c.VerifyConnection = func(cs tls.ConnectionState) error {
		if len(cs.PeerCertificates) == 0 {
			return nil
		}
		return b.verifyChain(cs, x509.ExtKeyUsageClientAuth)
	}
	return c
}

// Client is mutual TLS 1.3 towards the roles named. The peer is known by its
// identity, not by its host name, so that it may be reached at any address.
func (b *Bundle) Client(want ...Role) *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return b.getCertificate(nil) },
		InsecureSkipVerify:   true, //nolint:gosec // VerifyConnection checks chain and identity; only the host name is not
		VerifyConnection: func(cs tls.ConnectionState) error {
			if err := b.verifyChain(cs, x509.ExtKeyUsageServerAuth); err != nil {
				return err
			}
			return requireRole(cs, want)
		},
	}
}

func (b *Bundle) verifyChain(cs tls.ConnectionState, usage x509.ExtKeyUsage) error {
	if len(cs.PeerCertificates) == 0 {
		return problem.New(problem.Unauthentic, "the peer showed no certificate")
	}
	intermediates := x509.NewCertPool()
	for _, c := range cs.PeerCertificates[1:] {
		intermediates.AddCert(c)
	}
	_, err := cs.PeerCertificates[0].Verify(x509.VerifyOptions{
		Roots: b.CAPool(), Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{usage},
	})
	if err != nil {
		return problem.Wrap(err, problem.Unauthentic, "the peer's certificate is not from our authority")
	}
	return nil
}

func requireRole(cs tls.ConnectionState, want []Role) error {
	id, err := PeerIdentity(cs)
	if err != nil {
		return err
	}
	if !slices.Contains(want, id.Role) {
		return problem.New(problem.Denied, "the peer is a %s; expected %v", id.Role, want)
	}
	return nil
}
