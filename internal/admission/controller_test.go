package admission_test

import (
	"context"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// machine is a Controller whose scheduling delay grows with the requests that run.
type machine struct {
	*admission.Controller

	classes map[*caller]admission.Class
	running atomic.Int64
}

// newMachine starts a Controller on which each running request adds delayPerRequest ÷ cores.
func newMachine(t *testing.T, delayPerRequest time.Duration, limits func(topology.WorkspaceID) admission.Limits) *machine {
	t.Helper()
	m := &machine{Controller: admission.New(limits), classes: map[*caller]admission.Class{}}
	var run sync.WaitGroup
	run.Go(func() {
		m.Run(t.Context(), func(ctx context.Context, period time.Duration) (delay time.Duration) {
			const samples = 13
			for range samples {
				_ = sleep.For(ctx, period/samples)
				delay += time.Duration(m.running.Load()) * delayPerRequest / samples / time.Duration(runtime.GOMAXPROCS(0))
			}
			return delay
		})
	})
	t.Cleanup(run.Wait)
	return m
}

// caller returns a caller whose concurrency is loopsPerCore for each core.
func (m *machine) caller(class admission.Class, r admission.Request, loopsPerCore int, hold time.Duration) *caller {
	c := &caller{Request: r, loops: loopsPerCore * runtime.GOMAXPROCS(0), hold: hold}
	m.classes[c] = class
	return c
}

func (m *machine) acquire(ctx context.Context, c *caller) (func(), error) {
	ticket, err := m.Admit(ctx, m.classes[c], c.Request)
	if err != nil {
		return nil, err
	}
	m.running.Add(1)
	return func() {
		m.running.Add(-1)
		ticket.Done(100)
	}, nil
}

// trickle sends a request of each class ten times per second, and fails the test if one has to wait.
func (m *machine) trickle(t *testing.T, ws topology.WorkspaceID, d time.Duration) {
	t.Helper()
	for began := time.Now(); time.Since(began) < d; <-time.After(100 * time.Millisecond) {
		for class := range admission.Bulk + 1 {
			sent := time.Now()
			ticket, err := m.Admit(t.Context(), class, of(ws, "1"))
			if err != nil || time.Since(sent) > 0 {
				t.Errorf("a %s request of the light workspace waited %s: %v", class, time.Since(sent), err)
				return
			}
			ticket.Done(0)
		}
	}
}

func TestController_ThrottlesOnlyWhileAnotherWorkspaceIsActive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 4*time.Millisecond, nil)
		usePerCore := func(withNeighbour bool) float64 {
			var neighbour sync.WaitGroup
			if withNeighbour {
				neighbour.Go(func() { m.trickle(t, "B", 10*time.Second) })
			}
			heavy := m.caller(admission.Bulk, of("A", "1"), 4, 10*time.Millisecond)
			runFor(t, 10*time.Second, m.acquire, heavy)
			neighbour.Wait()
			return heavy.slotTime() / 10 / float64(runtime.GOMAXPROCS(0))
		}
		wantAbout(t, "the use of a workspace that is alone", usePerCore(false), 4)
		if u := m.TakeUsage()["A"]; u.Throttled > 0 || u.Bytes != 100*u.Requests || u.Cost[admission.Bulk] < 30*time.Second {
			t.Errorf("usage while alone: %+v", u)
		}
		if got := usePerCore(true); got > 1 || got < 0.2 {
			t.Errorf("beside a neighbour the workspace used %.2f slots per core, want about 0.5", got)
		}
		if u := m.TakeUsage(); u["A"].Throttled < 8*time.Second || u["B"].Throttled > 0 || u["B"].Requests == 0 {
			t.Errorf("usage beside a neighbour: %+v", u)
		}
		<-time.After(15 * time.Second)
		wantAbout(t, "the use of a workspace that is alone again", usePerCore(false), 4)
	})
}

