package edge

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/auth/pki"
	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/server/observe"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/transport/link"
	"parley/internal/transport/pathmtu"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

const (
	// maxObserved limits the gateways that one edge probes. Other edges choose other ones.
	maxObserved = 8
	// cutOffAfter is how long an edge must reach no gateway before it fails its readiness check. It covers a restart.
	cutOffAfter = 10 * time.Second
	// waitsInterval is the minimum time between two reports with the users' waits, which can be long.
	waitsInterval = time.Second
	// An evacuated edge asks its clients to leave again after firstReminder, and then at doubling intervals. A load
	// balancer sends them back until it has noticed, and a client may have no other edge.
	firstReminder = 10 * time.Second
)

// observer probes gateways, tells them what the edge has observed, and follows the evacuations that they pass on.
type observer struct {
	edge     *Edge
	process  *observe.Process
	requests *link.Requests // not the users' connections, whose requests would wait for a probe's failing handshake
	started  time.Time
	paths    observe.Paths
	cutOff   atomic.Bool
	// waitsSent is the time of the last report with waits, in ns since started.
	waitsSent atomic.Int64
}

func newObserver(e *Edge, process *observe.Process) *observer {
	return &observer{edge: e, process: process, requests: link.NewRequests(e.identity.Client(pki.RoleGateway), e.cfg.Net)}
}

// check returns an error if users would be better served by another edge. o may be nil.
func (o *observer) check() error {
	switch {
	case o == nil:
		return nil
	case o.cutOff.Load():
		return problem.New(problem.Unavailable, "this edge reaches no cell over UDP; if they are running, %s", pathmtu.Advice)
	case o.edge.peers.evacuated.HasEdge(o.edge.cfg.ID):
		return problem.New(problem.Unavailable, "this edge is drained, or evacuated because it was slow; see: parley status")
	default:
		return nil
	}
}

// countPost records how long a gateway took to respond to a post, on a socket or over HTTP. o may be nil.
func (o *observer) countPost(g regions.Gateway, took time.Duration) {
	if o != nil {
		o.paths.CountPost(targetOf(g), took >= minWait)
	}
}

// run probes until ctx is done.
func (o *observer) run(ctx context.Context) {
	defer func() { _ = o.requests.Close() }() // no requests are in flight
	defer o.paths.Wait()
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { o.followEvacuations(ctx) })
	o.started = time.Now()
	for range sleep.Polls(ctx, observe.ProbeInterval) {
		o.paths.Set(ctx, collect.Map(o.gateways(), targetOf), o.probe)
		o.updateCutOff()
	}
}

func targetOf(g regions.Gateway) observe.Target {
	return observe.Target{Cell: g.Cell, ID: g.ID, Addr: g.APIAddr, Incarnation: g.Incarnation}
}

// gateways returns the gateways to probe.
func (o *observer) gateways() (all []regions.Gateway) {
	routes, self := o.edge.routes, topology.UserID(o.edge.cfg.ID)
	for _, cell := range routes.cellIDs() {
		all = append(all, routes.gateways(cell)...)
	}
	slices.SortFunc(all, func(a, b regions.Gateway) int { return cmp.Compare(scoreOf(a.ID, self), scoreOf(b.ID, self)) })
	return all[:min(len(all), maxObserved)]
}

func (o *observer) probe(ctx context.Context, t observe.Target, p *observe.Path) (write time.Duration, _ error) {
	pool, via := o.edge.peers, o.requests
	known := o.edge.routes.gateways(t.Cell)
	i := slices.IndexFunc(known, func(g regions.Gateway) bool { return g.ID == t.ID })
	if i < 0 {
		return 0, link.ErrNotSent
	}
	path := pool.paths.current(known[i])
	if path != nil {
		via = path.requests
	}
	result, err := p.Probe(ctx, via, t, cellapi.Probe{Edge: o.report()})
	if err != nil && o.cutOff.Load() && !errors.Is(ctx.Err(), context.Canceled) { // no user would make the edge try a relay
		pool.paths.failed(known[i], path, err)
	}
	if result == nil {
		return 0, err
	}
	pool.evacuated.Set(result.Evacuated)
	return result.Write, err
}

func (o *observer) report() *cellapi.EdgeReport {
	now := time.Now()
	r := &cellapi.EdgeReport{ID: o.edge.cfg.ID, Report: o.process.Report(now, o.started), Sockets: o.edge.sockets.count()}
	r.Report.Paths = o.paths.Reports(now)
	last, age := o.waitsSent.Load(), int64(now.Sub(o.started))
	if age-last >= int64(waitsInterval) && o.waitsSent.CompareAndSwap(last, age) {
		r.Waits = o.edge.metrics.waits.read(now)
	}
	return r
}

func (o *observer) updateCutOff() {
	reports := o.paths.Reports(time.Now())
	reached := slices.ContainsFunc(reports, func(r cellapi.PathReport) bool { return r.Failing < cutOffAfter })
	cutOff := len(reports) > 0 && !reached && len(o.edge.peers.links()) == 0
	switch was := o.cutOff.Swap(cutOff); {
	case cutOff && !was:
		o.edge.log.Error("the edge fails its readiness check", "reason", problem.Show(o.check()))
	case was && !cutOff:
		o.edge.log.Info("the edge reaches a cell again")
	}
}

// followEvacuations moves sessions away from evacuated gateways, and clients away from this edge while it is evacuated.
func (o *observer) followEvacuations(ctx context.Context) {
	e := o.edge
	var due time.Time
	var delay time.Duration
	for range sleep.Ticks(ctx, sweepInterval) {
		e.peers.leaveEvacuated()
		switch evacuated := e.peers.evacuated.HasEdge(e.cfg.ID); {
		case !evacuated && delay > 0:
			e.log.Info("the edge has returned to service")
			e.slack.SetEvacuated(false)
			due, delay = time.Time{}, 0
		case evacuated && time.Now().After(due):
			delay = max(2*delay, firstReminder)
			due = time.Now().Add(delay)
			e.slack.SetEvacuated(true)
			e.log.Warn("the edge is drained or evacuated; asking its clients to reconnect elsewhere", "sockets", e.sockets.sendAway())
		}
	}
}
