package controlplane

import (
	"context"
	"maps"
	"slices"
	"time"

	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/internal/sleep"
)

const (
	defaultStandbyBatch = 1024
	// defaultStandbyInterval limits how often the workspaces are scanned.
	defaultStandbyInterval = 200 * time.Millisecond
	relocationInterval     = 5 * time.Second
)

// runDefaultStandbys applies the default standby policy of a cluster of machines until ctx is done.
func (l *leader) runDefaultStandbys(ctx context.Context) {
	relocate := time.NewTicker(relocationInterval)
	defer relocate.Stop()
	for sleep.For(ctx, defaultStandbyInterval) == nil {
		changed := l.n.fsm.nextChange()
		var ids []string
		var due <-chan time.Time
		l.n.fsm.read(func(s *state.State) {
			if len(s.Machines) > 0 && !s.Reconciling() {
				ids, due = s.NeedDefaultStandby(defaultStandbyBatch), relocate.C
			}
		})
		if len(ids) > 0 {
			l.proposeForStandbys(ctx, state.DefaultStandby, state.DefaultStandbyBody{Workspaces: ids})
		}
		select {
		case <-changed:
		case <-due:
			l.relocateDefaultStandby(ctx)
		case <-ctx.Done():
		}
	}
}

// proposeForStandbys appends an entry that its caller plans again if it fails.
func (l *leader) proposeForStandbys(ctx context.Context, t state.Type, body any) bool {
	_, _, err := l.n.propose(t, callerInfo{actor: "control plane"}, body)
	if err != nil && ctx.Err() == nil && !problem.Is(err, problem.Conflict) && !problem.Is(err, problem.Precond) { // those are lost races
		l.n.log.Warn("failed to append an entry for standbys; retrying", "entry", string(t), "err", err)
	}
	return err == nil
}

// relocateDefaultStandby moves one default standby from another region into its primary's, where it
// adds less latency. The workspace is unprotected meanwhile, so this waits until nothing else is.
func (l *leader) relocateDefaultStandby(ctx context.Context) {
	var remote []string
	var s *state.State
	l.n.fsm.read(func(now *state.State) {
		if remote = remoteDefaultStandbys(now); len(remote) > 0 {
			s = now.Clone()
		}
	})
	health := l.cellHealth()
	for _, id := range remote {
		w, r := s.Workspaces[id], s.Replication[id]
		cell := string(l.decideStandby(w, r, nil).Cell)
		if h, watched := health[cell]; s.Cells[cell].Region != s.Cells[w.Cell].Region || !health[w.Cell].Up() || watched && !h.Up() {
			continue
		}
		change := state.StandbyChange{ID: id, Expected: w.Version, Policy: r.Policy, Cell: cell}
		if l.checkStandbySupport(ctx, cell) == nil && l.proposeForStandbys(ctx, state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{change}}) {
			return
		}
	}
}

// remoteDefaultStandbys returns the workspaces whose default standby is outside a region that has
// another machine. It returns nil while a machine is stopping or a default standby is not ready.
func remoteDefaultStandbys(s *state.State) (ids []string) {
	inRegion := map[string]int{}
	for _, m := range s.Machines {
		if m.Stopping {
			return nil
		}
		if m.HasCell() {
			inRegion[m.Region]++
		}
	}
	for _, id := range slices.Sorted(maps.Keys(s.Replication)) {
		w, r := s.Workspaces[id], s.Replication[id]
		switch region := s.Cells[w.Cell].Region; {
		case !r.Policy.Default || r.Standby.Cell == "":
		case !r.Standby.Ready():
			return nil
		case s.Cells[r.Standby.Cell].Region != region && inRegion[region] > 1 && s.CanAttach(w):
			ids = append(ids, id)
		}
	}
	return ids
}
