package observe_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/server/observe"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

func TestMeter_CountsOverlappingWaitsOnce(t *testing.T) {
	var m observe.Meter
	now := time.Now()
	for i := range 3 {
		m.Add(now.Add(time.Duration(i)*time.Second), 2*time.Second, 2*time.Second)
	}
	const long = 3500 * time.Millisecond // the first wait counts for only 1.5 s there
	for after, want := range map[time.Duration]cellapi.Slowness{
		2 * time.Second:  {Short: 4 * time.Second, Long: long, Longest: 2 * time.Second},
		11 * time.Second: {Short: time.Second, Long: long, Longest: 2 * time.Second, Ago: 9 * time.Second},
		40 * time.Second: {Long: long, Ago: 38 * time.Second},
		2 * time.Minute:  {},
	} {
		if got := m.Read(now.Add(after)); got != want {
			t.Errorf("after %s: got %+v, want %+v", after, got, want)
		}
	}
}

func TestPath_ReportsLossAcrossConnections(t *testing.T) {
	var p observe.Path
	now := time.Now()
	count := func(sent, lost uint64) cellapi.PathReport {
		p.CountPackets(now, cellapi.Packets{Sent: sent, Received: 2*sent - lost}, cellapi.Packets{Sent: 2 * sent, Received: sent - lost})
		return p.Report(now, cellapi.GatewayRef{})
	}
	if count(10, 2); count(20, 7).Loss != 0 {
		t.Error("ten packets suffice for a loss rate")
	}
	count(110, 42)
	count(10, 3)
	if r := count(70, 27); r.Loss != 0.4 || r.ReturnLoss != 0.2 {
		t.Errorf("the loss is %v and %v, want 0.4 and 0.2", r.Loss, r.ReturnLoss)
	}
}

// The probes and their writes are most of what the observations cost.
func TestPath_ForgetsOldPosts(t *testing.T) {
	t.Parallel()
	p, now := &observe.Path{}, time.Now()
	for i := range 100 {
		p.CountPost(now, i < 10)
	}
	for age, want := range []cellapi.Posts{{All: 100, Slow: 10}, {}} {
		if got := p.Report(now.Add(time.Duration(age)*time.Minute), cellapi.GatewayRef{}).Posts; got != want {
			t.Errorf("after %d minutes: got %+v, want %+v", age, got, want)
		}
	}
}

func TestStore_WritesDoNotGrowWithTheCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const callers = 50
		var writes, probes atomic.Int64
		store := observe.NewStore(func(context.Context) error { writes.Add(1); return nil })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var tasks sync.WaitGroup
		tasks.Go(func() { store.Run(ctx) })
		for range callers {
			tasks.Go(func() {
				new(observe.Path).Run(ctx, func(ctx context.Context) (time.Duration, error) { probes.Add(1); return store.Wait(ctx), nil })
			})
		}
		tasks.Wait()
		if w, p := writes.Load(), probes.Load()/callers; w < 100 || w > 151 || p > 130 {
			t.Errorf("a minute had %d writes, and %d probes per caller", w, p)
		}
	})
}

func TestEvacuated_ExpiresWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gateway, edge observe.Evacuated
		gateway.Set(&cellapi.Evacuated{Edges: []topology.EdgeID{"e"}})
		for i := range 40 {
			edge.Set(gateway.Get())
			edge.Set(&cellapi.Evacuated{Age: time.Minute}) // from a gateway that the leader no longer reaches
			if got, want := edge.HasEdge("e"), i <= 30; got != want {
				t.Fatalf("after %d s: evacuated is %v", i, got)
			}
			_ = sleep.For(t.Context(), time.Second) // the test's context outlasts it
		}
	})
}
