package regions

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// client is an etcd client that fails over quickly from a hung member. gRPC pings are at least 10 s
// apart, so they take 12 s to detect a member that accepts connections but does not respond, while
// leases last only 5 s. Callers therefore report timeouts, and the client replaces its connection.
// The new connection uses only members that complete a handshake.
//
// The client uses one etcd cluster at a time, even if its endpoints reach several (see supervise).
type client struct {
	clientConfig

	surveyed   chan struct{} // closed after the first survey
	resurvey   chan struct{} // capacity 1; requests a survey
	holdLeases atomic.Bool   // rejects new leases until the owner of etcd has been checked
	stop       context.CancelFunc
	tasks      sync.WaitGroup // supervise, and the goroutines that close replaced connections
	closed     chan struct{}

	mu            sync.Mutex // also guards learned and affinity
	conn          *connection
	excluded      map[string]bool // endpoints of learners and of other clusters
	lastReconnect time.Time
	surveyedIndex uint64 // the newest index that a machine's etcd had at the previous survey
}

type clientConfig struct {
	dialer     dialer
	configured []string        // endpoints from the configuration
	learned    []string        // endpoints published by the control plane
	more       func() []string // see Config.MoreEndpoints
	affinity   affinity
	anyMachine bool         // use whichever machine's etcd is available
	split      *atomic.Bool // set while the endpoints reach several clusters
	log        *slog.Logger
}

// connection is a connection to all members. When it is replaced, its streams must resume on the
// new one.
type connection struct {
	*clientv3.Client
	cluster  atomic.Uint64 // etcd cluster ID; set by a survey or by the first response
	machine  string        // the machine's etcd that a survey has chosen, if any
	replaced chan struct{} // closed when a newer connection takes over
}

// reaches reports whether c is connected to the etcd from which a position was read.
func (c *connection) reaches(p etcdPosition) bool {
	return c.cluster.Load() == p.cluster && c.machine == p.machine
}

const (
	// minReconnectInterval rate-limits reconnects, so that an overloaded etcd is not also flooded
	// with handshakes.
	minReconnectInterval = 10 * time.Second
	// connDrainTimeout is how long a replaced connection stays open for requests in flight. It
	// equals the longest request timeout.
	connDrainTimeout = syncRequestTimeout
)

func newClient(cfg clientConfig) (*client, error) {
	c := &client{clientConfig: cfg, surveyed: make(chan struct{}), resurvey: make(chan struct{}, 1), closed: make(chan struct{})}
	var err error
	if c.conn, err = c.connect(c.candidates(), 0); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	c.stop = stop
	c.tasks.Go(func() { c.supervise(ctx) })
	return c, nil
}

func (c *client) connect(endpoints []string, cluster uint64) (conn *connection, err error) {
	conn = &connection{replaced: make(chan struct{})}
	conn.cluster.Store(cluster)
	conn.Client, err = dial(endpoints, c.dialer.tls, c.dialer.net, grpc.WithChainUnaryInterceptor(c.intercept(conn)))
	return conn, err
}

// current returns the active connection. It waits for the first survey, which takes at most
// callTimeout.
func (c *client) current() *connection {
	<-c.surveyed
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conn
}

// reportTimeout replaces conn after a timeout, unless it has already been replaced or the last
// reconnect was too recent.
func (c *client) reportTimeout(conn *connection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != conn || time.Since(c.lastReconnect) < minReconnectInterval {
		return
	}
	c.lastReconnect = time.Now()
	c.replace(conn.Endpoints(), conn.cluster.Load(), conn.machine)
	c.requestSurvey()
}

// replace opens a new connection and drains the old one. The caller must hold c.mu.
func (c *client) replace(endpoints []string, cluster uint64, machine string) {
	if c.isClosed() {
		return
	}
	next, err := c.connect(endpoints, cluster)
	if err != nil {
		c.log.Error("failed to reconnect to the region's etcd", "err", err)
		return
	}
	next.machine = machine
	old := c.conn
	c.conn = next
	close(old.replaced)
	c.tasks.Go(func() {
		t := time.NewTimer(connDrainTimeout)
		defer t.Stop()
		select {
		case <-t.C:
		case <-c.closed:
		}
		_ = old.Close() // no requests remain
	})
}

// checkTimeout returns err, after calling reportTimeout if it is a timeout.
func (c *client) checkTimeout(conn *connection, err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		c.reportTimeout(conn)
	}
	return err
}

// watch streams the events after a position for the key range [from, end), and resumes across
// reconnects. The channel is closed when ctx is done, after an error response, or when the etcd
// cluster changes.
func (c *client) watch(ctx context.Context, from, end string, after etcdPosition) <-chan clientv3.WatchResponse {
	out := make(chan clientv3.WatchResponse)
	go func() { // exits when ctx is done, if not earlier
		defer close(out)
		for c.watchOn(ctx, c.current(), from, end, &after, out) {
		}
	}()
	return out
}

// watchOn watches on one connection and reports whether the watch should resume on a new one.
func (c *client) watchOn(ctx context.Context, conn *connection, from, end string, after *etcdPosition, out chan<- clientv3.WatchResponse) (resume bool) {
	if !conn.reaches(*after) {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events := conn.Watch(ctx, from, clientv3.WithRange(end), clientv3.WithRev(after.revision+1))
	for {
		select {
		case resp, ok := <-events:
			if !ok {
				return false
			}
			if id := resp.Header.GetClusterId(); id != 0 && id != after.cluster {
				c.requestSurvey()
				return false
			}
			if n := len(resp.Events); n > 0 {
				after.revision = resp.Events[n-1].Kv.ModRevision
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
	c.stop()
	c.tasks.Wait()
	return last.Close()
}
