package cluster

import (
	"crypto/tls"
	"crypto/x509"

	"parley/internal/problem"
	"parley/internal/textfile"
)

// ClientTLS returns the TLS configuration for clients of the edges, or nil if they do not use TLS.
func (c *Cluster) ClientTLS() (*tls.Config, error) {
	if !c.cfg.TLS {
		return nil, nil
	}
	return TrustCA(c.info.CA)
}

// TrustCA returns a client configuration that accepts certificates for localhost from one CA.
func TrustCA(file string) (*tls.Config, error) {
	pem, err := textfile.ReadCredential(file)
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(pem) {
		return nil, problem.Wrap(err, problem.Invalid, "cannot read the CA certificate %s", file)
	}
	return &tls.Config{RootCAs: roots, ServerName: "localhost", MinVersion: tls.VersionTLS13}, nil
}
