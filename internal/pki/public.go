package pki

import (
	"crypto/tls"
	"path/filepath"
	"sync/atomic"
	"time"

	"parley/internal/problem"
)

// PublicCert is a public-facing server certificate and key, issued by an external CA and presented to
// end-user clients.
type PublicCert struct {
	dir     string
	current atomic.Pointer[tls.Certificate]
}

// LoadPublicCert reads cert.pem and key.pem in a directory.
func LoadPublicCert(dir string) (*PublicCert, error) {
	s := &PublicCert{dir: dir}
	_, err := s.Renew()
	return s, err
}

// Renew reloads the files and reports whether they changed. If they are invalid or partially
// written, it returns an error and keeps the current certificate.
func (s *PublicCert) Renew() (renewed bool, err error) {
	cert, err := tls.LoadX509KeyPair(filepath.Join(s.dir, certFile), filepath.Join(s.dir, keyFile))
	if err != nil {
		return false, problem.Wrap(err, problem.Invalid, "cannot load a certificate from %s", s.dir)
	}
	was := s.current.Load()
	if was != nil && was.Leaf.Equal(cert.Leaf) && len(was.Certificate) == len(cert.Certificate) {
		return false, nil
	}
	s.current.Store(&cert)
	return was != nil, nil
}

// Ends returns the certificate's expiry time.
func (s *PublicCert) Ends() time.Time { return s.current.Load().Leaf.NotAfter }

// Public returns a server config that presents the current certificate.
func (s *PublicCert) Public() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.current.Load(), nil }}
}
