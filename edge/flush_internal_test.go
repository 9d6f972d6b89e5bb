package edge

import (
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/sleep"
	"parley/internal/testutil"
)

func TestFlushers_YieldOnlyWhileNoSocketIsOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlushers()
		f.flush(make([]*clientSocket, 2*flushTurn))
		testutil.Must(t, sleep.For(t.Context(), flushOverdue+time.Millisecond))
		f.flush(make([]*clientSocket, flushTurn))
		for i, want := range []struct{ more, overdue bool }{{true, true}, {true, false}, {false, false}} {
			n, more, overdue := f.take(make([]queuedSocket, flushTurn))
			if n != flushTurn || more != want.more || overdue != want.overdue {
				t.Errorf("turn %d took %d sockets with more=%t and overdue=%t, want %+v", i+1, n, more, overdue, want)
			}
		}
	})
}
