// Command suites runs the make targets of a test tier in order, and prints their results and times. It continues
// after a failure, and skips what has passed with the same inputs.
//
//	suites gate      run the checks that every change must pass
//	suites changed   run the other suites whose inputs differ from those in the commit BASE, for at most BUDGET (30m)
//	suites ci        run the gate, and then the other suites that fit in the time budget
//	suites all       run every suite at full length, without the results of the other tiers
//
// It runs in the repository's root. UNCACHED=1 makes it ignore earlier results, which it keeps in
// PARLEY_SUITE_RECORDS (default: parley/suites in the user's cache directory). DRY_RUN=1 makes changed run nothing.
// SUITES="sim terraform" restricts all to those suites.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// Both count from the start of .ci/run, which is cut off after 90 minutes.
	ciBudget   = 25 * time.Minute
	ciDeadline = 80 * time.Minute

	changedBudget = "30m"
	// cleanupTime is the part of that budget in which the runner stops the suites and records their results.
	cleanupTime = time.Minute
)

func main() {
	if len(os.Args) != 2 || !slices.Contains([]string{"gate", "changed", "ci", "all"}, os.Args[1]) {
		fmt.Fprintln(os.Stderr, "usage: suites gate|changed|ci|all")
		os.Exit(2)
	}
	os.Exit(execute(func(ctx context.Context, r runner) ([]result, error) { return r.runTier(ctx, os.Args[1]) }))
}

// execute calls run in the working directory, cleans up after it, prints the report and returns the exit code.
func execute(run func(context.Context, runner) ([]result, error)) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	r, temp, err := newRunner()
	if err != nil {
		fmt.Fprintln(os.Stderr, "suites:", err)
		return 1
	}
	defer func() { _ = temp.lock.Close() }() // it was only read
	start := time.Now()
	results, err := run(ctx, r)
	r.children.stop(false)
	if succeeded(results) || ctx.Err() != nil {
		err = errors.Join(err, removeTree(temp.path))
	} else {
		fmt.Fprintf(r.out, "\nThe temporary files of the failed suites, such as logs, stay in %s until the next run.\n", temp.path)
	}
	if ctx.Err() != nil {
		err = errors.Join(err, errors.New("interrupted; the next run resumes after the suites that passed"))
	}
	failure := report(r.out, results, time.Since(start))
	if err != nil {
		fmt.Fprintln(os.Stderr, "suites:", err)
	}
	if err != nil || failure != nil {
		return 1
	}
	return 0
}

func newRunner() (r runner, temp *tempDir, err error) {
	dir := os.Getenv("PARLEY_SUITE_RECORDS")
	if dir == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			return r, nil, fmt.Errorf("choose a directory for results: %w; set PARLEY_SUITE_RECORDS", err)
		}
		dir = filepath.Join(cache, "parley", "suites")
	}
	r = runner{records: records(dir), uncached: os.Getenv("UNCACHED") != "", out: os.Stdout, children: &children{}}
	if r.root, err = syscall.Getwd(); err != nil { // without symbolic links, like make's CURDIR
		return r, nil, err
	}
	if err := errors.Join(r.records.prepare(), adoptOrphans()); err != nil {
		return r, nil, err
	}
	if temp, err = newTempDir(r.root); err == nil {
		r.temp = temp.path
	}
	return r, temp, err
}

func (r runner) runTier(ctx context.Context, tier string) ([]result, error) {
	start := time.Now()
	if seconds, err := strconv.ParseInt(os.Getenv("PARLEY_CI_START"), 10, 64); err == nil {
		start = time.Unix(seconds, 0)
	}
	lists, err := readPartLists(ctx, r.root)
	if err != nil {
		return nil, err
	}
	if r.dryRun = os.Getenv("DRY_RUN") != ""; r.dryRun && tier != "changed" {
		return nil, errors.New("DRY_RUN applies only to make test-changed; unset it")
	}
	switch tier {
	case "all":
		suites, err := selectSuites(allSuites(lists), strings.Fields(os.Getenv("SUITES")))
		if err != nil {
			return nil, err
		}
		return r.runAll(ctx, suites)
	case "gate":
		return r.runCI(ctx, gateSuites(lists), otherSuites(lists), budget{end: start, deadline: start})
	case "ci":
		return r.runCI(ctx, gateSuites(lists), otherSuites(lists), budget{end: start.Add(ciBudget), deadline: start.Add(ciDeadline)})
	}
	available, err := time.ParseDuration(cmp.Or(os.Getenv("BUDGET"), changedBudget))
	if err != nil || available <= cleanupTime {
		return nil, fmt.Errorf("BUDGET=%s is not a duration of more than a minute; give one such as 10m or 3h", os.Getenv("BUDGET"))
	}
	end := start.Add(available - cleanupTime)
	return r.runChangedSince(ctx, otherSuites(lists), os.Getenv("BASE"), budget{end: end, deadline: end, partial: true})
}
