package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"parley/bench/workload"
)

// publishedTable writes the selected metrics of a section. Under the table, it lists all errors and the missed limits
// of the other metrics.
func (p *page) publishedTable(w io.Writer, s section) {
	fmt.Fprintf(w, "\n| workload | metric | median (range) | runs | limit |\n| --- | --- | --- | --- | --- |\n")
	var problems []string
	for _, b := range s.benchmarks {
		for _, r := range p.results.Workloads[b.name].Rows {
			limit, missed := formatLimit(r)
			if slices.Contains(s.metrics[b.name], r.Measure) {
				publishedRow(w, r.Workload, r.Measure, &r.Parley, limit)
				publishedRow(w, "baseline: "+r.Against, r.Measure, r.Floor, "–")
			} else if missed {
				problems = append(problems, fmt.Sprintf("%s: %s: %s, with a limit of %s", r.Workload, r.Measure, formatRange(&r.Parley), limit))
			}
			problems = append(problems, describeErrors(r)...)
		}
	}
	if len(problems) > 0 {
		fmt.Fprintf(w, "\nErrors and other missed limits:\n\n- %s.\n", strings.Join(problems, ".\n- "))
	} else {
		fmt.Fprintf(w, "\nNo message was lost or duplicated in these runs.\n")
	}
}

// publishedRow writes a row unless s is nil.
func publishedRow(w io.Writer, name, metric string, s *workload.Stat, limit string) {
	if s != nil {
		fmt.Fprintf(w, "| %s | %s | %s | %d | %s |\n", name, metric, formatRange(s), len(s.Runs), limit)
	}
}

func formatRange(s *workload.Stat) string { return strings.Replace(formatStat(s), " … ", "–", 1) }

// formatLimit compares each run with the row's required value, unless that applies to a ratio.
func formatLimit(r workload.Row) (text string, missed bool) {
	if len(r.Targets) == 0 || r.Against != "" {
		return "–", false
	}
	limit := r.Targets[0]
	if misses := slices.DeleteFunc(slices.Clone(r.Parley.Runs), limit.Met); len(misses) > 0 {
		return fmt.Sprintf("%g, **missed in %d of %d runs**", limit.Value, len(misses), len(r.Parley.Runs)), true
	}
	return fmt.Sprintf("%g, met", limit.Value), false
}

func describeErrors(r workload.Row) (lines []string) {
	if r.Counts.Faults() > 0 {
		lines = append(lines, fmt.Sprintf("%s: **%s**", r.Workload, r.Counts.DescribeFaults()))
	}
	for _, failure := range r.FailedRuns {
		first, _, _ := strings.Cut(failure, "\n") // a server's log may follow
		lines = append(lines, fmt.Sprintf("%s: **%s**", r.Workload, strings.TrimSpace(first)))
	}
	return lines
}
