package node

import (
	"crypto/tls"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"parley/controlplane/state"
	"parley/internal/problem"
)

// Nodes check each other's cluster in the TLS handshake of a Raft connection, through ALPN. The
// dialer offers its identity and the refusals below as protocols, and the listener selects a refusal
// or nothing.
const (
	protoCluster       = "parley-cluster/" // followed by ID/LogID
	protoURL           = "parley-url/"     // followed by the dialer's API URL
	protoRefuseForeign = "parley-refused/foreign"
	protoRefuseEmpty   = "parley-refused/empty"
	protoBytesMax      = 255 // TLS limit
)

// offer returns the protocols with which a node dials.
func offer(c state.Cluster, apiURL string) []string {
	protos := []string{protoRefuseForeign, protoRefuseEmpty, protoCluster + c.ID + "/" + c.LogID}
	if url := protoURL + apiURL; len(url) <= protoBytesMax {
		protos = append(protos, url)
	}
	return protos
}

// caller describes the dialer of an inbound connection. Its apiURL is empty if that is too long for ALPN.
type caller struct {
	cluster state.Cluster
	apiURL  string
}

func parseOffer(protos []string) (c caller) {
	for _, p := range protos {
		if ids, ok := strings.CutPrefix(p, protoCluster); ok {
			c.cluster.ID, c.cluster.LogID, _ = strings.Cut(ids, "/")
		}
		if url, ok := strings.CutPrefix(p, protoURL); ok {
			c.apiURL = url
		}
	}
	return c
}

// serverConfig returns the TLS config for the inbound connection c, and records on c the dialer and
// the reason to refuse it, if any.
func (s *streamLayer) serverConfig(c *inboundConn) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		cfg := s.server.Clone()
		c.from = parseOffer(hello.SupportedProtos)
		switch r, p := s.local.get(); {
		case p == phaseEmpty:
			cfg.NextProtos, c.refusal = []string{protoRefuseEmpty}, io.EOF // Raft does not log EOF
		case IsForeign(r.Cluster, c.from.cluster):
			cfg.NextProtos = []string{protoRefuseForeign}
			c.refusal = errors.New("refused a Raft connection: the node at " + c.from.apiURL + " " + describeForeign(r.Cluster, c.from.cluster))
		}
		return cfg, nil
	}}
}

// checkRefusal returns an error if the node at addr refused an outbound connection.
func checkRefusal(conn *tls.Conn, addr string, ours state.Cluster) error {
	switch conn.ConnectionState().NegotiatedProtocol {
	case protoRefuseForeign:
		return problem.New(problem.Conflict, "the node at %s refused the connection because its data is not from this Raft log of cluster %s; to make it join, move its data directory aside", addr, ours.ID)
	case protoRefuseEmpty:
		return problem.New(problem.Unavailable, "the node at %s has no data and has not been admitted yet", addr)
	default:
		return nil
	}
}

// recordCaller remembers an authenticated node that dialed this one while it was empty. Such a node
// has data, so this one must not bootstrap a cluster, even if its peers list omits that node.
func (s *streamLayer) recordCaller(c caller) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case c.apiURL == "":
		s.lastCallWithoutURL = time.Now()
	case !slices.Contains(s.callers, c.apiURL) && len(s.callers) < maxMembers:
		s.callers = append(s.callers, c.apiURL)
	}
}

// callerURLs returns the API URLs that recordCaller has seen.
func (s *streamLayer) callerURLs() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.callers)
}

// calledWithoutURL reports whether recordCaller has seen a node without an API URL within d.
func (s *streamLayer) calledWithoutURL(d time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.lastCallWithoutURL) < d
}
