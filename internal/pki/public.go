package pki

import (
	"crypto/tls"
	"path/filepath"
	"sync/atomic"
	"time"

	"parley/internal/problem"
)

// Shown is a certificate of others' authorities that people's clients see, with its key.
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

// Renew reads the files again and reports whether they were new. What is broken or half written is
// refused, and changes nothing.
func (s *Shown) Renew() (renewed bool, err error) {
	cert, err := tls.LoadX509KeyPair(filepath.Join(s.dir, certFile), filepath.Join(s.dir, keyFile))
	if err != nil {
		return false, problem.Wrap(err, problem.Invalid, "no certificate can be read from %s", s.dir)
	}
	was := s.current.Load()
	if was != nil && was.Leaf.Equal(cert.Leaf) && len(was.Certificate) == len(cert.Certificate) {
		return false, nil
	}
	s.current.Store(&cert)
	return was != nil, nil
}

// Ends is until when it is good.
func (s *Shown) Ends() time.Time { return s.current.Load().Leaf.NotAfter }

// Public is TLS with it.
func (s *Shown) Public() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.current.Load(), nil }}
}
