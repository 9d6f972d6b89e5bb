package load_test

import (
	"testing"
	"time"

	"parley/bench/load"
	"parley/internal/sleep"
	"parley/internal/wire/chat"
)

func connect(t *testing.T, cfg load.Config, addr string) *load.Load {
	t.Helper()
	cfg.Name, cfg.Sockets = "test", []load.Socket{{Addr: addr, Token: "x"}}
	l, err := load.Connect(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l
}

func respond(n uint64, f chat.ClientFrame) []string { return []string{message(7+n, f), ack(f)} }

// The generator stalls in its progress callback. The posts that were due meanwhile must report the
// stall, although the server responds at once.
func TestRun_L4_LatencyCountsFromTheSchedule(t *testing.T) {
	const stall = 300 * time.Millisecond
	stalled, end := false, make(chan struct{})
	l := connect(t, load.Config{Progress: func(p load.Progress) {
		switch {
		case p.Doing != "run":
		case !stalled:
			stalled = sleep.For(t.Context(), stall) == nil
		default:
			close(end)
		}
	}}, server(t, respond))
	r, err := l.Run(t.Context(), load.Plan{PerS: 100, For: time.Hour, Until: end, Drain: time.Minute})
	if want := stall - 20*time.Millisecond; err != nil || r.SendDelay.Max < want || r.Delivery.Max < want {
		t.Errorf("send delay %+v, delivery %+v, error %v; want at least %s", r.SendDelay, r.Delivery, err, want)
	}
}

func TestRun_AbortsWhenTheServerFallsBehind(t *testing.T) {
	l := connect(t, load.Config{}, server(t, func(uint64, chat.ClientFrame) []string { return nil }))
	r, err := l.Run(t.Context(), load.Plan{PerS: 1000, Poisson: true, For: time.Hour, MaxPending: 20, Drain: time.Millisecond})
	if err != nil || !r.Aborted || r.TimedOut != 21 {
		t.Errorf("%+v, %v; want an abort after 21 posts", r, err)
	}
}

func TestRun_AbortsWhenTheP99CannotBeMet(t *testing.T) {
	l := connect(t, load.Config{}, server(t, respond))
	r, err := l.Run(t.Context(), load.Plan{PerS: 200, For: time.Minute, P99Limit: time.Nanosecond, Drain: time.Minute})
	if err != nil || !r.Aborted || r.Posts <= 120 {
		t.Errorf("%+v, %v; want an abort after more than 1 %% of 12,000 posts", r, err)
	}
}

func TestRun_L3_LateResponseIsOneTimeout(t *testing.T) {
	var first chat.ClientFrame
	l := connect(t, load.Config{}, server(t, func(n uint64, f chat.ClientFrame) []string {
		switch n {
		case 1:
			first = f
			return nil
		case 2:
			return append(respond(1, first), respond(2, f)...)
		}
		return respond(n, f)
	}))
	for _, drain := range []time.Duration{time.Millisecond, time.Minute} {
		if _, err := l.Run(t.Context(), load.Plan{InFlight: 1, For: time.Millisecond, Drain: drain}); err != nil {
			t.Fatal(err)
		}
	}
	if c := l.Counts(); c.TimedOut != 1 || c.Faults() != 1 {
		t.Errorf("%s; want one timeout and nothing else", c.DescribeFaults())
	}
}
