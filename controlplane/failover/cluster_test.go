package failover_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/controlplane/failover"
	"parley/controlplane/state"
	"parley/internal/checkpoint"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/migration"
)

type ack struct {
	workspace string
	change    int
}

// cluster runs the real state machine, failover driver and move driver against simulated cells a to d,
// each in its own region. It must be used in a synctest bubble.
type cluster struct {
	t   *testing.T
	cfg failover.Config
	ids []string // of the workspaces, which start in cell a

	driver     *failover.Driver // of the current leader
	stopLeader func()
	background sync.WaitGroup
	done       chan struct{}

	mu      sync.Mutex
	random  *rand.Rand
	state   *state.State
	changed chan struct{}
	cells   map[string]*cell
	old     bool               // a control node lacks the state.Concurrent entry types
	cut     map[[2]string]bool // pairs that cannot communicate; "leader" is the control plane
	faults  int                // percentage of requests that are lost, delayed or unanswered
	entries map[state.Type]int
	changes int
	acked   map[ack]topology.Epoch
	slowest time.Duration // longest wait for an acknowledgment
	history []string
}

func newCluster(t *testing.T, seed uint64, workspaces int, cfg failover.Config) *cluster {
	t.Helper()
	k := &cluster{
		t: t, cfg: cfg, done: make(chan struct{}), random: rand.New(rand.NewPCG(seed, 1)), state: state.New(), changed: make(chan struct{}),
		cells: map[string]*cell{}, cut: map[[2]string]bool{}, entries: map[state.Type]int{}, acked: map[ack]topology.Epoch{},
	}
	for _, id := range cellIDs() {
		k.must(state.CreateRegion, state.Region{ID: "r" + id, Etcd: []string{"etcd:1"}})
		k.must(state.CreateCell, state.Cell{ID: id, Region: "r" + id})
		k.cells[id] = &cell{id: id, copies: map[string]*replica{}, failing: map[string]time.Time{}}
	}
	for i := range workspaces {
		id := fmt.Sprintf("W%026d", i)
		k.must(state.CreateWorkspace, state.Workspace{ID: id, Slug: fmt.Sprint("w", i), Name: "W", HomeRegion: "ra", Cell: "a"})
		k.must(state.Activate, state.ActivateBody{ID: id, Epoch: 1})
		k.cells["a"].replica(id).store(directory.Workspace{ID: topology.WorkspaceID(id), State: directory.StateOpen, Epoch: 1, Generation: 1})
		k.ids = append(k.ids, id)
	}
	k.background.Go(k.runCells)
	k.elect()
	t.Cleanup(func() {
		k.stopLeader()
		close(k.done)
		k.background.Wait()
	})
	return k
}

func cellIDs() []string { return []string{"a", "b", "c", "d"} }

func (k *cluster) runCells() {
	for {
		select {
		case <-k.done:
			return
		case <-time.After(100 * time.Millisecond):
		}
		k.with(func() {
			for _, c := range k.cells {
				k.work(c)
			}
		})
	}
}

// elect replaces the leader with one that knows only the Raft state.
func (k *cluster) elect() {
	if k.stopLeader != nil {
		k.stopLeader()
	}
	ctx, cancel := context.WithCancel(context.Background())
	log := slog.New(slog.DiscardHandler)
	var tasks sync.WaitGroup
	d := failover.NewDriver(k, k.cfg, log)
	k.driver = d
	tasks.Go(func() { d.Run(ctx) })
	tasks.Go(func() { migration.NewDriver(k, log).Run(ctx) })
	k.stopLeader = func() {
		cancel()
		tasks.Wait()
	}
}

func (k *cluster) with(do func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	do()
}

func (k *cluster) note(format string, args ...any) {
	k.history = append(k.history, time.Now().Format("04:05.000 ")+fmt.Sprintf(format, args...))
}

func (k *cluster) linked(a, b string) bool {
	down := func(id string) bool { return id != "leader" && k.cells[id].down }
	return !down(a) && !down(b) && !k.cut[[2]string{a, b}] && !k.cut[[2]string{b, a}]
}

// apply appends an entry. The caller must hold k.mu.
func (k *cluster) apply(t state.Type, body any) error {
	e, err := state.NewEntry(t, time.Now(), body)
	if err != nil {
		return err
	}
	if err := k.state.Apply(k.state.Index+1, e); err != nil {
		return err
	}
	k.entries[t]++
	k.note("%d: %s %.200s", k.state.Index, t, e.Body)
	close(k.changed)
	k.changed = make(chan struct{})
	return nil
}

func (k *cluster) must(t state.Type, body any) {
	k.t.Helper()
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.apply(t, body); err != nil {
		k.t.Fatalf("%s: %v", t, err)
	}
}

