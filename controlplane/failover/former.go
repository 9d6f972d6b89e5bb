package failover

import (
	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
)

// formerCopies lets a cell drop its copy only after the primary has stored the assignment that ended
// the cell's role. Until then the primary may be waiting for that copy, or may not have opened.
func (p *planner) formerCopies() {
	for _, f := range p.v.Former {
		switch {
		case f.Told:
		case f.Retained:
			p.send(f.Cell, Former, cellapi.AssignmentOrder{Retain: true})
		case p.v.State == state.WorkspaceActive && !f.Discarded() && p.needs(f):
			p.retainProvisionally(f)
		case p.v.Applied >= f.Version || p.v.State == "":
			p.send(f.Cell, Former, cellapi.AssignmentOrder{})
		}
	}
}

// needs reports whether a former copy may be the last intact one besides the primary's, or the last of all.
func (p *planner) needs(f state.FormerCopy) bool {
	v := p.v
	switch {
	case !p.healthy(v.PrimaryUp):
		return true
	case f.Generation == 0 || v.Policy.Mode == state.StandbyNone:
		return false
	case v.Standby.Ready():
		return v.Policy.Cell != f.Cell && !p.healthy(!v.Unverified)
	case (p.k.Refused != "" || v.Policy.Cell == f.Cell) && !p.primaryCell().Damaged: // a new standby may need its cell
		return p.isDeposed(f) && (!p.k.Retaining[f.Cell] || p.canRewind(f))
	default:
		return true
	}
}

// isDeposed reports whether a former copy is from an earlier epoch, so that it may believe that it is the primary.
func (p *planner) isDeposed(f state.FormerCopy) bool { return f.Epoch < uint64(p.v.Assignment.Epoch) }

func (p *planner) retains(cell string) bool {
	f, _ := p.v.FormerIn(cell)
	return f.Retained
}

// retainProvisionally makes the primary of an earlier epoch stop serving stale reads, but keep its data. It waits for the
// cell's first report, because only the first order can preserve the copy for a rewind.
func (p *planner) retainProvisionally(f state.FormerCopy) {
	cell, polled := p.v.Cells[f.Cell]
	if p.isDeposed(f) && !p.k.Retaining[f.Cell] && p.healthy(polled || p.v.Cells == nil) {
		p.send(f.Cell, Former, cellapi.AssignmentOrder{Retain: true, Provisional: cell.Repairs})
	}
}

func (p *planner) canRewind(f state.FormerCopy) bool {
	return p.k.Rewindable[f.Cell] && !f.RolledBack && p.primaryCell().Repairs
}

// rewind prefers a former primary to a standby that is still being seeded, because it lacks only recent changes.
func (p *planner) rewind() {
	for _, cell := range p.v.Rewinds {
		f, _ := p.v.FormerIn(cell)
		if c := p.v.Cells[cell]; p.canRewind(f) && !c.Damaged && p.healthy(c.Up && p.v.PrimaryUp) {
			p.propose(state.RewindStandby, cell, "the former primary has returned")
			return
		}
	}
}
