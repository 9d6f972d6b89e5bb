package leader

import (
	"context"
	"maps"
	"slices"
	"time"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/internal/sleep"
)

const (
	// DefaultStandbyBatch limits the standby changes in one log entry.
	DefaultStandbyBatch = 1024
	// defaultStandbyInterval limits how often the workspaces are scanned.
	defaultStandbyInterval = 200 * time.Millisecond
	relocationInterval     = 5 * time.Second
)

// runDefaultStandbys applies the default standby policy of a cluster of machines until ctx is done.
func (l *Leader) runDefaultStandbys(ctx context.Context) {
	relocate := time.NewTicker(relocationInterval)
	defer relocate.Stop()
	for sleep.For(ctx, defaultStandbyInterval) == nil {
		changed := l.n.FSM.NextChange()
		var ids []string
		var due <-chan time.Time
		l.n.FSM.Read(func(s *state.State) {
			if len(s.Machines) > 0 && !s.Reconciling() {
				ids, due = s.NeedDefaultStandby(DefaultStandbyBatch), relocate.C
			}
		})
		if len(ids) > 0 {
			l.ProposeForStandbys(ctx, l.ConcurrentIfBusy(ctx, state.DefaultStandby, ids...), state.DefaultStandbyBody{Workspaces: ids})
		}
		select {
		case <-changed:
		case <-due:
			l.relocateStandby(ctx)
			l.returnWorkspaces(ctx)
		case <-ctx.Done():
		}
	}
}

// ProposeForStandbys appends an entry that its caller plans again if it fails.
func (l *Leader) ProposeForStandbys(ctx context.Context, t state.Type, body any) bool {
	_, _, err := l.n.Propose(t, node.CallerInfo{Actor: "control plane"}, body)
	if err != nil && ctx.Err() == nil && !problem.Is(err, problem.Conflict) && !problem.Is(err, problem.Precond) { // those are lost races
		l.n.Log.Warn("failed to append an entry for standbys; retrying", "entry", string(t), "err", err)
	}
	return err == nil
}

// relocateStandby moves one automatic standby into the region that its policy prefers.
func (l *Leader) relocateStandby(ctx context.Context) {
	var misplaced []string
	var s *state.State
	l.n.FSM.Read(func(now *state.State) {
		if misplaced = misplacedStandbys(now); len(misplaced) > 0 {
			s = now.Clone()
		}
	})
	health := l.CellHealth()
	for _, id := range misplaced {
		w, r := s.Workspaces[id], s.Replication[id]
		cell := l.BetterStandbyCell(w, r)
		if h, watched := health[cell]; cell == "" || !health[w.Cell].Up() || watched && !h.Up() || s.CheckStandbyCell(w, cell) != nil {
			continue
		}
		change := state.SetStandbyBody{Changes: []state.StandbyChange{{ID: id, Expected: w.Version, Policy: r.Policy, Cell: cell}}}
		if t := l.StandbyEntryType(w, cell); t == state.ChangeStandby && l.CheckStandbySupport(ctx, cell) == nil && l.ProposeForStandbys(ctx, t, change) {
			return
		}
	}
}

// inPreferredRegion reports whether a cell suits r's automatic standby. A default one belongs in the primary's region,
// where it adds less latency. One that an operator has asked for must survive the loss of that region.
func inPreferredRegion(s *state.State, w state.Workspace, r state.Replication, cell string) bool {
	return (s.Cells[cell].Region == s.Cells[w.Cell].Region) == r.Policy.Default
}

// BetterStandbyCell returns a cell in the preferred region for an automatic standby that is outside it, or "".
func (l *Leader) BetterStandbyCell(w state.Workspace, r state.Replication) string {
	suits := func(cell string) (ok bool) {
		l.n.FSM.Read(func(s *state.State) { ok = inPreferredRegion(s, w, r, cell) })
		return ok
	}
	if current := r.Newest().Cell; r.Policy.Mode != state.StandbyAuto || current == "" || suits(current) {
		return ""
	}
	if cell := string(l.DecideStandby(w, r, nil).Cell); cell != "" && suits(cell) {
		return cell
	}
	return ""
}

// misplacedStandbys returns the workspaces whose automatic standby is outside its preferred region, although that has
// a machine. It returns nil while a machine is stopping or such a standby is not ready, so that they move one at a time.
func misplacedStandbys(s *state.State) (ids []string) {
	machines := s.SortedMachines()
	if s.AnyStopping() {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(s.Replication)) {
		w, r := s.Workspaces[id], s.Replication[id]
		suits := func(m state.Machine) bool {
			return m.HasCell() && m.Name != w.Cell && inPreferredRegion(s, w, r, m.Name)
		}
		switch {
		case r.Policy.Mode != state.StandbyAuto || r.Standby.Cell == "":
		case !r.Newest().Ready():
			return nil
		case !inPreferredRegion(s, w, r, r.Standby.Cell) && slices.ContainsFunc(machines, suits) && s.CanAttach(w) && !s.IsReturning(id):
			ids = append(ids, id)
		}
	}
	return ids
}
