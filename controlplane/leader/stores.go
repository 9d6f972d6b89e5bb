package leader

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/migration"
	"parley/regions"
)

// publishedCells returns the cell records for the regions' registries, including those of removed
// cells whose stores are retired.
func publishedCells(s *state.State, gateways map[topology.CellID][]regions.Gateway) []regions.Cell {
	retired := func(cell string) (out []regions.StoreID) {
		for _, store := range s.Retired[cell].Stores {
			out = append(out, regions.StoreID(store))
		}
		return out
	}
	out := make([]regions.Cell, 0, len(s.Cells)+len(s.Retired))
	for _, c := range state.Sorted(s.Cells, "", len(s.Cells)) {
		id := topology.CellID(c.ID)
		out = append(out, regions.Cell{
			ID: id, Region: topology.RegionID(c.Region), State: s.WithDrain(c).State, Gateways: gateways[id],
			Store: regions.StoreID(c.Store), Retired: retired(c.ID), Rollback: c.Rollback, Discard: regions.StoreID(c.Discard),
		})
	}
	for _, id := range slices.Sorted(maps.Keys(s.Retired)) {
		if _, reused := s.Cells[id]; !reused {
			out = append(out, regions.Cell{ID: topology.CellID(id), Region: topology.RegionID(s.Retired[id].Region), State: regions.CellRemoved, Retired: retired(id)})
		}
	}
	return out
}

// StoreFaults returns the reason why each lost cell cannot serve.
func (l *Leader) StoreFaults() map[string]string {
	faults := l.Stores.emptyCells()
	for id, load := range l.Loads() {
		if load.StoreFault != "" {
			faults[string(id)] = load.StoreFault
		}
	}
	return faults
}

// StoreFault returns an error with the reason and the remedy if a cell has lost its data.
func (l *Leader) StoreFault(cell string) error {
	if reason, lost := l.StoreFaults()[cell]; lost {
		return lostCellError(cell, reason)
	}
	return nil
}

func lostCellError(cell, reason string) error {
	return problem.New(problem.Conflict, "cell %s has lost its data: %s; put the data back, or run: parley cell remove-lost %s", cell, reason, cell)
}

// runStoreChecks records the cells' store IDs, aborts the moves of lost cells and looks for unserved
// workspaces, until ctx is done.
func (l *Leader) runStoreChecks(ctx context.Context) {
	defer l.Stores.reset()
	var scans sync.WaitGroup
	defer scans.Wait()
	scans.Go(func() { l.runScans(ctx) })
	scans.Go(func() { l.runBackupPlacements(ctx) })
	for sleep.For(ctx, l.n.Config.GatherEvery) == nil {
		l.abortMovesOfLostCells()
		var checks sync.WaitGroup
		for id, load := range l.Loads() {
			var c state.Cell
			l.n.FSM.Read(func(s *state.State) { c = s.Cells[string(id)] })
			if c.ID == "" || !hasUnrecordedStore(c, load) {
				continue
			}
			checks.Go(func() {
				if err := l.recordStore(ctx, c, load.Store, load.Embedded); err != nil && ctx.Err() == nil {
					l.n.Log.Debug("did not record the cell's store", "cell", c.ID, "store", string(load.Store), "err", err)
				}
			})
		}
		checks.Wait()
	}
}

// hasUnrecordedStore reports whether a cell reports another store than the state has, or another kind of store. It ignores the kind
// of one that is faulty or must be discarded, because recording a store cancels that order.
func hasUnrecordedStore(c state.Cell, load regions.Load) bool {
	if load.Store == "" || string(load.Store) != c.Store {
		return load.Store != ""
	}
	return load.Embedded != c.Embedded && load.StoreFault == "" && c.Discard == ""
}

