package standby

import (
	"context"
	"time"

	"parley/cell/copies/replica"
	"parley/cell/directory"
	"parley/cell/store/router"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

const (
	// barrierTimeout keeps a shard without an owner from delaying the orders that need no barrier.
	barrierTimeout = 3 * time.Second
	// awaitTimeout limits how long a response waits for a requested pass or for a recovery.
	awaitTimeout = time.Second
)

// step is the progress of one order.
type step struct {
	order     cellapi.AssignmentOrder
	was, row  directory.Workspace
	err       error
	restarted bool // see restartState.observe
}

// Assign applies a batch of orders, and returns the resulting state of each workspace.
func (m *Manager) Assign(ctx context.Context, orders []cellapi.AssignmentOrder) ([]cellapi.AssignmentState, error) {
	if len(orders) > cellapi.MaxAssignments {
		return nil, problem.Field("body", "must list at most %d assignments", cellapi.MaxAssignments)
	}
	stored, err := m.dir.Assign(ctx, m.deps.Cell, orders)
	if err != nil {
		return nil, err
	}
	steps := make([]step, len(orders))
	for i, r := range stored {
		was, row := r.Was.Replicated(), r.Row.Replicated()
		steps[i] = step{order: orders[i], was: was, row: row, err: r.Err, restarted: m.restart.observe(was, row)}
		if r.Err == nil && r.Row.Owner != "" && (r.Row.Role != cellapi.RoleStandby || r.Was.State != directory.StateCopy) {
			m.deps.Bus.Publish(router.MovesTopic, []byte(r.Row.ID)) // attached edges leave; repeated because it may be lost
		}
	}
	m.runBarrier(ctx, steps)
	for i := range steps {
		m.updateCopy(&steps[i])
	}
	deadline := time.Now().Add(awaitTimeout)
	m.promote(ctx, steps, deadline)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	states := make([]cellapi.AssignmentState, len(steps))
	for i := range steps {
		states[i] = m.stateAfter(ctx, &steps[i])
	}
	return states, nil
}

// needsBarrier reports whether requests that were admitted under an earlier row must finish before
// the row counts as applied. It cannot rely on the previous row: a crash may have interrupted the
// order that replaced it.
func needsBarrier(row directory.Workspace) bool {
	switch {
	case row.Promoting:
		return !failpoint.Mutant(failpoint.PromoteNoBarrier)
	case row.Role == cellapi.RolePrimary:
		return row.Waits() && !failpoint.Mutant(failpoint.JoinNoBarrier)
	default:
		return true
	}
}

// runBarrier runs one barrier for all steps that need it (S4).
func (m *Manager) runBarrier(ctx context.Context, steps []step) {
	var due []*step
	var places []topology.Place
	m.mu.Lock()
	for i := range steps {
		s := &steps[i]
		if s.err != nil || m.applied[s.row.ID] == s.row.Assigned && !s.row.Promoting || !needsBarrier(s.row) {
			continue
		}
		due = append(due, s)
		if s.row.Generation != 0 {
			places = append(places, s.row.Place())
		}
		if s.was.Generation != 0 && s.was.Generation != s.row.Generation {
			places = append(places, s.was.Place())
		}
	}
	m.mu.Unlock()
	if len(places) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	err := m.deps.Channels.Barrier(ctx, places)
	for _, s := range due {
		s.err = err
	}
}

// stateAfter records and returns the result of a step. It waits for a requested pass until ctx is
// done.
func (m *Manager) stateAfter(ctx context.Context, s *step) cellapi.AssignmentState {
	id := s.order.Workspace
	state := cellapi.AssignmentState{Role: s.row.Role}
	if state.Role == "" {
		state.Role = cellapi.RoleNone
	}
	m.mu.Lock()
	c := m.copies[id]
	if s.err != nil {
		state.Version, state.Error = min(m.applied[id], max(s.order.Version, 1)-1), problem.Show(s.err)
		state.Diverged = replica.IsDiverged(s.err)
	} else {
		m.applied[id], state.Version = s.row.Assigned, s.row.Assigned
	}
	m.mu.Unlock()
	if s.err == nil && s.row.Role == cellapi.RoleNone { // the cell may have had no row to store the order in
		state.Version = max(state.Version, s.order.Version)
	}
	if problem.Is(s.err, problem.Internal) {
		m.deps.Log.Error("failed to apply an assignment", "workspace", id, "version", s.order.Version, "err", s.err)
	}
	if s.row.Role == cellapi.RolePrimary && s.row.Standby.Status == cellapi.StandbyReady && s.row.Replacement.ID == 0 {
		m.deps.Target.Own.Readers.StopTrackingForStandbys(s.row.Place())
	}
	state.Rewindable = s.row.Retained() && s.row.Rewind != 0 && (s.row.Copied != directory.Position{} || m.deps.Target.CanRewind())
	state.Restarted = s.restarted && s.order.Promoted && s.row.Role == cellapi.RolePrimary && m.deps.Target.CanRewind()
	if s.row.IsStandby() && !state.Diverged {
		state.Seeded = s.row.Seeded
		if c != nil && c.key == keyOf(s.row) {
			c.report(ctx, s, &state)
		}
	}
	return state
}
