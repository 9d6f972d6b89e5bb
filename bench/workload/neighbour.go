package workload

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"time"

	"parley/bench/cluster"
	"parley/bench/load"
	"parley/internal/problem"
)

// Neighbour measures a light workspace while another one in its cell overloads the cell with one kind
// of work at a time.
type Neighbour struct {
	Typical // the population of the heavy workspace

	Kinds    []string      // of the overload; empty means all of NeighbourKinds
	PerS     int           // posts per second of the light workspace
	Clients  int           // concurrent HTTP clients of the heavy workspace, all online in one channel
	Duration time.Duration // of each overload
}

// NeighbourSize returns the parameters used for the published results.
func NeighbourSize() Neighbour {
	return Neighbour{Typical: TypicalSize(), PerS: 100, Clients: 256, Duration: 15 * time.Second}
}

// NeighbourKinds returns the kinds of work with which a workspace can overload its cell.
func NeighbourKinds() []string { return append(httpKinds(), "posts") }

const (
	lightWorkspace = "light"
	// acceptableP99 is the latency of a light workspace that meets the target whatever it is on a quiet cell.
	acceptableP99 = 50 * time.Millisecond
	// overloadFactor is the offered load of an overload with posts, as a multiple of the capacity.
	overloadFactor = 3
	// capacityInFlight is the concurrency of the closed loop that measures the capacity.
	capacityInFlight = 256
)

// neighbours is a cell with a heavy and a light workspace.
type neighbours struct {
	*trials // of the heavy workspace

	light                *subject
	crowd                *subject // the sockets of the heavy workspace's HTTP clients
	heavyHTTP, lightHTTP *tenant
	capacity             int
}

// Run returns the light workspace's post latency for each kind of overload, and its failed requests.
func (n Neighbour) Run(ctx context.Context, e *Env) (rows []Row, _ error) {
	if len(n.Kinds) == 0 {
		n.Kinds = NeighbourKinds()
	}
	if i := slices.IndexFunc(n.Kinds, func(k string) bool { return !slices.Contains(NeighbourKinds(), k) }); i >= 0 {
		return nil, problem.Field("only", "unknown kind %q; choose from %q", n.Kinds[i], NeighbourKinds())
	}
	defer isolateGenerators()()
	err := e.withServer(ctx, n.Typical, deployment{name: "Parley", binary: e.Parley}, func(ts *trials) error {
		cell := &neighbours{trials: ts}
		defer cell.close()
		err := n.prepare(ctx, cell)
		if err == nil {
			rows, err = n.measure(ctx, e, cell)
		}
		return err
	})
	return rows, err
}

// isolateGenerators gives each concurrent load generator a thread that the kernel schedules, as if they were
// separate processes. Otherwise one would wait for the others in the Go scheduler.
func isolateGenerators() (restore func()) {
	const generators = 3
	before := runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + generators)
	return func() { runtime.GOMAXPROCS(before) }
}

// withServer calls measure with a new server.
func (e *Env) withServer(ctx context.Context, t Typical, d deployment, measure func(*trials) error) error {
	return Search{Sustain: time.Second, Rounds: 1, Seed: 1}.alternate(ctx, e, t, []deployment{d}, 1, func(_ int, ts *trials) error { return measure(ts) })
}

// addWorkspace creates the light workspace in the subject's cell and connects its users.
func (ts *trials) addWorkspace(ctx context.Context, seed cluster.Seed) (*subject, cluster.People, error) {
	c := ts.subject.parley
	people, err := c.SeedWorkspace(ctx, lightWorkspace, seed)
	if err != nil {
		return nil, people, err
	}
	s, err := ts.connectQuietly(ctx, lightWorkspace, people)
	return s, people, err
}

func (ts *trials) connectQuietly(ctx context.Context, name string, people cluster.People) (*subject, error) {
	edges, err := ts.subject.parley.Edges()
	if err != nil {
		return nil, err
	}
	cfg := ts.env.socketsOf(name, edges, people, nil)
	cfg.Progress = nil
	s := &subject{name: name, proc: ts.subject.proc}
	return s, s.setLoad(load.Connect(ctx, cfg))
}

func (n Neighbour) prepare(ctx context.Context, cell *neighbours) (err error) {
	c := cell.subject.parley
	if slices.Contains(n.Kinds, "posts") { // while the workspace has the cell to itself
		m, err := cell.subject.measure(ctx, cell.capacityPlan(n.Duration), nil)
		if err != nil {
			return err
		}
		cell.capacity = int(m.PostsPerS)
	}
	defer keepAlive(ctx, []*subject{cell.subject})()
	crowd, err := c.Seed(ctx, cluster.Seed{Prefix: "crowd", Users: n.Clients, Channels: 1, Members: n.Clients})
	if err != nil {
		return err
	}
	if cell.heavyHTTP, err = newTenant(ctx, c, c.FirstWorkspace(), crowd, tenantSize{messages: 200, messageBytes: 40_000, fileBytes: 16 << 20}); err != nil {
		return err
	}
	light, people, err := cell.addWorkspace(ctx, chatterSeed())
	if err != nil {
		return err
	}
	cell.light = light
	if cell.lightHTTP, err = newTenant(ctx, c, lightWorkspace, people, tenantSize{messages: 20, messageBytes: 100, fileBytes: 100 << 10}); err != nil {
		return err
	}
	cell.crowd, err = cell.connectQuietly(ctx, "crowd", crowd)
	return err
}

