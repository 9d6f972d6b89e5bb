//go:build failpoints

package sim_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/failpoint"
	"parley/internal/sleep"
	"parley/internal/wire/cellapi"
)

var errLost = errors.New("the simulation lost the message")

// requestFault replaces a request between a primary and its standby.
type requestFault func(req *http.Request, next http.RoundTripper) (*http.Response, error)

// faultyTransport applies the current fault, if any, to each request. Faults work on whole requests, so it
// refuses streams meanwhile, as an earlier release would.
type faultyTransport struct {
	next    http.RoundTripper
	fault   *atomic.Pointer[requestFault]
	streams *sync.Map // the body of each stream's response
}

func (t faultyTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Path == cellapi.PathConfirmationStream {
		return t.openStream(req)
	}
	if f := t.fault.Load(); f != nil {
		return (*f)(req, t.next)
	}
	return t.next.RoundTrip(req)
}

func (t faultyTransport) openStream(req *http.Request) (*http.Response, error) {
	res, err := t.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	t.streams.Store(res.Body, nil)
	if t.fault.Load() != nil {
		return nil, errors.Join(errLost, res.Body.Close())
	}
	return res, nil
}

// alterRequests ends the cell's streams, and applies a fault to its requests to its partners until undo is
// called.
func (c *cell) alterRequests(f requestFault) (undo func()) {
	c.partnerFault.Store(&f)
	c.cutStreams()
	return func() { c.partnerFault.Store(nil) }
}

// cutStreams breaks the streams to the cell's standbys, whatever they have in flight.
func (c *cell) cutStreams() {
	for body := range c.partnerStreams.Range {
		c.partnerStreams.Delete(body)
		_ = body.(io.Closer).Close() // it may have ended
	}
	time.Sleep(time.Microsecond) // lets the sender notice
}

// exchange sends a copy of a confirmation request and buffers the response, so that the response
// outlives the request's context.
func exchange(ctx context.Context, req *http.Request, next http.RoundTripper) (*http.Response, error) {
	req = req.Clone(ctx)
	var err error
	if req.Body, err = req.GetBody(); err != nil {
		return nil, err
	}
	res, err := next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(res.Body)
	if err = errors.Join(err, res.Body.Close()); err != nil {
		return nil, err
	}
	res.Body = io.NopCloser(bytes.NewReader(body))
	return res, nil
}

// isolate partitions a cell and the first edge from everything else. Clients reach both sides.
func (w *world) isolate(c *cell) (heal func()) {
	others := append(edgeHosts()[1:], controllerHost)
	for _, other := range w.cells {
		if other != c {
			others = append(others, other.hosts()...)
		}
	}
	resume, reconnect := w.leases.withholdRoutes(0), w.net.Partition(append(c.hosts(), edgeHost(0)), others)
	return func() {
		reconnect()
		resume()
	}
}

// sharedRand is a random source for concurrent requests.
type sharedRand struct {
	mu sync.Mutex
	r  *rand.Rand
}

func (s *sharedRand) intN(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.r.IntN(n)
}

// delay returns up to 3 s, which is above the timeouts of a confirmation.
func (s *sharedRand) delay() time.Duration { return time.Duration(s.intN(3000)) * time.Millisecond }

// disturbAssignments loses and delays assignments and their responses, and replays old ones, until
// ctx is done.
func (c *controller) disturbAssignments(ctx context.Context, r *sharedRand) {
	defer c.alterAssignments(func(_ string, deliver func() ([]cellapi.AssignmentState, error)) ([]cellapi.AssignmentState, error) {
		switch r.intN(6) {
		case 0:
			return nil, errLost
		case 1:
			_, _ = deliver() // the response is lost
			return nil, errLost
		case 2:
			time.Sleep(r.delay())
		case 3:
			defer time.Sleep(r.delay())
		}
		return deliver()
	})()
	for sleep.For(ctx, r.delay()) == nil {
		c.replay(c.w.cells[r.intN(len(c.w.cells))], r.intN)
	}
}

// disturbConfirmations loses, delays and duplicates the cell's confirmation requests and their
// responses, until ctx is done. In half of the calls it keeps breaking the cell's streams instead.
func (c *cell) disturbConfirmations(ctx context.Context, r *sharedRand) {
	if r.intN(2) == 0 {
		for sleep.For(ctx, r.delay()/4) == nil {
			c.cutStreams()
		}
		return
	}
	defer c.alterRequests(func(req *http.Request, next http.RoundTripper) (*http.Response, error) {
		if req.URL.Path != cellapi.PathConfirmations {
			return next.RoundTrip(req)
		}
		switch r.intN(12) {
		case 0:
			return nil, errLost
		case 1:
			discard(exchange(req.Context(), req, next))
			return nil, errLost
		case 2:
			defer time.Sleep(r.delay() / 2)
		case 3, 4:
			time.AfterFunc(4*r.delay(), func() { // it may arrive after a change of roles
				late, cancel := context.WithTimeout(context.Background(), time.Second)
				defer cancel()
				discard(exchange(late, req, next))
			})
		}
		return exchange(req.Context(), req, next)
	})()
	<-ctx.Done()
}

