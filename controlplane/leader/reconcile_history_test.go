package leader

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/controlplane/failover"
	"parley/controlplane/state"
	"parley/internal/ids"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/migration"
	"parley/regions"
)

// history drives one workspace through the real state machine, standby planner and directory
// transitions. Commands are delayed, reordered and lost.
type history struct {
	t     *testing.T
	rand  *rand.Rand
	trace []string

	s      *state.State
	id     string
	route  topology.Route
	names  []string
	cells  map[string]*historyCell // without the lost ones
	flying []func()
	passed uint64 // the assignment version under which the standby last completed a pass

	refused state.Type // the entry that the state machine refused in the planner's last round

	acked  []topology.Timeline // by write
	waived map[int]bool        // the writes that an operator has given up
}

// historyCell is a cell's row and the writes in its copy.
type historyCell struct {
	row, aside       directory.Workspace // aside is the row before a restore
	writes, setAside map[int]bool
	handled          topology.Timeline // of the latest loss
}

func newHistory(t *testing.T, seed uint64) *history {
	t.Helper()
	h := &history{
		t: t, rand: rand.New(rand.NewPCG(seed, 0)), s: state.New(), id: ids.New(ids.Workspace), trace: []string{fmt.Sprint("seed ", seed)},
		names: []string{"a", "b", "c", "d"}, cells: map[string]*historyCell{}, waived: map[int]bool{},
	}
	h.s.Regions["eu"] = state.Region{ID: "eu", Etcd: []string{"127.0.0.1:2379"}}
	for _, name := range h.names {
		h.s.Cells[name] = state.Cell{ID: name, Region: "eu", State: state.CellActive}
		h.cells[name] = &historyCell{row: directory.Workspace{ID: topology.WorkspaceID(h.id), Slug: "acme", Name: "Acme", State: directory.StateMoved}, writes: map[int]bool{}}
	}
	h.s.Index = 1
	return h
}

func (h *history) log(format string, args ...any) {
	h.trace = append(h.trace, fmt.Sprintf(format, args...))
}

func (h *history) failf(format string, args ...any) {
	h.t.Helper()
	for _, name := range slices.Sorted(maps.Keys(h.cells)) {
		h.log("%s: %+v", name, h.cells[name].row.Holding())
	}
	h.t.Fatalf("%s\n%+v\n%+v\n%s", strings.Join(h.trace, "\n"), h.s.Workspaces[h.id], h.s.Replication[h.id], fmt.Sprintf(format, args...))
}

// apply appends an entry, publishes the route and reports whether the entry was accepted.
func (h *history) apply(t state.Type, body any) bool {
	e, err := state.NewEntry(t, time.UnixMicro(1+int64(len(h.trace))), body)
	if err != nil {
		h.t.Fatal(err)
	}
	if h.s.Apply(h.s.Index+1, e) != nil {
		return false
	}
	h.log("%d %s %s", h.s.Index, t, strings.ReplaceAll(string(e.Body), h.id, "W"))
	for r := range routes(h.s) {
		if r.Epoch > h.route.Epoch {
			h.route = r
		}
	}
	return true
}

func (h *history) save() *state.State {
	var b bytes.Buffer
	if err := h.s.WithoutSeeds(nil).Write(&b); err != nil {
		h.failf("%v", err)
	}
	s, err := state.Read(&b)
	if err != nil {
		h.failf("the state is invalid: %v", err)
	}
	return s
}

func (h *history) store(cell string, w directory.Workspace) {
	c := h.cells[cell]
	if w == c.row {
		return
	}
	if w.Generation != c.row.Generation {
		c.writes, c.handled = map[int]bool{}, 0
	}
	c.row = w
	h.log("  %s is %s %s at epoch %d, timeline %d, version %d", cell, w.State, w.Role, w.Epoch, w.Timeline, w.Assigned)
}

// send queues a command for a cell. A response reaches only the control plane that sent the command.
func (h *history) send(cell string, do func(c *historyCell, current bool)) {
	sender := h.s
	h.flying = append(h.flying, func() {
		if c, ok := h.cells[cell]; ok {
			do(c, sender == h.s)
		}
	})
}

