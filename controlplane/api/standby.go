package api

import (
	"cmp"
	"context"
	"slices"

	"parley/controlplane/leader"
	"parley/controlplane/node"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/placement"
)

// withPolicyName returns p changed to none, auto or a cell.
func withPolicyName(p state.StandbyPolicy, name string) state.StandbyPolicy {
	switch name {
	case "", leader.PolicyNone:
		return state.StandbyPolicy{}
	case string(state.StandbyAuto):
		p.Mode, p.Cell = state.StandbyAuto, ""
	default:
		p.Mode, p.Cell = state.StandbyNamed, name
	}
	return p
}

func policyName(p state.StandbyPolicy) string {
	return cmp.Or(p.Cell, string(p.Mode), leader.PolicyNone)
}

func (a *Server) replication(workspace string) (r state.Replication) {
	a.n.FSM.Read(func(s *state.State) { r = s.Replication[workspace] })
	return r
}

// standbyPlan is a checked change of a workspace's standby policy.
type standbyPlan struct {
	entry    state.Type
	change   state.StandbyChange
	cell     string             // where the standby will be; "" for none
	decision placement.Decision // empty unless the standby is new
	warnings []string
}

// planStandby checks that w can have the standby that policy asks for, in a cell other than those in
// avoid. It keeps the current standby if that satisfies the policy.
func (a *Server) planStandby(
	ctx context.Context, w state.Workspace, policy state.StandbyPolicy, avoid []string,
) (p standbyPlan, err error) {
	p.entry, p.change = state.SetStandby, state.StandbyChange{ID: w.ID, Policy: policy, ByOperator: true}
	if err := a.checkReconciled(); err != nil {
		return p, err
	}
	if policy.Mode == state.StandbyNone {
		p.entry = a.concurrentEntry(ctx, w, p.entry)
		return p, nil
	}
	if policy.Mode == state.StandbyNamed {
		if _, err := a.cell(policy.Cell); err != nil {
			return p, problem.Field("standby_policy", "must be none, auto or a cell, and cell %.80q was not found", policy.Cell)
		}
	}
	r := a.replication(w.ID)
	r.Policy, p.cell = policy, r.Newest().Cell
	current, _ := a.cell(p.cell) // its region is empty if there is no standby
	allowed := len(w.Residency) == 0 || slices.Contains(w.Residency, current.Region)
	if p.cell == "" || !allowed || a.lead.BetterStandbyCell(w, r) != "" || slices.Contains(avoid, p.cell) || cmp.Or(policy.Cell, p.cell) != p.cell {
		if p.decision = a.decideStandby(w, r, avoid); p.decision.Cell == "" {
			return p, a.explainNoStandby(w, r, avoid, p.decision)
		}
		p.cell = string(p.decision.Cell)
		if err := cmp.Or(a.lead.CheckStandbySupport(ctx, w.Cell), a.lead.CheckStandbySupport(ctx, p.cell)); err != nil {
			return p, err
		}
		if policy.Mode == state.StandbyAuto {
			p.change.Cell = p.cell
		}
	}
	p.entry, p.warnings = a.concurrentEntry(ctx, w, a.lead.StandbyEntryType(w, p.cell)), a.standbyWarnings(w.Cell, p.cell)
	if err := a.checkOperations(w, p.cell); err != nil && !r.HasStandbyIn(p.cell) {
		p.warnings = append(p.warnings, describeOperationInTheWay(err, r))
	}
	return p, nil
}

// decideStandby runs placement for a standby. It chooses the target of a move or restore only if no other cell is eligible.
func (a *Server) decideStandby(w state.Workspace, r state.Replication, avoid []string) placement.Decision {
	if target := a.operationTarget(w); target != "" {
		if d := a.lead.DecideStandby(w, r, append(slices.Clip(avoid), target)); d.Cell != "" {
			return d
		}
	}
	return a.lead.DecideStandby(w, r, avoid)
}

func (a *Server) operationTarget(w state.Workspace) (cell string) {
	a.n.FSM.Read(func(s *state.State) { cell = s.OperationTarget(w) })
	return cell
}

func (a *Server) checkOperations(w state.Workspace, cell string) (err error) {
	a.n.FSM.Read(func(s *state.State) { err = s.CheckOperations(w, cell) })
	return err
}

// concurrentEntry returns the entry type that sets the policy of a workspace which is being moved or restored, and otherwise t.
func (a *Server) concurrentEntry(ctx context.Context, w state.Workspace, t state.Type) state.Type {
	if concurrent := a.lead.ConcurrentIfBusy(ctx, state.NameStandby, w.ID); concurrent.IsConcurrent() {
		return concurrent
	}
	return t
}

// describeOperationInTheWay returns the warning for an error of state.State.CheckOperations.
func describeOperationInTheWay(err error, r state.Replication) string {
	if r.Standby.Ready() {
		return "the current standby stays for now, because " + problem.Show(err)
	}
	return "the new standby must wait, or the control plane cancels a move that is in its way: " + problem.Show(err)
}

