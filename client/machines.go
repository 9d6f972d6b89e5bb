package client

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	// A client lists the machines again after relearnAfter, and after learnTimeout if that has failed.
	relearnAfter, learnTimeout = time.Hour, 30 * time.Second
	// maxEndpoints limits the URLs of a large cluster that a client keeps, and maxProbedRegions those that it measures.
	maxEndpoints, maxProbedRegions = 8, 16
	probeTimeout                   = 3 * time.Second
	// nearerBy is the gain in round-trip time for which a client leaves the region of the configured URL.
	nearerBy = 20 * time.Millisecond
)

// endpoint is the configured URL, or the URL of one machine behind it.
type endpoint struct {
	url    *url.URL
	region topology.RegionID

	// abandoned is canceled and replaced when a stream leaves the endpoint for its silence. The endpoints' mu guards it.
	abandoned context.Context //nolint:containedctx // it ends the requests in flight
	abandon   context.CancelFunc
}

func newEndpoint(u *url.URL, region topology.RegionID) *endpoint {
	e := &endpoint{url: u, region: region}
	e.abandoned, e.abandon = context.WithCancel(context.Background())
	return e
}

// endpoints holds the URLs at which a client reaches its cluster, in the order in which to try them.
type endpoints struct {
	configured *endpoint

	mu        sync.Mutex
	order     []*endpoint
	nextLearn time.Time
	nearer    chan struct{} // closed and replaced when a nearer region was found
}

func newEndpoints(base *url.URL) *endpoints {
	configured := newEndpoint(base, "")
	return &endpoints{configured: configured, order: []*endpoint{configured}, nearer: make(chan struct{})}
}

func (es *endpoints) all() []*endpoint {
	es.mu.Lock()
	defer es.mu.Unlock()
	return slices.Clone(es.order)
}

// first returns the endpoint to use, and a context that is canceled if a stream finds it silent.
func (es *endpoints) first() (*endpoint, context.Context) {
	es.mu.Lock()
	defer es.mu.Unlock()
	return es.order[0], es.order[0].abandoned
}

func (es *endpoints) nearerFound() <-chan struct{} {
	es.mu.Lock()
	defer es.mu.Unlock()
	return es.nearer
}

// avoid makes an endpoint the last choice, together with the machine that was behind it, if that is known.
func (es *endpoints) avoid(e *endpoint, machineURL string) {
	es.sortBy(func(o *endpoint) bool { return o == e || o.url.String() == machineURL })
}

// prefer makes an endpoint the first choice.
func (es *endpoints) prefer(e *endpoint) {
	es.sortBy(func(o *endpoint) bool { return o != e })
}

func (es *endpoints) sortBy(isLater func(*endpoint) bool) {
	es.mu.Lock()
	defer es.mu.Unlock()
	var early, late []*endpoint
	for _, e := range es.order {
		if isLater(e) {
			late = append(late, e)
		} else {
			early = append(early, e)
		}
	}
	es.order = slices.Concat(early, late)
}

// abandon ends the idempotent requests that wait for an endpoint, so that they are repeated at the first choice.
func (es *endpoints) abandon(e *endpoint) {
	es.mu.Lock()
	defer es.mu.Unlock()
	if es.order[0] != e {
		e.abandon()
		e.abandoned, e.abandon = context.WithCancel(context.Background())
	}
}

// claimLearning reports whether the caller should list the machines.
func (es *endpoints) claimLearning() bool {
	es.mu.Lock()
	defer es.mu.Unlock()
	due := time.Now().After(es.nextLearn)
	if due {
		es.nextLearn = time.Now().Add(learnTimeout)
	}
	return due
}

// replace stores a new order. It keeps the endpoints that it has already, and its first choice unless moved is set.
func (es *endpoints) replace(order []*endpoint, moved bool) {
	es.mu.Lock()
	defer es.mu.Unlock()
	for i, e := range order {
		if known := slices.IndexFunc(es.order, func(o *endpoint) bool { return *o.url == *e.url }); known >= 0 {
			order[i] = es.order[known]
		}
	}
	if at := slices.Index(order, es.order[0]); at > 0 && !moved {
		order = slices.Insert(slices.Delete(order, at, at+1), 0, es.order[0])
	}
	es.order, es.nextLearn = order, time.Now().Add(relearnAfter)
	if moved {
		close(es.nearer)
		es.nearer = make(chan struct{})
	}
}

