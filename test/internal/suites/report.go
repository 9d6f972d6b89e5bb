package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

var errFailed = errors.New("a suite failed or did not finish")

// slowestTests is the number of tests whose times the report lists.
const slowestTests = 20

type status string

const (
	passed      status = "passed"
	skipped     status = "skipped" // its inputs have not changed
	left        status = "left"    // it has no current pass, and this run was not meant to include it
	failed      status = "FAILED"
	interrupted status = "interrupted"
	notRun      status = "not run" // it follows an interrupted suite
)

type result struct {
	args      string
	status    status
	took      time.Duration
	cpu       time.Duration // of all its processes
	note      string
	tests     []timing
	parts     []string // the names of those that passed
	remaining []string // the names of the parts that are left
	failures  []string // the lines of output that name what failed
}

func (r result) passedPart(name string) bool {
	return slices.Contains(r.parts, strings.TrimPrefix(name, "./"))
}

func succeeded(results []result) bool {
	return !slices.ContainsFunc(results, func(r result) bool { return r.status == failed || r.status == interrupted || r.status == notRun })
}

// report prints the slowest tests, the table of results and the failures. It returns errFailed if a suite failed
// or the run was interrupted.
func report(out io.Writer, results []result, elapsed time.Duration) error {
	reportSlowest(out, results)
	var cpu time.Duration
	count := map[status]int{}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nSUITE\tRESULT\tTIME\tCPU\tNOTE")
	for _, r := range results {
		fmt.Fprintf(table, "make %s\t%s\t%s\t%s\t%s\n", r.args, r.status, r.took.Round(time.Second), r.cpu.Round(time.Second), r.note)
		cpu += r.cpu
		count[r.status]++
	}
	fmt.Fprintf(table, "total\t\t%s\t%s\t\n", elapsed.Round(time.Second), cpu.Round(time.Second))
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nsuites: %d passed, %d failed, %d skipped, %d left\n", count[passed], count[failed], count[skipped], count[left])
	for _, r := range results {
		if len(r.remaining) > 0 {
			fmt.Fprintf(out, "left of make %s: %s\n", r.args, strings.Join(r.remaining, " "))
		}
	}
	if count[left] > 0 {
		fmt.Fprintln(out, "The suites marked \"left\" have not passed with their current inputs. "+
			"make test-changed continues with those that your change affects, and make test-all runs all.")
	}
	for _, r := range results {
		if r.status == failed {
			fmt.Fprintf(out, "\n== FAILED: make %s\n%s\n", r.args, strings.Join(r.failures, "\n"))
		}
	}
	if !succeeded(results) {
		return errFailed
	}
	return nil
}

func reportSlowest(out io.Writer, results []result) {
	var tests []timing
	for _, r := range results {
		for _, t := range r.tests {
			tests = append(tests, timing{fmt.Sprintf("%s (make %s)", t.name, r.args), t.took})
		}
	}
	if len(tests) == 0 {
		return
	}
	slices.SortFunc(tests, func(a, b timing) int { return cmp.Or(cmp.Compare(b.took, a.took), cmp.Compare(a.name, b.name)) })
	fmt.Fprintln(out, "\nSLOWEST GO TESTS")
	for _, t := range tests[:min(len(tests), slowestTests)] {
		fmt.Fprintf(out, "%7.1fs  %s\n", t.took.Seconds(), t.name)
	}
}