func (h *history) sendOrder(cell string, o cellapi.AssignmentOrder) {
	h.send(cell, func(c *historyCell, current bool) {
		w, err := directory.AfterAssignment(c.row, topology.CellID(cell), o)
		if h.store(cell, w); err != nil || w.Assigned != o.Version || w.Promoting && h.rand.IntN(3) == 0 {
			return
		}
		if w.Promoting {
			if o.Loss.Cause != "" {
				c.handled = w.Timeline
			}
			w.State, w.Promoting = directory.StateOpen, false
			h.store(cell, w)
		}
		if p, ok := h.cells[string(w.Owner)]; ok && o.Pass != 0 && replicates(p.row, w) {
			c.writes, c.handled, c.row.Seeded, c.row.Copied, h.passed = maps.Clone(p.writes), p.handled, true, directory.Position{Epoch: w.Epoch}, o.Version
		}
		if f, _ := h.s.Replication[h.id].FormerIn(cell); current && (f.Retained || !o.Retain) { // Raft does not record a provisional order
			h.apply(state.CellTold, state.StepsBody{Steps: []state.Step{{ID: h.id, Version: o.Version, Cell: cell, Empty: w.Role == cellapi.RoleNone}}})
		}
	})
}

func replicates(primary, standby directory.Workspace) bool {
	return primary.Open() && standby.IsStandby() && standby.Standby.ID == primary.Standby.ID && standby.Epoch == primary.Epoch
}

func (h *history) sendMove(cell string, o cellapi.MoveOrder) {
	h.send(cell, func(c *historyCell, _ bool) {
		h.store(cell, directory.Order{Move: o.Move, Step: directory.Step(o.Step), Epoch: o.Epoch, Owner: o.Owner, Slug: "acme", Name: "Acme", Swap: o.Swap, Assignment: o.Assignment}.After(c.row))
	})
}

func (h *history) sendAbort(cell string, number topology.Move) {
	h.send(cell, func(c *historyCell, _ bool) {
		if w := c.row; w.Restoring() && w.Restore == number {
			w.State, w.Generation, w.Owner, w.Role, w.Standby = c.aside.State, c.aside.Generation, c.aside.Owner, c.aside.Role, c.aside.Standby
			h.store(cell, w)
			c.writes = c.setAside
		}
	})
}

// deliver executes the commands in flight in random order, keeping each with probability 1-1/n.
func (h *history) deliver(n int) {
	all := h.flying
	h.flying = nil
	h.rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for _, do := range all {
		if h.rand.IntN(n) == 0 {
			do()
		} else {
			h.flying = append(h.flying, do)
		}
	}
}

// write acknowledges a write in every cell that can.
func (h *history) write() {
	for _, name := range slices.Sorted(maps.Keys(h.cells)) {
		c := h.cells[name]
		standby := h.cells[string(c.row.Standby.Cell)]
		if !c.row.Open() || c.row.Waits() && (standby == nil || !replicates(c.row, standby.row)) {
			continue
		}
		for n, timeline := range h.acked {
			if timeline == c.row.Timeline && !c.writes[n] {
				h.failf("cell %s acknowledges a write on timeline %d, but lacks write %d of that timeline", name, timeline, n)
			}
		}
		if c.writes[len(h.acked)] = true; c.row.Waits() {
			standby.writes[len(h.acked)] = true
		}
		h.acked = append(h.acked, c.row.Timeline)
	}
}

