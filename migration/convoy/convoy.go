// Package convoy runs migration batches: it moves many workspaces through the control API with
// bounded concurrency. A batch drains a cell or region, or executes a rebalancing plan. The CLI and
// the Terraform provider use this package.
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
	PauseMax  time.Duration // a move that needs a longer write pause is aborted, and the batch stops
	BytesPerS int64         // copy rate limit per move; 0 means unlimited
}

func (p Pace) withDefaults() Pace {
	return Pace{AtOnce: cmp.Or(p.AtOnce, AtOnceNormal), PauseMax: cmp.Or(p.PauseMax, PauseMaxNormal), BytesPerS: p.BytesPerS}
}

// Note is a callback that reports each change made. done is nil if the change was no longer needed.
type Note func(done *controlv1.Done, what string)

// Plan is a batch of workspace moves. It can be run once.
type Plan struct {
	Client controlv1connect.ControlServiceClient
	Pace   Pace
	// StandbyMoves holds the standbys that a rebalancing plan moves after its workspaces.
	StandbyMoves []*controlv1.PlannedMove
	// Moves holds the latest state of each workspace's move. Moves with a number have started. The
	// others only name a target cell, which for a drain is the best one at planning time.
	Moves []*controlv1.Migration
	// Standbys holds the standbys that a drain plans to replace and, once it has moved all workspaces,
	// those that it has replaced.
	Standbys []Replacement
	// LostProtections lists, by workspace slug, what the planned moves of a drain would lose.
	LostProtections map[string][]string

	AllowProtectionLoss bool // as in Drain

	sources []string          // cells to drain, in order
	machine bool              // see Drain.Machine
	regions map[string]string // target region by workspace
	closed  bool
	note    Note // from the first call of Close
}

// Regions returns the number of workspaces that a drain moves to each region.
func (p *Plan) Regions() map[string]int {
	out := map[string]int{}
	for _, m := range p.Moves {
		out[p.regions[m.GetWorkspace()]]++
	}
	return out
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

// Run cordons the cells being drained, moves all workspaces, one source cell at a time, and then
// replaces the standbys in those cells. It calls progress, never concurrently, for each completed or
// aborted move. When ctx is done it starts no more moves. Running moves continue, and planning the
// same drain again picks them up. A drain succeeds only if the drained cells confirm that they are
// empty.
func (p *Plan) Run(ctx context.Context, progress func(done, all int, m *controlv1.Migration)) error {
	if err := p.Close(ctx, func(*controlv1.Done, string) {}); err != nil {
		return err
	}
	wave := func(m *controlv1.Migration) int { return slices.Index(p.sources, m.GetFrom()) }
	slices.SortStableFunc(p.Moves, func(a, b *controlv1.Migration) int { // running moves come first
		return cmp.Or(cmp.Compare(wave(a), wave(b)), int(min(b.GetNumber(), 1))-int(min(a.GetNumber(), 1)))
	})
	r := &execution{Plan: p, pace: p.Pace.withDefaults(), progress: progress}
	for r.next < len(p.Moves) && r.shouldContinue(ctx) {
		r.end = r.next + 1
		for r.end < len(p.Moves) && wave(p.Moves[r.end]) == wave(p.Moves[r.next]) {
			r.end++
		}
		var work sync.WaitGroup
		for range min(r.pace.AtOnce, r.end-r.next) {
			work.Go(func() {
				for i, ok := r.claimNext(ctx); ok; i, ok = r.claimNext(ctx) {
					r.move(ctx, i)
				}
			})
		}
		work.Wait()
	}
	r.replaceStandbys(ctx)
	r.moveStandbys(ctx)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case len(r.errs) > 0:
		return &Halt{r.errs}
	}
	if err := p.checkSources(ctx, false); err != nil {
		return &Halt{[]error{err}}
	}
	return nil
}

// moveRequest builds the request that starts a workspace's move.
func (p *Plan) moveRequest(m *controlv1.Migration, mutation *controlv1.Mutation) *controlv1.MoveWorkspaceRequest {
	pace := p.Pace.withDefaults()
	r := &controlv1.MoveWorkspaceRequest{Workspace: m.GetWorkspace(), MaxBytesPerS: pace.BytesPerS, PauseMaxUs: pace.PauseMax.Microseconds(), Mutation: mutation}
	r.AllowProtectionLoss = p.AllowProtectionLoss
	if region := p.regions[m.GetWorkspace()]; region != "" { // the best cell changes as other workspaces arrive
		r.ToRegion = region
	} else {
		r.ToCell = m.GetTo()
	}
	return r
}

// execution is the state of a running Plan.
type execution struct {
	*Plan
	pace     Pace
	progress func(done, all int, m *controlv1.Migration)

	mu   sync.Mutex
	next int // index of the first unclaimed move
	end  int // end index of the current source cell's moves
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
	if r.next == r.end || len(r.errs) > 0 || ctx.Err() != nil {
		return 0, false
	}
	r.next++
	return r.next - 1, true
}

// move moves one workspace and waits until the move completes or is rolled back.
func (r *execution) move(ctx context.Context, i int) {
	m := r.Moves[i]
	if m.GetNumber() == 0 {
		begun, err := r.Client.MoveWorkspace(ctx, r.moveRequest(m, nil))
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
