// Command suites runs the make targets of a test tier in order, and prints their results and times.
//
//	suites ci    stop at the first failure, and skip the suites that have passed with the same inputs
//	suites all   run every suite, and resume an unfinished run of the same code
//
// It runs in the repository's root. UNCACHED=1 makes it ignore earlier results, which it keeps in
// PARLEY_SUITE_RECORDS (default: parley/suites in the user's cache directory).
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

func main() {
	if len(os.Args) != 2 || (os.Args[1] != "ci" && os.Args[1] != "all") {
		fmt.Fprintln(os.Stderr, "usage: suites ci|all")
		os.Exit(2)
	}
	if err := runTier(os.Args[1]); err != nil {
		if !errors.Is(err, errFailed) { // the report already names the failures
			fmt.Fprintln(os.Stderr, "suites:", err)
		}
		os.Exit(1)
	}
}

func runTier(tier string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir := os.Getenv("PARLEY_SUITE_RECORDS")
	if dir == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			return fmt.Errorf("choose a directory for results: %w; set PARLEY_SUITE_RECORDS", err)
		}
		dir = filepath.Join(cache, "parley", "suites")
	}
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	r := runner{root: root, records: records(dir), uncached: os.Getenv("UNCACHED") != "", out: os.Stdout}
	if err := r.records.prepare(); err != nil {
		return err
	}
	if tier == "all" {
		return r.runAll(ctx, allSuites())
	}
	packages, err := output(ctx, r.root, "bash", "tools/engines/test.sh", "--list", "suite")
	if err != nil {
		return err
	}
	return r.runCI(ctx, ciSuites(packages))
}
