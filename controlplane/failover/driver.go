package failover

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/wire/cellapi"
)

const (
	// maxSteps limits the workspaces in one Raft entry.
	maxSteps = 1024
	// assignTimeout limits the delivery of one batch, including attempts at several gateways.
	assignTimeout = 30 * time.Second
	// planInterval is the minimum time between two scans of the state. It grows with the duration of a
	// scan, so that planning takes at most one part in planShare of a core.
	planInterval    = 2 * time.Millisecond
	planShare       = 5
	maxPlanInterval = 100 * time.Millisecond
	// proposalRetryDelay is the delay before a step is proposed again if the state did not change.
	proposalRetryDelay = time.Second
)

// lane identifies actions that are batched together. Each lane has at most one batch in flight, so a
// stalled cell never delays another.
type lane struct {
	cell  string
	class Class
	entry state.Type
	why   string
}

// runPlanner plans whenever the state changes, a batch finishes or a delay ends.
func (d *Driver) runPlanner(ctx context.Context) {
	var batches sync.WaitGroup
	defer batches.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		var due map[lane][]Action
		var again time.Time
		began := time.Now()
		changed := d.world.Read(func(s *state.State) { due, again = d.planAll(s, time.Now()) })
		pause := min(max(planInterval, planShare*time.Since(began)), maxPlanInterval)
		for l, actions := range due {
			batches.Go(func() { d.execute(ctx, l, actions) })
		}
		if timer.Stop(); !again.IsZero() {
			timer.Reset(time.Until(again))
		}
		if sleep.For(ctx, pause) != nil {
			return
		}
		select {
		case <-changed:
		case <-d.wake:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
	}
}

// planAll returns the next batch of each idle lane, and marks those lanes as busy.
func (d *Driver) planAll(s *state.State, now time.Time) (due map[lane][]Action, again time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	cells := d.cellViews(s)
	settled := func(r state.Replication) bool {
		return Settled(r) && !cells[r.Standby.Cell].Damaged && !cells[r.Standby.Cell].Evacuated
	}
	for id := range d.known {
		if r, ok := s.Replication[id]; !ok || settled(r) || s.Reconciling() {
			delete(d.known, id)
		}
	}
	if d.comparisons = map[string][]Action{}; s.Reconciling() {
		return nil, again
	}
	due = map[lane][]Action{}
	for id, r := range s.Replication {
		if settled(r) {
			continue
		}
		k := d.known[id].For(r.Version)
		k.Observe(r, now)
		d.known[id] = k
		do, next := Plan(d.view(s, id, cells, now), k, now)
		again = earliest(again, next)
		for _, a := range do {
			if l := (lane{a.Cell, a.Class, a.Entry, a.Why}); a.Class == Compare {
				d.comparisons[id] = append(d.comparisons[id], a)
			} else if !d.busy[l] {
				due[l] = append(due[l], a)
			}
		}
	}
	for l, actions := range due {
		d.busy[l], due[l] = true, d.firstBatch(l, actions)
	}
	return due, again
}

// firstBatch returns the actions that fit one request or entry, preferring the orders that have waited
// longest. The caller must hold d.mu.
func (d *Driver) firstBatch(l lane, actions []Action) []Action {
	if l.entry != "" {
		slices.SortFunc(actions, func(a, b Action) int { return cmp.Compare(a.Step.ID, b.Step.ID) })
		return actions[:min(len(actions), maxSteps)]
	}
	dueAt := func(a Action) time.Time { return d.known[string(a.Order.Workspace)].Retries[l.cell].At }
	slices.SortFunc(actions, func(a, b Action) int {
		return cmp.Or(dueAt(a).Compare(dueAt(b)), cmp.Compare(a.Order.Workspace, b.Order.Workspace))
	})
	return actions[:min(len(actions), cellapi.MaxAssignments)]
}

// cellViews describes all cells. The caller must hold d.mu.
func (d *Driver) cellViews(s *state.State) map[string]CellView {
	out := make(map[string]CellView, len(s.Cells))
	for cell := range s.Cells {
		h := d.health[cell]
		out[cell] = CellView{
			Damaged: s.ScrubOf(cell).Damage != "", Evacuated: s.CellEvacuated(cell), Drained: s.CellDrained(cell), Closed: s.CellClosed(cell),
			Polled: !h.At.IsZero(), Up: h.Up(), Repairs: h.Report.Repairs, Compares: h.Report.Compares,
		}
	}
	return out
}

