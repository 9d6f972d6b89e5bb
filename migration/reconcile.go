package migration

import (
	"fmt"
	"maps"
	"slices"

	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Evidence is what is known about one workspace when the control plane's records may be stale.
// The control plane that wrote the rows must be unable to commit any further move.
type Evidence struct {
	// Rows holds the workspace's row in each cell that responded and has one.
	Rows map[string]cellapi.Holding
	// Responded has an entry for every cell that exists, which is true if the cell responded.
	Responded map[string]bool
	// Record is the control plane's own placement record, if it has one.
	Record Placement
	// Published is the route with the highest epoch in any region's etcd, if there is one.
	Published Placement
	// Expired is true if the rows were read after the earlier move commands had timed out.
	Expired bool
}

// Placement is a claim that a cell owns a workspace.
type Placement struct {
	Cell       string
	Epoch      uint64
	Generation uint64 // 0 if unknown
}

// Resolution is the conclusion from Evidence. If it is the zero value, no cell owns the workspace.
type Resolution struct {
	// Owner is the cell whose row is authoritative. That row is open or deleted.
	Owner string
	// Commands must be sent before the rows are read and resolved again.
	Commands []Action
	// Raise is a new epoch that cell RaiseIn must store, to supersede the routes to other cells.
	Raise   uint64
	RaiseIn string
	// Awaits says what the decision has to wait for.
	Awaits string
	// Conflict describes rows that the move protocol cannot produce, as after a cell was restored
	// from a backup. The rows are left unchanged.
	Conflict string
}

// Resolve decides which cell owns a workspace, and how to end a move that was in progress. The
// highest epoch wins. A move is completed if its commit is proven, and is otherwise rolled back.
// Resolve is pure; migration/model/restore checks it with delayed commands and unresponsive cells.
func Resolve(e Evidence) Resolution {
	r := resolver{Evidence: e, cells: slices.Sorted(maps.Keys(e.Rows))}
	cell, row := r.holder()
	if target, ok := r.committedTarget(row); ok {
		if cell != "" && row.State != cellapi.StateFenced {
			return Resolution{Conflict: fmt.Sprintf("cell %s has it at epoch %d, although it was moved to cell %s", cell, row.Epoch, target)}
		}
		to := e.Rows[target]
		return Resolution{Commands: []Action{command(target, to, "open", to.Move, to.Epoch+1, target)}}
	}
	highest := uint64(0)
	for _, c := range r.claims() {
		if c.Epoch > uint64(row.Epoch) && r.silent(c.Cell) {
			return Resolution{Awaits: "cell " + c.Cell}
		}
		if c.Cell != cell || c.Epoch > uint64(row.Epoch) {
			highest = max(highest, c.Epoch)
		}
	}
	switch {
	case cell == "":
		return Resolution{}
	case row.State == cellapi.StateDeleted:
		return r.cleanUp(cell, row)
	case row.State == cellapi.StateFenced:
		return r.rollBack(cell, row)
	case row.State == cellapi.StateClosing || row.Reading > row.Move: // the reopen command also rejects a delayed closing command
		return Resolution{Owner: cell, Commands: []Action{reopen(cell, row)}}
	case highest > uint64(row.Epoch):
		return Resolution{Raise: highest + 1, RaiseIn: cell}
	default:
		return r.cleanUp(cell, row)
	}
}

type resolver struct {
	Evidence
	cells []string // the keys of Rows, sorted
}

func (r resolver) silent(cell string) bool {
	responded, exists := r.Responded[cell]
	return exists && !responded
}

// holder returns the owning or deleted row with the highest epoch. At equal epochs it prefers one
// with data, and then the recorded cell.
func (r resolver) holder() (cell string, row cellapi.Holding) {
	for _, c := range r.cells {
		h := r.Rows[c]
		if !h.Owns() && h.State != cellapi.StateDeleted {
			continue
		}
		if h.Epoch > row.Epoch || h.Epoch == row.Epoch && h.Owns() && (!row.Owns() || c == r.Record.Cell) {
			cell, row = c, h
		}
	}
	return cell, row
}

// claims returns the owners that the record, the published route and the other rows name.
func (r resolver) claims() []Placement {
	out := []Placement{r.Record, r.Published}
	for _, c := range r.cells {
		if h := r.Rows[c]; h.Owner != "" {
			out = append(out, Placement{Cell: string(h.Owner), Epoch: uint64(h.Epoch)})
		}
	}
	return out
}

// committedTarget returns the cell that has yet to open the workspace after a committed move. The
// proof of the commit is the record, or a source cell that was told of it.
func (r resolver) committedTarget(holder cellapi.Holding) (string, bool) {
	for _, c := range r.cells {
		to := r.Rows[c]
		if to.State != cellapi.StateCopy || to.Epoch < holder.Epoch {
			continue
		}
		from := r.Rows[string(to.Owner)]
		if r.Record == (Placement{c, uint64(to.Epoch + 1), uint64(to.Move)}) ||
			from.State == cellapi.StateMoved && from.Move == to.Move && from.Generation != 0 {
			return c, true
		}
	}
	return "", false
}

// rollBack ends the write pause of a move that may have been committed. The target drops its copy
// first, because a delayed open command could otherwise create a second server.
func (r resolver) rollBack(cell string, row cellapi.Holding) Resolution {
	for _, h := range r.Rows {
		if h.Epoch > row.Epoch { // another cell has served the workspace since, so this copy is outdated
			return Resolution{}
		}
	}
	if row.Reading != row.Move { // a later move began, so the one that fenced the row was aborted
		return Resolution{Commands: []Action{reopen(cell, row)}}
	}
	target := string(row.Reader)
	to, has := r.Rows[target]
	if _, exists := r.Responded[target]; !exists { // the target may have passed the workspace on before it was lost
		for _, c := range slices.Sorted(maps.Keys(r.Responded)) {
			if r.silent(c) {
				return Resolution{Awaits: "cell " + c}
			}
		}
		return Resolution{Commands: []Action{reopen(cell, row)}}
	}
	switch {
	case r.silent(target):
		return Resolution{Awaits: "cell " + target}
	case !has:
		return Resolution{Awaits: "cell " + target + ", which has lost its copy"}
	case !r.Expired: // a delayed "moved" command after the drop would leave no cell able to serve
		return Resolution{Awaits: "earlier move commands to time out"}
	case to.State == cellapi.StateCopy:
		return Resolution{Commands: []Action{command(target, to, "drop", to.Move, row.Epoch, cell)}}
	default:
		return Resolution{Commands: []Action{reopen(cell, row)}}
	}
}

// cleanUp drops incomplete copies, and tells fenced sources who the owner is. It never drops the
// copy that a source retains.
func (r resolver) cleanUp(owner string, row cellapi.Holding) Resolution {
	out := Resolution{Owner: owner}
	for _, c := range r.cells {
		switch h := r.Rows[c]; {
		case c == owner:
		case h.State == cellapi.StateCopy && h.Epoch <= row.Epoch:
			out.Commands = append(out.Commands, command(c, h, "drop", h.Move, row.Epoch, owner))
		case h.State == cellapi.StateFenced && h.Epoch < row.Epoch:
			out.Commands = append(out.Commands, command(c, h, "moved", h.Move, row.Epoch, owner))
		case h.Owns():
			return Resolution{Owner: owner, Conflict: fmt.Sprintf("cell %s has it at epoch %d, but cell %s also has it %s at epoch %d", owner, row.Epoch, c, h.State, h.Epoch)}
		}
	}
	return out
}

func reopen(cell string, row cellapi.Holding) Action {
	return command(cell, row, "reopen", max(row.Move, row.Reading), row.Epoch, cell)
}

func command(cell string, row cellapi.Holding, step string, move topology.Move, epoch topology.Epoch, owner string) Action {
	return Action{Cell: cell, Order: cellapi.MoveOrder{Move: move, Step: step, Epoch: epoch, Owner: topology.CellID(owner), Slug: row.Slug, Name: row.Name}}
}
