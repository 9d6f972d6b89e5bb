package pki

import (
	"crypto/tls"
	"path/filepath"
	"sync/atomic"
	"time"

	"parley/internal/problem"
)

// Shown is a public-facing server certificate and key, issued by an external CA and presented to
// end-user clients.
type Shown struct {
	dir     string
	current atomic.Pointer[tls.Certificate]
}

// LoadShown reads cert.pem and key.pem in a directory.
func LoadShown(dir string) (*Shown, error) {
	s := &Shown{dir: dir}
	_, err := s.Renew()
	return s, err
}

// Renew reloads the files and reports whether they changed. If they are invalid or partially
// written, it returns an error and keeps the current certificate.
func (s *Shown) Renew() (renewed bool, err error) {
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
func (s *Shown) Ends() time.Time { return s.current.Load().Leaf.NotAfter }

// Public returns a server config that presents the current certificate.
func (s *Shown) Public() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.current.Load(), nil }}
}
