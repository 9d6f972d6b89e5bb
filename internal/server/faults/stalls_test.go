package faults_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/server/faults"
)

// stallLengths runs a series for a period, and returns the length of each stall.
func stallLengths(t *testing.T, seed uint64, period time.Duration) (lengths []time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), period)
	defer cancel()
	var since time.Time
	err := faults.NewStalls(seed).Run(ctx, func() error { since = time.Now(); return nil }, func() error {
		lengths, since = append(lengths, time.Since(since)), time.Time{}
		return nil
	})
	if err != nil || !since.IsZero() {
		t.Fatalf("seed %d: the series ended with the error %v, stalled since %v", seed, err, since)
	}
	return lengths
}

func TestStalls_CoverTheirRangesAndRepeatWithTheSeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period = 5 * time.Minute
		var all []time.Duration
		var shares []float64
		for seed := range uint64(50) {
			lengths := stallLengths(t, seed, period)
			if !slices.Equal(lengths, stallLengths(t, seed, period)) {
				t.Errorf("seed %d gave two different series", seed)
			}
			var sum time.Duration
			for _, d := range lengths {
				sum += d
			}
			all, shares = append(all, lengths[:len(lengths)-1]...), append(shares, sum.Seconds()/period.Seconds()) // the last is cut short
		}
		if least, most := slices.Min(all), slices.Max(all); least != 300*time.Millisecond || most != 2*time.Second {
			t.Errorf("the stalls last from %s to %s", least, most)
		}
		if least, most := slices.Min(shares), slices.Max(shares); least < 0.38 || least > 0.5 || most < 0.8 || most > 0.92 {
			t.Errorf("the stalls take from %.2f to %.2f of the time", least, most)
		}
	})
}

func TestStalls_ResumeAfterAFailedStall(t *testing.T) {
	failure, resumed := errors.New("no such process"), false
	err := faults.NewStalls(1).Run(t.Context(), func() error { return failure }, func() error { resumed = true; return nil })
	if !errors.Is(err, failure) || !resumed {
		t.Errorf("got the error %v; resumed: %t", err, resumed)
	}
}
