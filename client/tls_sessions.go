package client

import (
	"crypto/tls"
	"sync/atomic"
)

// withSessionCache returns a copy of cfg that resumes TLS sessions, unless cfg has a cache of its own.
func withSessionCache(cfg *tls.Config) *tls.Config {
	if cfg = cfg.Clone(); cfg == nil {
		cfg = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if cfg.ClientSessionCache == nil {
		cfg.ClientSessionCache = &sessionCache{byHost: tls.NewLRUClientSessionCache(maxEndpoints)}
	}
	return cfg
}

// sessionCache offers the latest session to a host that has none, because machines with the same certificate accept each
// other's. crypto/tls uses a session only if its certificate is valid for the host.
type sessionCache struct {
	byHost tls.ClientSessionCache
	latest atomic.Pointer[tls.ClientSessionState]
}

// Get implements tls.ClientSessionCache.
func (c *sessionCache) Get(host string) (*tls.ClientSessionState, bool) {
	if s, ok := c.byHost.Get(host); ok && s != nil {
		return s, true
	}
	s := c.latest.Load()
	return s, s != nil
}

// Put implements tls.ClientSessionCache. s is nil after a session has failed.
func (c *sessionCache) Put(host string, s *tls.ClientSessionState) {
	c.byHost.Put(host, s)
	c.latest.Store(s)
}
