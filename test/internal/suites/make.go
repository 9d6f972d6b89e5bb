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
	"slices"
	"strings"
	"time"
)

// outputTimeout bounds the wait for the output of an ended command, whose pipe a leftover process may hold open.
const outputTimeout = 5 * time.Second

// backgroundDir is the background suites' directory within the temporary directory.
const backgroundDir = "background"

// runMake runs the due parts of a suite and copies its output to out. No process of the suite is running when it returns.
func (r runner) runMake(ctx context.Context, p plan, out io.Writer) result {
	args := slices.Concat(strings.Fields(p.setup), strings.Fields(p.args), p.variables())
	fmt.Fprintf(out, "\n== make %s\n", strings.Join(args, " "))
	command, temp := slices.Concat([]string{"make"}, args, []string{"--keep-going", "--jobs=1"}), r.temp
	if p.background {
		command, temp = append([]string{"chrt", "--idle", "0"}, command...), filepath.Join(r.temp, backgroundDir)
	}
	var log tail
	tests := newTestOutput(io.MultiWriter(out, &log))
	cmd := exec.CommandContext(ctx, command[0], command[1:]...) //nolint:gosec // the suites are constants
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = r.root, tests, tests, outputTimeout
	cmd.Env = append(os.Environ(), "TEST_FLAGS=-json "+os.Getenv("TEST_FLAGS"), "TMPDIR="+temp,
		"PARLEY_ENGINES_DIR="+cmp.Or(os.Getenv("PARLEY_ENGINES_DIR"), filepath.Join(r.temp, "engines")))
	failedInTime := false // stopping a suite also makes its tests fail, so only earlier failures count
	cmd.Cancel = func() error {
		failedInTime = errors.Is(ctx.Err(), context.DeadlineExceeded) && tests.failed.Load()
		r.children.stop(p.background)
		return nil
	}
	res := result{args: p.args, status: passed}
	start, ofOtherSuites := time.Now(), entries(temp)
	var err error
	if p.background {
		err = r.children.runInBackground(cmd)
	} else {
		res.cpu, err = r.children.runAndReap(cmd)
	}
	tests.flush()
	res.took, res.tests, res.parts = time.Since(start), tests.timings, log.passedParts(p.kind)
	if names := r.children.stop(p.background); len(names) > 0 {
		fmt.Fprintf(out, "== stopped the processes that make %s left behind: %s\n", p.args, strings.Join(names, " "))
	}
	if state := cmd.ProcessState; state != nil {
		res.cpu += state.UserTime() + state.SystemTime()
	}
	switch {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		if err := removeEntries(temp, ofOtherSuites); err != nil { // the drills keep gigabytes of data
			fmt.Fprintf(out, "== cannot delete the temporary files of make %s: %v\n", p.args, err)
		}
	case ctx.Err() != nil && !failedInTime:
		res.status = interrupted
	default:
		res.status, res.failures = failed, append(log.failures(), "make: "+err.Error())
	}
	return res
}
