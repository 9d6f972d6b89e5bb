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
			t.Errorf("with nobody on the way it waits for %s", d)
		}
		first, last := r.enter(), r.enter()
		first()
		first() // counts once
		time.AfterFunc(300*time.Millisecond, last)
		if d := waited(); d != 300*time.Millisecond {
			t.Errorf("it waits for %s, and the last came after 300 ms", d)
		}
		defer r.enter()()
		if d := waited(); d != burstWaitTimeout {
			t.Errorf("with somebody who never comes it waits for %s", d)
		}
	})
}
