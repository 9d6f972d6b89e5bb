package main

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

var errFailed = errors.New("a suite failed or did not finish")

type status string

const (
	passed      status = "passed"
	skipped     status = "skipped"
	failed      status = "FAILED"
	interrupted status = "interrupted"
	notRun      status = "not run"
)

type result struct {
	args     string
	status   status
	took     time.Duration
	note     string
	failures []string // the lines of output that name what failed
}

func pending(suites []suite) []result {
	results := make([]result, len(suites))
	for i, s := range suites {
		results[i] = result{args: s.args, status: notRun}
	}
	return results
}

// report prints the table of results, followed by the failures. It returns errFailed unless every
// suite passed or was skipped.
func report(out io.Writer, results []result) error {
	var total time.Duration
	count := map[status]int{}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nSUITE\tRESULT\tTIME\tNOTE")
	for _, r := range results {
		fmt.Fprintf(table, "make %s\t%s\t%s\t%s\n", r.args, r.status, r.took.Round(time.Second), r.note)
		total += r.took
		count[r.status]++
	}
	fmt.Fprintf(table, "total\t\t%s\t\n", total.Round(time.Second))
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nsuites: %d passed, %d failed, %d skipped\n", count[passed], count[failed], count[skipped])
	for _, r := range results {
		if r.status == failed {
			fmt.Fprintf(out, "\n== FAILED: make %s\n%s\n", r.args, strings.Join(r.failures, "\n"))
		}
	}
	if count[passed]+count[skipped] < len(results) {
		return errFailed
	}
	return nil
}

// tail keeps at least the last tailBytes of a suite's output.
type tail []byte

const (
	tailBytes    = 16 << 20
	failureLines = 40
)

func (t *tail) Write(p []byte) (int, error) {
	if *t = append(*t, p...); len(*t) > 2*tailBytes {
		*t = (*t)[len(*t)-tailBytes:]
	}
	return len(p), nil
}

// failures returns the last lines that name a failed test, a race, or a compiler or linter error, followed by
// the first message of the first failed test.
func (t *tail) failures() []string {
	failure := regexp.MustCompile(`(?m)^(?: *(?:--- FAIL|FAIL|panic:|WARNING: DATA RACE|\S+\.go:\d+:\d+:)|.*(?:FAILED|\*\*\* )).*$`)
	lines := failure.FindAllString(string(*t), -1)
	lines = slices.CompactFunc(lines, func(a, b string) bool { return strings.HasPrefix(a, "make") && strings.HasPrefix(b, "make") })
	return append(lines[max(0, len(lines)-failureLines):], t.firstMessage()...)
}

// firstMessage returns the beginning of the first message after a "--- FAIL" line. Go indents a message's further lines.
func (t *tail) firstMessage() []string {
	_, rest, _ := strings.Cut(string(*t), "--- FAIL")
	message := regexp.MustCompile(`(?m)^ +\S+\.go:\d+: .*(?:\n {8}.*){0,5}`).FindString(rest)
	var lines []string
	for line := range strings.Lines(message) {
		lines = append(lines, fmt.Sprintf("%.200s", strings.TrimRight(line, "\n")))
	}
	return lines
}
