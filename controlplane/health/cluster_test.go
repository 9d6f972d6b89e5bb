package health_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"parley/controlplane/health"
	"parley/controlplane/state"
	"parley/internal/server/observe"
	"parley/internal/sleep"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// rhythm is a fault that stalls for part of each period. The zero value never stalls.
type rhythm struct {
	from, until   time.Time
	stall, period time.Duration
}

// remaining returns how long the current stall lasts, or 0 if there is none.
func (r rhythm) remaining() time.Duration {
	if now := time.Now(); r.period > 0 && !now.Before(r.from) {
		return max(min(r.stall-now.Sub(r.from)%r.period, r.until.Sub(now)), 0)
	}
	return 0
}

func (r rhythm) wait(ctx context.Context) error { return sleep.For(ctx, r.remaining()) }

// faults are those of one machine.
type faults struct {
	cpu, disk, inbound, outbound rhythm
	busy                         bool    // its CPU stalls are its own work
	writing                      bool    // its disk stalls are
	loss                         float64 // the share of the packets to it that are lost, and retransmitted in time for a probe
	slowPosts                    bool    // a tenth of the posts to it are slow
}

// machine runs the production observers in simulated time.
type machine struct {
	name, region string
	process      observe.Process
	store        *observe.Store
	paths        observe.Paths
	started      time.Time

	// The cluster's mutex guards these.
	faults
	zone     string
	report   *cellapi.ProcessReport // as the leader last received it
	reported time.Time
}

// totals are those of one path.
type totals struct {
	own, gateway cellapi.Packets
}

// cluster is a set of machines that probe each other. The first is the leader.
type cluster struct {
	t        *testing.T
	rng      *rand.Rand
	machines []*machine
	tasks    sync.WaitGroup

	mu       sync.Mutex
	links    map[[2]string]rhythm // faults of one direction of one path
	totals   map[*observe.Path]totals
	distance time.Duration // the round trip between regions
	state    *state.State
	latest   health.Report
}

// startCluster starts one machine per region name, named m1, m2 and so on, and lets them run for a while.
func startCluster(t *testing.T, seed uint64, regions ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, rng: rand.New(rand.NewPCG(seed, 0)), links: map[[2]string]rhythm{}, state: state.New()}
	c.totals = map[*observe.Path]totals{}
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(func() {
		cancel()
		c.tasks.Wait()
	})
	var targets []observe.Target
	for i, region := range regions {
		m := &machine{name: fmt.Sprint("m", i+1), region: region, started: time.Now()}
		m.store = observe.NewStore(func(ctx context.Context) error { return c.faultsOf(m).disk.wait(ctx) })
		c.machines, targets = append(c.machines, m), append(targets, observe.Target{Cell: topology.CellID(m.name)})
	}
	for _, m := range c.machines {
		c.run(time.Duration(c.rng.Int64N(int64(observe.ProbeInterval))))
		m.paths.Set(ctx, targets, func(ctx context.Context, to observe.Target, p *observe.Path) (time.Duration, error) {
			return c.probe(ctx, m, c.machine(string(to.Cell)), p)
		})
		c.tasks.Go(m.paths.Wait)
		c.tasks.Go(func() { m.store.Run(ctx) })
		c.tasks.Go(func() { c.sample(ctx, m) })
	}
	c.tasks.Go(func() { c.lead(ctx) })
	c.run(15 * time.Second)
	return c
}

func (c *cluster) run(d time.Duration) { testutil.Must(c.t, sleep.For(c.t.Context(), d)) }

func (c *cluster) machine(name string) *machine {
	return c.machines[slices.IndexFunc(c.machines, func(m *machine) bool { return m.name == name })]
}

func (c *cluster) faultsOf(m *machine) faults {
	c.mu.Lock()
	defer c.mu.Unlock()
	return m.faults
}

func (c *cluster) inject(name string, f faults) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.machine(name).faults = f
}

func (c *cluster) setZones(zones ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, zone := range zones {
		c.machines[i].zone = zone
	}
}

func (c *cluster) injectLink(from, to string, r rhythm) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.links[[2]string{from, to}] = r
}

// stalls returns a fault that begins now, with stalls of 0.3 to 2 s that take 50 to 90 % of the time.
func (c *cluster) stalls(lasts time.Duration) rhythm {
	stall, share := 300*time.Millisecond+time.Duration(c.rng.Int64N(int64(1700*time.Millisecond))), 0.5+0.4*c.rng.Float64()
	return rhythm{from: time.Now(), until: time.Now().Add(lasts), stall: stall, period: time.Duration(float64(stall) / share)}
}

// outage returns a fault that begins now and has no break.
func outage(lasts time.Duration) rhythm {
	return rhythm{from: time.Now(), until: time.Now().Add(lasts), stall: lasts, period: lasts}
}

// send takes a packet from one machine to another.
func (c *cluster) send(ctx context.Context, from, to *machine) error {
	c.mu.Lock()
	steps, delay := []rhythm{from.cpu, to.cpu}, time.Millisecond
	if from != to {
		steps = []rhythm{from.cpu, from.outbound, c.links[[2]string{from.name, to.name}], to.inbound, to.cpu}
	}
	if from.region != to.region {
		delay += c.distance / 2
	}
	c.mu.Unlock()
	for _, r := range steps {
		if err := r.wait(ctx); err != nil {
			return err
		}
	}
	return sleep.For(ctx, delay)
}