// view returns the planner's input for a workspace. The caller must hold d.mu.
func (d *Driver) view(s *state.State, id string, cells map[string]CellView, now time.Time) View {
	w, r := s.Workspaces[id], s.Replication[id]
	newest := r.Newest().Cell
	primary, standby := d.health[w.Cell], d.health[newest]
	link, linked := primary.Partner(newest)
	replaceAfter := d.cfg.ReplaceAfter
	if r.Policy.Default {
		replaceAfter = min(replaceAfter, defaultPolicyReplaceAfter)
	}
	v := View{
		Replication: r, ID: id, State: w.State, InCutover: s.InCutover(id),
		PrimaryUp: primary.Up(), Connected: primary.Up() && standby.Up() && linked && link.FailingUS == 0 && !s.CellStopping(newest),
		StandbyLost: standby.failedFor(replaceAfter, now) || primary.cutOffFor(newest, replaceAfter) || standby.cutOffFor(w.Cell, replaceAfter),
		Cells:       cells, Disputed: s.DisputeOf(id).Text != "",
	}
	if d.cfg.Scrubs {
		v.Compared, v.Kept = s.FormerResults(id), map[string]bool{}
	}
	for _, f := range r.Former {
		if v.Kept != nil {
			v.Kept[f.Cell] = !s.MayDelete(id, f.Cell)
		}
		if s.CanRewind(w, f.Cell) && !v.InCutover && !s.CellStopping(f.Cell) {
			v.Rewinds = append(v.Rewinds, f.Cell)
		}
	}
	v.Assignment, _ = s.Assignment(id)
	if v.Version != 0 && v.Assignment.Version == 0 { // there is no record to build an order from
		v.Former = nil
	}
	return v
}

func (d *Driver) execute(ctx context.Context, l lane, actions []Action) {
	if l.entry == "" {
		d.deliver(ctx, l.cell, actions)
	} else {
		d.record(ctx, l, actions)
	}
	d.mu.Lock()
	delete(d.busy, l)
	d.mu.Unlock()
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// assign sends one batch of orders. It returns a response for each, which is zero after an error.
func (d *Driver) assign(ctx context.Context, cell string, orders []cellapi.AssignmentOrder) ([]cellapi.AssignmentState, error) {
	ctx, cancel := context.WithTimeout(ctx, assignTimeout)
	defer cancel()
	states, err := d.world.Assign(ctx, cell, orders)
	if err == nil && len(states) != len(orders) {
		err = problem.New(problem.Internal, "cell %s returned %d responses for %d assignments", cell, len(states), len(orders))
	}
	if err != nil {
		states = make([]cellapi.AssignmentState, len(orders))
	}
	return states, err
}

// deliver sends a batch of orders to a cell, and records in Raft which versions the cell has stored.
func (d *Driver) deliver(ctx context.Context, cell string, actions []Action) {
	orders := make([]cellapi.AssignmentOrder, len(actions))
	for i, a := range actions {
		orders[i] = a.Order
	}
	states, err := d.assign(ctx, cell, orders)
	if ctx.Err() != nil {
		return
	}
	steps := d.learn(actions, states, err)
	d.world.Read(func(s *state.State) {
		steps = slices.DeleteFunc(steps, func(step state.Step) bool {
			r := s.Replication[step.ID]
			return r.Version != step.Version || r.Newest().Cell == cell && r.Newest().Applied == r.Version // a poll
		})
	})
	if len(steps) > 0 {
		d.propose(ctx, state.CellTold, state.StepsBody{Steps: steps})
	}
}

// learn records a cell's responses and returns a CellTold step for each order that it has stored.
func (d *Driver) learn(actions []Action, states []cellapi.AssignmentState, err error) (steps []state.Step) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now, cell := time.Now(), actions[0].Cell
	var failed []string // workspaces with a new error
	for i, a := range actions {
		id := string(a.Order.Workspace)
		k, ok := d.known[id]
		if !ok {
			continue
		}
		before := k.Retries[cell].Error
		if k.Learn(a, states[i], err, now) {
			steps = append(steps, state.Step{ID: id, Version: a.Order.Version, Cell: cell, Empty: states[i].Role == cellapi.RoleNone, Restarted: states[i].Restarted})
		} else if before == "" && k.Retries[cell].Error != "" {
			failed = append(failed, id)
		}
		d.known[id] = k
	}
	if len(failed) > 0 {
		d.log.Info("cell has not applied assignments; retrying", "cell", cell, "workspaces", len(failed), "first", failed[0], "err", d.known[failed[0]].Retries[cell].Error)
	}
	return steps
}

