package pace

import (
	"testing"
	"testing/synctest"
	"time"
)

// The delay depends on CPU time: a task that mostly waits for a remote index takes no CPU from user
// requests.
func TestTurn_DelayDependsOnCPUTime(t *testing.T) {
	for name, c := range map[string]struct{ busy, rest time.Duration }{
		"it waited":           {0, 100 * time.Millisecond},
		"it worked, a little": {20 * time.Millisecond, 180 * time.Millisecond},
		"it worked":           {100 * time.Millisecond, 900 * time.Millisecond},
		"others did, too":     {200 * time.Millisecond, 900 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := New(nil)
				var had time.Duration
				p.cpuTime = func() time.Duration { return had }
				p.nextStart[Old] = time.Now() // as if a task had just run
				p.End(p.Begin())
				done, err := p.Acquire(t.Context(), Old)
				if err != nil {
					t.Fatal(err)
				}
				<-time.After(100 * time.Millisecond)
				had += c.busy
				done()
				began := time.Now()
				if done, err = p.Acquire(t.Context(), Old); err != nil {
					t.Fatal(err)
				}
				done()
				if rest := time.Since(began); rest != c.rest {
					t.Errorf("delay = %s, want %s", rest, c.rest)
				}
			})
		})
	}
}

// After a long idle period, the first tasks run without delay.
func TestTurn_FirstTasksAfterIdleRunWithoutDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(nil)
		piece := func() {
			p.End(p.Begin())
			done, err := p.Acquire(t.Context(), Import)
			if err != nil {
				t.Fatal(err)
			}
			<-time.After(10 * time.Millisecond)
			done()
		}
		for _, c := range []struct{ pieces, least, most int }{{20, 200, 210}, {20, 1600, 2000}} {
			began := time.Now()
			for range c.pieces {
				piece()
			}
			if took := int(time.Since(began).Milliseconds()); took < c.least || took > c.most {
				t.Errorf("%d tasks took %d ms, want %d to %d", c.pieces, took, c.least, c.most)
			}
		}
	})
}
