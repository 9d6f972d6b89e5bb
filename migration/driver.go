package migration

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// World is what a Driver works on.
type World interface {
	// Move is a move as it is recorded, and a channel that is closed when any record changes.
	Move(number uint64) (m Move, known bool, changed <-chan struct{})
	// Moves shows all records, and gives the same channel.
	Moves(do func(all map[uint64]Move)) (changed <-chan struct{})
	// Record puts an entry into the log. Conflict says that another one came first.
	Record(ctx context.Context, a Advance) error
	// Order gives a cell an order, and brings its answer.
	Order(ctx context.Context, m Move, cell string, o cellapi.MoveOrder) (cellapi.MoveState, error)
}

// Driver carries moves out, for as long as its node leads.
type Driver struct {
	world World
	log   *slog.Logger

	mu    sync.Mutex
	known map[uint64]Known
}

// NewDriver makes a Driver.
func NewDriver(w World, log *slog.Logger) *Driver {
	return &Driver{world: w, log: log, known: map[uint64]Known{}}
}

// Known is what the cells have said of a move.
func (d *Driver) Known(number uint64) Known {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.known[number]
}

func (d *Driver) updateKnown(number uint64, do func(k *Known)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	k := d.known[number]
	do(&k)
	d.known[number] = k
}

// Pauses between two tries of what failed, or changed nothing.
const (
	minBackoff = 5 * time.Millisecond
	maxBackoff = 2 * time.Second
)

// Rest is a move that needs nobody until a time, unless its record changes.
type Rest struct {
	Move  Move
	Until time.Time
}

// minIdleTime is how long a rest is at least: who drives a move waits for less.
const minIdleTime = 2 * pausedPollInterval

// Drive carries out one move until nothing is left to do for long, or ever, or ctx ends.
func (d *Driver) Drive(ctx context.Context, number uint64) Rest {
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.known[number].Same.Differs == "" { // else operators see it until it is compared again
			delete(d.known, number)
		}
	}()
	d.updateKnown(number, func(k *Known) { *k = Known{} })
	backoff := minBackoff
	for ctx.Err() == nil {
		m, known, changed := d.world.Move(number)
		if !known || !m.Active() {
			return Rest{}
		}
		before := d.Known(number)
		do, again := Plan(m, before, time.Now())
		if len(do) == 0 {
			if time.Until(again) >= minIdleTime {
				return Rest{m, again}
			}
			wait(ctx, changed, time.Until(again))
			continue
		}
		var work sync.WaitGroup
		for _, a := range do {
			work.Go(func() { d.execute(ctx, m, a) })
		}
		work.Wait()
		if now, _, _ := d.world.Move(number); now.Phase != m.Phase || d.Known(number) != before {
			backoff = minBackoff
			continue
		}
		wait(ctx, changed, backoff)
		backoff = min(2*backoff, maxBackoff)
	}
	return Rest{}
}

func wait(ctx context.Context, changed <-chan struct{}, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-changed:
	case <-ctx.Done():
	}
}

func (d *Driver) execute(ctx context.Context, m Move, a Action) {
	log := d.log.With("move", m.Number, "workspace", m.Workspace)
	if a.Phase != "" {
		k := d.Known(m.Number)
		err := d.world.Record(ctx, Advance{
			Workspace: m.Workspace, Number: m.Number, To: a.Phase, Why: a.Why, Changes: k.Copy.Changes, Bytes: k.Copy.Bytes, Same: k.Same.Messages,
		})
		if err != nil {
			log.Warn("a move's next phase is not recorded; trying again", "phase", string(a.Phase), "err", err)
			return
		}
		log.Info("a move is in its next phase", "phase", string(a.Phase), "from", m.From, "to", m.To, "why", a.Why)
		return
	}
	state, err := d.world.Order(ctx, m, a.Cell, a.Order)
	if err != nil {
		if ctx.Err() == nil {
			log.Info("a cell has not done yet as it was told about a move; trying again", "cell", a.Cell, "step", a.Order.Step, "err", err)
		}
		if a.Cell == m.From {
			d.updateKnown(m.Number, func(k *Known) { k.Heard = time.Time{} })
		}
		if isPermanent(err) {
			d.updateKnown(m.Number, func(k *Known) { k.Never = "cell " + a.Cell + ": " + problem.Show(err) })
		}
		return
	}
	d.updateKnown(m.Number, func(k *Known) { k.recordResponse(m, a, state, time.Now()) })
}

// recordResponse notes what a cell answered.
func (k *Known) recordResponse(m Move, a Action, state cellapi.MoveState, now time.Time) {
	if a.Cell == m.To {
		k.New = state
		if state.Copy != nil {
			k.Copy = *state.Copy
			if m.Ahead() {
				k.Kept = now
			}
		}
		if state.Compared != nil {
			k.Same = *state.Compared
		}
		k.New.Copy, k.New.Compared = nil, nil // they would make two answers differ
		return
	}
	k.Old = state
	if a.Order.Step == "lend" && state.State != "" {
		k.Heard = now
		if k.Lent.IsZero() {
			k.Lent = now
		}
	}
	if k.Closed.IsZero() && state.Move == topology.Move(m.Number) && state.State == "closing" { // perhaps by an earlier leader
		k.Closed = now
	}
}

// isPermanent reports whether a cell will never do as it was told.
func isPermanent(err error) bool {
	switch problem.KindOf(err) {
	case problem.Invalid, problem.NotFound, problem.Method, problem.Unsupported, problem.Denied:
		return true
	default:
		return false
	}
}
