package main

import (
	"fmt"
	"math"
	"slices"
	"text/template"
)

// monthlyBudget is the downtime in seconds that 99.99 % allows in 30 days.
const monthlyBudget = 30 * 24 * 3600 * 0.0001

func functions(d data) template.FuncMap {
	return template.FuncMap{
		"bench": func(workload, measure string) ([]float64, error) { return d.benchmark("benchmarks", workload, measure) },
		"engineBench": func(workload, measure string) ([]float64, error) {
			return d.benchmark("benchmarks-engines", workload, measure)
		},
		"drill":       func(names ...string) ([]float64, error) { return d.pauses(false, names...) },
		"engineDrill": func(names ...string) ([]float64, error) { return d.pauses(true, names...) },
		"engineCores": d.engineCores,
		"setup":       d.setup,
		"capacity":    d.capacity,
		"capacityCPU": d.capacityCPU,

		"median":  median,
		"longest": func(runs ...[]float64) float64 { return slices.Max(slices.Concat(runs...)) },
		"summary": summary,
		"budget":  budget,

		"add": func(a, b float64) float64 { return a + b },
		"sub": func(a, b float64) float64 { return a - b },
		"mul": func(a, b float64) float64 { return a * b },
		"div": func(a, b float64) float64 { return a / b },
		"max": math.Max,

		"ceil": math.Ceil,
	}
}

// engineCores returns the whole cores that a role needs in a planned cell on engines.
func (d data) engineCores(role string) (float64, error) {
	const plannedConnections, measuredConnections, utilization = 200_000, 1000, 0.5
	msPerS, err := d.benchmark("benchmarks-engines", "replicas", "1 replica(s): CPU ms/s: "+role+", above idle")
	if err != nil {
		return 0, err
	}
	return math.Ceil(median(msPerS) / 1000 * plannedConnections / measuredConnections / utilization), nil
}

func median(runs []float64) float64 {
	sorted := slices.Sorted(slices.Values(runs))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// summary returns the median with its unit, and the range of all runs.
func summary(decimals int, unit string, runs []float64) string {
	return fmt.Sprintf("%.[1]*[2]f %[3]s (%.[1]*[4]f–%.[1]*[5]f)", decimals, median(runs), unit, slices.Min(runs), slices.Max(runs))
}

// budget returns the table cells for an event that makes users wait: the wait, and how many such events fit in a month.
func budget(seconds float64) string {
	return fmt.Sprintf("%.1f s | %.0f", seconds, math.Floor(monthlyBudget/seconds))
}
