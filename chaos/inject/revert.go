package inject

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"parley/chaos/canary"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// Reverter reverts the changes in a journal.
type Reverter struct {
	API     API // nil if no control plane is configured
	Host    Host
	Journal *Journal
}

// RevertPending reverts the changes that this process has not yet tried to revert. It starts with processes
// and commands, because the other changes need a working cluster. Journal.Broken lists what remains.
func (r Reverter) RevertPending(ctx context.Context) {
	for _, stage := range []func(Undo) bool{
		func(u Undo) bool { return !u.needsAPI() },
		func(u Undo) bool { return u.Refill != nil },
		func(u Undo) bool { return u.Canary != nil },
	} {
		var ids []int
		for _, u := range r.Journal.Pending() {
			if stage(u) && u.failure == nil {
				ids = append(ids, u.ID)
			}
		}
		_ = r.revertAll(ctx, ids) // the journal keeps the errors
	}
}

// revertAll reverts changes concurrently, because some processes become ready only together.
func (r Reverter) revertAll(ctx context.Context, ids []int) error {
	due := slices.DeleteFunc(r.Journal.Pending(), func(u Undo) bool { return !slices.Contains(ids, u.ID) })
	return concurrently(due, func(u Undo) error {
		ctx, cancel := context.WithTimeout(ctx, u.Timeout)
		defer cancel()
		_ = sleep.For(ctx, u.delay) // the revert then fails
		err := r.revert(ctx, u)
		r.Journal.settle(u.ID, err)
		return err
	})
}

func (r Reverter) revert(ctx context.Context, u Undo) error {
	if u.needsAPI() {
		if err := canary.Retry(ctx, canary.Recoverable, func() error { return r.checkCluster(ctx) }); err != nil {
			return err
		}
	}
	switch {
	case u.Resume != nil:
		return r.Host.Resume(*u.Resume)
	case u.Restart != nil:
		return r.Host.Restart(ctx, *u.Restart)
	case u.End != nil && r.API == nil:
		return errNoControlPlane
	case u.End != nil: // its random ID exists in no other cluster
		return u.End.End(ctx, r.API)
	case u.Remove != "":
		return os.RemoveAll(u.Remove)
	case u.Refill != nil:
		return canary.Retry(ctx, canary.Recoverable, func() error { return u.Refill.run(ctx, r.API) })
	case u.Canary != nil:
		return canary.Remove(ctx, r.API, *u.Canary)
	case len(u.Command) > 0:
		return runRevertCommand(ctx, u)
	default:
		return errors.New("the journal does not say how to revert it")
	}
}

var errNoControlPlane = problem.New(problem.Invalid, "no control plane is configured; set --control and --token")

// checkCluster verifies that the API belongs to the cluster that the drill changed.
func (r Reverter) checkCluster(ctx context.Context) error {
	if r.API == nil {
		return errNoControlPlane
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	res, err := r.API.GetStatus(ctx, &controlv1.GetStatusRequest{})
	switch {
	case err != nil:
		return err
	case res.GetClusterId() == "" && r.Journal.Cluster != "":
		return errors.New("the control node does not know its cluster yet")
	case res.GetClusterId() != r.Journal.Cluster:
		return problem.New(problem.Invalid, "the drill ran on cluster %s, but the configured cluster is %s", r.Journal.Cluster, res.GetClusterId())
	default:
		return nil
	}
}

const (
	revertAttempts = 3
	revertDelay    = time.Second
)

// runRevertCommand runs a revert command, and then waits until the verify command no longer finds the fault.
func runRevertCommand(ctx context.Context, u Undo) error {
	err := Exec(ctx, u.Dir, u.Command)
	for try := 1; err != nil && try < revertAttempts && sleep.For(ctx, revertDelay) == nil; try++ {
		err = Exec(ctx, u.Dir, u.Command)
	}
	if err != nil || u.Verify == nil {
		return err
	}
	return canary.Retry(ctx, canary.Recoverable, func() error {
		active, err := holds(ctx, u.Dir, u.Verify)
		if active {
			return fmt.Errorf("`%s` still succeeds after `%s`", u.Verify, u.Command)
		}
		return err
	})
}
