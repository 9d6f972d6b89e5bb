package chatui

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/sleep"
)

func TestTrackActivity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &session{input: make(chan struct{}, 1)}
		var idle atomic.Bool
		go trackActivity(t.Context(), s.input, func(active bool) { idle.Store(!active) })
		for i, step := range []struct {
			input bool
			wait  time.Duration
			idle  bool
		}{{false, 4 * time.Minute, false}, {true, 4 * time.Minute, false}, {false, 2 * time.Minute, true}, {true, time.Second, false}} {
			if step.input {
				s.noteInput()
			}
			if _ = sleep.For(t.Context(), step.wait); idle.Load() != step.idle {
				t.Errorf("step %d: idle is %t", i, idle.Load())
			}
		}
	})
}
