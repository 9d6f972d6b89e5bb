package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/machinerole"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
)

// ListNodes implements ControlService.
func (a *Server) ListNodes(ctx context.Context, _ *controlv1.ListNodesRequest) (*controlv1.ListNodesResponse, error) {
	if err := a.readBarrier(ctx); err != nil {
		return nil, err
	}
	survey := a.n.SurveyMachines(ctx)
	return &controlv1.ListNodesResponse{Nodes: a.describeMachines(survey), FaultTolerance: a.faultTolerance(survey, nil)}, nil
}

// GetNode implements ControlService.
func (a *Server) GetNode(ctx context.Context, r *controlv1.GetNodeRequest) (*controlv1.GetNodeResponse, error) {
	if err := a.readBarrier(ctx); err != nil {
		return nil, err
	}
	m, err := a.n.SurveyMachines(ctx).Find(r.GetNode())
	if err != nil {
		return nil, err
	}
	return &controlv1.GetNodeResponse{Node: a.describeMachines(node.MachineSurvey{m})[0]}, nil
}

func (a *Server) describeMachines(survey node.MachineSurvey) (out []*controlv1.Node) {
	primaries, standbys, verdicts := map[string]int32{}, map[string]int32{}, a.verdictsOf(survey)
	drained := a.inMaintenance()
	a.n.FSM.Read(func(s *state.State) {
		for id, w := range s.Workspaces {
			primaries[w.Cell]++
			standbys[s.Replication[id].Standby.Cell]++
		}
		for _, m := range survey {
			roles := cmp.Or(m.Roles, machinerole.All).List()
			if m.Witness {
				roles = nil
			}
			out = append(out, &controlv1.Node{
				Roles: roles, Cell: m.Cell, JoinTokenId: m.Group, Zone: m.Zone,
				Verdict: verdicts[m.Name].State, Cause: verdicts[m.Name].Cause, Evacuated: s.Health.IsEvacuated(m.Name),
				Name: m.Name, Region: m.Region, Address: m.Address, Hostname: m.Hostname, Witness: m.Witness, ControlId: m.Control,
				EdgeId: m.Edge,
				Voter:  m.Member.Voter, Leader: m.Responds() && m.Status.Leads, Health: m.Health(),
				Drained: drained[m.Name] || s.WithDrain(s.Cells[m.Name]).State == state.CellCordoned,
				Build:   m.Build, Workspaces: primaries[m.Name], Standbys: standbys[m.Name],
				SettingsError: m.SettingsError, Version: m.Version, CreatedUs: m.Created,
			})
		}
	})
	return out
}

// addMachineHealth adds the machines and the fault tolerance to a report that has the cells and edges.
func (a *Server) addMachineHealth(out *controlv1.GetHealthResponse, survey node.MachineSurvey) {
	out.Nodes, out.FaultTolerance = a.describeMachines(survey), a.faultTolerance(survey, out)
	out.Warnings = append(out.Warnings, operator.ZoneWarnings(out.GetFaultTolerance())...)
	var problems, builds []string
	if m := a.n.Config.Machine; m != nil && m.CheckFit != nil && len(survey) <= 1 { // nobody else would report it
		if err := m.CheckFit(); err != nil {
			out.Problems = append(out.Problems, problem.Show(err))
		}
	}
	drained := a.inMaintenance()
	for i, m := range survey {
		judged := out.GetNodes()[i]
		switch health := m.Health(); {
		case health == node.MachineDown && judged.GetVerdict() == state.Degraded: // it responds too slowly for the survey
		case health == node.MachineDown && m.Status.Foreign:
			problems = append(problems, fmt.Sprintf("machine %s at %s runs another cluster, so its data was probably wiped; stop it, run `parley node remove %[1]s`, "+
				"and let it join with another data directory and a new token", m.Name, m.Address))
		case health == node.MachineDown && drained[m.Name]:
			out.Warnings = append(out.Warnings, fmt.Sprintf("machine %s at %s is drained and down", m.Name, m.Address))
		case health == node.MachineDown && m.Group != "" && m.Stopping:
			out.Warnings = append(out.Warnings, fmt.Sprintf("machine %s of a scaling group was stopped or replaced, and will be removed "+
				"unless it starts again. If it runs at another address, run `%s` there", m.Name, addressesCommand(survey)))
		case health == node.MachineDown:
			problems = append(problems, fmt.Sprintf("machine %s at %s is down; start it. If it runs at another address, run `%s` there. "+
				"If it is lost, run: parley node remove %[1]s", m.Name, m.Address, addressesCommand(survey)))
		case health == node.MachineJoining:
			out.Warnings = append(out.Warnings, fmt.Sprintf("machine %s at %s has not finished joining; run its command again, or cancel with: parley node remove %[1]s", m.Name, m.Address))
		default:
			builds = append(builds, m.Build)
		}
		if m.NotReady != "" && !m.Stopping && m.StoresError == "" && !judged.GetEvacuated() && !drained[m.Name] {
			problems = append(problems, fmt.Sprintf("machine %s at %s is not ready: %s", m.Name, m.Address, m.NotReady))
		}
		if m.SettingsError != "" {
			problems = append(problems, fmt.Sprintf("machine %s cannot use the cluster's settings and keeps its previous ones: %s", m.Name, m.SettingsError))
		}
	}
	out.Problems = append(problems, out.GetProblems()...)
	a.addReplicaHealth(out)
	a.addMachineFindings(out, survey)
	if builds = slices.Compact(slices.Sorted(slices.Values(builds))); len(builds) > 1 {
		out.Warnings = append(out.Warnings, "the machines run different versions ("+strings.Join(builds, ", ")+"); finish the upgrade")
	}
}