func (h *history) driveStandby() {
	r, w := h.s.Replication[h.id], h.s.Workspaces[h.id]
	_, primaryUp := h.cells[w.Cell]
	_, standbyUp := h.cells[r.Standby.Cell]
	v := failover.View{Replication: r, ID: h.id, State: w.State, InCutover: h.s.InCutover(h.id), PrimaryUp: primaryUp, Connected: primaryUp && standbyUp}
	v.Assignment, _ = h.s.Assignment(h.id)
	k := failover.Known{Admitted: r.Standby.ID}.For(r.Version)
	k.State = cellapi.AssignmentState{Version: h.passed, Passed: k.Pass, Seeded: true}
	for name, c := range h.cells {
		k.Retaining[name] = c.row.Retained() && c.row.Assigned == r.Version
	}
	// As in the driver, a refused entry is delayed, so that the planner can propose another.
	if h.refused != "" {
		k.Proposals[h.refused] = time.Now().Add(time.Hour)
	}
	h.refused = ""
	actions, _ := failover.Plan(v, k, time.Now())
	for _, a := range actions {
		entry := a.Entry
		if !h.s.CanAttach(w) && state.Knows(state.Concurrent(entry)) {
			entry = state.Concurrent(entry)
		}
		if a.Entry == "" {
			h.sendOrder(a.Cell, a.Order)
		} else if !h.apply(entry, state.StepsBody{Steps: []state.Step{a.Step}}) {
			h.refused = a.Entry
		}
	}
}

func (h *history) driveMove(m migration.Move) {
	from, to := h.cells[m.From], h.cells[m.To]
	if from == nil || to == nil {
		return
	}
	number := topology.Move(m.Number)
	is := func(c *historyCell, s directory.State) bool { return c.row.State == s && c.row.Move == number }
	order := func(cell, step string, epoch uint64, owner string) {
		o := cellapi.MoveOrder{Move: number, Step: step, Epoch: topology.Epoch(epoch), Owner: topology.CellID(owner), Swap: m.Swap}
		if a, ok := h.s.Assignment(h.id); ok && step == "open" {
			o.Assignment = &a
		}
		h.sendMove(cell, o)
	}
	advance := func(p migration.Phase) {
		h.apply(state.AdvanceMove, migration.Advance{Workspace: h.id, Number: m.Number, To: p})
	}
	switch {
	case m.Phase == migration.Copying && from.row.Reading != number:
		order(m.From, "lend", m.Epoch, m.To)
	case m.Phase == migration.Copying && !is(to, directory.StateCopy):
		order(m.To, "copy", m.Epoch, m.From)
	case m.Phase == migration.Copying && !is(from, directory.StateClosing):
		order(m.From, "closing", m.Epoch, m.From)
	case m.Phase == migration.Copying:
		advance(migration.Switching)
	case m.Phase == migration.Switching && !is(from, directory.StateFenced):
		order(m.From, "fence", m.Epoch, m.From)
	case m.Phase == migration.Switching:
		to.writes, to.handled = maps.Clone(from.writes), from.handled
		advance(migration.Committed)
	case m.Phase == migration.Committed && !is(to, directory.StateOpen):
		order(m.To, "open", m.Epoch+1, m.To)
		order(m.From, "moved", m.Epoch+1, m.To)
	case m.Phase == migration.Committed:
		advance(migration.Moved)
	case m.Phase == migration.Moved && is(from, directory.StateFenced):
		order(m.From, "moved", m.Epoch+1, m.To)
	case m.Phase == migration.Moved && !m.Swap && is(from, directory.StateMoved) && from.row.Generation != 0 && !from.row.Retained():
		order(m.From, "drop", m.Epoch+1, m.To)
	case m.Phase == migration.Moved:
		advance(migration.Finished)
	}
}

