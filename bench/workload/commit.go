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

// Commit is changes that many channels commit at the same time, each on disk and
// its fence read before it counts, beside bare synced sets of the same bytes.
type Commit struct {
	Writers int // channels that commit one change after the other
}

// CommitSize is the usual number.
func CommitSize() Commit { return Commit{Writers: 64} }

// putFunc stores a writer's nth row.
type putFunc func(writer, n int) error

// Run measures commits a second.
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
			{"floor", c.openBaseline, &baseline},
		} {
			if s.name == "floor" && !e.Floor {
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
	r := Row{Workload: fmt.Sprintf("message store, %d channels at once", c.Writers), Measure: "commits/s", Against: "raw Pebble"}
	r.set(parley, baseline)
	return []Row{r}, nil
}

// measure lets every writer put row after row.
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

// openStore is the message log as a channel server uses it.
func (c Commit) openStore(ctx context.Context, dir string) (putFunc, func() error, error) {
	l, err := openLog(ctx, dir, c.Writers)
	if err != nil {
		return nil, nil, err
	}
	text := strings.Repeat("x", load.BodyBytes)
	store := func(w, n int) error { return l.commit(ctx, w, messageChange(n, text)) }
	return store, l.db.Close, nil
}
