package backoff_test

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"parley/internal/backoff"
)

func TestPolicy_Exact(t *testing.T) {
	for name, c := range map[string]struct {
		policy backoff.Policy
		want   []time.Duration
	}{
		"doubles up to Max": {backoff.Policy{First: 10, Max: 50}, []time.Duration{10, 20, 40, 50, 50}},
		"factor, no Max":    {backoff.Policy{First: 1, Factor: 3}, []time.Duration{1, 3, 9, 27}},
		"First above Max":   {backoff.Policy{First: 10, Max: 5}, []time.Duration{5, 5}},
		"no delay":          {backoff.Policy{Max: 5}, []time.Duration{0, 0}},
	} {
		var after time.Duration
		for n, want := range c.want {
			if after = c.policy.After(after); after != want || c.policy.Exact(n) != want {
				t.Errorf("%s: retry %d: After = %d, Exact = %d, want %d", name, n, after, c.policy.Exact(n), want)
			}
		}
	}
}

func TestPolicy_DelayStaysWithinJitterAndMax(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := backoff.Policy{
			First:  time.Duration(rapid.Int64Range(0, int64(time.Hour)).Draw(t, "first")),
			Max:    time.Duration(rapid.Int64Range(0, int64(time.Hour)).Draw(t, "max")),
			Jitter: rapid.Float64Range(0.01, 1).Draw(t, "jitter"),
		}
		n := rapid.IntRange(-1, math.MaxInt).Draw(t, "retries")
		exact, got := p.Exact(n), p.Delay(n)
		if got < 0 || p.Max > 0 && got > p.Max || float64((got-exact).Abs()) > float64(exact)*p.Jitter*1.001+1 {
			t.Fatalf("Delay = %v, Exact = %v", got, exact)
		}
	})
}

func TestPolicy_DelaysStaySpreadAtMax(t *testing.T) {
	p, distinct := backoff.Policy{First: time.Second, Max: time.Minute}, map[time.Duration]bool{}
	for range 100 {
		distinct[p.Delay(20)] = true
	}
	if len(distinct) < 90 {
		t.Errorf("only %d of 100 delays differ", len(distinct))
	}
}

func TestBackoff_SleepResetAndCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := backoff.New(4*time.Second, 16*time.Second)
		for range 2 {
			for _, want := range [][2]float64{{3, 5}, {6, 10}, {12, 16}, {12, 16}} {
				began := time.Now()
				if err := b.Sleep(t.Context()); err != nil || time.Since(began).Seconds() < want[0] || time.Since(began).Seconds() > want[1] {
					t.Errorf("slept %v, want %v to %v s: %v", time.Since(began), want[0], want[1], err)
				}
			}
			b.Reset()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := b.Sleep(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Sleep past the deadline returned %v", err)
		}
	})
}
