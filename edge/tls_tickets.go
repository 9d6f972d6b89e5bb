package edge

import (
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	ticketKeyPeriod = 24 * time.Hour
	// ticketKeyPeriods is the number of past keys that are accepted. crypto/tls refuses a ticket after seven days.
	ticketKeyPeriods = 7
	// maxTicketConfigs limits the certificates for which keys are cached.
	maxTicketConfigs = 16
	// acmeProtocol is that of a CA's TLS-ALPN challenge, which gets a temporary certificate.
	acmeProtocol = "acme-tls/1"
)

// sharedTickets lets a client resume its TLS session at every edge that has the same certificate. Each edge derives the
// day's ticket key from the certificate's private key, so the edges need no other shared secret.
//
// Only TLS 1.3 uses these keys. Its resumption makes a new key exchange, so whoever obtains a ticket key cannot decrypt
// recorded traffic. A TLS 1.2 ticket holds the session's secret, so it keeps the random keys of crypto/tls.
type sharedTickets struct {
	base *tls.Config

	mu      sync.Mutex
	period  int64
	configs map[string]*tls.Config // by leaf certificate; nil if its key cannot be exported
}

// shareTickets changes a complete server configuration to use shared ticket keys.
func shareTickets(c *tls.Config) {
	if c.GetConfigForClient == nil {
		c.GetConfigForClient = (&sharedTickets{base: c.Clone()}).configFor
	}
}

// configFor implements tls.Config.GetConfigForClient. A nil result selects the usual configuration.
func (s *sharedTickets) configFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if !slices.Contains(hello.SupportedVersions, tls.VersionTLS13) || slices.Contains(hello.SupportedProtos, acmeProtocol) {
		return nil, nil
	}
	var cert *tls.Certificate
	if s.base.GetCertificate != nil {
		cert, _ = s.base.GetCertificate(hello) // the handshake repeats the call, and reports its error
	} else if len(s.base.Certificates) == 1 {
		cert = &s.base.Certificates[0]
	}
	if cert == nil || len(cert.Certificate) == 0 {
		return nil, nil
	}
	return s.configOf(cert, time.Now().Unix()/int64(ticketKeyPeriod.Seconds())), nil
}

func (s *sharedTickets) configOf(cert *tls.Certificate, period int64) *tls.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.period != period || len(s.configs) >= maxTicketConfigs {
		s.period, s.configs = period, map[string]*tls.Config{}
	}
	c, known := s.configs[string(cert.Certificate[0])]
	if known {
		return c
	}
	if keys, err := ticketKeys(cert, period); err == nil {
		c = s.base.Clone()
		c.MinVersion = tls.VersionTLS13
		c.SetSessionTicketKeys(keys)
	}
	s.configs[string(cert.Certificate[0])] = c
	return c
}

// ticketKeys returns the key of a period, which encrypts, followed by the others that decrypt. Those include the next
// one, because another edge's clock may be ahead.
func ticketKeys(cert *tls.Certificate, period int64) (keys [][32]byte, _ error) {
	secret, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		return nil, err
	}
	periods := []int64{period, period + 1}
	for age := range int64(ticketKeyPeriods) {
		periods = append(periods, period-1-age)
	}
	for _, p := range periods {
		key, err := hkdf.Key(sha256.New, secret, nil, "parley TLS ticket key "+strconv.FormatInt(p, 10), sha256.Size)
		if err != nil {
			return nil, err
		}
		keys = append(keys, [32]byte(key))
	}
	return keys, nil
}
