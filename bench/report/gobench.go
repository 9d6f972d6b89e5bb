package report

import (
	"fmt"
	"io"
	"strings"

	"parley/bench/workload"
)

// gobench writes each run as a line of Go's benchmark format.
func gobench(w io.Writer, rows []workload.Row) {
	seen := map[string]bool{}
	for _, r := range rows {
		name := r.Workload + " " + r.Measure
		if r.Against != "" && seen[name] { // the same result against a second baseline
			name += " against " + r.Against
		}
		seen[name] = true
		// The format forbids a lowercase letter after "Benchmark".
		name = "BenchmarkOf_" + strings.Map(func(c rune) rune {
			switch c {
			case ' ', ':', ',', '/':
				return '_'
			default:
				return c
			}
		}, name)
		unit := strings.ReplaceAll(r.Measure, " ", "_")
		for _, v := range r.Parley.Runs {
			fmt.Fprintf(w, "%s/parley 1 %g %s\n", name, v, unit)
		}
		if r.Floor == nil {
			continue
		}
		for _, v := range r.Floor.Runs {
			fmt.Fprintf(w, "%s/floor 1 %g %s\n", name, v, unit)
		}
	}
}
