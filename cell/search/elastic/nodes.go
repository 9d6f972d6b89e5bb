package elastic

import (
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/elastic/elastic-transport-go/v8/elastictransport"
)

const (
	// stallTimeout is for how long in all a node may be waited for in vain before it counts as away:
	// three searches.
	stallTimeout = 2 * time.Second
	// downCooldown is for how long a node that is away is passed over.
	downCooldown = 30 * time.Second
)

// nodePool passes over nodes that are away. The library's pool takes it for a node's fault when
// who asked gives up: one search that was cancelled would have all nodes passed over for a
// minute. Here a node is away if it can't be reached, or if it has answered nobody for vainMax.
type nodePool struct {
	transport http.RoundTripper

	mu   sync.Mutex
	all  []*node
	next int
}

type node struct {
	conn       *elastictransport.Connection
	stalled    time.Duration // waited for since its last answer
	lastUpdate time.Time     // the end of what vain has in it
	skipUntil  time.Time     // until when it is passed over
}

// pool is what the library makes for its connections; all nodes are in it.
func (n *nodePool) pool(conns []*elastictransport.Connection, _ elastictransport.Selector) elastictransport.ConnectionPool { //nolint:ireturn // as the library asks for it
	for _, c := range conns {
		n.all = append(n.all, &node{conn: c})
	}
	return n
}

// Next implements elastictransport.ConnectionPool: nodes take turns. If all are away it is the one
// that has been for longest.
func (n *nodePool) Next() (*elastictransport.Connection, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now, best := time.Now(), (*node)(nil)
	for i := range n.all {
		one := n.all[(n.next+i)%len(n.all)]
		if !one.skipUntil.After(now) {
			best = one
			n.next += i
			break
		}
		if best == nil || one.skipUntil.Before(best.skipUntil) {
			best = one
		}
	}
	n.next = (n.next + 1) % len(n.all)
	return best.conn, nil
}

// RoundTrip implements http.RoundTripper, and takes note of how it went.
func (n *nodePool) RoundTrip(r *http.Request) (*http.Response, error) {
	began := time.Now()
	res, err := n.transport.RoundTrip(r)
	n.record(r, began, err)
	return res, err
}

func (n *nodePool) record(r *http.Request, began time.Time, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	for _, one := range n.all {
		if one.conn.URL.Host != r.URL.Host {
			continue
		}
		switch {
		case err == nil:
			one.stalled, one.skipUntil = 0, time.Time{}
		case r.Context().Err() == nil:
			one.skipUntil = now.Add(downCooldown)
		default: // who asked has given up, which says little alone
			if one.lastUpdate.After(began) { // the time until then counts already
				began = one.lastUpdate
			}
			if one.stalled += now.Sub(began); one.stalled >= stallTimeout {
				one.stalled, one.skipUntil = 0, now.Add(downCooldown)
			}
		}
		one.lastUpdate = now
	}
}

// OnSuccess implements elastictransport.ConnectionPool; note has it all.
func (*nodePool) OnSuccess(*elastictransport.Connection) error { return nil }

// OnFailure implements elastictransport.ConnectionPool; note has it all.
func (*nodePool) OnFailure(*elastictransport.Connection) error { return nil }

// URLs implements elastictransport.ConnectionPool.
func (n *nodePool) URLs() []*url.URL {
	out := make([]*url.URL, len(n.all))
	for i, one := range n.all {
		out[i] = one.conn.URL
	}
	return out
}

// shouldRetry has a request go to another node after a fault, unless nobody waits for it any more.
func shouldRetry(r *http.Request, _ error) bool { return r.Context().Err() == nil }
