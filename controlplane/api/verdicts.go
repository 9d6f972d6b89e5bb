package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"parley/controlplane/health"
	"parley/controlplane/leader"
	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/collect"
	controlv1 "parley/internal/gen/parley/control/v1"
)

// waitingMax limits the waiting workspaces that a health report names.
const waitingMax = 100

// verdictsOf returns the leader's verdicts. survey is newer, so it shows first that a machine has crashed or restarted.
func (a *Server) verdictsOf(survey node.MachineSurvey) map[string]health.Status {
	verdicts := map[string]health.Status{}
	for _, n := range a.lead.Verdicts().Nodes {
		verdicts[n.Name] = n
	}
	for _, m := range survey {
		switch n, known := verdicts[m.Name]; {
		case !known:
		case !m.Responds() && n.State == state.Healthy:
			n.Verdict = health.Verdict{State: state.Down, Evidence: []string{"it does not respond to the leader"}}
			n.Since, n.Returns = time.Now(), time.Time{}
			verdicts[m.Name] = n
		case m.Responds() && n.State == state.Down && n.Cause == "":
			n.Verdict, n.Since = health.Verdict{State: state.Healthy}, time.Now()
			verdicts[m.Name] = n
		}
	}
	return verdicts
}

// addVerdicts adds the verdicts and evacuations to a report that has the cells and edges.
func (a *Server) addVerdicts(out *controlv1.GetHealthResponse, survey node.MachineSurvey) {
	var recorded state.Health
	kinds := map[string]string{}
	a.n.FSM.Read(func(s *state.State) {
		recorded = s.Health
		for name, m := range s.Machines {
			if kinds[name] = "machine"; m.Cell != "" {
				kinds[name] = "replica"
			}
		}
	})
	verdicts := a.verdictsOf(survey)
	for _, n := range state.Sorted(verdicts, "", len(verdicts)) {
		v := &controlv1.HealthVerdict{
			Name: n.Name, Kind: cmp.Or(kinds[n.Name], kindOf(n.Node)), Region: n.Region, State: n.State, Cause: n.Cause,
			Evidence: n.Evidence, SinceUs: unixMicro(n.Since), NotEvacuated: n.NotEvacuated,
			Cell: n.Cell, Edge: n.Edge, ControlId: n.Control,
		}
		if e, ok := recorded.EvacuationOf(n.Name); ok {
			p, _ := a.lead.DrainProgress(nil, e)
			v.Evacuation = &controlv1.Evacuation{
				Cause: e.Cause, BeganUs: e.Began, ReturnsUs: unixMicro(n.Returns), Blockers: describeObstacles(slices.Concat(p.Blockers, p.Kept)),
				Recurrences: int32(e.Recurrences), Primaries: int32(p.Primaries), Standbys: int32(p.Standbys), //nolint:gosec // counts
			}
		}
		out.Verdicts = append(out.Verdicts, v)
		if !n.InMaintenance(recorded) {
			addVerdictFindings(out, v, n)
		} else if n.State == state.Degraded {
			out.Warnings = append(out.Warnings, fmt.Sprintf("%s %s is drained and %s: %s", v.GetKind(), n.Name, health.Describe(n.State, n.Cause),
				strings.Join(n.Evidence, "; ")))
		}
		applyToRoles(out, n)
	}
	out.Warnings = append(out.Warnings, a.lead.Verdicts().Warnings...)
	if p := recorded.Pause; p != nil {
		out.EvacuationPause = &controlv1.EvacuationPause{Actor: p.Actor, Reason: p.Reason, SinceUs: p.Since}
		out.Warnings = append(out.Warnings, fmt.Sprintf("evacuation is paused, so a slow machine keeps delaying users: %s paused it (%s); "+
			"run: parley evacuation resume", p.Actor, cmp.Or(p.Reason, "no reason was given")))
	}
	a.addWaiting(out)
}

