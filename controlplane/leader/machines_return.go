package leader

import (
	"context"
	"slices"
	"time"

	"parley/controlplane/state"
	"parley/migration"
)

// returnDelay is how long a standby must have been ready before its workspace returns. During a rolling restart, the
// next machine usually stops sooner, so users are not moved back and forth.
const returnDelay = 30 * time.Second

// returnWorkspaces swaps workspaces back to the machines that handed them over when they stopped.
func (l *Leader) returnWorkspaces(ctx context.Context) {
	var swaps []state.MoveBody
	l.n.FSM.Read(func(s *state.State) { swaps = planReturns(s, l.n.Deps.Now()) })
	health := l.CellHealth()
	for _, swap := range swaps[:min(len(swaps), MaxHandOverMoves)] {
		if health[swap.To].Up() {
			l.ProposeForStandbys(ctx, state.BeginMove, swap)
		}
	}
}

// planReturns returns the swaps that undo handovers. It returns none while a machine is stopping, or a swap or an upgrade runs.
func planReturns(s *state.State, now time.Time) (swaps []state.MoveBody) {
	type began struct {
		workspace string
		epoch     uint64
	}
	handedOverBy := map[began]string{}
	for _, m := range s.Moves {
		switch {
		case m.Swap && !m.Over():
			return nil
		case m.Swap && m.Actor == HandOverActor(m.From) && (m.Phase == migration.Moved || m.Phase == migration.Finished):
			handedOverBy[began{m.Workspace, m.Epoch + 1}] = m.From
		}
	}
	if len(handedOverBy) == 0 || s.AnyStopping() {
		return nil
	}
	upgrade := s.Upgrade()
	if upgrade.Running() {
		return nil
	}
	for _, w := range state.Sorted(s.Workspaces, "", len(s.Workspaces)) {
		origin, r := "", s.Replication[w.ID]
		for epoch := w.Epoch; handedOverBy[began{w.ID, epoch}] != ""; epoch-- {
			origin = handedOverBy[began{w.ID, epoch}]
		}
		last, _ := s.MoveOf(w.ID)
		settled := now.Sub(time.UnixMicro(max(r.Standby.Since, last.Begun, last.Decided))) >= returnDelay
		accepts := s.Cells[origin].State == state.CellActive && s.ScrubOf(origin).Damage == "" && (w.Pin == "" || w.Pin == origin)
		if upgrade.FormatChange && s.Machines[origin].Build == upgrade.Version && slices.Contains(upgrade.Previous, s.Machines[w.Cell].Build) {
			continue // the older machine could not be its standby
		}
		if origin == r.Standby.Cell && r.Newest().Ready() && settled && accepts && !s.CellDrained(origin) && s.CanAttach(w) {
			swaps = append(swaps, state.MoveBody{ID: w.ID, To: origin, Actor: "control plane", Expected: w.Version})
		}
	}
	return swaps
}

// MaxHandOverMoves limits the concurrent moves of a handover.
const MaxHandOverMoves = 16

// HandOverActor is the actor of the swaps that a stopping machine causes.
func HandOverActor(machine string) string { return "machine " + machine }
