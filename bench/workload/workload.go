// Package workload is the benchmarks themselves: each sets up a server and its
// floor, measures them in turns, and returns rows of a table.
//
// Floor and Parley are measured A B A B … in one run on one machine: what the
// neighbours do to one they do to the other, and only the ratio counts.
package workload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"parley/bench/cluster"
	"parley/bench/load"
	"parley/internal/problem"
	"parley/internal/process"
)

// Env is what workloads run with.
type Env struct {
	Parley string   // the binary
	Before string   // that of an earlier commit, for the workloads that compare; "" = none
	Hub    []string // the command that runs the floor hub
	// Etcd and Engines are what cells on real engines need beside: the etcd to run, and
	// tools/engines/engines. Root is the source tree's, whose Go benchmarks are run.
	Etcd, Engines, Root string
	Dir                 string // for data; on the disk that is to be measured
	Runs                int    // pairs of runs
	Warm                time.Duration
	For                 time.Duration // of each run
	Floor               bool          // measure the floor, too
	// Profile, if not 0, is how long Parley's CPU is profiled in an extra run.
	Profile  time.Duration
	Profiles string // a directory to keep the profiles in; "" = they are not kept
	// Say tells what is going on, in a line that the next replaces.
	Say func(line string)
}

// Validate finds what no workload can run with.
func (e *Env) Validate() error {
	switch {
	case e.Runs < 1 || e.Runs > 100:
		return problem.Field("runs", "must be 1 to 100")
	case e.For < 100*time.Millisecond || e.For > 10*time.Minute:
		return problem.Field("for", "must be 100 ms to 10 min")
	case e.Warm < 0 || e.Warm > time.Minute:
		return problem.Field("warm", "must be 0 to 1 min")
	}
	if e.Say == nil {
		e.Say = func(string) {}
	}
	return nil
}

// tempDir makes a directory of one workload; remove ends it.
func (e *Env) tempDir(name string) (dir string, remove func(), err error) {
	dir, err = os.MkdirTemp(e.Dir, "parley-bench-"+name+"-")
	if err != nil {
		return "", nil, problem.Wrap(err, problem.Unavailable, "no directory for data")
	}
	return dir, func() { _ = os.RemoveAll(dir) }, nil // what can't be removed is the system's to clean
}

// subject is a server under measurement and the load on it.
type subject struct {
	name   string
	proc   server
	load   traffic
	parley *cluster.Cluster // nil for a floor, and for cells on engines
}

// server is what is measured: a process, or several.
type server interface {
	CPU() (time.Duration, error)
	Alive() error
	Stop()
}

// traffic is the load on a server: sockets, or calls of it.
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

// runResult is one run.
type runResult struct {
	load.Result
	serverCPU time.Duration
}

// measure runs a plan on a side, while the others only stay alive.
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

