package controlplane

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

const (
	// scrubInterval leaves a day to finish each cell's weekly scrub.
	scrubInterval = 6 * 24 * time.Hour
	// scrubPollInterval is how often the leader looks for scrubs that are due.
	scrubPollInterval = 500 * time.Millisecond
	// scrubPatience is how long a cell may fail to respond during a scrub.
	scrubPatience = 10 * time.Second
	// scrubRetryDelay follows a scrub that could not check everything.
	scrubRetryDelay = 15 * time.Second
	maxScrubBatch   = 256
)

// scrubProgress holds the latest state of each cell's running or failed scrub.
type scrubProgress struct {
	mu    sync.Mutex
	cells map[string]cellapi.ScrubState
}

func (p *scrubProgress) set(cell string, s cellapi.ScrubState) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cells == nil {
		p.cells = map[string]cellapi.ScrubState{}
	}
	s.Results = nil
	p.cells[cell] = s
}

func (p *scrubProgress) get(cell string) (_ cellapi.ScrubState, started bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, started := p.cells[cell]
	return s, started
}

// scrubber runs one scrub at a time.
type scrubber struct {
	*leader
	cells   *MoveOrders
	retryAt map[string]time.Time // by cell or workspace ID
}

// runScrubs scrubs whole cells and, beside them, single workspaces, and handles damaged cells until ctx is done.
func (l *leader) runScrubs(ctx context.Context) {
	cells, closeCells := l.newCellOrders()
	defer closeCells()
	var loops sync.WaitGroup
	for _, step := range []func(*scrubber, context.Context){(*scrubber).scrubNextCell, (*scrubber).scrubNextWorkspaces, (*scrubber).handleDamage} {
		s := &scrubber{leader: l, cells: cells, retryAt: map[string]time.Time{}}
		loops.Go(func() {
			for sleep.For(ctx, scrubPollInterval) == nil {
				step(s, ctx)
			}
		})
	}
	loops.Wait()
}

// ready reports whether a cell or workspace is not waiting for a retry.
func (s *scrubber) ready(key string) bool {
	if time.Now().After(s.retryAt[key]) {
		delete(s.retryAt, key)
		return true
	}
	return false
}

// scrubIsDue reports whether a cell's scrub was requested or is due by its age.
func scrubIsDue(st *state.State, c state.Cell, now time.Time) bool {
	scrub := st.ScrubOf(c.ID)
	return scrub.Requested > scrub.Began || now.Sub(time.UnixMicro(max(scrub.Began, c.Created))) > scrubInterval
}

func (s *scrubber) scrubNextCell(ctx context.Context) {
	var cell string
	var order cellapi.ScrubOrder
	loads, began := s.loads(), s.n.deps.Now()
	s.n.fsm.read(func(st *state.State) {
		for _, c := range state.Sorted(st.Cells, "", len(st.Cells)) {
			if load, up := loads[topology.CellID(c.ID)]; up && load.StoreFault == "" && !st.Reconciling() && scrubIsDue(st, c, began) && s.ready(c.ID) {
				cell, order.Former = c.ID, formerCells(st, c.ID)
				return
			}
		}
	})
	if cell == "" {
		return
	}
	got := s.execute(ctx, cell, order, func(now cellapi.ScrubState) { s.scrubs.set(cell, now) })
	defer func() { s.scrubs.set(cell, got) }()
	if got.Error != "" {
		s.retryAt[cell] = time.Now().Add(scrubRetryDelay)
		s.n.log.Debug("a scrub did not finish; retrying", "cell", cell, "err", got.Error)
		return
	}
	body := state.IntegrityBody{Began: began.UnixMicro(), Reports: []state.ScrubReport{{Cell: cell, Whole: true, Damage: got.Damage, Results: got.Results}}}
	if s.noteIntegrity(callerInfo{}, "", "", body) == nil { // otherwise it is still due
		s.n.log.Info("scrubbed a cell", "cell", cell, "bytes", got.Bytes, "messages", got.Messages, "dur", s.n.deps.Now().Sub(began))
	}
}

// formerCells returns the cells with former copies of the workspaces that a cell serves.
func formerCells(st *state.State, primary string) map[topology.WorkspaceID][]topology.CellID {
	out := map[topology.WorkspaceID][]topology.CellID{}
	for id, r := range st.Replication {
		for _, f := range r.Former {
			if ws := topology.WorkspaceID(id); st.Workspaces[id].Cell == primary {
				out[ws] = append(out[ws], topology.CellID(f.Cell))
			}
		}
	}
	return out
}

