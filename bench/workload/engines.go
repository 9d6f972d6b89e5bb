package workload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"parley/app/engineset"
	"parley/bench/cluster"
	"parley/bench/floor/quorum"
	"parley/bench/load"
	"parley/bench/site"
	"parley/internal/problem"
	"parley/internal/process"
	"parley/internal/sleep"
)

// fullJIT has engines' second compiler on: what is measured is not how they start.
const fullJIT = "PARLEY_ENGINES_JIT=full"

// cellSet is the engines of the nth cell.
func (e *Env) cellSet(n int, env ...string) engineset.Set {
	return engineset.Set{Script: e.Engines, Name: fmt.Sprintf("cell-%d", n+1), Env: env}
}

// startSite starts cells on engines.
func (e *Env) startSite(ctx context.Context, dir string, cells int, env ...string) (*site.Site, error) {
	return e.startSiteWithConfig(ctx, site.Config{Dir: dir}, cells, env...)
}

func (e *Env) startSiteWithConfig(ctx context.Context, c site.Config, cells int, env ...string) (*site.Site, error) {
	c.Binary, c.Etcd = e.Parley, e.Etcd
	for i := range cells {
		c.Engines = append(c.Engines, e.cellSet(i, env...))
	}
	e.Say("starting engines, and cells on them")
	return site.Start(ctx, c)
}

// EnginePosts is the typical load on a cell on engines, beside a minimal client of
// the same Cassandra that writes as many rows.
type EnginePosts struct{ Typical }

// EnginePostsSize is the table's: as Typical's, with fewer who are not online.
func EnginePostsSize() EnginePosts {
	return EnginePosts{Typical{Channels: 1000, Members: 10, Online: 10, Sockets: 2000}}
}

// A post's rows: its change in the log, its message row, and the key that makes it safe to
// repeat. Two are left out, to the floor's advantage, for they are written once in some
// seconds: the marks of how far a channel's history and events are, and its place on the
// list of those to recover.
const (
	rowsPerPost = 3
	jitWarmUp   = time.Minute
)

// Run measures posts a second.
func (p EnginePosts) Run(ctx context.Context, e *Env) (_ []Row, err error) {
	dir, remove, err := e.tempDir("engine-posts")
	if err != nil {
		return nil, err
	}
	defer remove()
	s, err := e.startSiteWithConfig(ctx, site.Config{Dir: dir, Unsearched: true}, 1, fullJIT)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	backlog := &backlog{site: s, progress: e.Say}
	sides, end, err := e.startSubjects(
		func() (*subject, error) { return p.parleySubject(ctx, e, s, backlog) },
		func() (*subject, error) { return p.baselineSubject(ctx, e, dir, backlog) },
	)
	if err != nil {
		return nil, err
	}
	defer end()
	for _, s := range sides { // the JVMs' compilers
		if _, err := s.measure(ctx, load.Plan{InFlight: 64, For: min(12*e.For, jitWarmUp)}, without(sides, s)); err != nil {
			return nil, err
		}
	}
	best, runs, err := p.measure(ctx, e, sides)
	if err != nil {
		return nil, err
	}
	r := Row{
		Workload: fmt.Sprintf("posts: %d channels × %d online of %d, %d sockets, one node of each engine", p.Channels, p.Online, p.Members, p.Sockets),
		Measure:  "posts/s, p99 < 200 ms", Against: fmt.Sprintf("gocql, %d quorum writes a post", rowsPerPost),
		Targets: atLeast(0.6, 0.8),
	}
	r.compare(runs, func(m runResult) float64 { return m.PostsPerS })
	r.addDetails(runs)
	r.Notes = append(r.Notes, p.concurrencyNote(sides, best, runs), backlog.summary(),
		"The cell is on Cassandra, Kafka, Redis and Postgres, and indexes nothing for search: the floor does not either. Indexing is measured by itself.",
		"A post is three rows: its change in the log, its message row, its client_msg_id. The marks of its channel and the list of channels to recover, each once in some seconds, are not counted. The CPU of Parley's side is without the engines', the floor's is Cassandra's.")
	return []Row{r}, nil
}

