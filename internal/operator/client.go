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
	"time"

	"connectrpc.com/connect"

	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
)

// Config says where the control plane is and who asks.
type Config struct {
	URLs  []string // https://host:port of its nodes
	Token string
	TLS   *tls.Config // nil: the system's authorities are trusted
}

// Bounds of one call, and of reaching one node.
const (
	callTimeout = 30 * time.Second
	dialTimeout = 5 * time.Second
)

// New is a client that asks one node after the other. It connects with the first call.
//
//nolint:ireturn // what connect generates is an interface
func New(c Config, o ...connect.ClientOption) (controlv1connect.ControlServiceClient, error) {
	if len(c.URLs) == 0 {
		return nil, problem.Field("control", "no control plane is known")
	}
	for _, u := range c.URLs {
		if !strings.HasPrefix(u, "https://") { // a token never goes out in the clear
			return nil, problem.Field("control", "%q must be https://host:port", u)
		}
	}
	if c.Token == "" {
		return nil, problem.Field("token", "no operator token is known")
	}
	web := &http.Client{Transport: &failover{
		urls: c.URLs, next: &http.Transport{
			TLSClientConfig: c.TLS, ForceAttemptHTTP2: true,
			// A node whose host is gone must not eat the time that the next one needs.
			DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext, TLSHandshakeTimeout: dialTimeout,
		},
	}}
	return controlv1connect.NewControlServiceClient(web, "https://control.invalid", append(o, connect.WithInterceptors(authInterceptor{c.Token}))...), nil
}

// failover sends a request to the first node that can be reached and takes it. One
// that broke off may have carried it out: what changes something is not sent again.
type failover struct {
	urls []string
	next http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (f *failover) RoundTrip(r *http.Request) (*http.Response, error) {
	var sent []byte
	stream := r.Body != nil && r.GetBody == nil // can be sent once
	if r.Body != nil && !stream {
		var err error
		if sent, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
		_ = r.Body.Close() // it is read
	}
	var last error
	for i, base := range f.urls {
		req := r.Clone(r.Context())
		scheme, host, _ := strings.Cut(strings.TrimSuffix(base, "/"), "://") // New looked at it
		req.URL.Scheme, req.URL.Host, req.Host = scheme, host, host
		if r.Body != nil && !stream { // its own: a node that answers early leaves the last one's being read
			req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(sent)), nil }
			req.Body, _ = req.GetBody()
		}
		res, err := f.next.RoundTrip(req)
		if err == nil && (!isUnavailable(res) || stream || i == len(f.urls)-1) {
			return res, nil
		}
		if err == nil { // another may know a leader, or have a disk that works
			_ = res.Body.Close() // it was not wanted
			continue
		}
		last = err
		if stream || !canRetry(r, err) {
			last = fmt.Errorf("the connection broke before the answer came, and it may have been done: look before you repeat it (%w)", err)
			break
		}
	}
	return nil, last
}

// isUnavailable reports whether a node says that it did nothing, and can't now.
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

// authInterceptor puts the operator token into every call, and a deadline over it.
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