// recordStore makes store the cell's store, unless that would hide a loss of data.
func (l *Leader) recordStore(ctx context.Context, c state.Cell, store regions.StoreID, embedded bool) error {
	body := &state.StoreBody{Cell: c.ID, Store: string(store), Embedded: embedded}
	if body.Store == c.Store { // only Embedded has changed
		_, _, err := l.n.Propose(state.Note, node.CallerInfo{}, state.NoteBody{Store: body})
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, ProbeCellTimeout)
	defer cancel()
	web, err := l.CellClient()
	if err != nil {
		return err
	}
	_, gateways, _, _ := l.LiveEndpoints()
	open, err := listHoldings(ctx, web, gateways[topology.CellID(c.ID)], cellapi.PathWorkspaces) // a quarantined cell serves only this list
	if err != nil {
		return err
	}
	var lostCopies []migration.Move
	l.n.FSM.Read(func(s *state.State) {
		if err = checkStore(s, c, store, open); err == nil && c.Store != "" && len(open) == 0 {
			lostCopies, err = retainedCopies(s, c.ID)
		}
	})
	if err != nil {
		return err
	}
	for _, m := range lostCopies { // the new store cannot confirm that it has dropped them
		if _, _, err := l.n.Propose(state.AdvanceMove, node.CallerInfo{}, migration.Advance{Workspace: m.Workspace, Number: m.Number, To: migration.Finished}); err != nil {
			return err
		}
	}
	var who node.CallerInfo
	if c.Store != "" {
		who.Actor = "control plane" // audit a replacement
	}
	_, _, err = l.n.Propose(state.Note, who, state.NoteBody{
		Action: "cell.store", Object: c.ID + " " + c.Store + " to " + string(store), Store: body,
	})
	if err != nil {
		return err
	}
	l.n.Log.Info("recorded the cell's store", "cell", c.ID, "store", string(store), "previous", c.Store)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notifyStatusChange() // a note does not wake the publishers
	return nil
}

// checkStore returns an error unless store, in which the given workspaces are open, may become the
// store of c. A replacement must serve every active workspace of the cell. This accepts an empty
// store for an empty cell, and a backup from before the cell had a store ID.
func checkStore(s *state.State, c state.Cell, store regions.StoreID, open []cellapi.Holding) error {
	for _, other := range publishedCells(s, nil) {
		if store.Overlaps(other.Retired...) || string(other.ID) != c.ID && store.Overlaps(other.Store) {
			return problem.New(problem.Conflict, "the store has data of cell %s", other.ID)
		}
	}
	// The first ID needs only to rule out a wiped store. So does the ID from a restored snapshot,
	// which may be out of date.
	if len(open) > 0 && (c.Store == "" || s.Reconciling()) {
		return nil
	}
	if c.Store != "" && s.HasCopiesIn(c.ID) { // an empty store must never be promoted
		return problem.New(problem.Conflict, "the cell's recorded store has standbys or retained copies")
	}
	epochs := make(map[string]uint64, len(open))
	for _, h := range open {
		epochs[string(h.Workspace)] = uint64(h.Epoch)
	}
	for _, w := range s.Workspaces {
		if w.Cell == c.ID && w.State == state.WorkspaceActive && epochs[w.ID] != w.Epoch {
			return problem.New(problem.Conflict, "the store does not serve workspace %s", w.Slug)
		}
	}
	return nil
}

// retainedCopies returns the moves for which a cell retains a copy. It returns an error while a move
// may still add a workspace or a copy to the cell. It returns none during a reconciliation, which
// refuses changes to moves and waits for the cell to serve.
func retainedCopies(s *state.State, cell string) (moves []migration.Move, err error) {
	if s.Reconciling() {
		return nil, nil
	}
	for _, m := range s.Moves {
		switch {
		case !m.Over() && (m.From == cell || m.To == cell):
			return nil, problem.New(problem.Conflict, "move %d is in phase %s", m.Number, m.Phase)
		case m.Phase == migration.Moved && m.From == cell:
			moves = append(moves, m)
		}
	}
	return moves, nil
}

// ReleaseStores tells an empty cell that it is about to be deleted, so that a new cell can use its engines. It does nothing for a
// cell that has never run, or whose build lacks the route.
func (l *Leader) ReleaseStores(ctx context.Context, cell string) error {
	ctx, cancel := context.WithTimeout(ctx, ProbeCellTimeout)
	defer cancel()
	_, gateways, _, _ := l.LiveEndpoints()
	err := ErrNoGateway
	for _, g := range gateways[topology.CellID(cell)] {
		if err = l.callGateway(ctx, g, http.MethodPost, cellapi.PathRelease, nil, &struct{}{}); err == nil {
			return nil
		}
	}
	if errors.Is(err, ErrNoGateway) || problem.Is(err, problem.NotFound) {
		return nil
	}
	return problem.Wrap(err, problem.Unavailable, "cannot tell cell %s to release its stores: %s; try again", cell, CauseText(err))
}