// parleySubject is the cell with its people's sockets.
func (p EnginePosts) parleySubject(ctx context.Context, e *Env, s *site.Site, b *backlog) (*subject, error) {
	every := p.Members / p.Online
	seed := cluster.Seed{Prefix: "posts", Users: p.Sockets * every, Channels: p.Channels, Members: p.Members}
	e.Say(fmt.Sprintf("parley: making %d people and %d channels", seed.Users, seed.Channels))
	seeded, err := s.Seed(ctx, site.Workspace(0), seed)
	if err != nil {
		return nil, err
	}
	l, err := e.openSockets(ctx, "posts", []string{s.Edge()}, seeded, func(user int) bool { return user%every == 0 })
	if err != nil {
		return nil, err
	}
	return &subject{name: "parley", proc: borrowedSite{s}, load: b.wrap(l, true)}, nil
}

// baselineSubject is the minimal client.
func (p EnginePosts) baselineSubject(ctx context.Context, e *Env, dir string, b *backlog) (*subject, error) {
	set := e.cellSet(0)
	stores, err := set.Stores(ctx, dir)
	if err != nil {
		return nil, err
	}
	nodes, err := set.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	c, err := quorum.Open(ctx, quorum.Config{
		Hosts: stores.Cassandra.Hosts, Datacenter: stores.Cassandra.Datacenter, Rows: rowsPerPost, Bytes: load.BodyBytes + rowOverheadBytes,
	})
	if err != nil {
		return nil, err
	}
	out := &subject{name: "floor", load: b.wrap(&writers{client: c, channels: p.Channels}, false)}
	for _, n := range nodes {
		if n.Name == "cassandra-1" {
			out.proc = pid(n.PID)
		}
	}
	return out, nil
}

// rowOverheadBytes is what a row has beside a message's text: its author, id and key.
const rowOverheadBytes = 80

// borrowedSite is a site that its workload ends, not its side.
type borrowedSite struct{ *site.Site }

// Stop implements server.
func (borrowedSite) Stop() {}

// pid is a process of somebody else.
type pid int

// CPU implements server.
func (p pid) CPU() (time.Duration, error) { return process.CPUOf(int(p)) }

// Alive implements server.
func (p pid) Alive() error { return nil }

// Stop implements server.
func (p pid) Stop() {}

// backlog keeps what one run has left to workers out of the next.
type backlog struct {
	site     *site.Site
	progress func(string)
	left     []float64 // after Parley's runs
}

// drainingTraffic is a traffic that waits until the cell has nothing left to do.
type drainingTraffic struct {
	traffic
	*backlog

	parley bool
}

func (b *backlog) wrap(t traffic, parley bool) drainingTraffic { return drainingTraffic{t, b, parley} }

// Run implements traffic.
func (s drainingTraffic) Run(ctx context.Context, p load.Plan) (load.Result, error) {
	if err := s.drain(ctx); err != nil {
		return load.Result{}, err
	}
	r, err := s.traffic.Run(ctx, p)
	if err == nil && s.parley {
		if n, failed := s.site.Behind(ctx, 0); failed == nil {
			s.left = append(s.left, n)
		}
	}
	return r, err
}

// drain keeps sockets alive meanwhile.
func (s drainingTraffic) drain(ctx context.Context) error {
	defer keepAlive(ctx, []*subject{{load: s.traffic}})()
	return s.site.Settle(ctx, backlogProgress(s.progress))
}

// backlogProgress tells of a backlog.
func backlogProgress(progress func(string)) func(behind float64) {
	return func(behind float64) { progress(fmt.Sprintf("%.0f changes and events wait for workers", behind)) }
}

func (b *backlog) summary() string {
	s := statOf(b.left)
	return fmt.Sprintf("changes and events that waited for workers when a run of Parley's ended: %.0f (%.0f … %.0f)", s.Median, s.Min, s.Max)
}

// writers are posts in flight at a minimal client.
type writers struct {
	client   *quorum.Client
	channels int

	mu   sync.Mutex
	next []int64
}

