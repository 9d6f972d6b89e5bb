package swarm

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// With FlatOut, the swarm skips no script line, however slow the simulated user is.
func TestSwarm_FlatOutWaitsForSlowUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &simUser{queue: make(chan task, 2)}
		s := &Swarm{cfg: Config{Script: Chatter(1, 50, 1e6), Speed: 1, FlatOut: true}, users: []*simUser{p}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go s.playScript(ctx)
		for line := range 50 {
			time.Sleep(time.Second) //nolint:forbidigo // simulates a slow user on the fake clock
			if got := <-p.queue; got.line != line {
				t.Fatalf("got line %d, want %d", got.line, line)
			}
		}
		synctest.Wait()
		if s.skipped != 0 || s.scripted != 50 || !s.Recited() {
			t.Errorf("%d skipped, %d scripted, Recited() = %v", s.skipped, s.scripted, s.Recited())
		}
	})
}

// The script is not complete while lines are still queued.
func TestSwarm_ScriptIsIncompleteWhileLinesAreQueued(t *testing.T) {
	p := &simUser{queue: make(chan task, 100)}
	s := &Swarm{cfg: Config{Script: Chatter(1, 10, 1e6), Speed: 1, FlatOut: true}, users: []*simUser{p}}
	s.playScript(t.Context())
	if s.Recited() {
		t.Error("Recited() = true with ten lines still queued")
	}
}