// addressesCommand returns the command that tells a machine where some running control machines are.
func addressesCommand(survey node.MachineSurvey) string {
	const maxWords = 3 + 3
	words := []string{"parley", "node", "addresses"}
	for _, m := range survey {
		if !m.IsAgent() && m.Health() == node.MachineUp && len(words) < maxWords {
			words = append(words, m.Name+"="+m.Address)
		}
	}
	return strings.Join(words, " ")
}

// RemoveNode implements ControlService. It changes the voters first, because a machine stops as soon as
// it learns of its removal.
func (a *Server) RemoveNode(ctx context.Context, r *controlv1.RemoveNodeRequest) (*controlv1.RemoveNodeResponse, error) {
	n, mutation := a.n, r.GetMutation()
	_, err := n.BeginMemberChange(ctx, 0)
	defer n.ChangingMembers.Unlock()
	if err != nil {
		return nil, err
	}
	survey := n.SurveyMachines(ctx)
	m, err := survey.Find(r.GetNode())
	if err != nil {
		return nil, err
	}
	s := n.CloneState()
	if err := a.checkNotLastReplica(ctx, s, m); err != nil {
		return nil, err
	}
	cell, losses := s.Cells[m.Name], s.LossesOf(m.Name)
	body := state.RemoveMachineBody{ID: m.Name, Expected: mutation.GetExpectedVersion(), DiscardCopies: r.GetDiscardCopies(), Store: cell.Store}
	err = cmp.Or(a.checkNotLastCopy(ctx, s, m), a.dryRun(state.RemoveMachine, body), checkRemovalKeepsQuorum(survey, m),
		a.checkNoReplaced(m.Name, body.DiscardCopies))
	if err != nil {
		return nil, err
	}
	if _, err := a.checkSideEffects(ctx, cell, losses); err != nil {
		return nil, err
	}
	rest := slices.DeleteFunc(slices.Clone(survey), func(o node.MachineStatus) bool { return o.Name == m.Name })
	voters := node.ChooseVoters(n.VoterCandidates(rest, func(name string) bool { o, _ := rest.Find(name); return !o.Responds() }))
	out := &controlv1.RemoveNodeResponse{Done: &controlv1.Done{}, Node: a.describeMachines(node.MachineSurvey{m})[0], Warnings: removalWarnings(s, m, len(voters))}
	out.Warnings = append(out.Warnings, keyWarnings(m, a.lead.SeparateProcesses())...)
	for _, id := range voters {
		out.Voters = append(out.Voters, n.MachineOf(id).Name)
	}
	if mutation.GetDryRun() {
		return out, nil
	}
	if err := n.SetVoters(ctx, voters); err != nil {
		return nil, err
	}
	for _, move := range losses.Moves {
		if err := a.lead.SettleMove(ctx, move, m.Name, node.CallerInfo{Actor: callerOf(ctx).Actor, From: callerOf(ctx).From}); err != nil {
			return nil, err
		}
	}
	if err := n.RecordKeyHolder(m.Machine, m.Responds() && !m.Joining()); err != nil {
		return nil, err
	}
	if out.Done, err = a.mutate(ctx, mutation, state.RemoveMachine, body); err != nil {
		return nil, err
	}
	a.lead.Stores.Forget(m.Name)
	if t, ok := foundersToken(s, m); ok {
		who := node.CallerInfo{Actor: callerOf(ctx).Actor, From: callerOf(ctx).From}
		if _, _, err := n.Propose(state.RevokeToken, who, state.RevokeTokenBody{ID: t.ID, KeepIssued: true}); err != nil {
			out.Warnings = append(out.Warnings, fmt.Sprintf("its operator token was not revoked (%s); run: parley token revoke %s", problem.Show(err), t.ID))
		}
	}
	if m.IsAgent() {
		return out, nil
	}
	if err := n.Await(n.Raft.RemoveServer(raft.ServerID(m.Control), 0, node.ProposeTimeout)); err != nil {
		n.Log.Warn("failed to remove a machine's control node; retrying in the background", "machine", m.Name, "err", err)
	}
	return out, nil
}