func (h *history) driveRestore(r state.WorkspaceRestore) {
	c, step, w := h.cells[r.Cell], state.RestoreStep{ID: h.id, Number: r.Number}, h.s.Workspaces[h.id]
	number := topology.Move(r.Number)
	switch current := w.Cell == r.Cell && w.Generation == r.Number; {
	case c == nil, current && h.s.Replication[h.id].Opening():
	case r.Phase != state.RestoreCopying && c.row.Restoring() && c.row.Restore == number:
		h.sendAbort(r.Cell, number)
	case r.Phase != state.RestoreCopying:
		h.apply(state.EndWorkspaceRestore, step)
	case c.row.Restore == number:
		for n := range c.setAside {
			h.waived[n] = true
		}
		h.apply(state.FinishWorkspaceRestore, step)
	case r.InPlace() && c.row.State == directory.StateOpen || !r.InPlace() && c.row.Generation == 0:
		c.aside, c.setAside = c.row, c.writes
		next := c.row
		next.State, next.Generation, next.Restore, next.Move, next.Epoch = directory.StateCopy, topology.Generation(number), number, number, topology.Epoch(r.PriorEpoch)
		next.Role, next.Standby, next.Owner = cellapi.RoleNone, cellapi.Standby{}, RestoreOrder(r, cellapi.RestoreBegin).Owner
		h.store(r.Cell, next)
	default:
		h.apply(state.AbortWorkspaceRestore, step)
	}
}

func (h *history) drive() {
	if _, ok := h.s.Replication[h.id]; ok {
		h.driveStandby()
	}
	for _, m := range state.Sorted(h.s.Moves, 0, len(h.s.Moves)) {
		h.driveMove(m)
	}
	for _, r := range state.Sorted(h.s.Restores, 0, len(h.s.Restores)) {
		if r.Ended == 0 {
			h.driveRestore(r)
		}
	}
	if d, ok := h.s.Deleted[h.id]; ok && !d.Told && h.cells[d.Cell] != nil && h.rand.IntN(2) == 0 {
		w := h.cells[d.Cell].row
		w.State, w.Epoch, w.Standby, w.Role = directory.StateDeleted, topology.Epoch(d.Epoch), cellapi.Standby{}, cellapi.RoleNone
		h.store(d.Cell, w)
		h.apply(state.WorkspaceGone, state.ActivateBody{ID: h.id, Epoch: d.Epoch})
	}
}

// force promotes the standby if it is seeded.
func (h *history) force() bool {
	b := h.s.Replication[h.id].Standby
	c, ok := h.cells[b.Cell]
	return ok && c.row.Seeded && c.row.Epoch == topology.Epoch(h.s.Workspaces[h.id].Epoch) && uint64(c.row.Standby.ID) == b.ID &&
		h.apply(state.ForceFailover, state.ForceFailoverBody{Workspaces: []state.Forced{{ID: h.id, Standby: b.ID, Epoch: h.s.Workspaces[h.id].Epoch}}})
}

// operate proposes a random change, which the state machine may reject.
func (h *history) operate() {
	cell, w, b := h.names[h.rand.IntN(len(h.names))], h.s.Workspaces[h.id], h.s.Replication[h.id].Standby
	switch n := h.rand.IntN(100); {
	case n < 10 || n < 50 && b.Cell == "":
		h.apply(state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{{ID: h.id, Policy: state.StandbyPolicy{Mode: state.StandbyNamed, Cell: cell}}}})
	case n < 13:
		h.apply(state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{{ID: h.id}}})
	case n < 35:
		h.apply(state.Failover, state.FailoverBody{From: w.Cell, To: b.Cell})
	case n < 55:
		h.apply(state.StandbyDegraded, state.StepsBody{Steps: []state.Step{{ID: h.id, Standby: b.ID}}})
		if n < 48 {
			h.force()
		}
	case n < 80:
		h.apply(state.BeginMove, state.MoveBody{ID: h.id, To: cell})
	case n < 88:
		h.apply(state.BeginWorkspaceRestore, state.RestoreRequest{ID: h.id, Cell: cell, Replace: w.State == state.WorkspaceActive})
	case n < 89:
		h.apply(state.DeleteWorkspace, state.DeleteWorkspaceBody{ID: h.id})
	case h.apply(state.DiscardCopy, state.DiscardBody{Workspaces: []string{h.id}, Cell: cell}):
		maps.Copy(h.waived, h.cells[cell].writes)
	}
}

