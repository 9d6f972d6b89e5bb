// Package background runs the periodic jobs of a cell process. A Runner repeats a job's step, holds the job's
// lease and retries failures. A Registry paces the jobs of one process and lists their states.
package background

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"parley/internal/backoff"
)

// ErrRetryPending is the result of a step in which nothing failed, but which left an earlier failure to a later
// retry. The job still counts as failing.
var ErrRetryPending = errors.New("an earlier failure has not been retried successfully yet")

// Config configures a Runner.
type Config struct {
	Name     string         // of the job and its lease, which processes of different releases share
	Delay    time.Duration  // before the first step
	Interval time.Duration  // between the end of a step and the start of the next
	Retry    backoff.Policy // replaces Interval after a failed step, unless it is zero
	// RetryWindow is for a job that postpones failed work to a much later step. The steps in between do not count as
	// successes, so the job counts as failing for this long after an error.
	RetryWindow time.Duration

	Leases   Leases
	Holder   string        // identifies this process; empty for a single process, which needs no lease
	LeaseTTL time.Duration // the time after which another process takes over from one that has stopped

	Registry *Registry // may be nil
	Now      func() time.Time
	Log      *slog.Logger
}

// State is what one process knows about a job. A time is zero until its event has occurred.
type State struct {
	Name            string
	LastSuccess     time.Time
	LastError       error // remains after the job has recovered
	LastErrorAt     time.Time
	Failures        int       // consecutive
	FailingSince    time.Time // of the first of those failures; zero if there is none
	LeasedElsewhere bool      // another process held the lease at the last attempt
}

// A job keeps failing once it has reached both of these limits, which a restart of a database does not.
const (
	persistentFailures = 3
	persistentAfter    = 5 * time.Minute
)

// KeepsFailing reports whether the job's retries have failed for so long that an operator should act.
func (s State) KeepsFailing(now time.Time) bool {
	return s.Failures >= persistentFailures && now.Sub(s.FailingSince) >= persistentAfter
}

// Runner runs one job. It is safe for concurrent use.
type Runner struct {
	cfg  Config
	wake chan struct{} // never closed

	mu    sync.Mutex
	state State
}

// New returns a Runner.
func New(cfg Config) *Runner {
	return &Runner{cfg: cfg, wake: make(chan struct{}, 1), state: State{Name: cfg.Name}}
}

// Run adds the job to its Registry and repeats step until ctx is done. It records each result and logs failures.
// The step calls WithLease itself, so that a job that has no work need not write to the directory.
func (r *Runner) Run(ctx context.Context, step func(context.Context) error) {
	r.cfg.Registry.add(r)
	if g := r.cfg.Registry; g != nil && g.Manual != nil {
		g.Manual(r.cfg.Name, step)
		<-ctx.Done()
		return
	}
	retry := backoff.Backoff{Policy: r.cfg.Retry}
	for delay := r.cfg.Delay; r.wait(ctx, delay); {
		err := step(ctx)
		r.Record(ctx, err)
		delay = r.cfg.Interval
		if !IsFailure(ctx, err) {
			retry.Reset()
			continue
		}
		r.cfg.Log.Warn("background job failed; will retry", "job", r.cfg.Name, "err", err)
		if retry.First > 0 {
			delay = retry.Next()
		}
	}
}

// wait sleeps for d or until Wake is called, and reports whether the job should continue.
func (r *Runner) wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-r.wake:
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Wake makes Run start the next step without a delay.
func (r *Runner) Wake() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// IsFailure reports whether err is a new failure of work that ran with ctx. A shutdown is not, and neither is
// another process's lease.
func IsFailure(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() == nil && !errors.Is(err, ErrNotLeaseholder) && !errors.Is(err, ErrRetryPending)
}

// Record updates the job's state with the result of work that ran with ctx. A job calls it for the results that its
// step does not return, such as those of concurrent tasks.
func (r *Runner) Record(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s, now := &r.state, r.cfg.Now()
	s.LeasedElsewhere = errors.Is(err, ErrNotLeaseholder)
	switch {
	case err == nil && now.Sub(s.LastErrorAt) < r.cfg.RetryWindow:
	case err == nil:
		s.LastSuccess, s.Failures = now, 0
	case s.LeasedElsewhere: // the leaseholder reports the job's failures
		s.Failures = 0
	case errors.Is(err, ErrRetryPending): // a concurrent success may have reset the count
		s.Failures = max(s.Failures, 1)
	default:
		s.LastError, s.LastErrorAt = err, now
		s.Failures++
	}
	if s.Failures == 0 {
		s.FailingSince = time.Time{}
	} else if s.FailingSince.IsZero() {
		s.FailingSince = now
	}
}

// State returns the job's current state.
func (r *Runner) State() State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state
}