// noticeMachine lists the cluster's machines in the background if a response shows that they have URLs of their own.
func (c *Client) noticeMachine(h http.Header) {
	if current := h.Get(chat.HeaderMachineURL); current != "" && c.endpoints.claimLearning() {
		go c.learnMachines(current)
	}
}

// learnMachines lists the machines and orders them by distance. current is the URL of the one that has responded.
func (c *Client) learnMachines(current string) {
	ctx, cancel := context.WithTimeout(context.Background(), learnTimeout)
	defer cancel()
	edges, err := c.Edges(ctx)
	if err != nil {
		return
	}
	machines := machinesBehind(c.base, edges)
	rand.Shuffle(len(machines), func(i, j int) { machines[i], machines[j] = machines[j], machines[i] }) // spreads the clients of a lost machine
	var here topology.RegionID
	if i := slices.IndexFunc(machines, func(e *endpoint) bool { return e.url.String() == current }); i >= 0 {
		here = machines[i].region
	}
	distance := c.measureRegions(ctx, machines)
	slices.SortStableFunc(machines, func(a, b *endpoint) int { return cmp.Compare(distance(a.region), distance(b.region)) })
	machines = machines[:min(len(machines), maxEndpoints-1)]
	moved := here != "" && distance(machines[0].region)+nearerBy <= distance(here)
	order := slices.DeleteFunc(machines, func(e *endpoint) bool { return *e.url == *c.base })
	if len(order) == 0 || !moved {
		c.endpoints.replace(slices.Insert(order, 0, c.endpoints.configured), false)
		return
	}
	c.endpoints.replace(append(order, c.endpoints.configured), true)
}

// machinesBehind returns the machine URLs to which a client of base may send its token. It returns none unless the cluster
// publishes base itself, because a tunnel or an operator's port may be the only way in. It never gives up TLS.
func machinesBehind(base *url.URL, edges []chat.Edge) (out []*endpoint) {
	isBase := func(raw string) bool { return strings.EqualFold(strings.TrimSuffix(raw, "/"), base.String()) }
	if !slices.ContainsFunc(edges, func(e chat.Edge) bool { return isBase(e.URL) || isBase(e.MachineURL) }) {
		return nil
	}
	for _, e := range edges {
		if u, err := url.Parse(e.MachineURL); err == nil && u.Host != "" && u.Scheme == base.Scheme {
			out = append(out, newEndpoint(u, e.Region))
		}
	}
	return out
}

// measureRegions returns the round-trip time to each region, as measured at its first machine that responds. It
// measures nothing if there is only one region.
func (c *Client) measureRegions(ctx context.Context, machines []*endpoint) (distance func(topology.RegionID) time.Duration) {
	byRegion := map[topology.RegionID][]*endpoint{}
	for _, e := range machines {
		if byRegion[e.region] != nil || len(byRegion) < maxProbedRegions {
			byRegion[e.region] = append(byRegion[e.region], e)
		}
	}
	var (
		mu       sync.Mutex
		measured = map[topology.RegionID]time.Duration{}
		probes   sync.WaitGroup
	)
	for region, all := range byRegion {
		if len(byRegion) == 1 {
			break
		}
		probes.Go(func() {
			rtt := c.firstRoundTripTime(ctx, all)
			mu.Lock()
			defer mu.Unlock()
			measured[region] = rtt
		})
	}
	probes.Wait()
	return func(r topology.RegionID) time.Duration { return cmp.Or(measured[r], probeTimeout) }
}

// firstRoundTripTime returns the round-trip time of the first of two machines that responds, or 0.
func (c *Client) firstRoundTripTime(ctx context.Context, machines []*endpoint) time.Duration {
	const samples = 3 // the first includes the handshake
	for _, e := range machines[:min(len(machines), 2)] {
		best := probeTimeout
		for range samples {
			began := time.Now()
			if !c.responds(ctx, e) {
				break
			}
			best = min(best, time.Since(began)+1)
		}
		if best < probeTimeout {
			return best
		}
	}
	return 0
}

// responds reports whether an endpoint answers a health check, which has no credentials.
func (c *Client) responds(ctx context.Context, e *endpoint) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, e.url.String()+"/healthz", nil)
	if err != nil {
		return false
	}
	res, err := c.http.Do(req)
	return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusOK
}
