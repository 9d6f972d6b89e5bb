package provider

import (
	"context"
	"time"

	"parley/internal/backoff"
	"parley/internal/operator"
	"parley/internal/problem"
)

// Retry and polling limits. A leader election takes about a second, and a rolling upgrade causes
// one election per node.
const (
	retryTimeout    = time.Minute
	minBackoff      = 200 * time.Millisecond
	maxBackoff      = 5 * time.Second
	maxPollInterval = 2 * time.Second
)

// isTransient reports whether err indicates a temporary control plane outage.
func isTransient(err error) bool {
	k := operator.KindOf(err)
	return k == problem.Unavailable || k == problem.Unknown
}

// retry calls change and retries transient errors with backoff. If a response was lost, the change
// may have been applied, and the next attempt is rejected. applied checks for that case.
func retry(ctx context.Context, change func() error, applied func() bool) error {
	var since time.Time
	delays := backoff.New(minBackoff, maxBackoff)
	for {
		err := change()
		switch {
		case err == nil:
			return nil
		case !isTransient(err):
			if !since.IsZero() && applied() {
				return nil
			}
			return err
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > retryTimeout:
			return err
		}
		if delays.Sleep(ctx) != nil {
			return err
		}
	}
}

// poll calls cond until it returns true or ctx is done. It ignores transient errors and returns any
// other error.
func poll(ctx context.Context, cond func() (bool, error)) error {
	intervals := backoff.New(minBackoff, maxPollInterval)
	intervals.Factor = 1.5
	for {
		ok, err := cond()
		if ok || err != nil && !isTransient(err) && ctx.Err() == nil {
			return err
		}
		if intervals.Sleep(ctx) != nil {
			return context.Cause(ctx)
		}
	}
}

// idempotent is the applied argument of retry for changes that are safe to repeat and need no extra
// check.
func idempotent() bool { return false }
