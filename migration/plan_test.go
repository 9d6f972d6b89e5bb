package migration_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/migration"
)

// TestPlan moves a workspace back and forth between two simulated cells, using the real planner,
// move record and directory rows. Commands are delayed, duplicated or dropped, responses are lost,
// leaders fail over, operators cancel moves, and users post to every cell that accepts writes.
// Afterwards exactly one cell must serve the workspace and hold every acked message once and in
// order. Set MOVES=1000000 to run more schedules.
func TestPlan(t *testing.T) {
	t.Parallel()
	n := 10_000
	if s := os.Getenv("MOVES"); s != "" {
		var err error
		if n, err = strconv.Atoi(s); err != nil {
			t.Fatal(err)
		}
	}
	moved, stayed := 0, 0
	for seed := range n {
		w := newTown(uint64(seed), nil)
		if err := w.live(); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, w.story)
		}
		moved += w.outcomes[migration.Committed]
		stayed += w.outcomes[migration.Aborted]
	}
	if moved < n || stayed < n/4 { // the schedules inject too many or too few faults
		t.Errorf("in %d schedules, %d moves were committed and %d aborted", n, moved, stayed)
	}
}

// TestPlan_Guards disables each guard in a cell's handling of move commands in turn. For each one,
// some schedule must lose a message or leave the workspace without a serving cell.
func TestPlan_Guards(t *testing.T) {
	t.Parallel()
	type rows = func(o directory.Order, w directory.Workspace) directory.Workspace
	// as bypasses a guard by applying the command to a modified copy of the row.
	as := func(step directory.Step, show func(o directory.Order, w *directory.Workspace) bool) rows {
		return func(o directory.Order, w directory.Workspace) directory.Workspace {
			shown := w
			if o.Step == step && show(o, &shown) {
				if next := o.After(shown); next != shown {
					return next
				}
			}
			return o.After(w)
		}
	}
	for name, after := range map[string]rows{
		"late copy counts": as(directory.StepCopy, func(o directory.Order, w *directory.Workspace) bool {
			w.Move = min(w.Move, o.Move-1)
			return w.State != directory.StateCopy
		}),
		"late closing counts": as(directory.StepClosing, func(o directory.Order, w *directory.Workspace) bool {
			w.Move = o.Move - 1
			return w.State == directory.StateOpen
		}),
		"late fence counts": as(directory.StepFence, func(o directory.Order, w *directory.Workspace) bool {
			open := w.State == directory.StateOpen
			w.State, w.Move = directory.StateClosing, o.Move
			return open
		}),
		"late reopen counts": as(directory.StepReopen, func(o directory.Order, w *directory.Workspace) bool {
			moved := w.State == directory.StateFenced && w.Move > o.Move
			w.Move = o.Move
			return moved
		}),
		"late open counts": as(directory.StepOpen, func(o directory.Order, w *directory.Workspace) bool {
			copied := w.State == directory.StateCopy && w.Move != o.Move
			w.Move = o.Move
			return copied
		}),
		"reopen before fence not noted": func(o directory.Order, w directory.Workspace) directory.Workspace {
			if next := o.After(w); o.Step != directory.StepReopen || w.State != directory.StateOpen {
				return next
			}
			return w
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(300_000) {
				if newTown(seed, after).live() != nil {
					return
				}
			}
			t.Error("no schedule fails without this guard")
		})
	}
}

// town simulates two cells, the control plane's move record, and the users of one workspace.
type town struct {
	*rand.Rand

	after    func(directory.Order, directory.Workspace) directory.Workspace
	cells    map[string]*home
	now      time.Time
	index    uint64 // Raft log index
	cell     string // the workspace's cell according to the control plane
	epoch    uint64
	move     migration.Move
	known    migration.Known
	late     []letter // delayed commands
	acked    []int
	outcomes map[migration.Phase]int
	story    string
}

type letter struct {
	cell string
	order
}

type order = cellapi.MoveOrder

