package placement

// Score weights, which sum to 1. The fullest dimension has the most weight because it is the
// bottleneck. The mean accounts for the other dimensions, and the workspace count spreads
// workspaces when no capacity is configured.
const (
	weightFullest = 0.6
	weightMean    = 0.3
	weightSpread  = 0.1
	// spreadHalf is the workspace count at which the spread term is 0.5.
	spreadHalf = 100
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
	mean := 0.0
	if limited > 0 {
		mean = sum / float64(limited)
	}
	n := float64(c.Workspaces)
	total := 1 - weightFullest*fullest - weightMean*mean - weightSpread*n/(n+spreadHalf)
	if c.Silent {
		total -= noReportPenalty
	}
	return total
}
