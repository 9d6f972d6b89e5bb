package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"parley/controlplane/health"
	"parley/controlplane/leader"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/migration"
)

// StartDrain implements ControlService.
func (a *Server) StartDrain(ctx context.Context, r *controlv1.StartDrainRequest) (*controlv1.StartDrainResponse, error) {
	if err := a.checkDrainsPossible(ctx); err != nil {
		return nil, err
	}
	in := r.GetDrain()
	target, err := a.resolveDrain(state.DrainTarget{Kind: in.GetKind(), Target: in.GetTarget(), Region: in.GetRegion()})
	if err != nil {
		return nil, err
	}
	body := state.DrainBody{DrainTarget: target, Actor: callerOf(ctx).Actor, Regions: r.GetRegions(), Options: state.DrainOptions{
		Reason: in.GetReason(), ToRegion: in.GetToRegion(), AtOnce: int(in.GetAtOnce()), PauseMax: in.GetPauseMaxUs(), Rate: in.GetMaxBytesPerS(),
		OtherRegions: in.GetOtherRegions(), AllowProtectionLoss: in.GetAllowProtectionLoss(),
	}}
	a.n.FSM.Read(func(s *state.State) { body.Cells = s.CellsOf(state.Drain{DrainTarget: target}) })
	trial, err := a.tryEntries([]versionedEntry{{state.BeginDrain, func(uint64) any { return body }}}, 0)
	if err != nil {
		return nil, err
	}
	d := trial.Health.Drains[target.String()]
	if err := a.checkOthersCanServe(trial, d); err != nil {
		return nil, err
	}
	done, err := a.mutate(ctx, r.GetMutation(), state.BeginDrain, body)
	if err != nil {
		return nil, err
	}
	return &controlv1.StartDrainResponse{Done: done, Drain: a.describeDrain(trial, d)}, nil
}

// checkDrainsPossible returns an error unless this node leads, knows the machines, and all nodes can apply a drain's entries.
func (a *Server) checkDrainsPossible(ctx context.Context) error {
	if err := cmp.Or(a.n.Linearizable(), a.checkReconciled()); err != nil {
		return err
	}
	if len(a.lead.Verdicts().Nodes) == 0 {
		return problem.New(problem.Unavailable, "the leader has only just been elected; try again")
	}
	return a.n.CheckEntrySupport(ctx, state.BeginDrain)
}

// resolveDrain adds the region to a zone, and checks that a zone or an edge exists.
func (a *Server) resolveDrain(t state.DrainTarget) (state.DrainTarget, error) {
	if t.Kind != state.DrainZone {
		t.Region = ""
		isEdge := func(n health.Status) bool { return n.Edge == t.Target }
		if t.Kind == state.DrainEdge && !slices.ContainsFunc(a.lead.Verdicts().Nodes, isEdge) && !a.hasDrain(t) {
			return t, problem.New(problem.NotFound, "edge %.80q not found; `parley status` lists the edges", t.Target)
		}
		return t, nil
	}
	if region, zone, ok := strings.Cut(t.Target, "/"); ok && t.Region == "" {
		t.Region, t.Target = region, zone
	}
	zones := a.zones()
	found := slices.DeleteFunc(slices.Clone(zones), func(z state.DrainTarget) bool {
		return z.Target != t.Target || t.Region != "" && z.Region != t.Region
	})
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return t, problem.Field("zone", "several regions have a zone %s; name one of: %s", t.Target, zoneNames(found))
	case len(zones) == 0:
		return t, problem.New(problem.NotFound, "zone %.80q not found: no machine has a zone; start them with --zone", t.Name())
	default:
		return t, problem.New(problem.NotFound, "zone %.80q not found; the zones are: %s", t.Name(), zoneNames(zones))
	}
}

func (a *Server) hasDrain(t state.DrainTarget) (ok bool) {
	a.n.FSM.Read(func(s *state.State) { _, ok = s.DrainToUndo(t) })
	return ok
}

