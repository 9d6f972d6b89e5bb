package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// outputTimeout bounds the wait for the output of an ended command, whose pipe a leftover process may hold open.
const outputTimeout = 5 * time.Second

// runMake runs a suite and copies its output. No process of the suite is running when it returns.
func (r runner) runMake(ctx context.Context, s suite, variables ...string) result {
	if ctx.Err() != nil {
		return result{args: s.args, status: notRun}
	}
	args := append(strings.Fields(s.args), variables...)
	fmt.Fprintf(r.out, "\n== make %s\n", strings.Join(args, " "))
	var log tail
	tests := newTestOutput(io.MultiWriter(r.out, &log))
	cmd := exec.CommandContext(ctx, "make", append(args, "--keep-going", "--jobs=1")...) //nolint:gosec // the suites are constants
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = r.root, tests, tests, outputTimeout
	cmd.Env = append(os.Environ(), "TEST_FLAGS=-json "+os.Getenv("TEST_FLAGS"), "TMPDIR="+r.temp,
		"PARLEY_ENGINES_DIR="+cmp.Or(os.Getenv("PARLEY_ENGINES_DIR"), filepath.Join(r.temp, "engines")))
	cmd.Cancel = func() error {
		stopDescendants()
		return nil
	}
	start, ofFailedSuites := time.Now(), entries(r.temp)
	err := runAndReap(cmd)
	tests.flush()
	res := result{args: s.args, status: passed, took: time.Since(start), tests: tests.timings, packages: log.passedPackages()}
	if names := stopDescendants(); len(names) > 0 {
		fmt.Fprintf(r.out, "== stopped the processes that make %s left behind: %s\n", s.args, strings.Join(names, " "))
	}
	switch {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		if err := removeEntries(r.temp, ofFailedSuites); err != nil { // the drills keep gigabytes of data
			fmt.Fprintf(r.out, "== cannot delete the temporary files of make %s: %v\n", s.args, err)
		}
	case ctx.Err() != nil:
		res.status = interrupted
	default:
		res.status, res.failures = failed, append(log.failures(), "make: "+err.Error())
	}
	return res
}