// explainNoStandby returns the error for a decision without a cell, with the remedy if only the
// quorum prevents a standby.
func (a *Server) explainNoStandby(w state.Workspace, r state.Replication, avoid []string, d placement.Decision) error {
	r.Policy.AllowQuorumLoss = true
	if a.lead.DecideStandby(w, r, avoid).Cell == "" {
		return leader.NoStandbyCellError(w.Slug, d)
	}
	return problem.New(problem.Conflict, "%s%s; or choose a cell in the primary's region; or accept manual recovery from a region loss with --allow-quorum-loss",
		problem.Show(leader.NoStandbyCellError(w.Slug, d)), quorumRemedy)
}

// standbyWarnings returns the risks that keep a standby from being promoted.
func (a *Server) standbyWarnings(primary, standby string) []string {
	var from, to string
	a.n.FSM.Read(func(s *state.State) { from, to = s.Cells[primary].Region, s.Cells[standby].Region })
	if a.n.Config.Machine != nil && len(a.n.Members().Voters()) == 1 {
		return []string{"one machine has the only vote, so its loss stops the workspace despite the standby; " + node.GrowRemedy}
	}
	risk := a.lead.VoterSites().Describe(topology.RegionID(from))
	if from == to || risk == "" {
		return nil
	}
	return []string{risk + ", and without it the standby in region " + to + " cannot be promoted; " + quorumRemedy}
}

// updateWithStandby serves an UpdateWorkspace request that sets a standby field. update holds the
// request's other fields.
func (a *Server) updateWithStandby(ctx context.Context, in *controlv1.UpdateWorkspaceRequest, w state.Workspace, update state.UpdateWorkspaceBody) (*controlv1.UpdateWorkspaceResponse, error) {
	policy := updatedPolicy(a.replication(w.ID).Policy, in)
	if update.Residency != nil {
		w.Residency = update.Residency
	}
	if update.AntiAffinity != nil {
		w.AntiAffinity = *update.AntiAffinity
	}
	plan, err := a.planStandby(ctx, w, policy, nil)
	if err != nil {
		return nil, err
	}
	steps := []versionedEntry{{plan.entry, func(expected uint64) any {
		plan.change.Expected = expected
		return state.SetStandbyBody{Changes: []state.StandbyChange{plan.change}}
	}}}
	if update.Residency != nil || cmp.Or(update.Name, update.Pin, update.AntiAffinity) != nil || update.Protected != nil || update.Type() == state.UpdateLimits {
		steps = append(steps, versionedEntry{update.Type(), func(expected uint64) any { update.Expected = expected; return update }})
	}
	out := &controlv1.UpdateWorkspaceResponse{Done: &controlv1.Done{}, StandbyVerdicts: verdicts(plan.decision), Warnings: plan.warnings}
	m := in.GetMutation()
	if m.GetDryRun() || len(steps) > 1 { // try both entries, so that a refusal changes nothing
		trial, err := a.tryEntries(steps, m.GetExpectedVersion())
		if err != nil && len(steps) > 1 { // a wider residency must precede the standby, and a narrower one must follow it
			slices.Reverse(steps)
			trial, err = a.tryEntries(steps, m.GetExpectedVersion())
		}
		if err != nil {
			return nil, err
		}
		if m.GetDryRun() {
			out.Workspace = a.describeWorkspace(w)
			a.addReplication(out.GetWorkspace(), trial.Replication[w.ID], nil)
			return out, nil
		}
	}
	if out.Done, err = a.proposeEntries(ctx, steps, m.GetExpectedVersion()); err != nil {
		return nil, err
	}
	if stored, err := a.workspace(w.ID); err == nil {
		w = stored
	}
	out.Workspace = a.describeWorkspace(w)
	return out, nil
}

// updatedPolicy returns policy with the standby fields that a request sets.
func updatedPolicy(policy state.StandbyPolicy, in *controlv1.UpdateWorkspaceRequest) state.StandbyPolicy {
	if in.AllowQuorumLoss != nil {
		policy.AllowQuorumLoss = in.GetAllowQuorumLoss()
	}
	name := policyName(policy)
	if in.StandbyPolicy != nil {
		name, policy.Default = in.GetStandbyPolicy(), false
	}
	return withPolicyName(policy, name)
}

// versionedEntry is one of several entries that change a workspace in turn.
type versionedEntry struct {
	t    state.Type
	body func(expectedVersion uint64) any
}

// tryEntries applies entries to a copy of the state.
func (a *Server) tryEntries(entries []versionedEntry, expected uint64) (*state.State, error) {
	trial := a.n.CloneState()
	for _, step := range entries {
		e, err := state.NewEntry(step.t, a.n.Deps.Now(), step.body(expected))
		if err == nil {
			err = trial.Apply(trial.Index+1, e)
		}
		if err != nil {
			return nil, err
		}
		expected = 0
	}
	return trial, nil
}

// proposeEntries proposes entries in turn. Only the first is subject to the expected version.
func (a *Server) proposeEntries(ctx context.Context, entries []versionedEntry, expected uint64) (done *controlv1.Done, err error) {
	for i, step := range entries {
		done, err = a.mutate(ctx, nil, step.t, step.body(expected))
		if err != nil && i > 0 {
			return nil, problem.Wrap(err, problem.KindOf(err), "the update was applied only in part; repeat it: %s", problem.Show(err))
		}
		if err != nil {
			return nil, err
		}
		expected = 0
	}
	return done, nil
}

