package operator

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
)

// Config holds the control plane's addresses and the caller's credentials.
type Config struct {
	URLs  []string // https://host:port of each control node
	Token string
	TLS   *tls.Config // nil trusts the system's CAs
	// Dial opens connections; nil uses a net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Timeouts for a unary RPC and for connecting to one node.
const (
	callTimeout = 30 * time.Second
	dialTimeout = 5 * time.Second
)

// New returns a client that fails over between the control nodes. It connects on the first call.
//
//nolint:ireturn // the generated client is an interface
func New(c Config, o ...connect.ClientOption) (controlv1connect.ControlServiceClient, error) {
	return NewService(c, controlv1connect.NewControlServiceClient, o...)
}

// Constructor is the generated function that returns a service's client.
type Constructor[T any] = func(connect.HTTPClient, string, ...connect.ClientOption) T

// NewService is like New for any service of the control plane.
func NewService[T any](c Config, newClient Constructor[T], o ...connect.ClientOption) (none T, _ error) {
	if len(c.URLs) == 0 {
		return none, problem.Field("control", "no control plane URL is configured")
	}
	for _, u := range c.URLs {
		if !strings.HasPrefix(u, "https://") { // never send a token in plaintext
			return none, problem.Field("control", "%q must be https://host:port", u)
		}
	}
	if c.Token == "" {
		return none, problem.Field("token", "no operator token is configured")
	}
	if c.Dial == nil {
		c.Dial = (&net.Dialer{Timeout: dialTimeout}).DialContext
	}
	web := &http.Client{Transport: &failover{
		urls: c.URLs, next: &http.Transport{
			TLSClientConfig: c.TLS, ForceAttemptHTTP2: true,
			// An unreachable node must not use up the time needed to try the next one.
			DialContext: c.Dial, TLSHandshakeTimeout: dialTimeout,
		},
	}}
	return newClient(web, "https://control.invalid", append(o, connect.WithInterceptors(authInterceptor{c.Token}))...), nil
}

// failover sends a request to the first node that is reachable and accepts it. Mutations are not
// retried after a broken connection, because they may have been applied. Later requests start after a node
// that did not respond, so that one hung node cannot block a long-running client.
type failover struct {
	urls  []string
	next  http.RoundTripper
	first atomic.Int64 // index into urls
}

// RoundTrip implements http.RoundTripper.
func (f *failover) RoundTrip(r *http.Request) (*http.Response, error) {
	var sent []byte
	stream := r.Body != nil && r.GetBody == nil // a streamed body cannot be replayed
	if r.Body != nil && !stream {
		var err error
		if sent, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
		_ = r.Body.Close() // fully read
	}
	var last error
	first := int(f.first.Load())
	for i := range f.urls {
		at := (first + i) % len(f.urls)
		res, err := f.next.RoundTrip(addressTo(f.urls[at], r, sent))
		if err == nil && (!isUnavailable(res) || stream || i == len(f.urls)-1) {
			return res, nil
		}
		if err == nil { // another node may know the leader or have a working disk
			_ = res.Body.Close() // discard the response
			continue
		}
		last = err
		f.first.CompareAndSwap(int64(at), int64((at+1)%len(f.urls)))
		if r.Context().Err() != nil && canRetry(r, err) { // the other nodes have not failed
			break
		}
		if stream || !canRetry(r, err) {
			last = fmt.Errorf("connection lost before the response arrived; the change may have been applied, so check before retrying (%w)", err)
			break
		}
	}
	return nil, last
}

// addressTo returns a copy of r for one node. body is r's body, unless that is streamed.
func addressTo(url string, r *http.Request, body []byte) *http.Request {
	req := r.Clone(r.Context())
	scheme, host, _ := strings.Cut(strings.TrimSuffix(url, "/"), "://") // validated by New
	req.URL.Scheme, req.URL.Host, req.Host = scheme, host, host
	if r.Body != nil && r.GetBody != nil { // use a new reader: after an early response, the previous one may still be in use
		req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
		req.Body, _ = req.GetBody()
	}
	return req
}

// isUnavailable reports whether the node rejected the request as unavailable, without applying it.
func isUnavailable(r *http.Response) bool {
	return r.StatusCode == http.StatusServiceUnavailable && problem.Kind(r.Header.Get(HeaderKind)) == problem.Unavailable
}

func canRetry(r *http.Request, err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return true // nothing was sent
	}
	name := path.Base(r.URL.Path)
	return strings.HasPrefix(name, "Get") || strings.HasPrefix(name, "List") || strings.HasPrefix(name, "Explain")
}

// authInterceptor adds the operator token to every RPC and a timeout to unary RPCs.
type authInterceptor struct{ token string }

// WrapUnary implements connect.Interceptor.
func (a authInterceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		r.Header().Set("Authorization", "Bearer "+a.token)
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return next(ctx, r)
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (a authInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, s connect.Spec) connect.StreamingClientConn {
		c := next(ctx, s)
		c.RequestHeader().Set("Authorization", "Bearer "+a.token)
		return c
	}
}

// WrapStreamingHandler implements connect.Interceptor.
func (a authInterceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return next
}