// keepAlive keeps the sides' sockets alive until it is stopped. One that breaks meanwhile
// shows in its own run.
func keepAlive(ctx context.Context, sides []*subject) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil && len(sides) > 0 {
			for _, s := range sides {
				_ = s.load.Stay(ctx, 100*time.Millisecond)
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// interleave measures all sides in turns.
func (e *Env) interleave(sides []*subject, measure func(*subject) (runResult, error)) ([][]runResult, error) {
	out := make([][]runResult, len(sides))
	for run := range e.Runs {
		for i, s := range sides {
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

func without(sides []*subject, s *subject) (out []*subject) {
	for _, o := range sides {
		if o != s {
			out = append(out, o)
		}
	}
	return out
}

// progress turns a load's progress into lines.
func (e *Env) progress(name string) func(load.Progress) {
	return func(p load.Progress) {
		if p.Doing == load.Staying { // while another side is measured
			return
		}
		e.Say(fmt.Sprintf("%s: %s, %d sockets, %d posts, %d deliveries, %s left",
			name, p.Doing, p.Sockets, p.Posts, p.Delivered, p.Left.Round(100*time.Millisecond)))
	}
}

// startHub runs the floor hub; its store is a file in dir, if it is to have one.
func (e *Env) startHub(ctx context.Context, dir string, durable bool) (h hub, addr string, err error) {
	args := append([]string(nil), e.Hub[1:]...)
	if durable {
		args = append(args, "--sync", filepath.Join(dir, "hub.log"))
	}
	out := filepath.Join(dir, "hub.out")
	h.Process = process.New(process.Config{Name: "the hub", Binary: e.Hub[0], Args: args, LogFile: out, Ready: process.Line(out, "hub at ", &addr)})
	ctx, cancel := context.WithTimeout(ctx, hubStartTimeout)
	defer cancel()
	if err := h.Start(ctx); err != nil {
		h.Stop()
		return h, "", err
	}
	return h, addr, nil
}

// hubStartTimeout is how long the hub may take to start, with `go run` before it.
const hubStartTimeout = 2 * time.Minute

// hub is the floor hub.
type hub struct{ *process.Process }

// Stop implements server.
func (h hub) Stop() { _ = h.Process.Stop() } // what it has is not wanted any more

// hubSubject is a hub with sockets that follow channels by number.
func (e *Env) hubSubject(ctx context.Context, dir string, durable bool, follows [][]int) (_ *subject, err error) {
	s := &subject{name: "floor"}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	p, addr, err := e.startHub(ctx, dir, durable)
	if err != nil {
		return nil, err
	}
	s.proc = p
	cfg := load.Config{Name: "floor", Progress: e.progress(s.name)}
	for _, chs := range follows {
		ids := make([]string, len(chs))
		for i, n := range chs {
			ids[i] = fmt.Sprintf("C%026d", n) // as long as the real ones
		}
		cfg.Sockets = append(cfg.Sockets, load.Socket{Addr: addr, Token: strings.Join(ids, ".")})
	}
	return s, s.setLoad(load.Connect(ctx, cfg))
}

// setLoad takes a load, unless there is none.
func (s *subject) setLoad(l *load.Load, err error) error {
	if err == nil {
		s.load = l
	}
	return err
}

// parleySubject is a cluster with seeded people, of whom some have sockets.
func (e *Env) parleySubject(ctx context.Context, dir string, seed cluster.Seed, edges int, online func(user int) bool) (_ *subject, err error) {
	s := &subject{name: "parley"}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	e.Say("parley: starting")
	s.parley, err = cluster.Start(ctx, cluster.Config{Binary: e.Parley, Dir: filepath.Join(dir, "data"), Edges: edges})
	if err != nil {
		return nil, err
	}
	s.proc = s.parley
	e.Say("parley: making " + strconv.Itoa(seed.Users) + " people and " + strconv.Itoa(seed.Channels) + " channels")
	seeded, err := s.parley.Seed(ctx, seed)
	if err != nil {
		return nil, err
	}
	return s, s.setLoad(e.connect(ctx, s.parley, seeded, online))
}

// connect opens a socket for each user that is online, at the edges in turns.
func (e *Env) connect(ctx context.Context, c *cluster.Cluster, seeded cluster.People, online func(user int) bool) (*load.Load, error) {
	edges, err := c.Edges()
	if err != nil {
		return nil, err
	}
	return e.openSockets(ctx, "bench", edges, seeded, online)
}

// openSockets opens them; name is unique among the loads of one server.
func (e *Env) openSockets(ctx context.Context, name string, edges []string, seeded cluster.People, online func(user int) bool) (*load.Load, error) {
	cfg := load.Config{Name: name, Progress: e.progress("parley")}
	for i, u := range seeded.Users {
		if online == nil || online(i) {
			cfg.Sockets = append(cfg.Sockets, load.Socket{Addr: edges[len(cfg.Sockets)%len(edges)], Token: u.Token})
		}
	}
	return load.Connect(ctx, cfg)
}
