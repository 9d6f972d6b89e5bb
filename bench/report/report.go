// Package report formats benchmark results as a table, as JSON, as a documentation page, and in
// Go's benchmark format for benchstat.
package report

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"parley/bench/workload"
	"parley/internal/problem"
)

// JSON writes rows as indented JSON.
func JSON(w io.Writer, rows []workload.Row) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(rows)
}

// Table writes rows for a terminal.
func Table(w io.Writer, rows []workload.Row) error {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(t, "WORKLOAD\tMETRIC\tPARLEY\tBASELINE\tRATIO\tREQUIRED\tGOAL\tERRORS")
	for _, r := range rows {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%d\n", r.Workload, r.Measure, formatStat(&r.Parley), formatBaseline(r), formatRatio(r), formatTarget(r, 0), formatTarget(r, 1), r.Counts.Faults())
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, r := range rows {
		for _, n := range r.Notes {
			fmt.Fprintf(w, "%s: %s\n", r.Workload, n)
		}
		if len(r.Profile) > 0 {
			fmt.Fprintf(w, "%s: CPU: %s\n", r.Workload, formatProfile(r))
		}
	}
	return nil
}

// Faults returns an error if any message was lost, duplicated, reordered or rejected, or if a
// socket broke or a run failed.
func Faults(rows []workload.Row) error {
	for _, r := range rows {
		if c := r.Counts; c.Faults() > 0 {
			return problem.New(problem.Internal, "%s: %s; all must be 0", r.Workload, c.DescribeFaults())
		}
		if len(r.FailedRuns) > 0 {
			return problem.New(problem.Internal, "%s: %s", r.Workload, r.FailedRuns[0])
		}
	}
	return nil
}

// formatBaseline formats the baseline's result with its name.
func formatBaseline(r workload.Row) string {
	if r.Floor == nil || r.Against == "" {
		return formatStat(r.Floor)
	}
	return r.Against + ": " + formatStat(r.Floor)
}

// formatStat formats a median with its minimum and maximum, or the result of a single run.
func formatStat(s *workload.Stat) string {
	if s == nil {
		return "–"
	}
	if len(s.Runs) == 1 {
		return formatNumber(s.Median)
	}
	return fmt.Sprintf("%s (%s … %s)", formatNumber(s.Median), formatNumber(s.Min), formatNumber(s.Max))
}

// formatNumber formats v with about three significant digits.
func formatNumber(v float64) string {
	switch {
	case v >= 1e6:
		return fmt.Sprintf("%.2f M", v/1e6)
	case v >= 1e4:
		return fmt.Sprintf("%.0f k", v/1e3)
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	case v == float64(int64(v)):
		return fmt.Sprintf("%.0f", v)
	default:
		return fmt.Sprintf("%.2f", v)
	}
}

func formatRatio(r workload.Row) string {
	if r.Floor == nil || r.Floor.Median == 0 {
		return "–"
	}
	return fmt.Sprintf("%.2f", r.Ratio)
}

// formatTarget formats the nth target of a row and whether it was met.
func formatTarget(r workload.Row, n int) string {
	if n >= len(r.Targets) {
		return "–"
	}
	t := r.Targets[n]
	sign := "≥"
	if t.AtMost {
		sign = "≤"
	}
	s := fmt.Sprintf("%s %g", sign, t.Value)
	switch {
	case !r.Valid():
		return s + " invalid"
	case !r.Judged():
		return s
	case t.Met(r.Held()):
		return s + " pass"
	default:
		return s + " miss"
	}
}

const sharesShown = 8

func formatProfile(r workload.Row) string {
	var parts []string
	for _, s := range r.Profile[:min(sharesShown, len(r.Profile))] {
		parts = append(parts, fmt.Sprintf("%s %.0f %%", s.What, s.Percent))
	}
	return strings.Join(parts, "; ")
}
