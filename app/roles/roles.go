// Package roles assembles each server role from its configuration. It is the only package that
// selects storage drivers and defines the order in which components start and stop.
package roles

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// incarnation persists and returns a number higher than that of any previous run in dir, even if
// the clock has moved backwards.
func incarnation(dir string, now time.Time) (topology.Incarnation, error) {
	last, err := lastIncarnation(dir)
	if err != nil {
		return 0, err
	}
	file, next := filepath.Join(dir, incarnationFile), max(last+1, topology.Incarnation(now.UnixMilli()))
	b, err := json.Marshal(next)
	if err == nil {
		err = os.WriteFile(file, b, 0o600)
	}
	if err != nil {
		return 0, problem.Wrap(err, problem.Internal, "cannot write %s", file)
	}
	return next, nil
}

const incarnationFile = "incarnation.json"

// lastIncarnation returns the latest incarnation in dir, which is about its start in Unix ms, or 0.
func lastIncarnation(dir string) (last topology.Incarnation, err error) {
	file := filepath.Join(dir, incarnationFile)
	b, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(b, &last)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, problem.Wrap(err, problem.Internal, "cannot read %s", file)
	}
	return last, nil
}

// untilDone returns a Run function that calls begin, signals readiness, and calls end when ctx is
// done.
func untilDone(begin func(ctx context.Context) (end func(), err error)) func(context.Context, func()) error {
	return func(ctx context.Context, ready func()) error {
		end, err := begin(ctx)
		if err != nil {
			return err
		}
		ready()
		<-ctx.Done()
		end()
		return nil
	}
}
