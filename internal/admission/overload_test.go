package admission_test

import (
	"context"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

const (
	capacity   = 2000 // posts per second
	commitTime = 10 * time.Millisecond
)

// postServer is a one-core process that works on the admitted posts in order, and then commits each.
type postServer struct {
	*admission.Controller

	posts sync.WaitGroup

	mu     sync.Mutex
	freeAt time.Time // when the admitted posts will have been processed
}

// postResults holds the outcomes of a workspace's posts. The server's mu guards it.
type postResults struct {
	latencies []time.Duration // of the admitted posts
	refused   int
}

func (r *postResults) p99() time.Duration {
	return slices.Sorted(slices.Values(r.latencies))[len(r.latencies)*99/100]
}

// withPostServer runs a test in a bubble, with a process whose scheduling delay is constant.
func withPostServer(t *testing.T, delay time.Duration, test func(*testing.T, *postServer)) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		s := &postServer{Controller: admission.New(nil)}
		var run sync.WaitGroup
		run.Go(func() {
			s.Run(t.Context(), func(ctx context.Context, period time.Duration) time.Duration {
				_ = sleep.For(ctx, period)
				return delay
			})
		})
		t.Cleanup(run.Wait)
		synctest.Wait() // for the initial limits
		test(t, s)
	})
}

// offer sends n posts of 1,000 users evenly over d, whatever the responses are.
func (s *postServer) offer(t *testing.T, ws topology.WorkspaceID, n int, d time.Duration, into *postResults) {
	t.Helper()
	for i := range n {
		s.posts.Go(func() {
			sent := time.Now()
			ticket, err := s.Admit(t.Context(), admission.Post, of(ws, topology.UserID(strconv.Itoa(i%1000))))
			if err == nil {
				<-time.After(time.Until(s.occupy(time.Second/capacity)) + commitTime)
				ticket.Done(0)
			} else if delay := problem.RetryAfterSeconds(err); !problem.Is(err, problem.Exhausted) || delay < 1 || delay > 2 {
				t.Errorf("a post was refused with a delay of %d s: %v", delay, err)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			if err != nil {
				into.refused++
				return
			}
			into.latencies = append(into.latencies, time.Since(sent))
		})
		<-time.After(d / time.Duration(n))
	}
}

// occupy adds work for the processor, and returns when it will be done.
func (s *postServer) occupy(d time.Duration) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); s.freeAt.Before(now) {
		s.freeAt = now
	}
	s.freeAt = s.freeAt.Add(d)
	return s.freeAt
}

// flood offers a multiple of the capacity from one workspace, while another posts 20 times per second.
func (s *postServer) flood(t *testing.T, factor float64, d time.Duration) (heavy, quiet postResults) {
	t.Helper()
	s.posts.Go(func() { s.offer(t, "quiet", int(20*d.Seconds()), d, &quiet) })
	s.offer(t, "heavy", int(factor*capacity*d.Seconds()), d, &heavy)
	s.posts.Wait()
	return heavy, quiet
}

// Reading and refusing a flood keeps the scheduling delay above its target, however few posts are admitted.
func TestController_AnOverloadedCellWorksAtItsCapacity(t *testing.T) {
	const duration = 10 * time.Second
	for _, factor := range []float64{1.5, 3, 4.5} {
		withPostServer(t, 8*time.Millisecond, func(t *testing.T, s *postServer) {
			t.Helper()
			heavy, quiet := s.flood(t, factor, duration)
			if share := float64(len(heavy.latencies)) / capacity / duration.Seconds(); share < 0.9 || heavy.p99() > time.Second {
				t.Errorf("at %g times the capacity, %.2f of it was completed, with a p99 of %s", factor, share, heavy.p99())
			}
			if last := slices.Max(heavy.latencies[len(heavy.latencies)/2:]); last > 250*time.Millisecond {
				t.Errorf("at %g times the capacity, a post still took %s in the second half", factor, last)
			}
			if quiet.refused > 0 || quiet.p99() > 100*time.Millisecond {
				t.Errorf("at %g times the capacity, the quiet workspace had %d refusals and a p99 of %s", factor, quiet.refused, quiet.p99())
			}
		})
	}
}

func TestController_ThrottlesPostsFurtherForALastingDelay(t *testing.T) {
	withPostServer(t, 50*time.Millisecond, func(t *testing.T, s *postServer) {
		t.Helper()
		heavy, quiet := s.flood(t, 3, 10*time.Second)
		if perS := len(heavy.latencies) / 10; perS > capacity/4 || quiet.refused > 0 {
			t.Errorf("the heavy workspace completed %d posts/s, and the quiet one had %d refusals", perS, quiet.refused)
		}
	})
}

func TestController_AbsorbsBurstsAndPausesAlsoAfterAnOverload(t *testing.T) {
	withPostServer(t, 8*time.Millisecond, func(t *testing.T, s *postServer) {
		t.Helper()
		for _, when := range []string{"before", "after"} {
			var r postResults
			s.offer(t, "heavy", 1000, 0, &r) // the posts that edges have held during a failover
			s.posts.Wait()
			s.offer(t, "heavy", 3*capacity/5, time.Second/5, &r)
			s.posts.Wait()
			s.occupy(2 * time.Second) // the pause of a move
			s.offer(t, "heavy", 1600, 4*time.Second, &r)
			s.posts.Wait()
			if r.refused > 0 {
				t.Errorf("%d posts were refused %s the overload", r.refused, when)
			}
			s.flood(t, 3, 2*time.Second)
			<-time.After(3 * time.Second)
		}
	})
}

func TestController_RefusesOnlyTheExcessOfALargeBurst(t *testing.T) {
	withPostServer(t, 8*time.Millisecond, func(t *testing.T, s *postServer) {
		t.Helper()
		var r postResults
		s.offer(t, "heavy", 3000, 0, &r)
		s.posts.Wait()
		if r.refused == 0 || len(r.latencies) < 1024 {
			t.Errorf("%d posts were completed and %d refused, with room for 1,024 in the queue", len(r.latencies), r.refused)
		}
	})
}
