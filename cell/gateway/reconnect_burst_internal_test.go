package gateway

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestReconnectBurst checks that background work yields to opening sessions for a limited time.
func TestReconnectBurst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var r reconnectBurst
		waited := func() time.Duration {
			began := time.Now()
			r.wait(t.Context())
			return time.Since(began)
		}
		if d := waited(); d != 0 {
			t.Errorf("waited %s with no session opening", d)
		}
		first, last := r.enter(), r.enter()
		first()
		first() // counts once
		time.AfterFunc(300*time.Millisecond, last)
		if d := waited(); d != 300*time.Millisecond {
			t.Errorf("waited %s, but the last session opened after 300 ms", d)
		}
		defer r.enter()()
		if d := waited(); d != burstWaitTimeout {
			t.Errorf("waited %s for a session that never opens, want the timeout", d)
		}
	})
}