func discard(res *http.Response, err error) {
	if err == nil {
		_ = res.Body.Close() // it is a buffer
	}
}

// outage is a fault of a workspace with a standby. p is the placement when the fault begins.
type outage struct {
	name string
	do   func(c *controller, p placement, r *rand.Rand)
}

// pastFailover returns a duration that is long enough for an automatic failover.
func pastFailover(r *rand.Rand) time.Duration { return while(r, 14*time.Second, 18*time.Second) }

// aroundFailover returns a duration that ends shortly before, during or after an automatic failover.
func aroundFailover(r *rand.Rand) time.Duration { return while(r, 9*time.Second, 13*time.Second) }

// primaryOutages returns faults that usually cause an automatic failover.
func primaryOutages() []outage {
	return []outage{
		{"the primary crashes", func(_ *controller, p placement, r *rand.Rand) { p.primary.crash(aroundFailover(r)) }},
		{"the primary loses power", func(c *controller, p placement, r *rand.Rand) { c.w.losePower(aroundFailover(r), p.primary) }},
		{"the primary is wiped", func(c *controller, p placement, _ *rand.Rand) { c.wipe(p.primary) }},
		{"the primary is rolled back", (*controller).rollBackPrimary},
		{"the primary pauses", func(c *controller, p placement, r *rand.Rand) {
			defer c.w.net.Hold(p.primary.hosts()...)()
			p.primary.still(pastFailover(r))
		}},
		{"the primary is partitioned with an edge", func(c *controller, p placement, r *rand.Rand) {
			defer c.w.isolate(p.primary)()
			time.Sleep(pastFailover(r))
		}},
		{"the primary is partitioned, and the leader changes", func(c *controller, p placement, r *rand.Rand) {
			defer c.w.isolate(p.primary)()
			time.Sleep(aroundFailover(r))
			c.w.crash(controllerName)
			c.start()
			time.Sleep(while(r, 0, 6*time.Second))
		}},
		{"the standby crashes during its promotion", func(c *controller, p placement, r *rand.Rand) {
			defer c.w.isolate(p.primary)()
			if now, err := c.awaitPlacement(pastFailover(r), func(now placement) bool { return now.primary != p.primary }); err == nil {
				time.Sleep(while(r, 0, 20*time.Millisecond))
				now.primary.crash(while(r, 0, 3*time.Second))
			}
		}},
		{"an operator fails over a running primary", func(c *controller, p placement, r *rand.Rand) {
			defer c.w.net.Partition(p.primary.hosts(), []string{controllerHost})()
			_ = c.failOver(p.primary, p.standby) // it is refused if the standby is not ready
			time.Sleep(while(r, 0, 5*time.Second))
		}},
	}
}

// standbyOutages returns faults that usually degrade the standby or delay its confirmations.
func standbyOutages() []outage {
	return []outage{
		{"the standby crashes", func(_ *controller, p placement, r *rand.Rand) { p.standby.crash(while(r, 0, 6*time.Second)) }},
		{"all cells lose power", func(c *controller, _ placement, r *rand.Rand) {
			c.w.losePower(while(r, 0, 6*time.Second), c.w.cells...)
		}},
		{"the standby is wiped", func(c *controller, p placement, _ *rand.Rand) { c.wipe(p.standby) }},
		{"the standby is partitioned, and then the primary crashes", func(c *controller, p placement, r *rand.Rand) {
			heal := c.w.net.Partition(p.primary.hosts(), p.standby.hosts())
			time.Sleep(while(r, time.Second, 5*time.Second))
			heal()
			time.Sleep(while(r, 0, 2*time.Second))
			p.primary.crash(pastFailover(r))
		}},
		{"a channel server crashes", func(_ *controller, p placement, r *rand.Rand) {
			c := []*cell{p.primary, p.standby}[r.IntN(2)]
			id := c.serverID(r.IntN(servers))
			c.stop(string(id), failpoint.ErrCrash)
			time.Sleep(while(r, 0, 3*time.Second))
			c.startServer(id)
		}},
	}
}

// wipe crashes a cell, and restarts it with empty stores once it has no role. If it keeps a role,
// for example as a primary without a ready standby, it keeps its data too.
func (c *controller) wipe(lost *cell) {
	const timeout = 30 * time.Second
	c.w.crash(string(lost.id))
	p, err := c.awaitPlacement(timeout, func(p placement) bool {
		return p.primary != lost && !p.moving && p.Replacement.Cell == "" && !p.Opening() && (p.standby != lost || !p.Standby.Waits())
	})
	if err == nil && p.standby == lost {
		err = c.setStandby(p.spare)
	}
	if p, _ = c.placement(); err == nil && !slices.Contains([]*cell{p.primary, p.standby}, lost) {
		lost.createStores()
		c.w.t.Cleanup(c.w.stopAll) // before the new stores close
	}
	lost.restart()
}
