package backlog

import "slices"

// Growth returns how much a backlog grew per sample during a run at a constant rate.
//
// Workers take their work in batches, so a stable backlog rises and falls, and it starts from
// zero. Growth therefore compares the minimum of the last quarter of the samples with that of the
// second quarter. ok is false if there are fewer than four samples.
func Growth(samples []float64) (perSample float64, ok bool) {
	n, quarter := len(samples), len(samples)/4
	if quarter == 0 {
		return 0, false
	}
	early, late := slices.Min(samples[quarter:2*quarter]), slices.Min(samples[n-quarter:])
	return (late - early) / float64(n-2*quarter), true
}
