package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// stopTimeout is how long an interrupted suite has to stop its servers.
const stopTimeout = time.Minute

// runner runs suites in a repository and keeps their results.
type runner struct {
	root     string // an absolute path
	records  records
	uncached bool // ignore the records of earlier runs
	out      io.Writer
}

// runCI runs the suites whose inputs have changed, and stops at the first failure.
func (r runner) runCI(ctx context.Context, suites []suite) error {
	results := pending(suites)
	for i, s := range suites {
		var err error
		if results[i], err = r.runChanged(ctx, s); err != nil {
			return err
		}
		if results[i].status == failed || ctx.Err() != nil {
			break
		}
	}
	return report(r.out, results)
}

// runChanged runs the parts of a suite that have not passed with their current inputs.
func (r runner) runChanged(ctx context.Context, s suite) (result, error) {
	changed := map[string]part{}
	var selected, variables []string
	for _, p := range s.parts {
		key, err := fingerprint(ctx, r.root, s.args, p)
		if err != nil {
			return result{}, err
		}
		if _, ok := r.records.get(key); ok && !r.uncached {
			fmt.Fprintf(r.out, "\n== skipped make %s: it has passed with the same inputs\n", strings.TrimSpace(s.args+" "+p.pkg))
			continue
		}
		changed[key] = p
		if p.pkg != "" {
			selected = append(selected, p.pkg)
		}
	}
	if len(s.parts) > 0 && len(changed) == 0 {
		return result{args: s.args, status: skipped}, nil
	}
	if len(selected) > 0 {
		variables = []string{"PKG=" + strings.Join(selected, " ")}
	}
	res := r.runMake(ctx, s, variables...)
	if n := len(s.parts) - len(changed); n > 0 {
		res.note = fmt.Sprintf("skipped %d of %d packages", n, len(s.parts))
	}
	for key, p := range changed {
		if err := r.records.delete(key); err != nil {
			return res, err
		}
		// If a file was edited during the run, it is unknown which version was tested.
		if now, err := fingerprint(ctx, r.root, s.args, p); res.status != passed || err != nil || now != key {
			continue
		}
		if err := r.records.put(key, res.took); err != nil {
			return res, err
		}
	}
	return res, nil
}

// runAll runs every suite without Go's result cache, and continues after a failure. Until all have
// passed, another run on the same source tree repeats only the suites that have not.
func (r runner) runAll(ctx context.Context, suites []suite) error {
	tree, err := treeFingerprint(ctx, r.root)
	if err != nil {
		return err
	}
	reset := func() (err error) {
		for _, s := range suites {
			err = errors.Join(err, r.records.delete(tree+s.args))
		}
		return err
	}
	if r.uncached {
		if err := reset(); err != nil {
			return err
		}
	}
	results := pending(suites)
	for i, s := range suites {
		if took, ok := r.records.get(tree + s.args); ok {
			results[i] = result{args: s.args, status: passed, took: took, note: "in an earlier run of this source tree"}
			continue
		}
		if ctx.Err() != nil {
			continue
		}
		results[i] = r.runMake(ctx, s, "UNCACHED=1")
		// Recording needs no live context: a suite that passed just before an interrupt counts.
		if now, err := treeFingerprint(context.WithoutCancel(ctx), r.root); err != nil || now != tree {
			results[i].note = "not recorded, because the source tree has changed"
		} else if results[i].status == passed {
			if err := r.records.put(tree+s.args, results[i].took); err != nil {
				return err
			}
		}
	}
	if err := report(r.out, results); err != nil {
		return err
	}
	return reset()
}

// runMake runs a suite and copies its output.
func (r runner) runMake(ctx context.Context, s suite, variables ...string) result {
	args := append(strings.Fields(s.args), variables...)
	fmt.Fprintf(r.out, "\n== make %s\n", strings.Join(args, " "))
	var log tail
	cmd := exec.CommandContext(ctx, "make", args...) //nolint:gosec // the suites are constants
	cmd.Dir, cmd.WaitDelay = r.root, stopTimeout
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Stdout = io.MultiWriter(r.out, &log)
	cmd.Stderr = cmd.Stdout
	start := time.Now()
	err := cmd.Run()
	res := result{args: s.args, status: passed, took: time.Since(start)}
	switch {
	case err != nil && ctx.Err() != nil:
		res.status = interrupted
	case err != nil:
		res.status, res.failures = failed, append(log.failures(), "make: "+err.Error())
	}
	return res
}
