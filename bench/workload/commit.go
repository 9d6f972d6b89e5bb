package workload

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"parley/bench/floor/pebble"
	"parley/bench/load"
	"parley/internal/problem"
)

// Commit measures concurrent commits to the message store, each including the sync and the fence
// check. The baseline is synced Pebble writes of the same bytes.
type Commit struct {
	Writers int // number of channels; each commits sequentially
}

// CommitSize returns the parameters used for the published results.
func CommitSize() Commit { return Commit{Writers: 64} }

// putFunc stores a writer's nth row.
type putFunc func(writer, n int) error

// Run measures commits per second.
func (c Commit) Run(ctx context.Context, e *Env) ([]Row, error) {
	if c.Writers < 1 || c.Writers > 10_000 {
		return nil, problem.Field("writers", "must be 1 to 10,000")
	}
	dir, remove, err := e.tempDir("commit")
	if err != nil {
		return nil, err
	}
	defer remove()
	var parley, baseline []float64
	for run := range e.Runs {
		for _, s := range []struct {
			name string
			open func(dir string) (putFunc, func() error, error)
			into *[]float64
		}{
			{"parley", func(dir string) (putFunc, func() error, error) { return c.openStore(ctx, dir) }, &parley},
			{"baseline", c.openBaseline, &baseline},
		} {
			if s.name == "baseline" && !e.Floor {
				continue
			}
			e.Say(fmt.Sprintf("run %d of %d: %s", run+1, e.Runs, s.name))
			store, end, err := s.open(filepath.Join(dir, fmt.Sprintf("%s-%d", s.name, run)))
			if err != nil {
				return nil, err
			}
			perS, err := c.measure(ctx, e.Warm, e.For, store)
			if err := errors.Join(err, end()); err != nil {
				return nil, err
			}
			*s.into = append(*s.into, perS)
		}
	}
	r := Row{Workload: fmt.Sprintf("message store, %d concurrent channels", c.Writers), Measure: "commits/s", Against: "raw Pebble"}
	r.set(parley, baseline)
	return []Row{r}, nil
}

// measure runs all writers concurrently and returns the rows stored per second.
func (c Commit) measure(ctx context.Context, warm, d time.Duration, store putFunc) (perS float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, warm+d)
	defer cancel()
	begin := time.Now().Add(warm)
	var (
		work   sync.WaitGroup
		done   atomic.Int64
		failed = make([]error, c.Writers)
	)
	for w := range c.Writers {
		work.Go(func() {
			for n := 1; ctx.Err() == nil; n++ {
				if failed[w] = store(w, n); failed[w] != nil {
					return
				}
				if time.Now().After(begin) {
					done.Add(1)
				}
			}
		})
	}
	work.Wait()
	return float64(done.Load()) / time.Since(begin).Seconds(), errors.Join(failed...)
}

func (c Commit) openBaseline(dir string) (putFunc, func() error, error) {
	db, err := pebble.Open(dir)
	if err != nil {
		return nil, nil, err
	}
	blob := []byte(strings.Repeat("x", load.BodyBytes))
	return func(w, n int) error { return db.Put(w, n, blob) }, db.Close, nil
}

// openStore opens the message log and returns a function that commits to it like a channel server.
func (c Commit) openStore(ctx context.Context, dir string) (putFunc, func() error, error) {
	l, err := openLog(ctx, dir, c.Writers)
	if err != nil {
		return nil, nil, err
	}
	text := strings.Repeat("x", load.BodyBytes)
	store := func(w, n int) error { return l.commit(ctx, w, messageChange(n, text)) }
	return store, l.db.Close, nil
}