// foundersToken returns the operator token in the data directory of a cluster's first machine. The record of any other
// machine names its token.
func foundersToken(s *state.State, m node.MachineStatus) (state.OperatorToken, bool) {
	for _, t := range state.Sorted(s.Tokens, "", len(s.Tokens)) {
		if m.FoundedWith(t) {
			return t, true
		}
	}
	return state.OperatorToken{}, false
}

// checkNotLastCopy returns an error if a workspace would have no verified copy without the machine.
func (a *Server) checkNotLastCopy(ctx context.Context, s *state.State, m node.MachineStatus) error {
	verified := map[string]bool{} // by cell; one workspace shows that the cell runs on its own store
	for _, w := range state.Sorted(s.Workspaces, "", len(s.Workspaces)) {
		r := s.Replication[w.ID]
		_, former := r.FormerIn(m.Name)
		switch {
		case w.State != state.WorkspaceActive:
		case w.Cell == m.Name && m.Responds(): // the state machine names the remedy
		case w.Cell == m.Name && r.Standby.Cell != "":
			return problem.New(problem.Conflict, "%s is down and workspace %s has not failed over; start the machine, or run: parley node recover", m.Name, w.Slug)
		case w.Cell == m.Name:
			return problem.New(problem.Conflict, "%s has the last copy of workspace %s; start the machine and drain it. If its data is lost, give up its workspaces with "+
				"`parley cell remove-lost %[1]s`, remove the machine, and restore them from a backup", m.Name, w.Slug)
		case (r.HasStandbyIn(m.Name) || former) && !verified[w.Cell]:
			if verified[w.Cell] = a.lead.IsSafe(ctx, w); !verified[w.Cell] {
				return problem.New(problem.Conflict, "%s may have the last copy of workspace %s, because its primary %s does not respond; start %[3]s, or run: parley node recover", m.Name, w.Slug, w.Cell)
			}
		}
	}
	return nil
}

// checkRemovalKeepsQuorum refuses to remove a running voter while the others lack a majority.
func checkRemovalKeepsQuorum(survey node.MachineSurvey, m node.MachineStatus) error {
	var down []string
	voters, candidates := 0, 0
	for _, o := range survey {
		switch {
		case o.Name == m.Name || o.Joining():
			continue
		case o.Member.ID != "" && o.Health() == node.MachineUp:
			candidates++
		case o.Member.Voter:
			down = append(down, o.Name)
		}
		if o.Member.Voter {
			voters++
		}
	}
	switch {
	case !m.Member.Voter || !m.Responds() || candidates > len(down):
		return nil
	case len(down) > 0:
		return problem.New(problem.Conflict, "without %s the cluster would lose its quorum, because %d of the other %d voters are down; first start or remove %s", m.Name, len(down), voters, strings.Join(down, ", "))
	default:
		return problem.New(problem.Conflict, "without %s the cluster would lose its quorum, because no other machine is running; first start or add one", m.Name)
	}
}

func removalWarnings(s *state.State, m node.MachineStatus, voters int) (out []string) {
	if m.Joining() {
		return nil
	}
	if n := len(s.StandbysIn(m.Name)); n > 0 {
		out = append(out, fmt.Sprintf("%d workspace(s) have their standby on %s, and are unprotected until they have a new one", n, m.Name))
	}
	for _, w := range state.Sorted(s.Workspaces, "", len(s.Workspaces)) {
		if s.Replication[w.ID].Policy.Cell == m.Name {
			out = append(out, fmt.Sprintf("the standby policy of workspace %s names %s; change it: parley workspace update %[1]s --standby auto", w.Slug, m.Name))
		}
	}
	if t, ok := foundersToken(s, m); ok {
		out = append(out, fmt.Sprintf("removing %s revokes its operator token %s (%s); scripts that use that token need another one", m.Name, t.Name, t.ID))
	}
	if voters == 1 && !m.IsAgent() {
		out = append(out, "without "+m.Name+", failover is manual; "+node.GrowRemedy)
	}
	return out
}