// send delivers a request to a cell or, if to is empty, to the Raft log. A faulty one is lost, delayed
// until after its sender has given up, or left without a response.
func (k *cluster) send(ctx context.Context, to string, do func() error) (err error) {
	var fault, delay int
	k.with(func() {
		if delay = k.random.IntN(8000); k.random.IntN(100) < k.faults {
			fault = 1 + k.random.IntN(3)
		}
	})
	deliver := func() (err error) {
		k.with(func() {
			if err = problem.New(problem.Unavailable, "unreachable"); to == "" || k.linked("leader", to) {
				err = do()
			}
		})
		return err
	}
	if err := sleep.For(ctx, 5*time.Millisecond); err != nil {
		return err
	}
	switch fault {
	case 0:
		return deliver()
	case 1:
		_ = deliver()
	case 2:
		k.background.Go(func() {
			select {
			case <-time.After(time.Duration(delay) * time.Millisecond):
				_ = deliver()
			case <-k.done:
			}
		})
	}
	return problem.New(problem.Unavailable, "no response")
}

func (k *cluster) Read(do func(s *state.State)) (changed <-chan struct{}) {
	k.with(func() {
		do(k.state)
		changed = k.changed
	})
	return changed
}

func (k *cluster) Propose(ctx context.Context, t state.Type, body any) error {
	return k.send(ctx, "", func() error {
		if k.old && t.IsConcurrent() {
			return problem.New(problem.Precond, "node n2 runs an older build")
		}
		return k.apply(t, body)
	})
}

func (k *cluster) Assign(ctx context.Context, id string, orders []cellapi.AssignmentOrder) ([]cellapi.AssignmentState, error) {
	c, hung := k.cells[id], false
	k.with(func() { c.batches, hung = c.batches+1, c.hung })
	if hung {
		<-ctx.Done()
	}
	out := make([]cellapi.AssignmentState, len(orders))
	if err := k.send(ctx, id, func() error {
		for i, o := range orders {
			out[i] = k.assign(c, o)
		}
		return nil
	}); err != nil {
		return nil, err
	}
	return out, nil
}

func (k *cluster) Report(ctx context.Context, id string) (cellapi.ReplicationReport, error) {
	var out cellapi.ReplicationReport
	var latency time.Duration
	k.with(func() {
		if latency = k.cells[id].pollLatency; k.cells[id].silent {
			latency = time.Hour
		}
	})
	if latency > 0 && sleep.For(ctx, latency) != nil {
		return out, ctx.Err()
	}
	if err := k.send(ctx, id, func() error {
		out = k.cells[id].report()
		return nil
	}); err != nil {
		return cellapi.ReplicationReport{}, err
	}
	return out, nil
}

func (k *cluster) Quarantine(id string) (fault string) {
	k.with(func() { fault = k.cells[id].fault })
	return fault
}

func (k *cluster) Choose(workspaces, avoid []string) map[string]string {
	out := map[string]string{}
	k.with(func() {
		for _, id := range workspaces {
			for _, c := range slices.Backward(cellIDs()) {
				if !slices.Contains(avoid, c) && !k.state.CellEvacuated(c) && k.state.CheckStandbyCell(k.state.Workspaces[id], c) == nil {
					out[id] = c
				}
			}
		}
	})
	return out
}

func (k *cluster) Move(number uint64) (m migration.Move, known bool, changed <-chan struct{}) {
	changed = k.Read(func(s *state.State) { m, known = s.Moves[number] })
	return m, known, changed
}

func (k *cluster) Moves(do func(all map[uint64]migration.Move)) <-chan struct{} {
	return k.Read(func(s *state.State) { do(s.Moves) })
}

func (k *cluster) Record(ctx context.Context, a migration.Advance) error {
	return k.Propose(ctx, state.AdvanceMove, a)
}

func (k *cluster) Order(ctx context.Context, m migration.Move, id string, o cellapi.MoveOrder) (cellapi.MoveState, error) {
	var out cellapi.MoveState
	if err := k.send(ctx, id, func() error {
		out = k.move(k.cells[id], m, o)
		return nil
	}); err != nil {
		return cellapi.MoveState{}, err
	}
	return out, nil
}

func (k *cluster) Assignment(id string) (a cellapi.Assignment) {
	k.with(func() { a, _ = k.state.Assignment(id) })
	return a
}

func (k *cluster) CheckSupport(ctx context.Context, id string) error {
	return k.send(ctx, id, func() error {
		if k.cells[id].old {
			return problem.New(problem.Unsupported, "upgrade it first")
		}
		return nil
	})
}

// protect gives all workspaces a policy, and waits until their standbys are ready.
func (k *cluster) protect(p state.StandbyPolicy) {
	k.t.Helper()
	var b state.SetStandbyBody
	for _, id := range k.ids {
		b.Changes = append(b.Changes, state.StandbyChange{ID: id, Policy: p})
	}
	k.must(state.SetStandby, b)
	k.await("the standbys to be ready", time.Minute, k.settled)
}

func named(cell string) state.StandbyPolicy {
	return state.StandbyPolicy{Mode: state.StandbyNamed, Cell: cell}
}