// count gives a path the totals of its connection and its posts.
func (c *cluster) count(from, to *machine, p *observe.Path) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.totals[p]
	if from != to {
		c.transmit(from, to, &n.own.Sent, &n.gateway.Received)
		c.transmit(to, from, &n.gateway.Sent, &n.own.Received)
	}
	c.totals[p] = n
	p.CountPackets(time.Now(), n.own, n.gateway)
	for i := range 10 {
		p.CountPost(time.Now(), i == 0 && to.slowPosts)
	}
}

// transmit adds the packets of a probe to the totals of one direction. The caller must hold c.mu.
func (c *cluster) transmit(from, to *machine, sent, received *uint64) {
	const perProbe = 4
	for range perProbe {
		if *sent++; to.loss == 0 || c.rng.Float64() >= to.loss {
			*received++
		}
	}
	if from.outbound.remaining()+c.links[[2]string{from.name, to.name}].remaining()+to.inbound.remaining() > 0 {
		*sent += perProbe
	}
}

func (c *cluster) probe(ctx context.Context, from, to *machine, p *observe.Path) (write time.Duration, _ error) {
	c.count(from, to, p)
	if err := c.send(ctx, from, to); err != nil {
		return 0, err
	}
	write = to.store.Wait(ctx)
	report := to.process.Report(time.Now(), to.started)
	report.Store, _ = to.store.Report(time.Now())
	report.Paths = to.paths.Reports(time.Now())
	if err := c.send(ctx, to, from); err != nil || from != c.machines[0] {
		return write, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	to.report, to.reported = &report, time.Now()
	return write, nil
}

func (c *cluster) sample(ctx context.Context, m *machine) {
	const period = 100 * time.Millisecond
	for began := time.Now(); sleep.For(ctx, period) == nil && c.faultsOf(m).cpu.wait(ctx) == nil; began = time.Now() {
		s, f := observe.Sample{Took: time.Since(began), Late: time.Since(began) - period, CPU: period / 10}, c.faultsOf(m)
		if f.busy {
			s.CPU = s.Took
		}
		if f.writing {
			s.Written = int64(100e6 * s.Took.Seconds())
		}
		m.process.Record(time.Now(), s)
	}
}

func (c *cluster) lead(ctx context.Context) {
	tracker := health.NewTracker(state.Health{}, time.Now())
	for sleep.For(ctx, 250*time.Millisecond) == nil && c.faultsOf(c.machines[0]).cpu.wait(ctx) == nil {
		c.mu.Lock()
		c.latest = tracker.Round(c.observations(), c.state.Health, time.Now())
		c.apply(state.Note, state.NoteBody{Health: &state.HealthBody{Changes: c.latest.Changes}})
		c.mu.Unlock()
	}
}

// apply applies an entry. The caller must hold c.mu.
func (c *cluster) apply(t state.Type, body any) {
	e, err := state.NewEntry(t, time.Now(), body)
	if err == nil {
		err = c.state.Apply(c.state.Index+1, e)
	}
	if err != nil {
		c.t.Error(err)
	}
}

func (c *cluster) observations() (o health.Observations) {
	for i, m := range c.machines {
		age := time.Since(m.reported)
		n := health.Node{Name: m.name, Region: m.region, Zone: m.zone, Cell: m.name, Edge: m.name, Control: m.name, Leader: i == 0}
		n.Report, n.Heard = m.report, age < 2500*time.Millisecond
		o.Nodes = append(o.Nodes, n)
		var paths []cellapi.PathReport
		if i == 0 {
			paths = m.paths.Reports(time.Now())
		} else if age < 5*time.Second {
			paths = m.report.Paths
		}
		for _, p := range paths {
			o.Paths = append(o.Paths, health.PathOf(m.name, string(p.To.Cell), p))
		}
	}
	return o
}

// events returns the events of a kind.
func (c *cluster) events(kind string) []state.Event {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.state.Health.Events), func(e state.Event) bool { return e.Kind != kind })
}

func (c *cluster) status(name string) health.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latest.Nodes[slices.IndexFunc(c.latest.Nodes, func(n health.Status) bool { return n.Name == name })]
}

// expectEvacuations fails the test unless exactly these machines have been evacuated, each given as "name cause".
func (c *cluster) expectEvacuations(want ...string) {
	c.t.Helper()
	var got []string
	for _, e := range c.events(state.EventEvacuation) {
		got = append(got, e.Target+" "+e.Cause)
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("evacuated %q, want %q; verdicts: %+v", got, want, c.events(state.EventVerdict))
	}
}

// expectBlamed fails the test if another machine has ever had a verdict against it.
func (c *cluster) expectBlamed(names ...string) {
	c.t.Helper()
	for _, e := range c.events(state.EventVerdict) {
		if !slices.Contains(names, e.Target) {
			c.t.Fatalf("%s: %q", health.Summarize(e), e.Evidence)
		}
	}
}

// expectWarning fails the test unless there is one warning, which contains text.
func (c *cluster) expectWarning(text string) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if w := c.latest.Warnings; len(w) != 1 || !strings.Contains(w[0], text) {
		c.t.Errorf("warnings: %q", w)
	}
}
