package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"parley/controlplane/drain"
	"parley/controlplane/leader"
	"parley/controlplane/state"
	"parley/internal/collect"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
)

// describeDrains returns the drains and evacuations that are in force, and those whose workspaces are returning.
func (a *Server) describeDrains() (out []*controlv1.Drain) {
	for _, d := range a.drains() {
		if d.Ended == 0 || d.Returning() {
			out = append(out, a.describeDrain(nil, d))
		}
	}
	return out
}

// drains returns all records of drains, sorted by kind and target.
func (a *Server) drains() (all []state.Drain) {
	a.n.FSM.Read(func(s *state.State) { all = state.Sorted(s.Health.Drains, "", len(s.Health.Drains)) })
	return all
}

// describeDrain returns a drain with its progress. If trial is set, it replaces the state.
func (a *Server) describeDrain(trial *state.State, d state.Drain) *controlv1.Drain {
	p, known := a.lead.DrainProgress(trial, d)
	out := &controlv1.Drain{
		Kind: d.Kind, Target: d.Target, Region: d.Region, Reason: d.Reason, ToRegion: d.ToRegion, PauseMaxUs: d.PauseMax, MaxBytesPerS: d.Rate,
		AllowProtectionLoss: d.AllowProtectionLoss, OtherRegions: d.OtherRegions, Actor: d.Actor, BeganUs: d.Began, UndoneUs: d.Ended,
		StoppedBy: d.StoppedBy, MoveActor: d.MoveActor(), Phase: operator.Draining, Stuck: p.Stuck(),
		Blockers: describeObstacles(p.Blockers), Warnings: describeObstacles(p.Kept),
		AtOnce: int32(d.AtOnce), Workspaces: int32(d.Workspaces), //nolint:gosec // counts
		Primaries: int32(p.Primaries), Standbys: int32(p.Standbys), //nolint:gosec // counts
	}
	if p.Failing != "" {
		out.Blockers = append(out.Blockers, p.Failing)
	}
	var recorded state.Health
	read := func(s *state.State) { recorded, out.Cells = s.Health, s.CellsOf(d) }
	if trial != nil {
		read(trial)
	} else {
		a.n.FSM.Read(read)
	}
	if d.Returning() {
		out.Phase = operator.Returning
		return out
	}
	if a.addMembers(out, d, recorded); known && p.Done() && !out.GetLeader() {
		out.Phase = operator.Drained
	}
	return out
}

// addMembers adds the machines and processes of a drain, and what they still serve.
func (a *Server) addMembers(out *controlv1.Drain, d state.Drain, recorded state.Health) {
	r := a.lead.Verdicts()
	edges, _, _, _ := a.lead.LiveEndpoints()
	for _, n := range leader.Members(d, r) {
		out.Members = append(out.Members, n.Name)
		switch {
		case n.Edge == "":
		case leader.HasOtherEdge(n.Edge, edges, recorded, r):
			out.Sockets += int32(a.lead.Sockets(n.Edge)) //nolint:gosec // an edge limits its sockets
		default:
			out.Warnings = append(out.Warnings, "edge "+n.Edge+" stays in service, because no other healthy one is in its region or behind its URL")
		}
		if n.Leader && d.Kind != state.DrainEdge {
			if out.Leader = len(a.lead.Successors()) > 0; !out.GetLeader() {
				out.Warnings = append(out.Warnings, n.Name+" stays the leader, because no other healthy voter is in service")
			}
		}
	}
}

// describeObstacles lists each reason once, because hundreds of workspaces may share it.
func describeObstacles(all []drain.Obstacle) []string {
	slugs := map[string][]string{}
	for _, o := range all {
		why := strings.Join(strings.Fields(strings.ReplaceAll(o.Why, "workspace "+o.Slug, "the workspace")), " ")
		slugs[why] = append(slugs[why], o.Slug)
	}
	return collect.Map(slices.Sorted(maps.Keys(slugs)), func(why string) string {
		return nameWorkspaces(slices.Compact(slices.Sorted(slices.Values(slugs[why])))) + ": " + why
	})
}

// addDrains adds the drains to a health report, with a problem for each of an operator's that cannot progress.
func (a *Server) addDrains(out *controlv1.GetHealthResponse) {
	out.Drains = a.describeDrains()
	for _, d := range out.GetDrains() {
		name, undo := operator.DrainName(d), operator.UndrainCommand(d)
		switch why := strings.Join(d.GetBlockers(), "; "); {
		case d.GetKind() == state.Evacuation: // its verdict is the finding
		case d.GetStoppedBy() != "" && d.GetPhase() != operator.Drained:
			out.Warnings = append(out.Warnings, fmt.Sprintf("%s stopped the drain of %s; start it again, or run: %s", d.GetStoppedBy(), name, undo))
		case d.GetStuck() && d.GetPhase() == operator.Returning:
			out.Warnings = append(out.Warnings, fmt.Sprintf("workspaces cannot return to %s: %s; to leave them where they are, run: %s --keep",
				name, why, undo))
		case d.GetStuck():
			out.Problems = append(out.Problems, fmt.Sprintf("the drain of %s is stuck: %s; fix that, and it continues by itself, or run: %s",
				name, why, undo))
		}
	}
}

// inMaintenance returns the machines and processes that an operator has drained. Their faults are only warnings.
func (a *Server) inMaintenance() map[string]bool {
	var recorded state.Health
	a.n.FSM.Read(func(s *state.State) { recorded = s.Health })
	names := map[string]bool{}
	for _, n := range a.lead.Verdicts().Nodes {
		if n.InMaintenance(recorded) {
			names[n.Name] = true
		}
	}
	return names
}