func (k *cluster) pause(d time.Duration) { _ = sleep.For(k.t.Context(), d) }

// poll waits until ok, which it calls with k.mu held, and returns how long that took.
func (k *cluster) poll(limit time.Duration, ok func() bool) (took time.Duration, reached bool) {
	for began := time.Now(); ; k.pause(10*time.Millisecond + took/100) {
		k.with(func() { reached = ok() })
		if took = time.Since(began); reached || took > limit {
			return took, reached
		}
	}
}

func (k *cluster) await(what string, limit time.Duration, ok func() bool) time.Duration {
	k.t.Helper()
	took, reached := k.poll(limit, ok)
	if !reached {
		k.t.Fatalf("waited %s for %s\n%s", limit, what, k.describe())
	}
	return took
}

func (k *cluster) describe() (text string) {
	k.with(func() {
		id := k.ids[0]
		lines := slices.Clone(k.history[max(0, len(k.history)-60):])
		lines = append(lines, fmt.Sprintf("%+v\n%+v", k.state.Workspaces[id], k.state.Replication[id]))
		for _, c := range cellIDs() {
			lines = append(lines, fmt.Sprintf("%s: %+v", c, k.cells[c].replica(id).row))
		}
		text = strings.ReplaceAll(strings.Join(lines, "\n"), id, "W")
	})
	return text
}

// settled reports whether the leader has nothing left to do.
func (k *cluster) settled() bool {
	for _, r := range k.state.Replication {
		if !failover.Settled(r) {
			return false
		}
	}
	for _, m := range k.state.Moves {
		if m.Active() && (m.Phase != migration.Moved || m.Drop) {
			return false
		}
	}
	return true
}

// servedBy returns a condition that holds once a cell is the open primary of all workspaces.
func (k *cluster) servedBy(id string) func() bool {
	return func() bool {
		return !slices.ContainsFunc(k.ids, func(ws string) bool {
			return k.state.Workspaces[ws].Cell != id || !k.cells[id].replica(ws).row.Open()
		})
	}
}

// check verifies a settled workspace: one cell serves it, the primary and the standby have every change
// acknowledged from epoch since on, and no other cell has data that the state does not list.
func (k *cluster) check(id string, since topology.Epoch) error {
	w, rep := k.state.Workspaces[id], k.state.Replication[id]
	listed := map[string]bool{w.Cell: true, rep.Standby.Cell: true}
	for _, m := range k.state.Moves {
		listed[m.From] = listed[m.From] || m.Workspace == id && m.Active()
	}
	for name, c := range k.cells {
		r := c.replica(id)
		f, _ := rep.FormerIn(name)
		switch {
		case (r.row.State == directory.StateOpen) != (name == w.Cell) || serves(r.row) && name != w.Cell:
			return fmt.Errorf("cell %s is %s, but the primary is %s", name, r.row.State, w.Cell)
		case f.Retained != r.row.Retained():
			return fmt.Errorf("cell %s has role %s, but its record is %+v", name, r.row.Role, f)
		case r.row.Generation != 0 && !listed[name] && !f.Retained:
			return fmt.Errorf("cell %s has an orphaned copy", name)
		case name != w.Cell && name != rep.Standby.Cell:
			continue
		}
		for a, epoch := range k.acked {
			if a.workspace == id && epoch >= since && !r.log[a.change] && r.dir[a.change] == 0 {
				return fmt.Errorf("cell %s lacks change %d, which was acknowledged at epoch %d", name, a.change, epoch)
			}
		}
	}
	return k.checkSlots()
}

// checkSlots compares the cells' slots with those of a state that is rebuilt from a snapshot.
func (k *cluster) checkSlots() error {
	var b bytes.Buffer
	if err := k.state.Write(&b); err != nil {
		return err
	}
	rebuilt, err := state.Read(&b)
	if err != nil {
		return err
	}
	for id := range k.cells {
		got, _ := k.state.PlacedIn(id)
		if want, _ := rebuilt.PlacedIn(id); got != want {
			return fmt.Errorf("cell %s has %d slots in use, want %d", id, got, want)
		}
	}
	return nil
}

// verify waits until the cluster has settled, and checks the first workspace.
func (k *cluster) verify() {
	k.t.Helper()
	k.await("the cluster to settle", 10*time.Minute, k.settled)
	var err error
	if k.with(func() { err = k.check(k.ids[0], 0) }); err != nil {
		k.t.Fatalf("%v\n%s", err, k.describe())
	}
}

// Rollbacks implements failover.World. The stores of these cells are never rolled back.
func (*cluster) Rollbacks() map[string]checkpoint.Rollback { return nil }

// Inventory implements failover.World.
func (*cluster) Inventory(context.Context, string) ([]cellapi.Holding, error) { return nil, nil }

// RepeatRevocations implements failover.World.
func (*cluster) RepeatRevocations(context.Context, string) error { return nil }