// home is a simulated cell: its directory row, its message log for the row's generation, and its
// copy progress.
type home struct {
	row   directory.Workspace
	log   []int
	level cellapi.CopyLevel
}

func newTown(seed uint64, after func(directory.Order, directory.Workspace) directory.Workspace) *town {
	if after == nil {
		after = directory.Order.After
	}
	return &town{
		Rand: rand.New(rand.NewPCG(seed, 1)), after: after, now: time.UnixMicro(1e15), index: 10, cell: "a", epoch: 1,
		cells: map[string]*home{
			"a": {row: directory.Workspace{ID: "W", Epoch: 1, Generation: 1, State: directory.StateOpen}},
			"b": {row: directory.Workspace{ID: "W", State: directory.StateMoved}},
		},
		move: migration.Move{Phase: migration.Finished}, outcomes: map[migration.Phase]int{},
	}
}

func (t *town) tell(format string, args ...any) { t.story += fmt.Sprintf(format+"\n", args...) }

// live runs a random schedule, completes the pending work without faults, and checks the
// invariants.
func (t *town) live() error {
	for range 60 + t.IntN(60) {
		t.happen()
	}
	t.late = nil
	for range 20 {
		if t.move.Phase != migration.Copying || !t.move.Paused {
			break
		}
		t.now = t.now.Add(time.Minute)
		t.control(0)
	}
	from := t.cells[t.move.From]
	if t.move.Phase == migration.Copying && t.move.Paused && from.row.Move == topology.Move(t.move.Number) && from.row.State != directory.StateOpen {
		return fmt.Errorf("cell %s is %s for as long as the move is paused", t.move.From, from.row.State)
	}
	t.move.Paused, t.move.AheadUntil = false, 0
	for i := 0; t.move.Active() && t.move.Phase != migration.Moved; i++ {
		if i > 1000 {
			return fmt.Errorf("the move is %s for ever", t.move.Phase)
		}
		t.control(0)
		t.post()
	}
	return t.check()
}

func (t *town) happen() {
	t.now = t.now.Add(time.Duration(t.IntN(800)) * time.Millisecond)
	switch n := t.IntN(100); {
	case n < 30:
		t.post()
	case n < 75:
		t.control(30)
	case n < 88 && len(t.late) > 0:
		i := t.IntN(len(t.late))
		l := t.late[i]
		if t.IntN(3) > 0 { // otherwise the command can be delivered again
			t.late = slices.Delete(t.late, i, i+1)
		}
		t.deliver(l)
	case n < 91:
		t.tell("another node leads")
		t.known = migration.Known{}
	case n < 93 && t.move.Undecided():
		t.record(migration.Aborted)
	case n < 96 && t.move.Phase == migration.Copying:
		t.move.Paused = !t.move.Paused
		t.tell("paused: %v", t.move.Paused)
	case n < 98 && t.move.Phase == migration.Copying:
		t.move.AheadUntil = int64(t.IntN(2)) * t.now.Add(time.Duration(t.IntN(60))*time.Second).UnixMicro()
		t.tell("copies ahead until %d", t.move.AheadUntil)
	case t.move.Over():
		t.begin()
	}
}

// begin simulates the control plane's beginMove.
func (t *town) begin() {
	to := map[string]string{"a": "b", "b": "a"}[t.cell]
	t.index++
	t.move = migration.Move{Number: t.index, Workspace: "W", From: t.cell, To: to, Epoch: t.epoch, Phase: migration.Copying, Begun: t.now.UnixMicro()}
	t.known = migration.Known{}
	t.tell("move %d from %s to %s", t.index, t.cell, to)
}

// post sends a message to every cell that accepts writes.
func (t *town) post() {
	for _, name := range []string{"a", "b"} {
		if c := t.cells[name]; c.row.Open() {
			n := len(t.acked) + 1
			c.log, t.acked = append(slices.Clip(c.log), n), append(t.acked, n)
			t.tell("%d acked by %s", n, name)
		}
	}
}