func (cell *neighbours) close() {
	for _, s := range []*subject{cell.light, cell.crowd} {
		if s != nil && s.load != nil {
			s.load.Close()
		}
	}
}

func (n Neighbour) measure(ctx context.Context, e *Env, cell *neighbours) (rows []Row, err error) {
	defer keepAlive(ctx, []*subject{cell.crowd})()
	var quiet []runResult
	busy, notes := make([][]runResult, len(n.Kinds)), make([][]string, len(n.Kinds))
	failures := Row{Workload: "light workspace beside each of these overloads", Measure: "failed posts and HTTP requests", Targets: atMost(0)}
	var failed []float64
	for run := range e.Runs {
		var requests outcomes
		var faults int64
		for i, kind := range append([]string{""}, n.Kinds...) {
			e.Say(fmt.Sprintf("run %d of %d: %s", run+1, e.Runs, kind))
			m, note, err := n.beside(ctx, cell, kind, &requests)
			if err != nil {
				return nil, err
			}
			if faults += m.Faults(); i == 0 {
				quiet = append(quiet, m)
				continue
			}
			busy[i-1], notes[i-1] = append(busy[i-1], m), append(notes[i-1], fmt.Sprintf("run %d: %s", run+1, note))
		}
		failed = append(failed, float64(faults+requests.failed.Load()))
		note := fmt.Sprintf("run %d: %d HTTP requests succeeded", run+1, requests.served.Load())
		if example := requests.example.Load(); example != nil {
			note += fmt.Sprintf("; one failed with %q", example)
		}
		failures.Notes = append(failures.Notes, note)
	}
	for i, kind := range n.Kinds {
		r := disturbanceRow(fmt.Sprintf("%d posts/s beside a workspace that overloads the cell with %s", n.PerS, kind), busy[i], quiet, 3)
		r.Targets = atMost(max(3, math.Floor(10*ms(acceptableP99)/r.Floor.Median)/10))
		r.Notes = append(r.Notes, notes[i]...)
		rows = append(rows, r)
	}
	failures.set(failed, nil)
	return append(rows, failures), nil
}

// beside measures the light workspace from the start of an overload, or of none if kind is empty.
func (n Neighbour) beside(ctx context.Context, cell *neighbours, kind string, requests *outcomes) (m runResult, note string, err error) {
	if err := cell.settle(ctx); err != nil {
		return m, "", err
	}
	floodCtx, stopFlood := context.WithCancel(ctx)
	defer stopFlood()
	var all sync.WaitGroup
	var flood outcomes
	var posts runResult
	var postsErr error
	if kind == "posts" {
		all.Go(func() {
			posts, postsErr = cell.subject.measure(ctx, cell.overloadPlan(overloadFactor*cell.capacity, n.Duration), nil)
		})
	} else {
		defer keepAlive(ctx, []*subject{cell.subject})()
	}
	if slices.Contains(httpKinds(), kind) {
		all.Go(func() { cell.heavyHTTP.flood(floodCtx, kind, n.Clients, &flood) })
	}
	all.Go(func() { cell.lightHTTP.browse(ctx, floodCtx.Done(), requests) })
	peak := samplePeakRSS(cell.subject.parley)
	m, err = cell.light.measure(ctx, load.Plan{PerS: n.PerS, For: n.Duration}, nil)
	stopFlood()
	all.Wait()
	note = fmt.Sprintf("the heavy workspace completed %.0f requests/s and had %.0f/s refused; server CPU %.2f cores, peak RSS %d MB; send delay p99 %s",
		float64(flood.served.Load()+posts.Posts)/n.Duration.Seconds(), float64(flood.failed.Load()+posts.Refused)/n.Duration.Seconds(),
		m.serverCPU.Seconds()/n.Duration.Seconds(), peak()/1e6, Short(m.SendDelay.P99))
	if kind == "posts" {
		note += fmt.Sprintf("; it offered %d posts/s", overloadFactor*cell.capacity)
	}
	return m, note, errors.Join(err, postsErr)
}

// settle waits for the background work of the previous overload.
func (cell *neighbours) settle(ctx context.Context) error {
	defer keepAlive(ctx, []*subject{cell.subject, cell.light})()
	return cell.subject.parley.Settle(ctx, 0, backlogProgress(cell.env.Say))
}

func (ts *trials) capacityPlan(d time.Duration) load.Plan {
	return load.Plan{InFlight: capacityInFlight, Texts: ts.texts, For: d, Drain: trialDrainTimeout}
}

// overloadPlan offers perS posts per second, whatever the server responds.
func (ts *trials) overloadPlan(perS int, d time.Duration) load.Plan {
	p := ts.plan(perS, d)
	p.Warm, p.MaxPending = 0, 0
	return p
}
