package pace_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"parley/cell/pace"
)

// people simulates sequential user requests until ctx is done. Their latency is much higher while
// background work runs.
func people(ctx context.Context, p *pace.Pacer, working func() bool) {
	for ctx.Err() == nil {
		r := p.Begin()
		took := 2 * time.Millisecond
		if working() {
			took *= 10
		}
		<-time.After(took)
		p.End(r)
		<-time.After(time.Millisecond)
	}
}

// share runs background tasks for a while and returns the fraction of time that they ran.
func share(t *testing.T, k pace.Kind, disturbed bool) float64 {
	t.Helper()
	p := pace.New(nil)
	const piece, during = 10 * time.Millisecond, 20 * time.Second
	ctx, cancel := context.WithTimeout(t.Context(), during)
	defer cancel()
	var running atomic.Bool
	if disturbed {
		go people(ctx, p, running.Load)
	}
	var worked time.Duration
	if k != pace.Fresh && disturbed { // use up the initial burst allowance with one long task
		done, err := p.Acquire(ctx, k)
		if err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		done()
	}
	for ctx.Err() == nil {
		done, err := p.Acquire(ctx, k)
		if err != nil {
			break
		}
		running.Store(true)
		<-time.After(piece)
		running.Store(false)
		worked += piece
		done()
	}
	cancel()
	synctest.Wait()
	<-time.After(time.Second)
	return float64(worked) / float64(during)
}

func TestTurn_YieldsToUsersButNeverStarves(t *testing.T) {
	for name, c := range map[string]struct {
		kind        pace.Kind
		people      bool
		least, most float64
	}{
		"nobody there":       {pace.Import, false, 0.99, 1.01},
		"an import":          {pace.Import, true, 0.09, 0.11},
		"the index's old":    {pace.Old, true, 0.09, 0.11},
		"what was just said": {pace.Fresh, true, 0.99, 1.01},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if got := share(t, c.kind, c.people); got < c.least || got > c.most {
					t.Errorf("background work ran %.2f of the time, want %.2f to %.2f", got, c.least, c.most)
				}
			})
		})
	}
}

func TestTurn_ReturnsOnCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pace.New(nil)
		for { // use up all slots
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := p.Acquire(ctx, pace.Old)
			cancel()
			if err != nil {
				return
			}
		}
	})
}

func TestIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pace.New(nil)
		if !p.Idle() {
			t.Error("Idle = false before any request")
		}
		p.End(p.Begin())
		if p.Idle() {
			t.Error("Idle = true right after a request")
		}
		<-time.After(2 * time.Second)
		if !p.Idle() {
			t.Error("Idle = false two seconds after the last request")
		}
	})
}

func TestNilPacerAddsNoDelay(t *testing.T) {
	var p *pace.Pacer
	p.End(p.Begin())
	done, err := p.Acquire(t.Context(), pace.Old)
	if err != nil {
		t.Fatal(err)
	}
	done()
}

func TestTurn_IndexingYieldsToImports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pace.New(nil)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		var worked [2]time.Duration
		var both sync.WaitGroup
		for i, k := range []pace.Kind{pace.Import, pace.Old} {
			both.Go(func() {
				for {
					done, err := p.Acquire(ctx, k)
					if err != nil {
						return
					}
					<-time.After(10 * time.Millisecond)
					worked[i] += 10 * time.Millisecond
					done()
				}
			})
		}
		both.Wait()
		if worked[0] < 19*time.Second || worked[1] > 3*time.Second {
			t.Errorf("in 20 s the import ran for %s and backlog indexing for %s", worked[0], worked[1])
		}
	})
}