// record proposes one entry for a batch of steps.
func (d *Driver) record(ctx context.Context, l lane, actions []Action) {
	steps := make([]state.Step, len(actions))
	for i, a := range actions {
		steps[i] = a.Step
	}
	var refused map[string]string
	if changesStandby(l.entry) {
		refused = d.changeStandbys(ctx, l, steps)
	} else {
		_ = d.proposeSteps(ctx, l.entry, steps, l.why) // the planner proposes them again
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range actions { // a step that applied has changed the version, which resets this delay
		if k, ok := d.known[a.Step.ID]; ok && k.Version == a.Step.Version {
			k.Proposals[l.entry], k.Refused = time.Now().Add(proposalRetryDelay), refused[a.Step.ID]
			d.known[a.Step.ID] = k
		}
	}
}

func (d *Driver) proposeSteps(ctx context.Context, t state.Type, steps []state.Step, why string) error {
	if len(steps) == 0 {
		return nil
	}
	err := d.tryPropose(ctx, t, state.StepsBody{Steps: steps, Why: why})
	if err == nil {
		d.log.Info("updated standbys", "entry", string(t), "workspaces", len(steps), "first", steps[0].ID, "why", why)
	}
	return err
}

// propose appends an entry and reports whether it applied.
func (d *Driver) propose(ctx context.Context, t state.Type, body any) bool {
	return d.tryPropose(ctx, t, body) == nil
}

func (d *Driver) tryPropose(ctx context.Context, t state.Type, body any) error {
	err := d.world.Propose(ctx, t, body)
	if err != nil && ctx.Err() == nil && problem.KindOf(err) != problem.Conflict { // a conflict is a lost race
		d.log.Warn("failed to append an entry for standbys; retrying", "entry", string(t), "err", err)
	}
	return err
}

// Progress returns the live state of a workspace. The caller must not hold the state's lock.
func (d *Driver) Progress(workspace string) Progress {
	var primary string
	var standby state.Standby
	d.world.Read(func(s *state.State) {
		primary, standby = s.Workspaces[workspace].Cell, s.Replication[workspace].Newest()
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.known[workspace].progress(primary, standby)
}

// Inspect asks the standbys of the given workspaces for their current state. A workspace without a
// standby is omitted. A response that does not confirm the current assignment has only Error set.
// If a cell fails, it returns the other cells' responses with the error.
func (d *Driver) Inspect(ctx context.Context, workspaces []string) (map[string]cellapi.AssignmentState, error) {
	byCell := map[string][]cellapi.AssignmentOrder{}
	var err error
	d.world.Read(func(s *state.State) {
		err = s.CheckReconciled()
		for _, id := range workspaces {
			if a, _ := s.Assignment(id); a.Standby.Cell != "" {
				byCell[string(a.Standby.Cell)] = append(byCell[string(a.Standby.Cell)], cellapi.AssignmentOrder{Assignment: a.For(a.Standby.Cell)})
			}
		}
	})
	if err != nil {
		return nil, err
	}
	out := make(map[string]cellapi.AssignmentState, len(workspaces))
	for cell, all := range byCell {
		for orders := range slices.Chunk(all, cellapi.MaxAssignments) {
			states, failed := d.assign(ctx, cell, orders)
			if failed != nil {
				err = problem.Wrap(failed, problem.Unavailable, "cannot get the state of the standbys in cell %s: %s", cell, problem.Show(failed))
				break
			}
			for i, o := range orders {
				if why := refusal(Action{Cell: cell, Order: o}, states[i]); why != "" {
					states[i] = cellapi.AssignmentState{Error: why}
				}
				out[string(o.Workspace)] = states[i]
			}
		}
	}
	return out, err
}
