package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"parley/bench/cluster"
	"parley/bench/load"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// Idle measures the memory used by connections that send only heartbeats.
type Idle struct {
	Sockets  int
	Channels int  // subscriptions per socket
	TLS      bool // also measure TLS connections
}

const (
	idleMembers = 100 // per channel
	// idleSettle is the time allowed for an idle server to release the memory that it used temporarily.
	idleSettle = 30 * time.Second
	idleWait   = 5 * time.Second
	// presenceUpdateTime is how long a gateway stays busy for each user who connects, because it sends 200 presence
	// updates per second to clients without a subscription.
	presenceUpdateTime = time.Second / 200
)

func (i Idle) validate() error {
	if i.Sockets < idleMembers || i.Sockets > 50_000 || i.Sockets%idleMembers != 0 || i.Channels < 1 || i.Channels > 100 {
		return problem.Field("sockets", "must be a multiple of %d up to 50,000, in 1 to 100 channels each", idleMembers)
	}
	return nil
}

// Run measures how much the sockets increase the memory of the process that hosts edge and cell.
// Each run starts a new process, so that the sockets cannot reuse memory left over from seeding.
func (i Idle) Run(ctx context.Context, e *Env) ([]Row, error) {
	if err := i.validate(); err != nil {
		return nil, err
	}
	dir, remove, err := e.tempDir("idle")
	if err != nil {
		return nil, err
	}
	defer remove()
	seeded, err := i.seed(ctx, e, dir)
	if err != nil {
		return nil, err
	}
	r := Row{
		Workload: fmt.Sprintf("idle, %d sockets with %d channels each", i.Sockets, i.Channels), Measure: "edge + cell RSS per socket, KB",
		Targets: atMost(10, 6),
	}
	withTLS := Row{Workload: r.Workload + ", TLS", Measure: r.Measure, Targets: atMost(14, 9)}
	var parley, secure, baseline, peaks []float64
	for run := range e.Runs {
		e.Say(fmt.Sprintf("run %d of %d", run+1, e.Runs))
		kb, peak, counts, err := i.measureParley(ctx, e, dir, seeded)
		if err != nil {
			return nil, err
		}
		parley, peaks, r.Counts = append(parley, kb), append(peaks, peak), addCounts(r.Counts, counts)
		if i.TLS {
			if kb, _, counts, err = i.measureParley(ctx, e.withTLS(true), dir, seeded); err != nil {
				return nil, err
			}
			secure, withTLS.Counts = append(secure, kb), addCounts(withTLS.Counts, counts)
		}
		if !e.Floor {
			continue
		}
		if kb, err = i.measureHub(ctx, e, dir); err != nil {
			return nil, err
		}
		baseline = append(baseline, kb)
	}
	r.set(parley, baseline)
	r.Notes = append(r.Notes, fmt.Sprintf("Immediately after connecting, including uncollected garbage: %.1f KB per socket. Kernel buffers are not counted.", statOf(peaks).Median))
	if r.Floor != nil {
		r.Notes = append(r.Notes, "The baseline is the raw hub's memory per socket. The targets apply to the absolute value, not the ratio.")
	}
	if !i.TLS {
		return []Row{r}, nil
	}
	withTLS.set(secure, nil)
	return []Row{r, withTLS}, nil
}

func (i Idle) seed(ctx context.Context, e *Env, dir string) (cluster.People, error) {
	e.Say("parley: creating users")
	c, err := cluster.Start(ctx, cluster.Config{Binary: e.Parley, Dir: filepath.Join(dir, "data")})
	if err != nil {
		return cluster.People{}, err
	}
	defer c.Stop()
	return c.Seed(ctx, cluster.Seed{Prefix: "idle", Users: i.Sockets, Channels: i.Sockets * i.Channels / idleMembers, Members: idleMembers})
}

// measureParley restarts the cluster and measures its memory before and after connecting the
// sockets.
func (i Idle) measureParley(ctx context.Context, e *Env, dir string, seeded cluster.People) (kb, peak float64, sum load.Counts, err error) {
	c, err := cluster.Start(ctx, cluster.Config{Binary: e.Parley, Dir: filepath.Join(dir, "data"), TLS: e.tls})
	if err != nil {
		return 0, 0, sum, err
	}
	defer c.Stop()
	before, err := settledRSS(ctx, c, sleep.For)
	if err != nil {
		return 0, 0, sum, err
	}
	l, err := e.connect(ctx, c, seeded, nil)
	if err != nil {
		return 0, 0, sum, err
	}
	defer l.Close()
	full, err := c.RSS()
	if err == nil {
		err = l.Stay(ctx, time.Duration(i.Sockets)*presenceUpdateTime)
	}
	if err != nil {
		return 0, 0, sum, err
	}
	after, err := settledRSS(ctx, c, l.Stay)
	if err == nil && after <= before {
		err = problem.New(problem.Unavailable, "the server used %d MB without sockets and %d MB with them; use more sockets", before>>20, after>>20)
	}
	return i.kbPerSocket(after - before), i.kbPerSocket(full - before), l.Counts(), err
}

// settledRSS lets the server become idle and returns its memory use. Both readings need this,
// because startup leaves garbage too, which would hide the memory of the sockets.
func settledRSS(ctx context.Context, c *cluster.Cluster, wait func(context.Context, time.Duration) error) (int64, error) {
	for _, d := range []time.Duration{idleWait, idleSettle} {
		if err := wait(ctx, d); err != nil {
			return 0, err
		}
		if err := c.Collect(ctx); err != nil {
			return 0, err
		}
	}
	return c.RSS()
}

func (i Idle) measureHub(ctx context.Context, e *Env, dir string) (kb float64, err error) {
	p, addr, err := e.startHub(ctx, dir, false)
	if err != nil {
		return 0, err
	}
	defer p.Stop()
	before, err := p.RSS()
	if err != nil {
		return 0, err
	}
	cfg := load.Config{Name: "floor", Progress: e.progress("baseline")}
	for n := range i.Sockets {
		ids := make([]string, i.Channels)
		for ch := range ids {
			ids[ch] = fmt.Sprintf("C%026d", (n+ch)%(i.Sockets*i.Channels/idleMembers))
		}
		cfg.Sockets = append(cfg.Sockets, load.Socket{Addr: addr, Token: strings.Join(ids, ".")})
	}
	l, err := load.Connect(ctx, cfg)
	if err != nil {
		return 0, err
	}
	defer l.Close()
	if err := l.Stay(ctx, idleWait); err != nil {
		return 0, err
	}
	after, err := p.RSS()
	return i.kbPerSocket(after - before), err
}

func (i Idle) kbPerSocket(bytes int64) float64 { return float64(bytes) / float64(i.Sockets) / 1024 }
