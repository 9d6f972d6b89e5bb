package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"parley/chaos/canary"
	"parley/chaos/check"
	"parley/chaos/inject"
	"parley/chaos/report"
	"parley/chaos/scenario"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/sleep"
)

const (
	pollInterval = 200 * time.Millisecond
	// checkInterval is the time between the costlier abort checks.
	checkInterval = 2 * time.Second
	// finalCheckTimeout is how long a cluster that should be healthy by now may take to confirm it.
	finalCheckTimeout = 10 * time.Second
)

// runTimeline runs all faults. An abort condition, or a fault that cannot be injected or reverted, ends the
// others early.
func (r *run) runTimeline(parent context.Context) error {
	ctx, stop := context.WithCancel(parent)
	var faults, guards sync.WaitGroup
	defer guards.Wait()
	defer stop()
	r.startGuards(ctx, &guards, func(reason string) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if ctx.Err() == nil {
			r.result.Abort = reason
			r.Progress("aborting: " + reason)
			stop()
		}
	})
	guards.Go(func() {
		for sleep.For(ctx, checkInterval) == nil {
			r.discardReportedCopies(ctx)
		}
	})
	r.exclusion = semaphore.NewWeighted(allFaults)
	errs := make([]error, len(r.steps))
	began, previous := time.Now(), make(chan struct{})
	close(previous)
	for i, s := range r.steps {
		if s.DuringRecovery { // its predecessor starts it
			continue
		}
		after, done := previous, make(chan struct{})
		previous = done
		faults.Go(func() {
			defer close(done)
			if s.At == nil {
				<-after
			} else if sleep.For(ctx, time.Until(began.Add(*s.At))) != nil {
				return
			}
			if errs[i] = r.runStep(ctx, i); errs[i] != nil {
				r.Progress(errs[i].Error())
				stop()
			}
		})
	}
	faults.Wait()
	slices.SortStableFunc(r.result.Faults, func(a, b report.Fault) int { return a.Began.Compare(b.Began) })
	return errors.Join(errs...)
}

// discardReportedCopies resolves the findings that overlapping faults cause. It leaves real workspaces alone.
func (r *run) discardReportedCopies(ctx context.Context) {
	ids := r.injector.Canaries
	if r.target.Throwaway {
		ids = nil
	} else if len(ids) == 0 {
		return
	}
	for _, text := range inject.DiscardReportedCopies(ctx, r.target.API, ids) {
		r.injector.Announce(text)
		r.mu.Lock()
		r.result.Notes = append(r.result.Notes, text)
		r.mu.Unlock()
	}
}

