package leader

import (
	"context"
	"maps"
	"slices"
	"time"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/regions"
)

const (
	zonePollInterval = 2 * time.Second
	// zoneExitDelay is how long a cell still counts as running in a zone after its last gateway there has left. It covers a
	// rolling restart, during which a cell that spans zones must not count as confined to one.
	zoneExitDelay = 5 * time.Minute
)

// watchZones records the zones of the cells and control nodes that belong to no machine, until ctx is done.
func (l *Leader) watchZones(ctx context.Context) {
	var cells cellZones
	for sleep.For(ctx, zonePollInterval) == nil {
		seen := state.Zones{Controls: l.observeControlZones(ctx)}
		_, gateways, _, _ := l.LiveEndpoints()
		current := false
		l.n.FSM.Read(func(s *state.State) {
			seen.Cells = cells.observe(s, gateways, time.Now())
			current = seen.Equal(s.Zones)
		})
		if !current {
			l.recordZones(ctx, state.ZonesBody{Processes: &seen})
		}
	}
}

// observeControlZones asks the control nodes without a machine for their zones. One that does not respond keeps its zone.
func (l *Leader) observeControlZones(ctx context.Context) map[string]string {
	if l.n.Config.Machine != nil {
		return nil
	}
	members, zones := l.n.Members(), map[string]string{}
	statuses := l.n.MemberStatuses(ctx, members)
	l.n.FSM.Read(func(s *state.State) {
		for i, m := range members {
			if zones[m.ID] = s.Zones.Controls[m.ID]; statuses[i].ID == m.ID {
				zones[m.ID] = statuses[i].Zone
			}
		}
	})
	maps.DeleteFunc(zones, func(_, zone string) bool { return zone == "" })
	return zones
}

// cellZones derives the zones of cells from the registrations of their gateways.
type cellZones struct {
	shrunk map[string]time.Time // since when a cell has had gateways in only some of its recorded zones
}

// observe returns the value that state.Zones.Cells should have. A cell without gateways keeps its zones.
func (z *cellZones) observe(s *state.State, gateways map[topology.CellID][]regions.Gateway, now time.Time) map[string][]string {
	out, shrunk := map[string][]string{}, map[string]time.Time{}
	for id, c := range s.Cells {
		if c.Declared() || s.Machines[id].HasCell() {
			continue
		}
		recorded, zones := s.Zones.Cells[id], ZonesOfGateways(gateways[topology.CellID(id)])
		added := slices.ContainsFunc(zones, func(zone string) bool { return !slices.Contains(recorded, zone) })
		switch {
		case len(zones) == 0:
			zones = recorded
		case !added && len(zones) < len(recorded) && recorded[0] != "":
			if shrunk[id] = z.shrunk[id]; shrunk[id].IsZero() {
				shrunk[id] = now
			}
			if now.Sub(shrunk[id]) < zoneExitDelay {
				zones = recorded
			}
		}
		if slices.ContainsFunc(zones, func(zone string) bool { return zone != "" }) {
			out[id] = zones
		}
	}
	z.shrunk = shrunk
	return out
}

// ZonesOfGateways returns the zones of gateways, sorted. "" stands for those without one.
func ZonesOfGateways(gateways []regions.Gateway) []string {
	zones := collect.Map(gateways, func(g regions.Gateway) string { return g.Zone })
	slices.Sort(zones)
	return slices.Compact(zones)
}

// correctMachineZones records the zones that this node has missed while it ran release 0.3.0.
func (l *Leader) correctMachineZones(ctx context.Context, survey node.MachineSurvey) {
	zones := map[string]string{}
	for _, m := range survey {
		if m.Health() == node.MachineUp && m.Status.Zone != m.Zone {
			zones[m.Name] = m.Status.Zone
		}
	}
	if len(zones) > 0 {
		l.recordZones(ctx, state.ZonesBody{Machines: zones})
	}
}

func (l *Leader) recordZones(ctx context.Context, b state.ZonesBody) {
	_, _, err := l.n.Propose(state.Note, node.CallerInfo{}, state.NoteBody{Zones: &b})
	if err != nil && ctx.Err() == nil && !problem.Is(err, problem.Unavailable) {
		l.n.Log.Warn("failed to record availability zones; retrying", "err", err)
	}
}
