package edge

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/sleep"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

func TestFlushers_YieldOnlyWhileNoSocketIsOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlushers(new(atomic.Int64))
		f.flush(socketsOf("A", 2*flushTurn))
		testutil.Must(t, sleep.For(t.Context(), flushOverdue+time.Millisecond))
		f.flush(socketsOf("A", flushTurn))
		for i, want := range []flushState{{more: true, overdue: true}, {more: true}, {}} {
			if n, left := f.take(make([]queuedSocket, flushTurn)); n != flushTurn || left != want {
				t.Errorf("turn %d took %d sockets and left %+v, want %+v", i+1, n, left, want)
			}
		}
	})
}

func socketsOf(ws topology.WorkspaceID, n int) []*clientSocket {
	return slices.Repeat([]*clientSocket{{workspace: &ws}}, n)
}

func TestFlushers_WorkspacesTakeTurns(t *testing.T) {
	f := newFlushers(new(atomic.Int64))
	f.flush(slices.Concat(socketsOf("A", 100*flushTurn), socketsOf("B", 2), socketsOf("A", 1)))
	var order []topology.WorkspaceID
	turn := make([]queuedSocket, flushTurn)
	for left := (flushState{more: true}); left.more; {
		var n int
		n, left = f.take(turn)
		for _, q := range turn[:n] {
			order = append(order, *q.socket.workspace)
		}
	}
	if at := slices.Index(order, "B"); at != flushTurn || len(order) != 100*flushTurn+3 {
		t.Errorf("the second workspace's first socket was written as number %d of %d", at+1, len(order))
	}
}

// takeDue returns the number of sockets that the loops would write now, by workspace.
func takeDue(f *flushers) (written map[topology.WorkspaceID]int, left flushState) {
	written = map[topology.WorkspaceID]int{}
	turn := make([]queuedSocket, flushTurn)
	for left.more = true; left.more; {
		var n int
		n, left = f.take(turn)
		for _, q := range turn[:n] {
			written[*q.socket.workspace]++
		}
	}
	return written, left
}

func TestFlushers_HoldOnlyABusyWorkspaceAndOnlyUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var posts atomic.Int64
		f := newFlushers(&posts)
		want := func(when string, busy, quiet int, held time.Duration) {
			t.Helper()
			if written, left := takeDue(f); written["busy"] != busy || written["quiet"] != quiet || left.held != held {
				t.Errorf("%s: wrote %v and held the others for %v, want %d, %d and %v", when, written, left.held, busy, quiet, held)
			}
		}
		queue := func() { f.flush(slices.Concat(socketsOf("busy", 1000), socketsOf("quiet", 10))) }

		posts.Store(holdAbovePosts)
		queue()
		want("under light load", 1000, 10, 0)

		posts.Store(100_000)
		queue()
		want("under load", 0, 10, maxHold)
		testutil.Must(t, sleep.For(t.Context(), maxHold))
		want("after the hold", 1000, 0, 0)

		posts.Store(0)
		testutil.Must(t, sleep.For(t.Context(), holdDecay/2-maxHold))
		queue()
		if written, left := takeDue(f); written["busy"] > 0 || left.held < maxHold/3 || left.held > 2*maxHold/3 {
			t.Errorf("between two bursts: wrote %v and held the others for %v", written, left.held)
		}
		testutil.Must(t, sleep.For(t.Context(), holdDecay))
		queue()
		want("after the load", 2000, 10, 0)
	})
}