func (r *run) runStep(ctx context.Context, i int) error {
	s := r.steps[i]
	for n := 0; n < max(s.Repeat, 1) && ctx.Err() == nil; n++ {
		var err error
		if s.Do == scenario.WaitForStandbys {
			err = r.runWait(ctx, s)
		} else {
			err = r.runFault(ctx, i, s.At == nil || n > 0)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// allFaults is the weight of run.exclusion that admits no other fault.
const allFaults = math.MaxInt32

// runFault runs a fault once. A fault that follows another one first waits for the canaries' standbys. One that
// damages data runs alone until they are ready again, because a second fault could hit the only complete copy.
func (r *run) runFault(ctx context.Context, i int, follows bool) error {
	s := r.steps[i]
	if follows {
		r.pauseForStandbys(ctx, s)
	}
	weight := int64(1)
	if s.Do.Damages() {
		weight = allFaults
	}
	if r.exclusion.Acquire(ctx, weight) != nil { // the other faults have timeouts
		return nil // the drill has ended
	}
	defer r.exclusion.Release(weight)
	err := r.injectFrom(ctx, i)
	if err == nil && s.Do.Damages() {
		if s.NeedsThrowaway() { // until the damaged cell has been rebuilt; the recovery phase reports a failure
			AwaitHealth(ctx, r.target.API, nil, s.Timeout)
		}
		r.pauseForStandbys(ctx, s)
	}
	return err
}

// injectFrom runs a step, and the following ones that start during its recovery.
func (r *run) injectFrom(ctx context.Context, i int) error {
	var next sync.WaitGroup
	var nextErr error
	s := r.steps[i]
	if i+1 < len(r.steps) && r.steps[i+1].DuringRecovery {
		s.Reverting = func() { next.Go(func() { nextErr = r.injectFrom(ctx, i+1) }) }
	}
	r.active.Add(1)
	f, err := r.injector.Run(ctx, s)
	r.active.Add(-1)
	r.mu.Lock()
	r.result.Faults = append(r.result.Faults, f)
	r.mu.Unlock()
	next.Wait()
	return errors.Join(err, nextErr)
}

// pauseForStandbys waits for the canaries' standbys between faults. It does not wait while an overlapping
// fault is in effect, which may be what keeps them from becoming ready.
func (r *run) pauseForStandbys(ctx context.Context, s inject.Step) {
	if r.drill.Load.Standby == scenario.NoStandby {
		return
	}
	if err := r.awaitStandbys(ctx, s, func() bool { return r.active.Load() > 0 }); err != nil {
		r.Progress("continuing, although " + err.Error())
	}
}

// runWait runs the step wait_for_standbys.
func (r *run) runWait(ctx context.Context, s inject.Step) error {
	if err := r.awaitStandbys(ctx, s, func() bool { return false }); err != nil {
		return fmt.Errorf("step %s: %w", s, err)
	}
	_ = sleep.For(ctx, s.For) // an abort ends the step early
	return nil
}

// awaitStandbys waits until every canary has a ready standby, skip returns true, or ctx is done. It fails
// after the step's timeout.
func (r *run) awaitStandbys(ctx context.Context, s inject.Step, skip func() bool) error {
	timeout, announced := cmp.Or(s.Timeout, scenario.DefaultTimeout), false
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := canary.Retry(limited, canary.Recoverable, func() error {
		if skip() {
			return nil
		}
		err := r.checkCanaries(limited)
		if err != nil && !announced && ctx.Err() == nil {
			announced = true
			r.Progress("waiting for the canaries' standbys")
		}
		return err
	})
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("the standbys were not ready within %s: %w", timeout, err)
	}
	return nil
}

// startGuards checks each abort condition on its own, so that a slow one does not delay the others.
func (r *run) startGuards(ctx context.Context, guards *sync.WaitGroup, abort func(reason string)) {
	guard := func(interval time.Duration, reached func(context.Context) error) {
		guards.Go(func() {
			for sleep.For(ctx, interval) == nil {
				if err := reached(ctx); err != nil {
					abort(err.Error())
				}
			}
		})
	}
	guard(pollInterval, r.checkUsers)
	guard(time.Second, r.checkNotStopped)
	if r.drill.Abort.UnservedWorkspaces != nil {
		guard(checkInterval, r.checkUnserved)
	}
	guard(checkInterval, func(ctx context.Context) error { return runChecks(ctx, r.drill.Dir, r.drill.Abort.Commands) })
}

func (r *run) checkUsers(context.Context) error {
	switch waiting, failed := r.trial.meter.status(); {
	case r.drill.Abort.Pause > 0 && waiting > r.drill.Abort.Pause:
		return fmt.Errorf("a canary user has waited more than %s for a post", r.drill.Abort.Pause)
	case r.drill.Abort.FailedPosts != nil && failed > *r.drill.Abort.FailedPosts:
		return fmt.Errorf("more than %d posts have failed", *r.drill.Abort.FailedPosts)
	case time.Since(r.result.Began) > 2*scenario.MaxDuration || r.trial.Load.Progress("").Frames > 2*scenario.MaxDeliveries:
		return errors.New("the drill has reached twice its limit of time or of recorded deliveries")
	default:
		return nil
	}
}

// latestStop returns the audit entry of the last `parley chaos stop`, or nil.
func (r *run) latestStop(ctx context.Context) (*controlv1.AuditEntry, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	res, err := r.target.API.ListAudit(ctx, &controlv1.ListAuditRequest{Action: operator.AuditStopFaults, Page: &controlv1.Page{Size: 1}})
	if len(res.GetEntries()) == 0 {
		return nil, err
	}
	return res.GetEntries()[0], nil
}

// checkNotStopped fails once an operator has ended all faults. Without a control plane, it cannot tell.
func (r *run) checkNotStopped(ctx context.Context) error {
	if stop, _ := r.latestStop(ctx); stop.GetIndex() > r.lastStop.GetIndex() {
		return fmt.Errorf("%s has run `parley chaos stop`", stop.GetActor())
	}
	return nil
}

// checkUnserved counts the real workspaces that no cell serves. Without a control plane, it cannot tell.
func (r *run) checkUnserved(ctx context.Context) error {
	inv, _ := inject.Survey(ctx, r.target.API)
	unserved, example := int(inv.Health.GetUnservedCount()), ""
	for _, w := range inv.Health.GetUnserved() {
		if strings.HasPrefix(w.GetSlug(), LockSlug) {
			unserved--
		} else if example == "" {
			example = w.GetSlug()
		}
	}
	if unserved > *r.drill.Abort.UnservedWorkspaces {
		return fmt.Errorf("real workspaces are unserved: %d, such as %s", unserved, example)
	}
	return nil
}

// awaitRecovery waits until the nodes, the canaries and their users are back to normal. If a revert has
// failed, it only checks briefly.
func (r *run) awaitRecovery(ctx context.Context) {
	timeout := r.drill.RecoveryTimeout
	if slices.ContainsFunc(r.Journal.Pending(), func(u inject.Undo) bool { return u.Canary == nil }) {
		timeout = min(timeout, finalCheckTimeout)
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := time.Now()
	err := canary.Retry(limited, canary.Recoverable, func() error {
		if problems := health(limited, r.target.API, r.before.Nodes); len(problems) > 0 {
			r.discardReportedCopies(limited)
			return errors.New(problems[0])
		}
		if waiting, _ := r.trial.meter.status(); waiting > r.drill.SteadyState.MaxLatency {
			return errors.New("a canary user's posts are not acknowledged")
		}
		return r.checkCanaries(limited)
	})
	outcome := check.Result{Name: "recovery", Verdict: check.OK, Examined: 1, First: "after " + report.Duration(time.Since(began))}
	if err != nil {
		outcome.Verdict, outcome.Late, outcome.First = check.Violated, true, fmt.Sprintf("not within %s: %v", timeout, err)
	}
	if ctx.Err() == nil {
		r.result.Add("the cluster becomes healthy after the last revert", outcome)
	}
}

// health returns the cluster's problems. It also expects the given nodes to be healthy, because the control
// plane does not miss a single edge.
func health(ctx context.Context, api inject.API, expected []inject.Node) []string {
	inv, err := inject.Survey(ctx, api)
	if err != nil {
		return []string{"the cluster's health is unknown: " + err.Error()}
	}
	for _, n := range expected {
		if n.Role == scenario.RoleEdge && inv.Health != nil && !inv.Healthy(n) {
			inv.Problems = append(inv.Problems, n.String()+" is not registered")
		}
	}
	return inv.Problems
}

// AwaitHealth waits until the cluster is healthy and has the expected edges. It returns the problems that
// remain after the timeout.
func AwaitHealth(ctx context.Context, api inject.API, expected []inject.Node, timeout time.Duration) []string {
	for until := time.Now().Add(timeout); ; {
		problems := health(ctx, api, expected)
		if len(problems) == 0 || time.Now().After(until) || sleep.For(ctx, time.Second) != nil {
			return problems
		}
	}
}

// evidence is inconclusive unless every fault was seen to take effect.
func evidence(faults []report.Fault) check.Result {
	out := check.Result{Name: "evidence", Verdict: check.OK, Examined: len(faults)}
	if i := slices.IndexFunc(faults, func(f report.Fault) bool { return f.Evidence == "" }); i >= 0 {
		out.Verdict, out.First = check.Inconclusive, "nothing shows that "+faults[i].Label()+" took effect"
	} else if len(faults) == 0 {
		out.Verdict, out.First = check.Inconclusive, "no fault was injected"
	}
	return out
}
