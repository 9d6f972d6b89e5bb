package placement

import "math"

// Score weights, which sum to 1. The fullest dimension has the most weight because it is the
// bottleneck. The mean accounts for the other dimensions, and the workspace count spreads
// workspaces over cells with similar loads.
const (
	weightFullest = 0.6
	weightMean    = 0.3
	weightSpread  = 0.1
	// spreadHalf is the workspace count at which the spread term is 0.5.
	spreadHalf = 100
	// pressureHalf is the number of doublings, summed over all metrics, at which loadPressure is 0.5.
	pressureHalf = 12
	// noReportPenalty outweighs all other terms combined.
	noReportPenalty = 2
)

// score rates a cell as it would be after placing the workspace: 1 for an empty cell and less for a
// fuller one.
func score(r Request, c Cell) float64 {
	fullest, sum, limited := 0.0, 0.0, 0
	for _, d := range dimensions(r, c) {
		if d.size <= 0 {
			continue
		}
		limited++
		sum += d.utilization()
		fullest = max(fullest, d.utilization())
	}
	if c.Capacity.Connections <= 0 && c.Capacity.PostsPerS <= 0 {
		pressure := loadPressure(c.Load.Plus(r.Expected).Plus(Load{Connections: c.Reserved()}))
		limited++
		sum += pressure
		fullest = max(fullest, pressure)
	}
	mean := sum / float64(limited)
	n := float64(c.Workspaces)
	total := 1 - weightFullest*fullest - weightMean*mean - weightSpread*n/(n+spreadHalf)
	if c.Silent {
		total -= noReportPenalty
	}
	return total
}

// loadPressure stands in for utilization in a cell that has no capacity for its load. It rises from
// 0 toward 1. It counts how often each metric has doubled beyond the level at which rebalancing
// starts to consider it, so it compares cells by the ratio of their loads, at any scale, and a few
// connections do not outweigh the workspace count.
func loadPressure(l Load) float64 {
	doublings := 0.0
	for m := range metric(numMetrics) {
		doublings += math.Log2(math.Hypot(1, m.of(l)/m.minMean()))
	}
	return doublings / (doublings + pressureHalf)
}