// run creates the workspace, lets a random history happen and returns a snapshot from any point of it.
func (h *history) run() (snapshot *state.State) {
	snapshot = h.save()
	h.apply(state.CreateWorkspace, state.Workspace{ID: h.id, Slug: "acme", Name: "Acme", HomeRegion: "eu", Cell: "a"})
	w := h.cells["a"].row
	w.State, w.Epoch, w.Generation = directory.StateOpen, 1, topology.Generation(h.s.Workspaces[h.id].Generation)
	h.store("a", w)
	if !h.apply(state.Activate, state.ActivateBody{ID: h.id, Epoch: 1}) {
		h.failf("the workspace was not created")
	}
	steps := 5 + h.rand.IntN(120)
	savedAt := h.rand.IntN(steps+steps/4) - 2
	for i := range steps {
		if i%5 == 0 {
			h.operate()
		}
		h.drive()
		if i == min(savedAt, steps-1) {
			snapshot = h.save()
			h.log("SNAPSHOT")
			h.s.Index += h.rand.Uint64N(2) << 20
		}
		h.deliver(1 + h.rand.IntN(2))
		h.write()
	}
	return snapshot
}

func (h *history) survey(silent string) *survey {
	v := &survey{state: h.s.Clone(), responded: map[string]bool{}, lost: map[string]bool{}, rows: map[string]map[string]cellapi.Holding{}, routes: map[string]topology.Route{h.id: h.route}}
	for _, name := range h.names {
		switch c, up := h.cells[name]; {
		case slices.Contains(h.s.Restore.Lost, name):
			v.lost[name] = true
		case !up || name == silent:
			v.responded[name], v.waiting = false, append(v.waiting, "cell "+name+" (down)")
		default:
			row := c.row.Holding()
			if v.responded[name], row.LossPending = true, row.Promoting && c.handled < row.Timeline; row.Epoch != 0 {
				v.addRows(name, []cellapi.Holding{row})
			}
		}
	}
	return v
}

// reconcile runs rounds until the reconciliation finishes. In the first rounds a cell may not respond,
// and the replaced control plane's commands may arrive.
func (h *history) reconcile(lost []string) {
	const expiry, roundsMax = 4, 20
	for round := 0; h.s.Reconciling(); round++ {
		silent := ""
		switch {
		case round < expiry:
			silent = append(h.names, "", "")[h.rand.IntN(len(h.names)+2)]
		case round == expiry:
			h.flying = nil
			h.apply(state.DeclareLost, state.DeclareLostBody{Cells: lost})
		case round == roundsMax:
			h.failf("the reconciliation does not finish: %v", h.s.Restore.Waiting)
		}
		v := h.survey(silent)
		if v.highest > h.s.Index {
			h.s.Index = v.highest + state.RestoreIndexGap
			continue
		}
		p := planCorrections(v, round >= expiry, time.Now())
		h.deliver(4)
		h.write()
		h.execute(p)
	}
	h.flying = nil
}

func (h *history) execute(p *correctionPlan) {
	if !h.apply(state.Reconcile, p.Corrections) {
		h.failf("the corrections were rejected")
	}
	h.save()
	delayed := h.flying
	h.flying = nil
	for _, c := range p.commands {
		h.sendMove(c.Cell, c.Order)
	}
	for _, cell := range slices.Sorted(maps.Keys(p.fences)) {
		h.sendOrder(cell, p.fences[cell][0])
	}
	for _, c := range p.aborts {
		h.sendAbort(c.cell, c.order.Number)
	}
	for _, c := range p.raises {
		if row := &h.cells[string(c.cell)].row; row.Open() && row.Assigned == 0 {
			row.Epoch = c.body.Epoch
		}
	}
	h.deliver(1)
	h.flying = delayed
}

// kept returns the writes in the copies that are served or retained.
func (h *history) kept() map[int]bool {
	all := map[int]bool{}
	for _, c := range h.cells {
		if c.row.Holding().Owns() || c.row.Retained() {
			maps.Copy(all, c.writes)
		}
	}
	return all
}

