//go:build failpoints

package sim_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"parley/internal/failpoint"
)

// parts tracks the running components of a simulation.
type parts struct {
	t  *testing.T
	mu sync.Mutex

	running map[string]*part
}

func newParts(t *testing.T) *parts {
	t.Helper()
	return &parts{t: t, running: map[string]*part{}}
}

// part is a running component that a test can stop or crash.
type part struct {
	cancel context.CancelCauseFunc
	done   chan struct{}
	drain  func(context.Context) error
}

// start runs a component's functions in the background and waits until each is ready.
func (w *parts) start(name string, runs ...func(context.Context, func()) error) *part {
	ctx, cancel := context.WithCancelCause(context.Background())
	p := &part{cancel: cancel, done: make(chan struct{})}
	var all sync.WaitGroup
	for _, run := range runs {
		ready := make(chan struct{})
		all.Go(func() {
			if err := run(ctx, sync.OnceFunc(func() { close(ready) })); err != nil && ctx.Err() == nil {
				w.t.Errorf("%s: %v", name, err)
			}
		})
		select {
		case <-ready:
		case <-time.After(stateMax):
			w.t.Errorf("%s is not ready", name)
		}
	}
	go func() {
		all.Wait()
		close(p.done)
	}()
	w.mu.Lock()
	w.running[name] = p
	w.mu.Unlock()
	return p
}

// stop shuts a component down gracefully, or crashes it if why is failpoint.ErrCrash.
func (w *parts) stop(name string, why error) {
	p := w.remove(name)
	if p == nil {
		return
	}
	if why == nil && p.drain != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		_ = p.drain(ctx) // the component is canceled even if the drain times out
		cancel()
	}
	p.cancel(why)
	<-p.done
}

func (w *parts) remove(name string) *part {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.running[name]
	delete(w.running, name)
	return p
}

// names returns the names of the running components that start with prefix.
func (w *parts) names(prefix string) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := slices.Sorted(maps.Keys(w.running))
	return slices.DeleteFunc(all, func(n string) bool { return !strings.HasPrefix(n, prefix) })
}

// crash simulates a process crash by simultaneously crashing all components whose names start with
// prefix.
func (w *parts) crash(prefix string) {
	var fallen []*part
	for _, n := range w.names(prefix) {
		fallen = append(fallen, w.remove(n))
	}
	for _, p := range fallen {
		p.cancel(failpoint.ErrCrash)
	}
	for _, p := range fallen {
		<-p.done
	}
}

func (w *parts) stopAll() {
	for _, n := range w.names("") {
		w.stop(n, nil)
	}
}
