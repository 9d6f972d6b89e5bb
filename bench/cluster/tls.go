package cluster

import (
	"crypto/tls"

	"parley/bench/internal/launch"
)

// ClientTLS returns the TLS configuration for clients of the edges, or nil if they do not use TLS.
func (c *Cluster) ClientTLS() (*tls.Config, error) {
	if !c.cfg.TLS {
		return nil, nil
	}
	return TrustCA(c.info.CA)
}

// TrustCA returns a client configuration that accepts certificates for localhost from one CA.
func TrustCA(file string) (*tls.Config, error) { return launch.TrustCA(file) }
