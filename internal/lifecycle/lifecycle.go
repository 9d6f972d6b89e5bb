// Package lifecycle starts the parts of a role in order, each after the one before
// it is ready, and stops them in reverse.
package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"parley/internal/failpoint"
)

// Part is one thing with a life. Run acquires what it needs, calls ready once it
// serves, serves until ctx ends, and releases everything before it returns. Drain,
// if not nil, is called once before Run's ctx is ended in an orderly stop: it
// hands work over while everything still runs.
type Part struct {
	Name  string
	Run   func(ctx context.Context, ready func()) error
	Drain func(ctx context.Context) error
}

// stopTimeout bounds the stop of one part after its drain; a part that does not
// return by then is reported and left to the end of the process.
const stopTimeout = 15 * time.Second

type runningPart struct {
	Part
	cancel context.CancelCauseFunc
	done   chan error
}

// Run starts parts in order, calls ready, and runs them until ctx ends or one of
// them fails or returns early; then it stops them in reverse, each drained within
// drainMax first. It returns the first failure, nil for an orderly stop.
func Run(ctx context.Context, ready func(), drainTimeout time.Duration, log *slog.Logger, parts ...Part) error {
	failed := make(chan error, len(parts)) // one slot each: nobody blocks
	var started []*runningPart
	var err error
	for _, p := range parts {
		if err = start(ctx, p, failed, &started); err != nil {
			break
		}
	}
	if err == nil {
		ready()
		select {
		case <-ctx.Done():
		case err = <-failed:
		}
	}
	if failpoint.Crashed(ctx) {
		for _, s := range started {
			s.cancel(failpoint.ErrCrash) // all at once: nobody has time to say anything
		}
	}
	graceful := err == nil && !failpoint.Crashed(ctx)
	for _, s := range slices.Backward(started) {
		if stopErr := stop(s, graceful, drainTimeout, log); stopErr != nil && !errors.Is(err, stopErr) { // the first failure is told once
			err = errors.Join(err, stopErr)
		}
	}
	return err
}

// start runs a part on a context of its own, so that it ends when its turn comes
// and not with ctx, and waits until it is ready.
func start(ctx context.Context, p Part, failed chan<- error, started *[]*runningPart) error {
	partCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	r := &runningPart{Part: p, cancel: cancel, done: make(chan error, 1)}
	isReady := make(chan struct{})
	early := make(chan error, 1)
	go func() {
		err := p.Run(partCtx, func() { close(isReady) })
		unexpected := partCtx.Err() == nil
		if unexpected && err == nil {
			err = errors.New("ended by itself")
		}
		if err != nil {
			err = fmt.Errorf("%s: %w", p.Name, err)
		}
		if unexpected {
			early <- err
			failed <- err
		}
		r.done <- err
	}()
	*started = append(*started, r)
	select {
	case <-isReady:
		return nil
	case err := <-early:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func stop(r *runningPart, graceful bool, drainTimeout time.Duration, log *slog.Logger) error {
	if graceful && r.Drain != nil {
		ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
		if err := r.Drain(ctx); err != nil {
			log.Warn("drain cut short", "part", r.Name, "err", err)
		}
		cancel()
	}
	r.cancel(nil)
	timer := time.NewTimer(stopTimeout)
	defer timer.Stop()
	select {
	case err := <-r.done:
		if errors.Is(err, context.Canceled) {
			return nil
		}
		return err
	case <-timer.C:
		return fmt.Errorf("%s: did not stop within %s", r.Name, stopTimeout)
	}
}
