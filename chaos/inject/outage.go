package inject

import (
	"cmp"
	"context"
	"slices"

	"parley/chaos/canary"
	"parley/chaos/scenario"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
)

// Disrupts reports whether the step's targets may not serve while its fault lasts.
func (s Step) Disrupts() bool { return s.holdsProcess() || s.Do == scenario.RunCommand }

// CheckOutage returns an error if faults on some nodes would leave a real workspace without a copy that can serve.
func (inv *Inventory) CheckOutage(workspaces []*controlv1.Workspace, targets []Node) error {
	hit, up := map[string]bool{}, map[string]bool{} // by cell
	var voters, votersUp int
	var edgeHit, edgeUp bool
	for _, n := range inv.Nodes {
		lost := inv.losesWith(n, targets)
		serves := n.healthy && !lost
		switch {
		case n.Role == scenario.RoleCell:
			hit[n.Name], up[n.Name] = lost, serves
		case n.Role == scenario.RoleEdge:
			edgeHit, edgeUp = edgeHit || lost, edgeUp || serves
		case n.voter && serves:
			voters, votersUp = voters+1, votersUp+1
		case n.voter:
			voters++
		}
	}
	for _, w := range workspaces {
		standby, why := w.GetStandby().GetCell(), ""
		switch {
		case !canary.IsReal(w) || w.GetState() == "deleting":
		case edgeHit && !edgeUp:
			why = "no edge would be left"
		case hit[w.GetCell()] && w.GetStandby().GetStatus() != "ready":
			why = "its cell " + w.GetCell() + " is a target, and it has no ready standby"
		case hit[w.GetCell()] && !up[standby], hit[standby] && !up[w.GetCell()]:
			why = "neither its cell " + w.GetCell() + " nor its standby's cell " + standby + " would be left"
		case (hit[w.GetCell()] || hit[standby]) && votersUp <= voters/2:
			why = "it would lose a copy while the control plane has no quorum"
		}
		if why != "" {
			return problem.New(problem.Precond, "workspace %s could not be served, because %s; to accept that, add --allow-outage", w.GetSlug(), why)
		}
	}
	return nil
}

// losesWith reports whether faults on targets hit a node, or the last of its machines that is up.
func (inv *Inventory) losesWith(n Node, targets []Node) bool {
	spared := func(machine string) bool {
		m := Node{Role: scenario.RoleMachine, Name: machine, machines: []string{machine}}
		return inv.Healthy(m) && !slices.ContainsFunc(targets, m.sharesProcess)
	}
	return slices.ContainsFunc(targets, n.sharesProcess) && !slices.ContainsFunc(n.machines, spared)
}

// outageCheck returns Inventory.CheckOutage for the cluster as it is now.
func (in *Injector) outageCheck(ctx context.Context, s Step) (func(targets []Node) error, error) {
	if in.AllowOutage || !s.Disrupts() || s.Target == nil || !slices.ContainsFunc(in.Planned, canary.IsReal) {
		return func([]Node) error { return nil }, nil
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	workspaces, listErr := operator.Workspaces(ctx, in.API) // it needs a leader
	inv, err := Survey(ctx, in.API)
	return func(targets []Node) error { return inv.CheckOutage(workspaces, targets) }, cmp.Or(listErr, err)
}