// control runs the actions that are due. faults is the percentage of commands that get an injected
// fault.
func (t *town) control(faults int) {
	do, again := migration.Plan(t.move, t.known, t.now)
	if len(do) == 0 && !again.IsZero() && again.Sub(t.now) < time.Minute {
		t.now = again
	}
	for _, a := range do {
		if a.Phase != "" {
			t.record(a.Phase)
			return
		}
		l := letter{a.Cell, a.Order}
		n := t.IntN(100)
		if n < faults && l.cell == t.move.From {
			t.known.Heard = time.Time{}
		}
		switch {
		case n < faults/3: // lost
		case n < 2*faults/3:
			t.late = append(t.late, l)
		case n < faults:
			t.deliver(l) // the response is lost
		default:
			t.learn(l, t.deliver(l))
		}
	}
}

func (t *town) record(p migration.Phase) {
	t.index++
	m, err := t.move.After(migration.Advance{To: p}, t.now.UnixMicro())
	if err != nil {
		return
	}
	t.tell("move %d is %s", m.Number, p)
	t.move = m
	t.outcomes[p]++
	if p == migration.Committed {
		t.cell, t.epoch = m.To, m.Epoch+1
	}
}

// deliver applies a command in its cell and returns the response.
func (t *town) deliver(l letter) cellapi.MoveState {
	c := t.cells[l.cell]
	was := c.row
	c.row = t.after(directory.Order{
		Workspace: "W", Move: l.Move, Step: directory.Step(l.Step), Epoch: l.Epoch, Owner: l.Owner,
	}, was)
	if c.row.Generation != was.Generation {
		c.log, c.level = nil, 0
	}
	t.tell("%s %d at %s: %s %d", l.Step, l.Move, l.cell, c.row.State, c.row.Move)
	out := cellapi.MoveState{State: string(c.row.State), Move: c.row.Move, Epoch: c.row.Epoch, Generation: c.row.Generation, Owner: c.row.Owner}
	if l.Step == "copy" && c.row.State == directory.StateCopy && c.row.Move == l.Move {
		if l.Rate != cellapi.RateNone {
			t.copy(l.cell, c)
		}
		out.Copy = &cellapi.CopyProgress{Level: c.level, Rate: l.Rate}
	}
	return out
}

// copy simulates one copy pass.
func (t *town) copy(name string, c *home) {
	from := t.cells[map[string]string{"a": "b", "b": "a"}[name]]
	if from.row.Reader != topology.CellID(name) || from.row.Reading != c.row.Move || c.level == cellapi.CopyWhole {
		return
	}
	c.log, c.level = from.log, max(c.level, cellapi.CopyOnce)
	if from.row.Move == c.row.Move {
		switch from.row.State { //nolint:exhaustive // other states do not affect the copy level
		case directory.StateClosing:
			c.level = max(c.level, cellapi.CopyClosed)
		case directory.StateFenced:
			c.level = cellapi.CopyWhole
		}
	}
}

// learn processes a cell's response as the Driver does.
func (t *town) learn(l letter, s cellapi.MoveState) {
	if uint64(l.Move) != t.move.Number {
		return
	}
	if l.cell == t.move.To {
		t.known.New = s
		if s.Copy != nil {
			t.known.Copy = *s.Copy
			if t.move.Ahead() {
				t.known.Kept = t.now
			}
		}
		t.known.New.Copy = nil
		return
	}
	t.known.Old = s
	if l.Step == "lend" {
		t.known.Heard = t.now
		if t.known.Lent.IsZero() {
			t.known.Lent = t.now
		}
	}
	if s.State == "closing" && s.Move == l.Move && t.known.Closed.IsZero() {
		t.known.Closed = t.now
	}
}

func (t *town) check() error {
	for name, c := range t.cells {
		if c.row.Open() != (name == t.cell) {
			return fmt.Errorf("cell %s is %s, and the workspace is in %s", name, c.row.State, t.cell)
		}
	}
	if got := t.cells[t.cell].log; !slices.Equal(got, t.acked) {
		return fmt.Errorf("cell %s has %v, and acked was %v", t.cell, got, t.acked)
	}
	return nil
}
