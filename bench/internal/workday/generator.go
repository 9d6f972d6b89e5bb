package workday

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/bench/load"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// Config configures a Generator.
type Config struct {
	Company Company
	Edges   []string // URLs; the sockets are spread evenly over them
	TLS     *tls.Config
	Texts   []string
	Say     func(progress string)
	// Active makes all users watch their screens, so their clients ping a socket after 2.5 s of silence.
	Active bool
}

// Generator holds the sockets of a company's online users. It checks that each receives every change of its
// channels once and in order. The users' HTTP requests share one connection per edge.
type Generator struct {
	cfg      Config
	name     string // starts the client_msg_id of each post
	began    time.Time
	sockets  []*socket
	channels map[topology.ChannelID]*channel
	active   []*channel // the channels that have an online member
	web      *http.Client
	recorder *recorder
	threads  recentPosts

	// down is the index of an edge that was stopped, or -1. It sorts the results, and the clients do not use it.
	down        atomic.Int64
	unreachable atomic.Bool  // the machine of that edge has no power
	inFlight    atomic.Int64 // actions that are scheduled or wait for a response

	processor sync.Mutex // see awaitProcessor

	stop  context.CancelFunc
	tasks sync.WaitGroup
}

// channel is the state that the sockets of a channel share.
type channel struct {
	Channel

	online []int         // the part of Members that has a socket
	head   atomic.Uint64 // the highest rev that any socket has seen
}

func (c *channel) reached(rev uint64) {
	for old := c.head.Load(); rev > old && !c.head.CompareAndSwap(old, rev); {
		old = c.head.Load()
	}
}

const (
	connectConcurrency = 32
	connectTimeout     = 5 * time.Minute
	// responseTimeout exceeds the 10 s after which an edge reports an unknown outcome.
	responseTimeout = 15 * time.Second
	pollInterval    = 100 * time.Millisecond
)

// Connect opens a socket for each user who has a token. The sockets send heartbeats until Close.
func Connect(ctx context.Context, cfg Config) (*Generator, error) {
	g := newGenerator(cfg)
	if err := load.RaiseFiles(uint64(len(g.sockets)) + 1024); err != nil {
		return nil, err
	}
	ctx, g.stop = context.WithCancel(ctx)
	g.tasks.Go(func() { g.sendHeartbeats(ctx) })
	g.tasks.Go(func() { g.watchSilence(ctx) })
	opened, timeout := make(chan error, len(g.sockets)), time.After(connectTimeout)
	for i := range len(g.sockets) + connectConcurrency {
		if i >= connectConcurrency && i-connectConcurrency < len(g.sockets) {
			var err error
			select {
			case err = <-opened:
			case <-timeout:
				err = fmt.Errorf("timed out after %s", connectTimeout)
			}
			if err != nil {
				g.Close()
				return nil, problem.Wrap(err, problem.Unavailable, "cannot open socket %d of %d: %v", i-connectConcurrency+1, len(g.sockets), err)
			}
			cfg.Say(fmt.Sprintf("opened %d of %d sockets", i-connectConcurrency+1, len(g.sockets)))
		}
		if i < len(g.sockets) {
			g.tasks.Go(func() { g.sockets[i].run(ctx, opened) })
		}
	}
	return g, nil
}

func newGenerator(cfg Config) *Generator {
	g := &Generator{
		cfg: cfg, name: rand.Text()[:8], began: time.Now(), channels: map[topology.ChannelID]*channel{}, recorder: newRecorder(),
		web: &http.Client{Timeout: responseTimeout, Transport: &http.Transport{TLSClientConfig: cfg.TLS.Clone(), ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 256}},
	}
	g.down.Store(-1)
	for i, u := range cfg.Company.Users {
		if u.Token != "" {
			g.sockets = append(g.sockets, newSocket(g, i))
		}
	}
	for _, c := range cfg.Company.Channels {
		n, _ := slices.BinarySearch(c.Members, len(g.sockets))
		if g.channels[c.ID] = (&channel{Channel: c, online: c.Members[:n]}); n > 0 {
			g.active = append(g.active, g.channels[c.ID])
		}
	}
	return g
}

// Close closes the sockets.
func (g *Generator) Close() {
	g.stop()
	g.tasks.Wait()
	g.web.CloseIdleConnections()
}

// Plan describes a run.
type Plan struct {
	Multiple float64 // of the working day's load
	Warmup   time.Duration
	// Measure is called after the warm-up. The measured period ends when it returns.
	Measure func(context.Context) error
}

// Run generates the load, and then waits for the last responses. A Generator can run once.
func (g *Generator) Run(ctx context.Context, p Plan) (Result, error) {
	arriving, stopArrivals := context.WithCancel(ctx)
	defer stopArrivals()
	var arrivals sync.WaitGroup
	for _, a := range g.mix() {
		perS := a.perS * p.Multiple * float64(len(g.sockets)) / referenceSockets
		arrivals.Go(func() { arrive(arriving, perS, func(at time.Time) { a.do(ctx, at) }) })
	}
	g.cfg.Say("warming up")
	err := sleep.For(ctx, p.Warmup)
	if err == nil {
		g.recorder.update(func(r *recorder) { r.from = time.Now() })
		err = p.Measure(ctx)
		g.recorder.update(func(r *recorder) { r.until = time.Now() })
	}
	stopArrivals()
	arrivals.Wait()
	if err != nil {
		return Result{}, err
	}
	for deadline := time.Now().Add(responseTimeout); time.Now().Before(deadline) && (g.inFlight.Load() > 0 || g.missing() > 0); {
		if err := sleep.For(ctx, pollInterval); err != nil {
			return Result{}, err
		}
	}
	for _, s := range g.sockets {
		s.expire()
	}
	r := g.recorder.summarize()
	r.Undelivered = g.missing()
	return r, nil
}

// missing returns the number of changes that a socket has yet to receive, added up over the sockets.
func (g *Generator) missing() (n int64) {
	for _, s := range g.sockets {
		n += s.missing()
	}
	return n
}

// EdgeStopping tells the generator that an edge is about to stop, so that its users count as displaced.
// unreachable means that no new connection will get a response, as if its machine had lost power.
func (g *Generator) EdgeStopping(edge int, unreachable bool) {
	g.recorder.update(func(r *recorder) { r.result.EdgeStopped = time.Now() })
	g.unreachable.Store(unreachable)
	g.down.Store(int64(edge))
}

// isDisplaced reports whether a user was first connected to an edge that has stopped.
func (g *Generator) isDisplaced(user int) bool { return int64(user%len(g.cfg.Edges)) == g.down.Load() }
