// Package convoy plans and follows migration batches through the control API. It checks that every workspace can leave before a
// drain starts, waits for the drain, and executes a rebalancing plan. The CLI and the Terraform provider use this package.
package convoy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
)

// The default and maximum number of concurrent moves, and the default limit on the write pause.
const (
	AtOnceNormal   = 2
	AtOnceMost     = 20
	PauseMaxNormal = 2 * time.Second
)

// Pace limits the concurrency, write pause and copy rate of a batch.
type Pace struct {
	AtOnce    int           // number of concurrent moves
	PauseMax  time.Duration // a move that needs a longer write pause is aborted
	BytesPerS int64         // copy rate limit per move; 0 means unlimited
}

func (p Pace) withDefaults() Pace {
	return Pace{AtOnce: cmp.Or(p.AtOnce, AtOnceNormal), PauseMax: cmp.Or(p.PauseMax, PauseMaxNormal), BytesPerS: p.BytesPerS}
}

// Plan is a batch of workspace moves. It can be run once.
type Plan struct {
	Client controlv1connect.ControlServiceClient
	Pace   Pace
	// AllowProtectionLoss lets a workspace move to a cell in which it loses a protection, such as its backups.
	AllowProtectionLoss bool
	// StandbyMoves holds the standbys that a rebalancing plan moves after its workspaces.
	StandbyMoves []*controlv1.PlannedMove
	// Moves holds the latest state of each workspace's move. Moves with a number have started. The
	// others only name a target cell.
	Moves []*controlv1.Migration
}

// Halt is the error for a batch that stopped early because a move failed or exceeded the write
// pause limit. No further moves were started.
type Halt struct{ Reasons []error }

func (h *Halt) Error() string {
	lines := make([]string, len(h.Reasons))
	for i, r := range h.Reasons {
		lines[i] = errorMessage(r)
	}
	return strings.Join(lines, "\n")
}

// Waited is the error for a move whose write pause exceeded Pace.PauseMax.
type Waited struct {
	Workspace string // workspace slug
	For       time.Duration
}

func (w *Waited) Error() string {
	return fmt.Sprintf("writes to workspace %s were paused for %s", w.Workspace, w.For)
}

// pollInterval is how often a running move is polled.
const pollInterval = 100 * time.Millisecond

// Run moves all workspaces, and then the standbys. It calls progress, never concurrently, for each completed or aborted move.
// When ctx is done it starts no more moves, and the running ones continue.
func (p *Plan) Run(ctx context.Context, progress func(done, all int, m *controlv1.Migration)) error {
	r := &execution{Plan: p, pace: p.Pace.withDefaults(), progress: progress}
	var work sync.WaitGroup
	for range min(r.pace.AtOnce, len(p.Moves)) {
		work.Go(func() {
			for i, ok := r.claimNext(ctx); ok; i, ok = r.claimNext(ctx) {
				r.move(ctx, i)
			}
		})
	}
	work.Wait()
	r.moveStandbys(ctx)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case len(r.errs) > 0:
		return &Halt{r.errs}
	default:
		return nil
	}
}

// execution is the state of a running Plan.
type execution struct {
	*Plan
	pace     Pace
	progress func(done, all int, m *controlv1.Migration)

	mu   sync.Mutex
	next int // index of the first unclaimed move
	done int
	errs []error // if non-empty, no more moves are started
}

func (r *execution) shouldContinue(ctx context.Context) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.errs) == 0 && ctx.Err() == nil
}

// claimNext returns the index of the next move to start, if any.
func (r *execution) claimNext(ctx context.Context) (i int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == len(r.Moves) || len(r.errs) > 0 || ctx.Err() != nil {
		return 0, false
	}
	r.next++
	return r.next - 1, true
}

// move moves one workspace and waits until the move completes or is rolled back.
func (r *execution) move(ctx context.Context, i int) {
	m := r.Moves[i]
	if m.GetNumber() == 0 {
		begun, err := r.Client.MoveWorkspace(ctx, &controlv1.MoveWorkspaceRequest{
			Workspace: m.GetWorkspace(), ToCell: m.GetTo(), MaxBytesPerS: r.pace.BytesPerS, PauseMaxUs: r.pace.PauseMax.Microseconds(),
			AllowProtectionLoss: r.AllowProtectionLoss,
		})
		if err != nil {
			r.stop(err)
			return
		}
		m = begun.GetMigration()
	}
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	var abort AbortWatch
	for !slices.Contains([]string{"moved", "finished", "stayed"}, m.GetPhase()) {
		r.Moves[i] = m
		if err := abort.Check(m); err != nil {
			r.stop(err)
			return
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		if now, err := r.Client.GetMigration(ctx, &controlv1.GetMigrationRequest{Number: m.GetNumber()}); err == nil { // keep polling through a control plane outage
			m = now.GetMigration()
		}
	}
	r.Moves[i] = m
	waited := PauseOf(m)
	switch {
	case m.GetPhase() == "stayed":
		r.stop(problem.New(problem.Conflict, "move of workspace %s was aborted: %s", m.GetSlug(), m.GetWhy()))
	case waited > r.pace.PauseMax:
		r.stop(&Waited{m.GetSlug(), waited})
	}
	r.reportProgress(m)
}

// abortTimeout is how long a caller waits for both cells to confirm that a move was aborted.
const abortTimeout = 10 * time.Second

// AbortWatch ends the wait for an aborted move whose rollback is held up by an unavailable cell.
type AbortWatch struct{ since time.Time }

// Check takes the latest state of the move, and returns an error once it has been in phase
// "aborted" for too long.
func (w *AbortWatch) Check(m *controlv1.Migration) error {
	switch {
	case m.GetPhase() != "aborted":
	case w.since.IsZero():
		w.since = time.Now()
	case time.Since(w.since) > abortTimeout:
		return problem.New(problem.Conflict, "move of workspace %s was aborted: %s; the rollback continues until cells %s and %s have confirmed it",
			m.GetSlug(), m.GetWhy(), m.GetFrom(), m.GetTo())
	}
	return nil
}

// PauseOf returns the duration of a move's write pause.
func PauseOf(m *controlv1.Migration) time.Duration {
	end := m.GetEndedUs()
	if m.GetPhase() == "finished" { // here EndedUs is when the source cell dropped its copy
		end = m.GetDecidedUs()
	}
	return (time.Duration(end-m.GetSwitchedUs()) * time.Microsecond).Round(time.Millisecond)
}

func (r *execution) reportProgress(m *controlv1.Migration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.done++
	if r.progress != nil {
		r.progress(r.done, r.Len(), m)
	}
}

func (r *execution) stop(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.errs = append(r.errs, err)
}

// errorMessage returns the user-facing text of a control plane error.
func errorMessage(err error) string {
	if call, ok := errors.AsType[*connect.Error](err); ok {
		return call.Message()
	}
	if p, ok := errors.AsType[*problem.Error](err); ok {
		return p.Msg
	}
	return err.Error()
}
