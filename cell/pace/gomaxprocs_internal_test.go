package pace

import (
	"runtime"
	"testing"
	"time"
)

func TestForProcess_RaisesGOMAXPROCSDuringUserTraffic(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	t.Cleanup(runtime.SetDefaultGOMAXPROCS)
	p := ForProcess()
	p.boost = &procBoost{} // even if $GOMAXPROCS is set
	piece := func(k Kind) {
		done, err := p.Acquire(t.Context(), k)
		if err != nil {
			t.Fatal(err)
		}
		done()
	}
	p.End(p.Begin())
	piece(Old)
	if now := runtime.GOMAXPROCS(0); now != before {
		t.Errorf("GOMAXPROCS with ordinary background work = %d, want %d", now, before)
	}
	p.lastRequest.Store(0)
	piece(Import)
	if now := runtime.GOMAXPROCS(0); now != before {
		t.Errorf("GOMAXPROCS without user traffic = %d, want %d", now, before)
	}
	p.End(p.Begin())
	piece(Import)
	piece(Import)
	if now := runtime.GOMAXPROCS(0); now != before+spareProcessors {
		t.Errorf("GOMAXPROCS with user traffic = %d, want %d", now, before+spareProcessors)
	}
	p.boost.mu.Lock()
	p.boost.timer.Reset(time.Millisecond)
	p.boost.mu.Unlock()
	for range 500 {
		if runtime.GOMAXPROCS(0) == before {
			return
		}
		<-time.After(10 * time.Millisecond)
	}
	t.Errorf("GOMAXPROCS after the boost expired = %d, want %d", runtime.GOMAXPROCS(0), before)
}
