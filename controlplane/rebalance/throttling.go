package rebalance

import (
	"slices"
	"time"

	"parley/placement"
	"parley/regions"
)

// throttleHistory holds a workspace's throttled time within the last placement.ThrottleWindow.
type throttleHistory struct {
	began   time.Time
	samples []throttleSample // oldest first; only those with throttled time; never modified in place
}

type throttleSample struct {
	from, to time.Time
	fraction float64
}

// update returns h with the throttled fraction of report l. previous is the time of the cell's previous
// report, which overlaps l's period if the cell has several processes.
func (h throttleHistory) update(previous time.Time, l regions.Load, fraction float64) throttleHistory {
	for len(h.samples) > 0 && l.At.Sub(h.samples[0].to) >= placement.ThrottleWindow {
		h.samples = h.samples[1:]
	}
	if fraction <= 0 || !l.At.After(previous) {
		return h
	}
	from := l.At.Add(-time.Duration(l.PeriodS * float64(time.Second)))
	if from.Before(previous) {
		from = previous
	}
	if len(h.samples) == 0 {
		h.began = from
	}
	h.samples = append(slices.Clip(h.samples), throttleSample{from, l.At, min(fraction, 1)})
	return h
}

// summary returns the throttling as of the cell's latest report.
func (h throttleHistory) summary(latest time.Time) (t placement.Throttling) {
	for _, s := range h.samples {
		inWindow := min(s.to.Sub(s.from), placement.ThrottleWindow-latest.Sub(s.to))
		t.Recent += time.Duration(s.fraction * float64(inWindow))
		t.Ongoing, t.Age = s.to.Equal(latest), latest.Sub(h.began)
	}
	return t
}