// Refusing a flood can keep the scheduling delay high by itself. The flooding workspace then completes no more
// posts than its neighbour, which must not make that neighbour count as equally heavy.
func TestController_DoesNotThrottleTheNeighbourOfAFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hold, stallFrom, stallUntil, recovered, end = 20 * time.Millisecond, 3 * time.Second, 4 * time.Second, 10 * time.Second, 20 * time.Second
		c, began := admission.New(nil), time.Now()
		var all sync.WaitGroup
		ctx, cancel := context.WithTimeout(t.Context(), end)
		defer cancel()
		all.Go(func() {
			c.Run(ctx, func(ctx context.Context, period time.Duration) time.Duration {
				c.ReserveForCopy()
				_ = sleep.For(ctx, period)
				return 10 * time.Millisecond
			})
		})
		var refused, delayed atomic.Int64 // posts of the neighbour
		post := func(ws topology.WorkspaceID, user int) {
			sent := time.Since(began)
			ticket, err := c.Admit(t.Context(), admission.Post, of(ws, topology.UserID(strconv.Itoa(user))))
			started := time.Since(began)
			if err != nil {
				if ws == "B" {
					refused.Add(1)
				}
				return
			}
			if ws == "B" && sent > recovered && started > sent {
				delayed.Add(1)
			}
			if started > stallFrom && started < stallUntil { // the disk stalls, so that the neighbour's posts queue too
				<-time.After(stallUntil - started)
			}
			<-time.After(hold)
			ticket.Done(0)
		}
		for ws, perCore := range map[topology.WorkspaceID]int{"A": 1000, "B": 120} {
			all.Go(func() {
				for i := 0; sleep.For(ctx, time.Second/time.Duration(perCore*admission.Cores())) == nil; i++ {
					all.Go(func() { post(ws, i%admission.Cores()) })
				}
			})
		}
		all.Wait()
		if u := c.TakeUsage()["A"]; u.Refused < 4*u.Requests {
			t.Errorf("the flood was not throttled: %+v", u)
		}
		if delayed.Load() > 0 {
			t.Errorf("%d posts of the neighbour waited long after the stall, and %d were refused", delayed.Load(), refused.Load())
		}
	})
}

func TestController_ReportsAWorkspaceThatSaturatesTheStores(t *testing.T) {
	for _, tc := range []struct {
		name          string
		inProgress    int
		timeouts      bool
		wantThrottled bool
	}{
		{"many connections with timeouts", 256, true, true},
		{"many connections without timeouts", 256, false, false},
		{"one connection with timeouts", 64, true, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t, 0, nil) // the process is idle
				posts := m.caller(admission.Post, of("A", "1"), 1, 500*time.Millisecond)
				posts.loops = tc.inProgress
				var gateway sync.WaitGroup
				gateway.Go(func() {
					for i := 0; tc.timeouts && i < 20; i++ {
						m.RecordTimeout(admission.Post, "A")
						<-time.After(time.Second)
					}
				})
				runFor(t, 20*time.Second, m.acquire, posts)
				gateway.Wait()
				if u := m.TakeUsage()["A"]; tc.wantThrottled && u.Throttled < 19*time.Second || !tc.wantThrottled && u.Throttled > 0 {
					t.Errorf("usage: %+v", u)
				}
			})
		})
	}
}

// After a failover, the process is overloaded before the workspace's limits have had time to grow.
func TestController_OverloadDoesNotKeepTheInitialLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 20*time.Millisecond, nil)
		posts, bulk := m.caller(admission.Post, of("A", "1"), 128, time.Second), m.caller(admission.Bulk, of("A", "2"), 2, 10*time.Millisecond)
		runFor(t, 20*time.Second, m.acquire, posts, bulk)
		if got, initial := posts.slotTime()/20, float64(32*runtime.GOMAXPROCS(0)); got < min(2*initial, 200) {
			t.Errorf("posts used %.0f slots, with an initial limit of %.0f", got, initial)
		}
	})
}

func TestController_ThrottlesLowPrioritiesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 200*time.Microsecond, nil)
		var neighbour sync.WaitGroup
		neighbour.Go(func() { m.trickle(t, "B", 10*time.Second) })
		posts := m.caller(admission.Post, of("A", "1"), 8, 5*time.Millisecond)
		bulk := m.caller(admission.Bulk, of("A", "2"), 8, 5*time.Millisecond)
		runFor(t, 10*time.Second, m.acquire, posts, bulk)
		neighbour.Wait()
		wantAbout(t, "the slot time of posts", posts.slotTime(), 10*float64(posts.loops))
		if bulk.slotTime() > posts.slotTime()/2 || bulk.served == 0 {
			t.Errorf("bulk work got %.0f s, and posts %.0f s", bulk.slotTime(), posts.slotTime())
		}
	})
}

func TestController_AppliesAnOperatorsRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 0, func(topology.WorkspaceID) admission.Limits { return admission.Limits{PostsPerS: 50, RequestsPerS: 10} })
		posts, reads := m.caller(admission.Post, of("A", "1"), 1, time.Millisecond), m.caller(admission.Search, of("A", "1"), 1, time.Millisecond)
		runFor(t, 20*time.Second, m.acquire, posts, reads)
		wantAbout(t, "the number of posts", float64(posts.served), 22*50)
		wantAbout(t, "the number of searches", float64(reads.served), 22*10)
		if u := m.TakeUsage()["A"]; u.Throttled > 0 || u.Refused == 0 {
			t.Errorf("usage: %+v", u)
		}
		var err error
		for err == nil {
			var ticket admission.Ticket
			ticket, err = m.Admit(t.Context(), admission.Read, of("A", "1"))
			ticket.Done(0)
		}
		if !problem.Is(err, problem.Exhausted) || problem.RetryAfterSeconds(err) != 1 {
			t.Errorf("the refusal is %v", err)
		}
	})
}

func TestController_SlowsThePostsOfAMovingWorkspace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 0, nil)
		rate := func(required bool) float64 {
			posts := m.caller(admission.Post, of("A", "1"), 2, 2*time.Millisecond)
			var move sync.WaitGroup
			move.Go(func() {
				for range 20 {
					m.SlowPosts("A", 200, required)
					<-time.After(time.Second)
				}
			})
			runFor(t, 20*time.Second, m.acquire, posts)
			move.Wait()
			return float64(posts.served) / 20
		}
		full := 1000 * float64(runtime.GOMAXPROCS(0))
		wantAbout(t, "the rate of a workspace that is not throttled", rate(false), full)
		wantAbout(t, "the rate that a move requires", rate(true), 200+full/200) // the first interval is not slowed
		<-time.After(4 * time.Second)
		wantAbout(t, "the rate after the move", rate(false), full)
	})
}

func TestController_MoveDoesNotSlowABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 0, nil)
		synctest.Wait()                                                          // for the initial limits
		posts := m.caller(admission.Post, of("A", "1"), 64, 50*time.Millisecond) // posts queue until the initial limit has risen
		var move sync.WaitGroup
		move.Go(func() {
			for range 100 {
				m.SlowPosts("A", 100, false)
				<-time.After(50 * time.Millisecond)
			}
		})
		runFor(t, 5*time.Second, m.acquire, posts)
		move.Wait()
		wantAbout(t, "the post rate", float64(posts.served)/5, 64*20*float64(runtime.GOMAXPROCS(0)))
	})
}

func TestProcessSensor_MeasuresBusyProcessors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	s, err := admission.NewProcessSensor()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	var spinners sync.WaitGroup
	for range 4 {
		spinners.Go(func() {
			for ctx.Err() == nil {
				_ = time.Now()
			}
		})
	}
	defer spinners.Wait()
	defer stop()
	for s.Sample(ctx, 20*time.Millisecond) < 5*time.Millisecond {
		if ctx.Err() != nil {
			t.Skip("other processes left this one too little CPU time")
		}
	}
}
