package leader

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/topology"
	"parley/regions"
)

// Health values of cells and edges.
const (
	ConditionHealthy     = "healthy"
	ConditionDegraded    = "degraded"
	conditionDamaged     = "damaged"
	conditionEvacuated   = "evacuated"
	conditionDrained     = "drained"
	ConditionLost        = "lost"
	ConditionUnreachable = "unreachable"
	ConditionStopped     = "stopped"
	ConditionDown        = "down"
	conditionUnknown     = "unknown"
)

// ObservedAll reports whether this leader has read the status of all the registries.
func (l *Leader) ObservedAll(all []state.Registry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !slices.ContainsFunc(all, func(r state.Registry) bool { _, ok := l.seen[r.Key]; return !ok })
}

// EdgesOf returns the edges of a region's registries.
func (l *Leader) EdgesOf(ctx context.Context, r state.Region) []*controlv1.EdgeHealth {
	edges, _ := InParallel(l.RegistriesOf(r), func(r state.Registry) ([]*controlv1.EdgeHealth, error) { return l.edgesIn(ctx, r), nil })
	return slices.Concat(edges...)
}

// edgesIn returns a registry's edges or, if there are none, the last known ones.
func (l *Leader) edgesIn(ctx context.Context, r state.Registry) []*controlv1.EdgeHealth {
	live, err := l.RefreshRegion(ctx, r)
	if len(live) > 0 {
		return live
	}
	known, _, _, _ := l.LiveEndpoints()
	l.n.FSM.Read(func(s *state.State) {
		known = slices.DeleteFunc(known, func(e regions.Edge) bool { return s.RegistryKeyOf(string(e.Region), string(e.ID)) != r.Key })
	})
	if err != nil && r.Machine == "" {
		return edgeHealth(known, conditionUnknown)
	}
	return edgeHealth(known, ConditionDown)
}

func edgeHealth(edges []regions.Edge, health string) (out []*controlv1.EdgeHealth) {
	for _, e := range edges {
		out = append(out, &controlv1.EdgeHealth{Id: string(e.ID), Region: string(e.Region), Zone: e.Zone, Url: e.URL, Health: health})
	}
	return out
}

// JudgeCell derives a cell's health from its probe and its load report. reason is empty unless the
// cell needs attention.
func JudgeCell(c state.Cell, p CellProbe, loads map[topology.CellID]regions.Load) (health, reason string, unserved []state.Workspace) {
	load, reporting := loads[topology.CellID(c.ID)]
	queryErr := cmp.Or(p.Connectivity, p.Err)
	switch {
	case load.StoreFault != "":
		return ConditionLost, load.StoreFault, p.Active
	case p.HoldsNone():
		return ConditionLost, HoldsNoneReason, p.Active
	case queryErr != nil && reporting:
		return ConditionDegraded, "it reports its load, but the control plane cannot query it: " + CauseText(queryErr), nil
	case queryErr != nil && len(p.Active) == 0 && c.State == state.CellCordoned:
		return ConditionStopped, "", nil
	case queryErr != nil:
		return ConditionUnreachable, CauseText(queryErr), p.Active
	case len(p.Missing) > 0:
		return ConditionDegraded, fmt.Sprintf("it does not hold %d of its %d workspaces", len(p.Missing), len(p.Active)), p.Missing
	case len(load.Refusing) > 0:
		return ConditionDegraded, "these processes have the wrong store: " + strings.Join(load.Refusing, ", "), nil
	case len(load.UnhealthyEngines)+len(load.EngineErrors) > 0:
		return ConditionDegraded, describeEngines(load), nil
	default:
		return ConditionHealthy, "", nil
	}
}

// describeEngines names a cell's unhealthy engines with their errors, which older builds do not report.
func describeEngines(load regions.Load) string {
	names := slices.AppendSeq(slices.Clone(load.UnhealthyEngines), maps.Keys(load.EngineErrors))
	slices.Sort(names)
	names = slices.Compact(names)
	for i, name := range names {
		if text := load.EngineErrors[name]; text != "" {
			names[i] += " (" + text + ")"
		}
	}
	return "these engines fail their health check: " + strings.Join(names, ", ") + "; repair them, and the cell recovers by itself"
}