// setFirstStandby gives a workspace that has just been created the planned standby policy. The
// leader attaches the standby once the workspace is active.
func (a *Server) setFirstStandby(ctx context.Context, w state.Workspace, p standbyPlan) error {
	p.change.Cell = "" // concurrent requests may have filled it
	if _, err := a.mutate(ctx, nil, state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{p.change}}); err != nil {
		return problem.Wrap(err, problem.Conflict, "workspace %s was created without a standby: %s; run: parley workspace update %s --standby %s",
			w.Slug, problem.Show(err), w.Slug, policyName(p.change.Policy))
	}
	return nil
}

// ReplaceStandby implements ControlService. A policy that names a cell then names the new one.
func (a *Server) ReplaceStandby(ctx context.Context, r *controlv1.ReplaceStandbyRequest) (*controlv1.ReplaceStandbyResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	w, err := a.workspace(r.GetWorkspace())
	if err != nil {
		return nil, err
	}
	var was state.Replication
	idle, restoring, m := false, false, r.GetMutation()
	a.n.FSM.Read(func(s *state.State) { was, idle, restoring = s.Replication[w.ID], s.CanAttach(w), s.IsRestoring(w.ID) })
	switch {
	case was.Standby.Cell == "":
		return nil, problem.New(problem.Conflict, "workspace %s has no standby to replace", w.Slug)
	case restoring:
		return nil, problem.New(problem.Conflict, "cannot replace the standby of workspace %s during a restore; try again later", w.Slug)
	case !idle && !m.GetDryRun(): // a drain plans while its moves run
		return nil, problem.New(problem.Conflict, "cannot replace the standby of workspace %s during a move; wait for the move or cancel it", w.Slug)
	}
	p, err := a.planReplacement(ctx, w, was, "", r.GetExcludeCells())
	if err != nil {
		return nil, err
	}
	p.change.Expected = m.GetExpectedVersion()
	done, err := a.mutate(ctx, m, p.entry, state.SetStandbyBody{Changes: []state.StandbyChange{p.change}})
	if err != nil {
		return nil, err
	}
	return &controlv1.ReplaceStandbyResponse{Done: done, Cell: p.cell}, nil
}

// planReplacement plans a new standby in a cell, or in the best one outside exclude if cell is empty. A policy that names a cell
// then names the new one.
func (a *Server) planReplacement(
	ctx context.Context, w state.Workspace, was state.Replication, cell string, exclude []string,
) (standbyPlan, error) {
	if cell == "" {
		exclude = slices.Concat(exclude, was.StandbyCells())
	}
	p, err := a.planStandby(ctx, w, withPolicyName(was.Policy, cmp.Or(cell, string(state.StandbyAuto))), exclude)
	if p.change.Policy, p.change.Cell = was.Policy, p.cell; was.Policy.Mode == state.StandbyNamed {
		p.change.Policy, p.change.Cell = withPolicyName(was.Policy, p.cell), ""
	}
	return p, err
}

// DiscardCopy implements ControlService.
func (a *Server) DiscardCopy(ctx context.Context, r *controlv1.DiscardCopyRequest) (*controlv1.DiscardCopyResponse, error) {
	if err := cmp.Or(a.n.Linearizable(), a.checkReconciled()); err != nil {
		return nil, err
	}
	w, err := a.workspace(r.GetWorkspace())
	if err != nil {
		return nil, err
	}
	m, cell := r.GetMutation(), r.GetCell()
	if err := checkExpectedVersion(m, w.Version); err != nil {
		return nil, err
	}
	replaced, err := a.lead.QueryReplaced(ctx, w, cell)
	if err != nil {
		return nil, err
	}
	var done *controlv1.Done
	retained, _ := a.replication(w.ID).FormerIn(cell)
	if !m.GetDryRun() {
		if err := a.lead.AwaitReapplied(ctx, w, retained); err != nil {
			return nil, err
		}
	}
	if retained.Retained || len(replaced) == 0 || cell == "" { // the entry is rejected if there is none
		done, err = a.mutate(ctx, m, state.DiscardCopy, state.DiscardBody{Workspaces: []string{w.ID}, Cell: cell})
	}
	if err == nil && len(replaced) > 0 {
		retained = replaced[len(replaced)-1]
		done, err = a.discardReplaced(ctx, m, w, replaced)
	}
	if err != nil {
		return nil, err
	}
	return &controlv1.DiscardCopyResponse{Done: done, Copy: &controlv1.RetainedCopy{Cell: cell, SinceUs: retained.At}}, nil
}

// checkExpectedVersion checks the precondition of a request whose entry has none.
func checkExpectedVersion(m *controlv1.Mutation, version uint64) error {
	if expected := m.GetExpectedVersion(); expected != 0 && expected != version {
		return problem.New(problem.Precond, "version is %d, expected %d: the object was modified; read it again and retry", version, expected)
	}
	return nil
}
