// Package convoy moves many workspaces, some at a time, by the control API:
// those of a cell or a region that is drained, or those that a plan names. The command line and the
// Terraform provider stand on it.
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

// What a Pace of zeros stands for, and how many can be moved at a time.
const (
	AtOnceNormal   = 2
	AtOnceMost     = 20
	PauseMaxNormal = 2 * time.Second
)

// Pace is how fast workspaces are moved, and what their people put up with.
type Pace struct {
	AtOnce    int           // are moved at a time
	PauseMax  time.Duration // a workspace whose people would wait for longer stays, and no other move begins
	BytesPerS int64         // are copied at most, of each; 0 = no bound
}

func (p Pace) withDefaults() Pace {
	return Pace{AtOnce: cmp.Or(p.AtOnce, AtOnceNormal), PauseMax: cmp.Or(p.PauseMax, PauseMaxNormal), BytesPerS: p.BytesPerS}
}

// Note is told of a change that was made; done is nil if it was not needed any more.
type Note func(done *controlv1.Done, what string)

// Plan is workspaces that are to move. It is carried out once.
type Plan struct {
	Client controlv1connect.ControlServiceClient
	Pace   Pace
	// Moves has one for each workspace, as far as it has come. Those with a number are under way; the
	// others name the cell, which for a drain is the best one as of now.
	Moves []*controlv1.Migration

	sources []string          // the cells that are drained, in their order
	regions map[string]string // where the best cell is to be sought, by workspace
	closed  bool
}

// Regions says how many workspaces of a drain go to each region.
func (p *Plan) Regions() map[string]int {
	out := map[string]int{}
	for _, m := range p.Moves {
		out[p.regions[m.GetWorkspace()]]++
	}
	return out
}

// Halt is the error of a plan that is not carried out to its end: why some workspace stayed, or kept
// people waiting for too long. No other move began after it.
type Halt struct{ Reasons []error }

func (h *Halt) Error() string {
	lines := make([]string, len(h.Reasons))
	for i, r := range h.Reasons {
		lines[i] = errorMessage(r)
	}
	return strings.Join(lines, "\n")
}

// Waited is the reason when people waited for longer than the pace allows.
type Waited struct {
	Workspace string // its slug
	For       time.Duration
}

func (w *Waited) Error() string {
	return fmt.Sprintf("nobody was answered in workspace %s for %s", w.Workspace, w.For)
}

// pollInterval is how often a move under way is looked at.
const pollInterval = 100 * time.Millisecond

// Run closes the cells that are drained, and moves all workspaces, one cell after the other. It tells
// of each that has moved, or stays, one at a time. When ctx ends no other move begins, and those under
// way go on by themselves: the same drain, planned anew, finds them.
func (p *Plan) Run(ctx context.Context, progress func(done, all int, m *controlv1.Migration)) error {
	if err := p.Close(ctx, func(*controlv1.Done, string) {}); err != nil {
		return err
	}
	wave := func(m *controlv1.Migration) int { return slices.Index(p.sources, m.GetFrom()) }
	slices.SortStableFunc(p.Moves, func(a, b *controlv1.Migration) int { // what is under way comes first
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
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case len(r.errs) > 0:
		return &Halt{r.errs}
	default:
		return nil
	}
}

// moveRequest is the call that begins a workspace's move.
func (p *Plan) moveRequest(m *controlv1.Migration, mutation *controlv1.Mutation) *connect.Request[controlv1.MoveWorkspaceRequest] {
	pace := p.Pace.withDefaults()
	r := &controlv1.MoveWorkspaceRequest{Workspace: m.GetWorkspace(), MaxBytesPerS: pace.BytesPerS, PauseMaxUs: pace.PauseMax.Microseconds(), Mutation: mutation}
	if region := p.regions[m.GetWorkspace()]; region != "" { // the best cell changes as the others come
		r.ToRegion = region
	} else {
		r.ToCell = m.GetTo()
	}
	return connect.NewRequest(r)
}

// execution is a plan that is being carried out.
type execution struct {
	*Plan
	pace     Pace
	progress func(done, all int, m *controlv1.Migration)

	mu   sync.Mutex
	next int // the first move that nobody has taken
	end  int // of this wave
	done int
	errs []error // no other move begins
}

func (r *execution) shouldContinue(ctx context.Context) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.errs) == 0 && ctx.Err() == nil
}

// claimNext is the next workspace to move.
func (r *execution) claimNext(ctx context.Context) (i int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == r.end || len(r.errs) > 0 || ctx.Err() != nil {
		return 0, false
	}
	r.next++
	return r.next - 1, true
}

// move moves one workspace and waits until it is there, or stays.
func (r *execution) move(ctx context.Context, i int) {
	m := r.Moves[i]
	if m.GetNumber() == 0 {
		begun, err := r.Client.MoveWorkspace(ctx, r.moveRequest(m, nil))
		if err != nil {
			r.stop(err)
			return
		}
		m = begun.Msg.GetMigration()
	}
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for !slices.Contains([]string{"moved", "finished", "stayed"}, m.GetPhase()) {
		r.Moves[i] = m
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		if now, err := r.Client.GetMigration(ctx, connect.NewRequest(&controlv1.GetMigrationRequest{Number: m.GetNumber()})); err == nil { // an outage of the control plane is waited out
			m = now.Msg.GetMigration()
		}
	}
	r.Moves[i] = m
	waited := PauseOf(m)
	switch {
	case m.GetPhase() == "stayed":
		r.stop(problem.New(problem.Conflict, "workspace %s stays: %s", m.GetSlug(), m.GetWhy()))
	case waited > r.pace.PauseMax:
		r.stop(&Waited{m.GetSlug(), waited})
	}
	r.reportProgress(m)
}

// PauseOf is for how long nobody was answered.
func PauseOf(m *controlv1.Migration) time.Duration {
	end := m.GetEndedUs()
	if m.GetPhase() == "finished" { // that is when the old cell dropped its copy
		end = m.GetDecidedUs()
	}
	return (time.Duration(end-m.GetSwitchedUs()) * time.Microsecond).Round(time.Millisecond)
}

func (r *execution) reportProgress(m *controlv1.Migration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.done++
	if r.progress != nil {
		r.progress(r.done, len(r.Moves), m)
	}
}

func (r *execution) stop(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.errs = append(r.errs, err)
}

// errorMessage is what an answer of the control plane says to people.
func errorMessage(err error) string {
	if call, ok := errors.AsType[*connect.Error](err); ok {
		return call.Message()
	}
	if p, ok := errors.AsType[*problem.Error](err); ok {
		return p.Msg
	}
	return err.Error()
}
