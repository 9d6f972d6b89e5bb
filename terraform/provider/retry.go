package provider

import (
	"context"
	"math/rand/v2"
	"time"

	"parley/internal/operator"
	"parley/internal/problem"
)

// An election takes a second, and an upgrade of the nodes one election each.
const (
	retryTimeout    = time.Minute
	minBackoff      = 200 * time.Millisecond
	maxBackoff      = 5 * time.Second
	maxPollInterval = 2 * time.Second
)

// isTransient reports whether the control plane can't answer now, but will.
func isTransient(err error) bool {
	k := operator.KindOf(err)
	return k == problem.Unavailable || k == problem.Unknown
}

// retry makes a change, and makes it again while the control plane is away. After a lost answer it
// may have been made: a repeated call is refused then, and done looks whether that is why.
func retry(ctx context.Context, change func() error, applied func() bool) error {
	var since time.Time
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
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
		if !sleep(ctx, backoff/2+rand.N(backoff/2)) {
			return err
		}
	}
}

// poll looks until something is so. An outage is waited out, other errors end it.
func poll(ctx context.Context, cond func() (bool, error)) error {
	for interval := minBackoff; ; interval = min(interval*3/2, maxPollInterval) {
		ok, err := cond()
		if ok || err != nil && !isTransient(err) && ctx.Err() == nil {
			return err
		}
		if !sleep(ctx, interval) {
			return context.Cause(ctx)
		}
	}
}

func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// idempotent is for changes that look by themselves, when they are made again, whether they are needed.
func idempotent() bool { return false }