func unixMicro(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

// kindOf returns the kind of a node that has no machine's record.
func kindOf(n health.Node) string {
	switch {
	case n.Cell != "" && n.Edge != "":
		return "machine"
	case n.Cell != "" && n.Cell != n.Name:
		return "replica"
	case n.Cell != "":
		return "cell"
	case n.Edge != "":
		return "edge"
	default:
		return "control"
	}
}

// addVerdictFindings adds what the findings on stopped processes, lost stores and failing engines do not cover.
func addVerdictFindings(out *controlv1.GetHealthResponse, v *controlv1.HealthVerdict, n health.Status) {
	subject, evidence := v.GetKind()+" "+n.Name, strings.Join(n.Evidence, "; ")
	switch e := v.GetEvacuation(); {
	case n.Slow || n.State == state.Degraded && n.EngineError == "":
		out.Problems = append(out.Problems, fmt.Sprintf("%s is %s: %s; %s; %s", subject, health.Describe(n.State, n.Cause), evidence,
			describeEvacuation(v), remedyFor(n.Cause)))
	case n.State == state.Down && (n.Cause == health.Network || v.GetKind() == "edge" && n.Silent > 0 && isRegistered(out, n.Edge)):
		out.Problems = append(out.Problems, fmt.Sprintf("%s is down: %s", subject, evidence))
	case n.State == state.Healthy && e != nil:
		left := max(time.Until(n.Returns), 0).Round(time.Second)
		out.Warnings = append(out.Warnings,
			fmt.Sprintf("%s has recovered, and stays evacuated for another %s; see: parley events", subject, left))
	}
}

func isRegistered(out *controlv1.GetHealthResponse, edge string) bool {
	return slices.ContainsFunc(out.GetEdges(), func(e *controlv1.EdgeHealth) bool {
		return e.GetId() == edge && e.GetHealth() == leader.ConditionHealthy
	})
}

func describeEvacuation(v *controlv1.HealthVerdict) string {
	switch e := v.GetEvacuation(); {
	case e == nil && v.GetNotEvacuated() != "":
		return "it is not evacuated, because " + v.GetNotEvacuated()
	case e == nil:
		return "it is about to be evacuated"
	case e.GetPrimaries()+e.GetStandbys() == 0:
		return "it is evacuated, and returns by itself once it has recovered"
	default:
		left := fmt.Sprintf("it is being evacuated (primaries left: %d, standbys left: %d)", e.GetPrimaries(), e.GetStandbys())
		return strings.Join(append([]string{left}, e.GetBlockers()...), "; ")
	}
}

func remedyFor(cause string) string {
	return map[string]string{
		health.Disk:      "check its disk",
		health.CPU:       "check what else uses its processors",
		health.Network:   "check its network",
		health.Engine:    "check the engine, and the network between them",
		health.FileStore: "repair the file store, and it recovers by itself",
	}[cause]
}

// applyToRoles shows a verdict in the rows of its cell and its edge.
func applyToRoles(out *controlv1.GetHealthResponse, n health.Status) {
	for _, e := range out.GetEdges() {
		if e.GetId() == n.Edge && e.GetHealth() == leader.ConditionHealthy && (n.Slow || n.State == state.Down && n.Lost == "") {
			e.Health = n.State
		}
	}
	for _, c := range out.GetCells() {
		if c.GetId() == n.Cell && c.GetHealth() == leader.ConditionHealthy && n.State == state.Degraded {
			c.Health, c.Reason = leader.ConditionDegraded, strings.Join(n.Evidence, "; ")
		}
	}
}

// cutOffMachines returns the machines that cannot learn their verdict from the probes, unless that is most of them.
func cutOffMachines(s *state.State) (names []string) {
	for name, v := range s.Health.Verdicts {
		if v.State == state.Down && v.Cause == health.Network {
			names = append(names, name)
		}
	}
	if 2*len(names) >= len(s.Machines) {
		return nil
	}
	return names
}

// addWaiting adds the workspaces whose users keep waiting.
func (a *Server) addWaiting(out *controlv1.GetHealthResponse) {
	waits := map[string]int64{}
	for id, s := range a.lead.Waits() {
		if health.UsersWait(s) {
			waits[id] = s.Longest.Microseconds()
		}
	}
	a.n.FSM.Read(func(s *state.State) { out.Waiting = describeWaits(s, slices.Collect(maps.Keys(waits)), waits) })
	if len(waits) == 0 {
		return
	}
	slugs := collect.Map(out.GetWaiting(), func(w *controlv1.WorkspaceWait) string { return cmp.Or(w.GetSlug(), w.GetId()) })
	longest := (time.Duration(out.GetWaiting()[0].GetWaitUs()) * time.Microsecond).Round(100 * time.Millisecond)
	out.Problems = append(out.Problems,
		fmt.Sprintf("users are waiting: for up to %s in %s; see: parley events", longest, nameWorkspaces(slugs)))
	out.Waiting = out.GetWaiting()[:min(len(waits), waitingMax)]
}

// describeWaits returns workspaces with their waits, the longest first.
func describeWaits(s *state.State, ids []string, waits map[string]int64) []*controlv1.WorkspaceWait {
	all := collect.Map(ids, func(id string) *controlv1.WorkspaceWait {
		return &controlv1.WorkspaceWait{Id: id, Slug: s.Workspaces[id].Slug, WaitUs: waits[id]}
	})
	slices.SortFunc(all, func(x, y *controlv1.WorkspaceWait) int {
		return cmp.Or(cmp.Compare(y.GetWaitUs(), x.GetWaitUs()), cmp.Compare(x.GetSlug(), y.GetSlug()), cmp.Compare(x.GetId(), y.GetId()))
	})
	return all
}

// SetEvacuationPause implements ControlService.
func (a *Server) SetEvacuationPause(
	ctx context.Context, r *controlv1.SetEvacuationPauseRequest,
) (*controlv1.SetEvacuationPauseResponse, error) {
	if err := cmp.Or(a.n.Linearizable(), a.n.CheckEntrySupport(ctx, state.PauseEvacuation)); err != nil {
		return nil, err
	}
	out := &controlv1.SetEvacuationPauseResponse{}
	a.n.FSM.Read(func(s *state.State) {
		if r.GetPaused() {
			out.Returned = collect.Map(s.Health.Evacuating(), func(e state.Drain) string { return e.Target })
		}
	})
	var err error
	body := state.PauseBody{Paused: r.GetPaused(), Actor: callerOf(ctx).Actor, Reason: r.GetReason()}
	out.Done, err = a.mutate(ctx, r.GetMutation(), state.PauseEvacuation, body)
	return out, err
}
