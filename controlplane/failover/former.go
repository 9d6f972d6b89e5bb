package failover

import (
	"slices"

	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
)

// formerCopies lets a cell delete its copy only after the primary has stored the assignment that ended
// the cell's role. Until then the primary may be waiting for that copy, or may not have opened.
func (p *planner) formerCopies() {
	for _, f := range slices.Backward(p.v.Former) { // the latest one is the best to reuse
		switch {
		case f.Told:
		case f.Retained:
			p.send(f.Cell, Former, cellapi.AssignmentOrder{Retain: true})
		case p.v.State == state.WorkspaceActive && !f.Discarded() && !p.mayDelete(f):
			p.keep(f)
		case p.v.Applied >= f.Version || p.v.State == "":
			p.send(f.Cell, Former, cellapi.AssignmentOrder{})
		}
	}
}

// mayDelete reports whether a former copy is of no further use, and has passed state.State.MayDelete.
func (p *planner) mayDelete(f state.FormerCopy) bool {
	v := p.v
	unused := v.Policy.Mode == state.StandbyNone || v.Standby.Ready()
	if p.needsCell(f) {
		unused = p.k.Retaining[f.Cell] && !p.isReusable(f)
	}
	switch {
	case !p.healthy(v.PrimaryUp) || !f.HasData():
		return v.PrimaryUp
	case !unused || v.Cells[f.Cell].Damaged: // a damaged cell keeps its stores when it is rebuilt
		return false
	default:
		p.compare(f, true)
		return !v.Kept[f.Cell] && !v.Unverified
	}
}

// needsCell reports whether the next standby can be only in a former copy's cell.
func (p *planner) needsCell(f state.FormerCopy) bool {
	return p.v.Policy.Cell == f.Cell || p.k.Refused != "" && p.v.Policy.Allows(f.Cell)
}

// keep hides a former copy from clients, has it compared with the primary, and then retains or reuses it.
func (p *planner) keep(f state.FormerCopy) {
	cell := p.v.Cells[f.Cell]
	deposed := f.Epoch < uint64(p.v.Assignment.Epoch) // it may believe that it is the primary
	switch {
	case !p.k.Retaining[f.Cell]:
		// Only the first order can preserve the copy for reuse, so it waits for the cell's report.
		if (deposed || f.HasData() && p.v.Applied >= f.Version) && p.healthy(cell.Polled || p.v.Cells == nil) {
			p.send(f.Cell, Former, cellapi.AssignmentOrder{Retain: true, Provisional: cell.Repairs})
		}
	case p.v.Compared[f.Cell].Lost != "":
		p.propose(state.RetainCopy, f.Cell, p.v.Compared[f.Cell].Lost)
	case p.primaryCell().Compares && !p.compare(f, false):
	case p.isReusable(f) && p.prefers(f) && slices.Contains(p.v.Rewinds, f.Cell) && p.healthy(cell.Up && p.v.PrimaryUp):
		p.propose(p.reuseType(f), f.Cell, "its former copy can catch up")
	}
}

// compare reports whether a former copy has been compared with the primary, and otherwise asks for that.
func (p *planner) compare(f state.FormerCopy, whole bool) (done bool) {
	result, done := p.v.Compared[f.Cell]
	if done = done && (result.Whole || !whole) || p.v.Compared == nil || !f.HasData(); done {
		return true
	}
	if p.k.Retaining[f.Cell] && !p.v.Opening() && p.healthy(p.v.PrimaryUp && p.v.Cells[f.Cell].Up) {
		p.do = append(p.do, Action{Cell: f.Cell, Class: Compare, Whole: whole})
	}
	return false
}

func (p *planner) isReusable(f state.FormerCopy) bool {
	usable := !f.RolledBack && !f.Diverged && !p.v.Compared[f.Cell].Diverged && !p.v.Cells[f.Cell].Damaged
	usable = usable && (!f.Standby || p.primaryCell().Compares) // only a comparison shows whether its history is ahead
	return usable && p.k.Rewindable[f.Cell] && p.primaryCell().Repairs
}

// prefers reports whether a former copy, which lacks only recent changes, is better than the standby.
func (p *planner) prefers(f state.FormerCopy) bool {
	behind := !p.b.Waits() && p.b.Rewound == 0 && p.v.Replacement.Cell == "" && (p.b.ReadyUntil == 0 || !p.v.Cells[p.b.Cell].Up)
	if cell := p.v.Cells[f.Cell]; cell.Drained { // a slow or drained standby is better than none
		return !cell.Closed && p.needsCell(f) && (p.b.Cell == "" || p.v.Policy.Cell == f.Cell)
	}
	return p.needsCell(f) || p.b.Cell == "" || behind && !f.Rejected
}

// reuseType returns the entry type that makes a former copy the standby.
func (p *planner) reuseType(f state.FormerCopy) state.Type {
	if f.Epoch < uint64(p.v.Assignment.Epoch) && !p.v.Standby.Waits() && p.v.Standby.Rewound == 0 {
		return state.RewindStandby
	}
	return state.ReuseCopy
}

func (p *planner) retains(cell string) bool {
	f, _ := p.v.FormerIn(cell)
	return f.Retained
}
