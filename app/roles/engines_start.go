package roles

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"parley/internal/backoff"
	"parley/internal/problem"
	"parley/internal/sleep"
)

const (
	defaultStartTimeout = 2 * time.Minute
	maxStartTimeout     = time.Hour
	// The delay between startup attempts starts at startBackoffMin and doubles up to startBackoffMax.
	startBackoffMin = 500 * time.Millisecond
	startBackoffMax = 5 * time.Second
)

// startRetrier retries the startup steps that depend on external databases, which often start at the
// same time as the cell. All steps share one deadline.
type startRetrier struct {
	deadline time.Time
	log      *slog.Logger
}

// retry runs step until it succeeds, fails for a reason that waiting cannot fix, or the deadline passes.
// An attempt that is in progress at the deadline may finish, because it may be a long schema migration.
func (r startRetrier) retry(ctx context.Context, step func(context.Context) error) error {
	delays := backoff.New(startBackoffMin, startBackoffMax)
	for {
		err := step(ctx)
		if err == nil || slices.ContainsFunc(joined(err), isPermanent) {
			return restartable(err)
		}
		left := time.Until(r.deadline)
		if left <= 0 {
			return errors.Join(problem.New(problem.Unavailable, "the databases were not ready within stores.start_timeout"), err)
		}
		if ctx.Err() == nil {
			r.log.Warn("database is not ready; retrying", "time_left", left.Round(time.Second).String(), "err", err)
		}
		if err := sleep.For(ctx, min(delays.Next(), left)); err != nil {
			return err
		}
	}
}

// isPermanent reports whether a startup error needs a change of the config or of the server's setup.
// Rejected credentials do not: each attempt rereads the files, and a rotation may be in progress.
func isPermanent(err error) bool {
	switch problem.KindOf(err) {
	case problem.Unavailable, problem.Unknown, problem.Unauthentic, problem.Denied:
		return false
	default:
		return true
	}
}

// restartable changes the kind Invalid to Precond in errors that are about a server rather than a config
// key. Invalid becomes exit code 2, after which systemd does not restart the process, but a server can
// recover without any change on this machine.
func restartable(err error) error {
	errs := joined(err)
	for i, one := range errs {
		if e, ok := errors.AsType[*problem.Error](one); ok && e.Kind == problem.Invalid && e.Field == "" {
			changed := *e
			changed.Kind = problem.Precond
			errs[i] = &changed
		}
	}
	return errors.Join(errs...)
}

// joined returns the individual errors in a tree built by errors.Join.
func joined(err error) (errs []error) {
	many, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []error{err}
	}
	for _, e := range many.Unwrap() {
		errs = append(errs, joined(e)...)
	}
	return errs
}
