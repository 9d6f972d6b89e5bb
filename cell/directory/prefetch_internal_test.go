package directory

import (
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/topology"
)

func TestPrefetch_AnOldTimerKeepsNewerData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f prefetchCache
		p := topology.Place{Workspace: "W1", Generation: 1}
		for range 2 {
			f.put(p, prefetchedWorkspace{})
			<-time.After(prefetchTTL * 3 / 4)
		}
		if _, ok := f.workspace(p); !ok {
			t.Error("the first prefetch's timer evicted the second")
		}
		<-time.After(prefetchTTL / 2)
		if _, ok := f.workspace(p); ok {
			t.Error("the second prefetch did not expire")
		}
	})
}
