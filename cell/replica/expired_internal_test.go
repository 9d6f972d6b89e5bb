package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/topology"
)

// TestShelf: a reader goes on where it was, but not with what it knew days ago.
func TestShelf(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var s readerCache
		ref := topology.ChannelRef{Channel: "C1"}
		first := s.acquire(nil, ref, 1)
		s.release(first)
		if s.acquire(nil, ref, 1) != first {
			t.Error("another reader goes on")
		}
		s.release(first)
		<-time.After(historyReaderTTL + time.Second)
		if s.acquire(nil, ref, 1) == first {
			t.Error("it goes on with threads as they were a day ago")
		}
	})
}