// zones returns the zones that have a machine, a process or a drain.
func (a *Server) zones() []state.DrainTarget {
	all := map[state.DrainTarget]bool{}
	for _, n := range a.lead.Verdicts().Nodes {
		if n.Zone != "" {
			all[state.DrainTarget{Kind: state.DrainZone, Target: n.Zone, Region: n.Region}] = true
		}
	}
	a.n.FSM.Read(func(s *state.State) {
		for _, d := range s.Health.Drains {
			if d.Kind == state.DrainZone {
				all[d.DrainTarget] = true
			}
		}
	})
	return slices.SortedFunc(maps.Keys(all), func(x, y state.DrainTarget) int { return cmp.Compare(x.Name(), y.Name()) })
}

func zoneNames(zones []state.DrainTarget) string {
	names := make([]string, len(zones))
	for i, z := range zones {
		names[i] = z.Name()
	}
	return strings.Join(names, ", ")
}

// checkOthersCanServe refuses the drain of a zone or an edge whose users would have nowhere to go. s has the drain.
func (a *Server) checkOthersCanServe(s *state.State, d state.Drain) error {
	r := a.lead.Verdicts()
	edges, _, _, _ := a.lead.LiveEndpoints()
	switch {
	case d.Kind == state.DrainEdge && !leader.HasOtherEdge(d.Target, edges, s.Health, r):
		return problem.New(problem.Conflict,
			"cannot drain edge %s: no other healthy edge is in its region or behind its URL; first add one", d.Target)
	case d.Kind == state.DrainZone && !r.HasHealthy(func(n health.Status) bool { return n.Cell+n.Edge != "" && !n.IsDrained(s.Health) }):
		return problem.New(problem.Conflict, "cannot drain zone %s: nothing healthy is in service outside it; see: parley status", d.Name())
	default:
		return nil
	}
}

// ListDrains implements ControlService.
func (a *Server) ListDrains(ctx context.Context, _ *controlv1.ListDrainsRequest) (*controlv1.ListDrainsResponse, error) {
	if err := a.readBarrier(ctx); err != nil {
		return nil, err
	}
	return &controlv1.ListDrainsResponse{Drains: a.describeDrains()}, nil
}

// Undrain implements ControlService.
func (a *Server) Undrain(ctx context.Context, r *controlv1.UndrainRequest) (*controlv1.UndrainResponse, error) {
	if err := a.checkDrainsPossible(ctx); err != nil {
		return nil, err
	}
	target, err := undrainTarget(r)
	if err == nil {
		target, err = a.resolveDrain(target)
	}
	if err != nil {
		return nil, err
	}
	body := state.DrainBody{DrainTarget: target, Actor: callerOf(ctx).Actor, Keep: r.GetKeepWorkspaces()}
	var running []migration.Move
	a.n.FSM.Read(func(s *state.State) { running = s.UndecidedMoves() })
	trial, err := a.tryEntries([]versionedEntry{{state.UndoDrain, func(uint64) any { return body }}}, 0)
	if err != nil {
		return nil, err
	}
	out := &controlv1.UndrainResponse{}
	if out.Done, err = a.mutate(ctx, r.GetMutation(), state.UndoDrain, body); err != nil {
		return nil, err
	}
	for _, m := range running {
		if now, err := a.move(m.Number); err == nil && trial.Moves[m.Number].Phase == migration.Aborted {
			out.Migrations = append(out.Migrations, a.moveProto(now))
		}
	}
	if d, returns := trial.DrainToUndo(target); returns {
		out.Drain = a.describeDrain(trial, d)
	}
	return out, nil
}

func undrainTarget(r *controlv1.UndrainRequest) (state.DrainTarget, error) {
	named := []state.DrainTarget{
		{Kind: state.DrainMachine, Target: r.GetMachine()},
		{Kind: state.DrainEdge, Target: r.GetEdge()},
		{Kind: state.DrainCell, Target: r.GetCell()},
		{Kind: state.DrainZone, Target: r.GetZone(), Region: r.GetRegion()},
	}
	if r.GetZone() == "" {
		named = append(named, state.DrainTarget{Kind: state.DrainRegion, Target: r.GetRegion()})
	}
	if named = slices.DeleteFunc(named, func(t state.DrainTarget) bool { return t.Target == "" }); len(named) != 1 {
		return state.DrainTarget{}, problem.Field("cell", "specify exactly one of cell, region, machine, edge and zone")
	}
	return named[0], nil
}