// Run implements traffic.
func (w *writers) Run(ctx context.Context, p load.Plan) (load.Result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		work  sync.WaitGroup
		fault error
		done  int64
		took  = hdrhistogram.New(1, time.Minute.Microseconds(), 3)
		begin = time.Now().Add(p.Warm)
		end   = begin.Add(p.For)
	)
	for i := range p.InFlight {
		work.Go(func() {
			for n := i; ctx.Err() == nil && time.Now().Before(end); n += p.InFlight {
				ch := n % w.channels
				sentAt := time.Now()
				err := w.client.Post(ctx, ch, w.nextRev(ch))
				now := time.Now()
				w.mu.Lock()
				switch {
				case err != nil && fault == nil:
					fault = err
					cancel()
				case sentAt.After(begin) && now.Before(end):
					done++
					_ = took.RecordValue(min(now.Sub(sentAt).Microseconds(), took.HighestTrackableValue())) // in range
				}
				w.mu.Unlock()
			}
		})
	}
	work.Wait()
	if fault != nil {
		return load.Result{}, problem.Wrap(fault, problem.Unavailable, "the floor's client failed: %v", fault)
	}
	us := func(q float64) time.Duration { return time.Duration(took.ValueAtPercentile(q)) * time.Microsecond }
	l := load.Latency{P50: us(50), P99: us(99), Max: us(100)}
	rate := float64(done) / p.For.Seconds()
	return load.Result{Took: p.For, PostsPerS: rate, DeliveriesPerS: rate, Ack: l, Delivery: l, Counts: load.Counts{Posts: done}}, nil
}

// nextRev is the next of a channel.
func (w *writers) nextRev(ch int) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.next == nil {
		w.next = make([]int64, w.channels)
	}
	w.next[ch]++
	return w.next[ch]
}

// Stay implements traffic: a client's connections need nobody.
func (w *writers) Stay(ctx context.Context, d time.Duration) error {
	return sleep.For(ctx, d)
}

// Close implements traffic.
func (w *writers) Close() { w.client.Close() }

// TwoCells is two whole cells, each with engines of its own, from empty directories.
type TwoCells struct{ Load time.Duration }

const (
	startupTargetSecs = 60
	memoryTargetMiB   = 4096
	twoCellsInFlight  = 32
	twoCellsUsers     = 200
	twoCellsChannels  = 20
	twoCellsMembers   = 10
	mib               = 1 << 20
	twoCellsNote      = "engines as `make cells` starts them, side by side; one etcd, control-plane node and edge for both"
)

// Run measures their start and, after a load on both, their memory.
func (c TwoCells) Run(ctx context.Context, e *Env) ([]Row, error) {
	start := Row{Workload: "two cells, empty directories", Measure: "s until all serve", Targets: atMost(startupTargetSecs), Notes: []string{twoCellsNote}}
	memory := Row{Workload: "two cells after a load", Measure: "resident, MiB", Targets: atMost(memoryTargetMiB)}
	var took, whole, own []float64
	for run := range e.Runs {
		e.Say(fmt.Sprintf("run %d of %d", run+1, e.Runs))
		if err := c.runOnce(ctx, e, func(s *site.Site, parley, engines int64, counts load.Counts) {
			took = append(took, s.Took.Seconds())
			whole = append(whole, float64(parley+engines)/mib)
			own = append(own, float64(parley)/mib)
			memory.Counts = addCounts(memory.Counts, counts)
		}); err != nil {
			return nil, err
		}
	}
	start.set(took, nil)
	memory.set(whole, nil)
	memory.Notes = append(memory.Notes, fmt.Sprintf("of these, Parley's processes: %.0f MiB (two cells, edge, control-plane node, etcd)", statOf(own).Median))
	return []Row{start, memory}, nil
}

func (c TwoCells) runOnce(ctx context.Context, e *Env, record func(*site.Site, int64, int64, load.Counts)) (err error) {
	dir, remove, err := e.tempDir("two-cells")
	if err != nil {
		return err
	}
	defer remove()
	s, err := e.startSite(ctx, dir, 2)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	var counts load.Counts
	for cell := range 2 {
		seeded, err := s.Seed(ctx, site.Workspace(cell), cluster.Seed{Prefix: "two", Users: twoCellsUsers, Channels: twoCellsChannels, Members: twoCellsMembers})
		if err != nil {
			return err
		}
		l, err := e.openSockets(ctx, fmt.Sprintf("two-%d", cell), []string{s.Edge()}, seeded, nil)
		if err != nil {
			return err
		}
		r, err := l.Run(ctx, load.Plan{InFlight: twoCellsInFlight, For: c.Load})
		l.Close()
		if err != nil {
			return err
		}
		counts = addCounts(counts, r.Counts)
	}
	if err := s.Settle(ctx, nil); err != nil {
		return err
	}
	parley, engines, err := s.Memory(ctx)
	if err == nil {
		record(s, parley, engines, counts)
	}
	return err
}