func (h *history) checkRecords() {
	r := h.s.Replication[h.id]
	if r.Standby.Waits() {
		h.failf("the standby is %s", r.Standby.Status)
	}
	for name, c := range h.cells {
		if f, _ := r.FormerIn(name); c.row.Retained() && !f.Retained && name != h.s.Workspaces[h.id].Cell && h.s.Deleted[h.id].ID == "" {
			h.failf("the copy that cell %s retains is not recorded", name)
		}
		if r.Version != 0 && max(c.row.Assigned, uint64(c.row.Standby.ID)) >= r.Version {
			h.failf("cell %s has stored version %d", name, c.row.Assigned)
		}
	}
}

// checkSettled verifies that only the recorded primary serves, with the writes and timeline that it must.
func (h *history) checkSettled(kept map[int]bool) {
	w, live := h.s.LiveWorkspace(h.id)
	r := h.s.Replication[h.id]
	for name, c := range h.cells {
		primary := live && name == w.Cell
		if c.row.Open() != primary || primary && (uint64(c.row.Epoch) != w.Epoch || c.row.Epoch < h.route.Epoch) {
			h.failf("cell %s is %s at epoch %d; the route is %+v", name, c.row.State, c.row.Epoch, h.route)
		}
		if c.row.IsStandby() && name != r.Standby.Cell || c.row.Restoring() {
			h.failf("cell %s has an unrecorded copy", name)
		}
		if primary && len(h.acked) > 0 && c.row.Timeline < slices.Max(h.acked) {
			h.failf("the timeline went back to %d", c.row.Timeline)
		}
	}
	if _, up := h.cells[r.Standby.Cell]; up && !r.Standby.Ready() {
		h.failf("the standby has not joined again")
	}
	now := h.kept()
	for n := range kept {
		if live && !now[n] && !h.waived[n] {
			h.failf("write %d was deleted", n)
		}
	}
}

// recover replaces the control plane, with or without the loss of cells, and returns what became of
// the workspace.
func (h *history) recover(snapshot *state.State) (outcome string) {
	var lost []string
	for _, i := range h.rand.Perm(len(h.names))[:max(0, h.rand.IntN(5)-2)] {
		lost = append(lost, h.names[i])
		delete(h.cells, h.names[i])
	}
	h.log("RESTORE; lost %v; route %+v", lost, h.route)
	now := state.New()
	if h.rand.IntN(3) == 0 { // the same control plane, which a token shows
		now = h.s
		now.Tokens["t"] = state.OperatorToken{ID: "t", Hash: "h"}
		snapshot.Tokens["t"] = now.Tokens["t"]
	}
	snapshot.PrepareRestore(now, "", 1)
	snapshot.Index = max(snapshot.Index, now.Index) + state.RestoreIndexGap
	h.s = snapshot
	h.save()
	kept := h.kept()
	h.reconcile(lost)
	h.checkRecords()
	w, known := h.s.Workspaces[h.id]
	outcome = "served"
	if _, up := h.cells[w.Cell]; !up && (known || len(lost) > 0) {
		seeded := slices.ContainsFunc(slices.Collect(maps.Values(h.cells)), func(c *historyCell) bool { return c.row.Holding().Seeded && c.row.Epoch >= h.route.Epoch })
		if outcome = "forced"; !h.force() {
			if seeded && h.route.Cell != regions.Nowhere && h.s.Deleted[h.id].ID == "" {
				h.failf("the seeded standby cannot be promoted")
			}
			return "lost"
		}
	}
	for range 25 {
		h.drive()
		h.deliver(1)
		h.write()
	}
	h.checkSettled(kept)
	return outcome
}

func TestReconcileHistories(t *testing.T) { //nolint:tparallel // the subtests share outcomes
	t.Parallel()
	seeds, outcomes := uint64(3000), map[string]int{}
	if testing.Short() {
		seeds = 300
	}
	for seed := range seeds {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			h := newHistory(t, seed)
			outcomes[h.recover(h.run())]++
		})
	}
	if t.Log(outcomes); outcomes["served"] == 0 || outcomes["forced"] == 0 {
		t.Errorf("the histories do not cover every outcome: %v", outcomes)
	}
}
