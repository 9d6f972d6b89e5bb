package regions

import (
	"context"
	"crypto/tls"
	"errors"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"parley/internal/network"
)

// client is an etcd client that fails over quickly from a hung member. gRPC pings are at least 10 s
// apart, so they take 12 s to detect a member that accepts connections but does not respond, while
// leases last only 5 s. Callers therefore report timeouts, and the client replaces its connection.
// The new connection uses only members that complete a handshake.
type client struct {
	endpoints []string
	conf      *tls.Config
	via       network.Network

	mu            sync.Mutex
	conn          *connection
	lastReconnect time.Time
	draining      sync.WaitGroup // goroutines that close replaced connections
	closed        chan struct{}
}

// connection is a connection to all members. When it is replaced, its streams must resume on the
// new one.
type connection struct {
	*clientv3.Client
	replaced chan struct{} // closed when a newer connection takes over
}

const (
	// minReconnectInterval rate-limits reconnects, so that an overloaded etcd is not also flooded
	// with handshakes.
	minReconnectInterval = 10 * time.Second
	// connDrainTimeout is how long a replaced connection stays open for requests in flight. It
	// equals the longest request timeout.
	connDrainTimeout = syncRequestTimeout
)

func newClient(endpoints []string, conf *tls.Config, via network.Network) (*client, error) {
	first, err := dial(endpoints, conf, via)
	if err != nil {
		return nil, err
	}
	return &client{endpoints: endpoints, conf: conf, via: via, conn: &connection{first, make(chan struct{})}, closed: make(chan struct{})}, nil
}

// current returns the active connection.
func (c *client) current() *connection {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conn
}

// reportTimeout replaces conn after a timeout, unless it has already been replaced or the last
// reconnect was too recent.
func (c *client) reportTimeout(conn *connection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != conn || time.Since(c.lastReconnect) < minReconnectInterval || c.isClosed() {
		return
	}
	next, err := dial(c.endpoints, c.conf, c.via)
	if err != nil {
		return // unreachable: the first dial succeeded with the same arguments
	}
	c.conn, c.lastReconnect = &connection{next, make(chan struct{})}, time.Now()
	close(conn.replaced)
	c.draining.Go(func() {
		t := time.NewTimer(connDrainTimeout)
		defer t.Stop()
		select {
		case <-t.C:
		case <-c.closed:
		}
		_ = conn.Close() // no requests remain
	})
}

// checkTimeout returns err, after calling reportTimeout if it is a timeout.
func (c *client) checkTimeout(conn *connection, err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		c.reportTimeout(conn)
	}
	return err
}

// watch streams the events after a revision for the key range [from, end), and resumes across
// reconnects. The channel is closed when ctx is done or after an error response.
func (c *client) watch(ctx context.Context, from, end string, after int64) <-chan clientv3.WatchResponse {
	out := make(chan clientv3.WatchResponse)
	go func() { // exits when ctx is done, if not earlier
		defer close(out)
		for c.watchOn(ctx, c.current(), from, end, &after, out) {
		}
	}()
	return out
}

// watchOn watches on one connection and reports whether the watch should resume on a new one.
func (c *client) watchOn(ctx context.Context, conn *connection, from, end string, after *int64, out chan<- clientv3.WatchResponse) (resume bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events := conn.Watch(ctx, from, clientv3.WithRange(end), clientv3.WithRev(*after+1))
	for {
		select {
		case resp, ok := <-events:
			if !ok {
				return false
			}
			if n := len(resp.Events); n > 0 {
				*after = resp.Events[n-1].Kv.ModRevision
			}
			select {
			case out <- resp:
			case <-ctx.Done():
				return false
			}
			if resp.Err() != nil {
				return false
			}
		case <-conn.replaced:
			return true
		case <-ctx.Done():
			return false
		}
	}
}

func (c *client) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

// close closes all connections.
func (c *client) close() error {
	c.mu.Lock()
	if !c.isClosed() {
		close(c.closed)
	}
	last := c.conn
	c.mu.Unlock()
	c.draining.Wait()
	return last.Close()
}
