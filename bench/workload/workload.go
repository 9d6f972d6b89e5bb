// Package workload implements the benchmarks. Each starts Parley and a baseline, measures both and
// returns result rows.
//
// Runs alternate between Parley and the baseline (A B A B …) on one machine, so that noise from
// other tenants affects both. The ratio is therefore the meaningful result.
package workload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"parley/bench/cluster"
	"parley/bench/load"
	"parley/internal/problem"
)

// Env holds the settings shared by all workloads.
type Env struct {
	Parley string   // path of the parley binary
	Before string   // binary of an earlier commit to compare with; "" = none
	Hub    []string // command that runs the baseline hub
	// Etcd and Engines are the paths of the etcd binary and the tools/engines/engines script, which
	// cells on external database servers need.
	Etcd, Engines string
	Dir           string // data directory; its file system is part of the measurement
	Runs          int    // pairs of runs
	Warm          time.Duration
	For           time.Duration // duration of each run
	Floor         bool          // also measure the baseline
	// Profile, if not 0, is how long Parley's CPU is profiled in an extra run.
	Profile  time.Duration
	Profiles string // a directory to keep the profiles in; "" = they are not kept
	// Say prints a progress line, which replaces the previous one.
	Say func(line string)
	// Texts is a Slack export whose messages open-loop workloads post; "" = generated texts.
	Texts string

	tls  bool // clients connect over TLS
	quic bool // edges reach cells over QUIC, although they share a process
}

// withTLS returns a copy of e in which clients use TLS or not.
func (e *Env) withTLS(on bool) *Env {
	env := *e
	env.tls = on
	return &env
}

// withQUIC returns a copy of e in which edges reach cells over QUIC or through memory.
func (e *Env) withQUIC(on bool) *Env {
	env := *e
	env.quic = on
	return &env
}

// Validate checks the settings and sets Say to a no-op if it is nil.
func (e *Env) Validate() error {
	switch {
	case e.Runs < 1 || e.Runs > 100:
		return problem.Field("runs", "must be 1 to 100")
	case e.For < 100*time.Millisecond || e.For > 10*time.Minute:
		return problem.Field("duration", "must be 100 ms to 10 min")
	case e.Warm < 0 || e.Warm > time.Minute:
		return problem.Field("warmup", "must be 0 to 1 min")
	}
	if e.Say == nil {
		e.Say = func(string) {}
	}
	return nil
}

// tempDir creates a data directory for one workload. remove deletes it.
func (e *Env) tempDir(name string) (dir string, remove func(), err error) {
	dir, err = os.MkdirTemp(e.Dir, "parley-bench-"+name+"-")
	if err != nil {
		return "", nil, problem.Wrap(err, problem.Unavailable, "cannot create a temporary data directory")
	}
	return dir, func() { _ = os.RemoveAll(dir) }, nil // best-effort cleanup
}

// preparedDir returns the directory for data that later benchmarks reuse.
func (e *Env) preparedDir() (string, error) {
	if e.Dir != "" {
		return e.Dir, nil
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", problem.Field("dir", "is required, because the user has no cache directory")
	}
	return filepath.Join(dir, "parley"), nil
}

// builds returns the binary to measure, and the one to compare it with, if any.
func (e *Env) builds() []string {
	if e.Before == "" {
		return []string{e.Parley}
	}
	return []string{e.Parley, e.Before}
}

// subject is a system under test, Parley or a baseline, with its load generator.
type subject struct {
	name   string
	proc   server
	load   traffic
	parley *cluster.Cluster // nil for a baseline and for cells on engines
}

// server is the process, or group of processes, under test.
type server interface {
	CPU() (time.Duration, error)
	Alive() error
	Stop()
}

// traffic generates load on a server, through sockets or direct calls.
type traffic interface {
	Run(ctx context.Context, p load.Plan) (load.Result, error)
	Stay(ctx context.Context, d time.Duration) error
	Close()
}

func (s *subject) close() {
	if s.load != nil {
		s.load.Close()
	}
	if s.proc != nil {
		s.proc.Stop()
	}
}

// runResult holds the measurements of one run.
type runResult struct {
	load.Result
	serverCPU time.Duration
}

