package backlog_test

import (
	"math"
	"testing"

	"parley/bench/backlog"
)

func TestGrowth(t *testing.T) {
	for name, c := range map[string]struct {
		at   func(second int) int
		want float64
	}{
		"batches":              {func(s int) int { return s % 5 * 1000 }, 0},
		"rise to a stable lag": {func(s int) int { return min(s, 10) * 1000 }, 0},
		"late spike":           {func(s int) int { return max(s-56, 0) * 1000 }, 0},
		"growth under batches": {func(s int) int { return s%5*1000 + s*100 }, 100},
	} {
		samples := make([]float64, 60)
		for s := range samples {
			samples[s] = float64(c.at(s))
		}
		if got, ok := backlog.Growth(samples); !ok || math.Abs(got-c.want) > 1 {
			t.Errorf("%s: growth %.1f, %t; want %.0f", name, got, ok, c.want)
		}
	}
	if _, ok := backlog.Growth([]float64{1, 2, 3}); ok {
		t.Error("Growth gave a result for three samples")
	}
}