// needsScrub reports whether an operator has asked for a workspace's scrub, one could not finish, or a former copy
// waits for one.
func needsScrub(st *state.State, id string) bool {
	r, v := st.Replication[id], st.Verifications[id]
	failed := st.VerificationOf(id, st.Workspaces[id].Cell).Error != "" || r.Standby.Ready() && st.ComparisonOf(id).Error != ""
	waits := r.Standby.Ready() && st.ComparisonOf(id).At == 0 && slices.ContainsFunc(r.Former, func(f state.FormerCopy) bool { return !f.Retained })
	return v.Requested != 0 || failed || waits
}

// scrubBatch holds workspaces that have the same primary and standby.
type scrubBatch struct {
	cells [2]string // the standby's is empty unless it is ready
	trust bool
	ids   []string
}

func (s *scrubber) nextBatch() (b scrubBatch, order cellapi.ScrubOrder) {
	loads := s.loads()
	s.n.fsm.read(func(st *state.State) {
		for id, w := range st.Workspaces {
			if _, up := loads[topology.CellID(w.Cell)]; !up || w.State != state.WorkspaceActive || !needsScrub(st, id) || !s.ready(id) {
				continue
			}
			cells, trust := [2]string{w.Cell}, st.Verifications[id].TrustPrimary
			if standby := st.Replication[id].Standby; standby.Ready() {
				cells[1] = standby.Cell
			}
			if len(b.ids) == 0 || cells == b.cells && trust == b.trust && len(b.ids) < maxScrubBatch {
				b.cells, b.trust, b.ids = cells, trust, append(b.ids, id)
				order.Workspaces = append(order.Workspaces, topology.WorkspaceID(id))
			}
		}
		if len(b.ids) > 0 {
			order.Former, order.TrustPrimary = formerCells(st, b.cells[0]), b.trust
		}
	})
	return b, order
}

// scrubNextWorkspaces scrubs a batch in its primary's cell and then in its standby's, which can then copy the files
// that the primary has repaired.
func (s *scrubber) scrubNextWorkspaces(ctx context.Context) {
	body := state.IntegrityBody{Began: s.n.deps.Now().UnixMicro()}
	b, order := s.nextBatch()
	if len(b.ids) == 0 {
		return
	}
	complete := true
	for _, cell := range slices.DeleteFunc(b.cells[:], func(cell string) bool { return cell == "" }) {
		got := s.execute(ctx, cell, order, func(cellapi.ScrubState) {})
		body.Reports = append(body.Reports, state.ScrubReport{Cell: cell, Results: got.Results})
		complete = complete && got.Error == "" && len(got.Results) == len(b.ids)
		for _, r := range got.Results {
			if r.Error != "" {
				s.retryAt[string(r.Workspace)] = time.Now().Add(scrubRetryDelay)
			} else if r.Diverged && b.trust {
				step := state.Step{ID: string(r.Workspace), Standby: uint64(r.Standby), Diverged: true}
				s.proposeForStandbys(ctx, state.StandbyDegraded, state.StepsBody{Steps: []state.Step{step}, Why: "its messages differed from the primary's"})
			}
		}
	}
	if complete {
		body.Answered = b.ids
	}
	if s.noteIntegrity(callerInfo{}, "", "", body) != nil || !complete {
		for _, id := range b.ids {
			s.retryAt[id] = time.Now().Add(scrubRetryDelay / 5)
		}
	}
}

// execute repeats an order until the cell has finished, and passes each response to progress.
func (s *scrubber) execute(ctx context.Context, cell string, order cellapi.ScrubOrder, progress func(cellapi.ScrubState)) cellapi.ScrubState {
	order.ID = rand.Uint64N(1 << 53)
	body, _ := json.Marshal(order) // cannot fail for this type
	progress(cellapi.ScrubState{})
	for responded := time.Now(); ; {
		var got cellapi.ScrubState
		err := s.cells.tryGateways(ctx, cell, s.cells.gateways(), func(g regions.Gateway) error {
			call := gatewayCall{method: http.MethodPut, path: cellapi.PathScrub, body: body, feature: "scrubs", timeout: commandTimeout, limit: maxBatchResponseBytes}
			return s.cells.call(ctx, g, call, &got)
		})
		switch {
		case err == nil && got.Done:
			return got
		case err == nil:
			responded = time.Now()
			progress(got)
		case problem.Is(err, problem.Unsupported) || time.Since(responded) > scrubPatience || sleep.For(ctx, scrubPollInterval) != nil:
			return cellapi.ScrubState{Done: true, Error: problem.Show(err)}
		}
	}
}
