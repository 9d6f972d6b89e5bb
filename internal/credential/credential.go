// Package credential loads the passwords, client certificates and CA certificates that drivers use
// to connect to external databases.
package credential

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"os"
	"strings"
	"sync"

	"parley/internal/problem"
)

const (
	// secretBytesMax limits a password or key file. A larger file is probably the wrong one.
	secretBytesMax = 4 << 10
	// pemBytesMax limits a certificate file. A system CA bundle is about 250 KB.
	pemBytesMax = 4 << 20
)

// Secret returns the contents of file without the trailing newline, or "" if no file is given.
// field names the config key in errors.
func Secret(field, file string) (string, error) {
	if file == "" {
		return "", nil
	}
	b, err := read(field, file, secretBytesMax)
	if err != nil {
		return "", err
	}
	s := strings.TrimRight(string(b), "\r\n")
	switch {
	case s == "":
		return "", problem.Field(field, "%s is empty; it must contain only the password", file)
	case strings.ContainsAny(s, "\r\n"):
		return "", problem.Field(field, "%s has more than one line; it must contain only the password", file)
	default:
		return s, nil
	}
}

// Files holds the TLS file paths from the config keys ca_file, cert_file and key_file.
type Files struct {
	CA        string // trusted CAs; empty = the system's
	Cert, Key string // client certificate and key; optional
}

// TLS returns a client config without a server name. The error covers all invalid files. The client
// certificate is reloaded for each connection, so a renewal needs no restart.
func (f Files) TLS() (*tls.Config, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	var errs []error
	if f.CA != "" {
		pool, err := loadCAs(f.CA)
		conf.RootCAs, errs = pool, append(errs, err)
	}
	if f.Cert != "" {
		pair, err := f.loadKeyPair()
		conf.GetClientCertificate, errs = (&certReloader{files: f, last: pair}).get, append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return conf, nil
}

// certReloader reloads a certificate that is renewed externally.
type certReloader struct {
	files Files

	mu   sync.Mutex
	last tls.Certificate
}

// get returns the certificate on disk, or the last valid one while the files are being rewritten.
func (r *certReloader) get(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if pair, err := r.files.loadKeyPair(); err == nil {
		r.last = pair
	}
	now := r.last
	return &now, nil
}

func loadCAs(file string) (*x509.CertPool, error) {
	b, err := read("ca_file", file, pemBytesMax)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(b) {
		return nil, problem.Field("ca_file", "%s contains no PEM certificate", file)
	}
	return pool, nil
}

func (f Files) loadKeyPair() (tls.Certificate, error) {
	cert, err := read("cert_file", f.Cert, pemBytesMax)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := read("key_file", f.Key, pemBytesMax)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return tls.Certificate{}, wrapField(err, "cert_file", "%s and key_file %s are not a matching PEM certificate and key", f.Cert, f.Key)
	}
	return pair, nil
}

func read(field, file string, limit int64) ([]byte, error) {
	in, err := os.Open(file)
	if err != nil {
		return nil, wrapField(err, field, "cannot read %s: %v", file, errors.Unwrap(err))
	}
	defer func() { _ = in.Close() }() // a close error is harmless after reading
	b, err := io.ReadAll(io.LimitReader(in, limit+1))
	if err != nil {
		return nil, wrapField(err, field, "cannot read %s: %v", file, errors.Unwrap(err))
	}
	if int64(len(b)) > limit {
		return nil, problem.Field(field, "%s is larger than %d bytes; check that it is the right file", file, limit)
	}
	return b, nil
}

// wrapField returns a field error with an underlying cause.
func wrapField(cause error, field, format string, args ...any) error {
	e := problem.Field(field, format, args...)
	e.Cause = cause
	return e
}
