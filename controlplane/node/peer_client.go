package node

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"
)

// Timeouts of both ends of a connection to the API.
const (
	HeaderTimeout = 5 * time.Second
	PingAfter     = 15 * time.Second
	IdleTimeout   = 2 * time.Minute
)

// newTransport returns the transport for requests to other nodes, or to agents.
func (n *Node) newTransport(trust *tls.Config) *http.Transport {
	ping := PingAfter
	if n.Config.Machine != nil { // commands are often run just after a machine has failed
		ping = machinePingAfter
	}
	return &http.Transport{
		TLSClientConfig: trust, ForceAttemptHTTP2: true,
		DialContext: n.dial, TLSHandshakeTimeout: HeaderTimeout, IdleConnTimeout: IdleTimeout,
		HTTP2: &http.HTTP2Config{SendPingTimeout: ping, PingTimeout: ping}, // detects a leader whose host has failed
	}
}

func (n *Node) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, HeaderTimeout)
	defer cancel()
	return n.Deps.Net.DialContext(ctx, network, addr)
}

// ProbeTimeout limits a request for the status of another node.
const ProbeTimeout = time.Second

// ProbePeer sends a GET request to another node and returns the HTTP status.
func (n *Node) ProbePeer(ctx context.Context, p Peer, path string) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, p.APIURL+path, nil)
	if err != nil {
		return 0, err
	}
	res, err := n.PeerHTTP.RoundTrip(r)
	if err != nil {
		return 0, err
	}
	_ = res.Body.Close() // only the status is needed
	return res.StatusCode, nil
}