// measure runs a plan on s while keeping the sockets of the other subjects alive.
func (s *subject) measure(ctx context.Context, p load.Plan, others []*subject) (m runResult, err error) {
	defer keepAlive(ctx, others)()
	before, err := s.proc.CPU()
	if err != nil {
		return m, err
	}
	if m.Result, err = s.load.Run(ctx, p); err != nil {
		return m, errors.Join(err, s.proc.Alive())
	}
	after, err := s.proc.CPU()
	m.serverCPU = time.Duration(float64(after-before) * m.Took.Seconds() / (m.Took + p.Warm).Seconds())
	return m, err
}

// keepAlive sends heartbeats on the subjects' sockets until stop is called. It ignores errors: a
// broken socket surfaces in that subject's own run.
func keepAlive(ctx context.Context, subjects []*subject) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil && len(subjects) > 0 {
			for _, s := range subjects {
				_ = s.load.Stay(ctx, 100*time.Millisecond)
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// interleave measures each subject e.Runs times, alternating between them.
func (e *Env) interleave(subjects []*subject, measure func(*subject) (runResult, error)) ([][]runResult, error) {
	out := make([][]runResult, len(subjects))
	for run := range e.Runs {
		for i, s := range subjects {
			e.Say(fmt.Sprintf("run %d of %d: %s", run+1, e.Runs, s.name))
			m, err := measure(s)
			if err != nil {
				return nil, problem.Wrap(err, problem.KindOf(err), "%s: %s", s.name, problem.Show(err))
			}
			out[i] = append(out[i], m)
		}
	}
	return out, nil
}

func without(subjects []*subject, s *subject) (out []*subject) {
	for _, o := range subjects {
		if o != s {
			out = append(out, o)
		}
	}
	return out
}

// progress returns a callback that prints a load's progress.
func (e *Env) progress(name string) func(load.Progress) {
	return func(p load.Progress) {
		if p.Doing == load.Staying { // idle while another subject is measured
			return
		}
		e.Say(fmt.Sprintf("%s: %s, %d sockets, %d posts, %d deliveries, %s left",
			name, p.Doing, p.Sockets, p.Posts, p.Delivered, p.Left.Round(100*time.Millisecond)))
	}
}

// setLoad stores l if err is nil, and returns err.
func (s *subject) setLoad(l *load.Load, err error) error {
	if err == nil {
		s.load = l
	}
	return err
}

// parleySubject starts a cluster, seeds it and connects the users selected by online.
func (e *Env) parleySubject(ctx context.Context, dir string, seed cluster.Seed, edges int, online func(user int) bool) (_ *subject, err error) {
	s := &subject{name: "parley"}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	e.Say("parley: starting")
	s.parley, err = cluster.Start(ctx, cluster.Config{Binary: e.Parley, Dir: filepath.Join(dir, "data"), Edges: edges, TLS: e.tls, QUIC: e.quic})
	if err != nil {
		return nil, err
	}
	s.proc = s.parley
	e.Say("parley: creating " + strconv.Itoa(seed.Users) + " users and " + strconv.Itoa(seed.Channels) + " channels")
	seeded, err := s.parley.Seed(ctx, seed)
	if err != nil {
		return nil, err
	}
	return s, s.setLoad(e.connect(ctx, s.parley, seeded, online))
}

// connect opens a socket for each online user, distributed round-robin over the cluster's edges.
func (e *Env) connect(ctx context.Context, c *cluster.Cluster, seeded cluster.People, online func(user int) bool) (*load.Load, error) {
	edges, err := c.Edges()
	if err != nil {
		return nil, err
	}
	return e.connectAt(ctx, c, edges, seeded, online)
}

// connectAt is like connect, but uses only the given edges.
func (e *Env) connectAt(ctx context.Context, c *cluster.Cluster, edges []string, seeded cluster.People, online func(user int) bool) (_ *load.Load, err error) {
	cfg := e.socketsOf("bench", edges, seeded, online)
	if cfg.TLS, err = c.ClientTLS(); err != nil {
		return nil, err
	}
	return load.Connect(ctx, cfg)
}

func (e *Env) socketsOf(name string, edges []string, seeded cluster.People, online func(user int) bool) load.Config {
	cfg := load.Config{Name: name, Progress: e.progress("parley")}
	for i, u := range seeded.Users {
		if online == nil || online(i) {
			cfg.Sockets = append(cfg.Sockets, load.Socket{Addr: edges[len(cfg.Sockets)%len(edges)], Token: u.Token})
		}
	}
	return cfg
}
