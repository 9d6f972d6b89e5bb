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

// client is the way to a region's etcd. A member that takes connections and answers nothing
// is found by gRPC's pings after 12 s only, whatever is set: they are 10 s apart at least. Leases
// last 5. So who has waited in vain says so, and a new connection takes the place of the old one:
// it goes to no member that has not spoken on it first.
type client struct {
	endpoints []string
	conf      *tls.Config
	via       network.Network

	mu            sync.Mutex
	conn          *connection
	lastReconnect time.Time
	draining      sync.WaitGroup // of those before
	closed        chan struct{}
}

// connection is one to all members. Streams of it have to go on at another once it is left.
type connection struct {
	*clientv3.Client
	replaced chan struct{} // closed when there is a newer one
}

const (
	// minReconnectInterval is the least time between two connections: an etcd that is slow for everybody
	// must not have to greet everybody again and again.
	minReconnectInterval = 10 * time.Second
	// connDrainTimeout is how long calls that are under way may go on after that: as long as any has.
	connDrainTimeout = syncRequestTimeout
)

func newClient(endpoints []string, conf *tls.Config, via network.Network) (*client, error) {
	first, err := dial(endpoints, conf, via)
	if err != nil {
		return nil, err
	}
	return &client{endpoints: endpoints, conf: conf, via: via, conn: &connection{first, make(chan struct{})}, closed: make(chan struct{})}, nil
}

// current is the present connection.
func (c *client) current() *connection {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conn
}

// reportTimeout takes that somebody has waited in vain on a connection.
func (c *client) reportTimeout(conn *connection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != conn || time.Since(c.lastReconnect) < minReconnectInterval || c.isClosed() {
		return
	}
	next, err := dial(c.endpoints, c.conf, c.via)
	if err != nil {
		return // never: the first was made of the same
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
		_ = conn.Close() // nobody waits for it any more
	})
}

// checkTimeout passes on the error of a call, and takes note if it has waited in vain.
func (c *client) checkTimeout(conn *connection, err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		c.reportTimeout(conn)
	}
	return err
}

// watch gives what happens after a revision to keys from one up to another, whatever becomes of a
// connection meanwhile. It ends with ctx, or after a response that is an error.
func (c *client) watch(ctx context.Context, from, end string, after int64) <-chan clientv3.WatchResponse {
	out := make(chan clientv3.WatchResponse)
	go func() { // ends with ctx at the latest; who has called sees out closed then
		defer close(out)
		for c.watchOn(ctx, c.current(), from, end, &after, out) {
		}
	}()
	return out
}

// watchOn watches on one connection, and reports whether to go on at another.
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

// close ends all connections.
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
