package drain

import (
	"maps"
	"slices"

	"parley/controlplane/state"
)

// planReturn puts the workspaces and their standbys back where the drain found them.
func (p *planner) planReturn() {
	mayMove := p.readHistory()
	for _, id := range slices.Sorted(maps.Keys(p.d.Origins)) {
		if w := p.s.Workspaces[id]; w.State != state.WorkspaceActive || !p.returnWorkspace(w, p.d.Origins[id]) {
			p.Returned = append(p.Returned, id)
		}
	}
	p.allot(mayMove)
}

// returnWorkspace plans one workspace's next step. If the drain has swapped it, its standby goes to the former primary's cell, and the
// two swap again. That copies the data once, and leaves no third copy behind.
func (p *planner) returnWorkspace(w state.Workspace, o state.Origin) (pending bool) {
	r := p.s.Replication[w.ID]
	if !p.mayHold(w, o.Primary) || w.Pin != "" && w.Pin != o.Primary {
		o.Primary = w.Cell
	}
	if !p.mayHold(w, o.Standby) || o.Standby == o.Primary || r.Policy.Mode == state.StandbyNone {
		o.Standby = ""
	}
	away := w.Cell != o.Primary
	step := Step{Workspace: w, To: o.Primary}
	switch m, moved := p.s.MoveOf(w.ID); {
	case away && w.Cell == o.Standby:
		step.Standby = r.Standby.Cell != o.Primary || !r.Newest().Ready()
	case away:
	case moved && !m.Over() && p.d.Owns(m): // its cutover has yet to end
	case o.Standby != "" && (r.Standby.Cell != o.Standby || !r.Standby.Ready()):
		step.Standby, step.To = true, o.Standby
	default:
		return false
	}
	if away {
		p.Primaries++
	} else if step.Standby {
		p.Standbys++
	}
	switch former, hasFormer := r.FormerIn(step.To); {
	case p.s.CellDrained(step.To):
		p.block(w, "cell "+step.To+" is drained or evacuated")
	case !p.canTakeOver(step.To):
		p.block(w, "cell "+step.To+" is not healthy")
	case p.isBusy(w):
	case step.Standby && (r.Newest().Cell == step.To || r.Policy.Cell == step.To):
		p.awaitSeeding(step)
	case hasFormer && !former.Retained && (!step.Standby || r.Policy.Mode == state.StandbyAuto): // the cell deletes it after a comparison
		p.Running++
	default:
		p.addStep(step)
	}
	return true
}

// mayHold reports whether a cell still exists, and the workspace's residency still allows it.
func (p *planner) mayHold(w state.Workspace, cell string) bool {
	c, ok := p.s.Cells[cell]
	return ok && (len(w.Residency) == 0 || slices.Contains(w.Residency, c.Region))
}
