//go:build failpoints

package sim_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"parley/controlplane/failover"
	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
	"parley/migration"
)

var (
	_ failover.World  = (*leader)(nil)
	_ migration.World = (*leader)(nil)
)

// Read implements failover.World.
func (c *controller) Read(do func(*state.State)) (changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do(c.state)
	return c.grown
}

// Assignment implements migration.World.
func (c *controller) Assignment(workspace string) (a cellapi.Assignment) {
	c.Read(func(s *state.State) { a, _ = s.Assignment(workspace) })
	return a
}

// Quarantine implements failover.World.
func (c *controller) Quarantine(cell string) string {
	if _, ok := c.Rollbacks()[cell]; ok {
		return "its stores were rolled back"
	}
	return ""
}

// Choose implements failover.World. It picks the first eligible cell.
func (c *controller) Choose(workspaces, avoid []string) map[string]string {
	chosen := map[string]string{}
	c.Read(func(s *state.State) {
		for _, id := range workspaces {
			for _, candidate := range c.w.cells {
				name := string(candidate.id)
				if !slices.Contains(avoid, name) && name != s.Replication[id].Standby.Cell && s.CheckStandbyCell(s.Workspaces[id], name) == nil {
					chosen[id] = name
					break
				}
			}
		}
	})
	return chosen
}

// assignFault replaces the delivery of assignments to a cell. It may call deliver any number of times.
type assignFault func(cell string, deliver func() ([]cellapi.AssignmentState, error)) ([]cellapi.AssignmentState, error)

// Assign implements failover.World and migration.World.
func (l *leader) Assign(ctx context.Context, cell string, orders []cellapi.AssignmentOrder) ([]cellapi.AssignmentState, error) {
	l.mu.Lock()
	for _, o := range orders {
		if !slices.ContainsFunc(l.sent[cell], func(old cellapi.AssignmentOrder) bool { return old.Version == o.Version }) {
			l.sent[cell] = append(l.sent[cell], o)
		}
	}
	l.mu.Unlock()
	deliver := func() ([]cellapi.AssignmentState, error) { return l.MoveOrders.Assign(ctx, cell, orders) }
	if f := l.assignFault.Load(); f != nil {
		return (*f)(cell, deliver)
	}
	return deliver()
}

// alterAssignments applies a fault to all deliveries until undo is called.
func (c *controller) alterAssignments(f assignFault) (undo func()) {
	c.assignFault.Store(&f)
	return func() { c.assignFault.Store(nil) }
}

// replay delivers a late duplicate of an order that a leader has sent to a cell. pick chooses among
// n orders, of which the oldest has index 0.
func (c *controller) replay(to *cell, pick func(n int) int) {
	c.mu.Lock()
	sent, cells := slices.Clone(c.sent[string(to.id)]), c.orders
	c.mu.Unlock()
	if len(sent) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_, _ = cells.Assign(ctx, string(to.id), []cellapi.AssignmentOrder{sent[pick(len(sent))]}) // a replayed assignment has no caller that needs the response
}

// placement is the control plane's record of where the workspace is.
type placement struct {
	state.Replication
	primary, standby *cell // standby is nil if there is none
	spare            *cell // a cell that is neither
	moving           bool
}

func (c *controller) placement() (p placement, changed <-chan struct{}) {
	id := string(acme.Workspace)
	changed = c.Read(func(s *state.State) {
		p.Replication = s.Replication[id]
		m, moved := s.MoveOf(id)
		p.moving = moved && !m.Over()
		for _, one := range c.w.cells {
			switch string(one.id) {
			case s.Workspaces[id].Cell:
				p.primary = one
			case p.Standby.Cell:
				p.standby = one
			default:
				p.spare = one
			}
		}
	})
	return p, changed
}

// protected reports whether the standby is ready, and both cells have stored the assignment.
func (p placement) protected() bool {
	return !p.moving && p.Newest().Ready() && p.Applied == p.Version && p.Standby.Applied == p.Version
}

// settled reports whether the workspace is protected and no former copy remains.
func (p placement) settled() bool { return p.protected() && len(p.Former) == 0 }

// awaitPlacement waits until the placement satisfies the predicate, and returns an error at the timeout.
func (c *controller) awaitPlacement(timeout time.Duration, is func(placement) bool) (placement, error) {
	late := time.NewTimer(timeout)
	defer late.Stop()
	for {
		p, changed := c.placement()
		if is(p) {
			return p, nil
		}
		select {
		case <-changed:
		case <-late.C:
			return p, fmt.Errorf("after %s the primary is %s, moving is %v and the replication record is %+v", timeout, p.primary.id, p.moving, p.Replication)
		}
	}
}

// setStandby attaches a standby in a cell, replacing any other. The leader chooses the later ones.
func (c *controller) setStandby(in *cell) error { return c.placeStandby(state.SetStandby, in) }

// changeStandby is like setStandby, but keeps a ready standby until the new one is ready.
func (c *controller) changeStandby(in *cell) error { return c.placeStandby(state.ChangeStandby, in) }

func (c *controller) placeStandby(t state.Type, in *cell) error {
	return c.apply(0, t, state.SetStandbyBody{Changes: []state.StandbyChange{
		{ID: string(acme.Workspace), Policy: state.StandbyPolicy{Mode: state.StandbyAuto}, Cell: string(in.id)},
	}})
}

// moveTo begins a move, which is a swap if the cell holds the standby.
func (c *controller) moveTo(to *cell) error {
	return c.apply(0, state.BeginMove, state.MoveBody{ID: string(acme.Workspace), To: string(to.id), Actor: "operator"})
}

// reseedDuringPrecopy begins a precopy, attaches a new standby in the old one's cell, and allows the cutover at a random point of
// its seeding or join.
func (c *controller) reseedDuringPrecopy(to *cell, r *rand.Rand) error {
	id, pace := string(acme.Workspace), migration.Pace{AheadUntil: time.Now().Add(time.Hour).UnixMicro()}
	if err := c.apply(0, state.AheadMove, state.MoveBody{ID: id, To: string(to.id), Actor: "operator", Pace: pace}); err != nil {
		return err
	}
	time.Sleep(while(r, 0, 2*time.Second))
	// Injected faults can make either entry lose a race, which leaves an ordinary move or none.
	p, _ := c.placement()
	step := state.Step{ID: id, Version: p.Version, Cell: p.Standby.Cell}
	_ = c.apply(0, state.Concurrent(state.AttachStandby), state.StepsBody{Steps: []state.Step{step}})
	time.Sleep(while(r, 0, 6*time.Second))
	var m migration.Move
	c.Read(func(s *state.State) { m, _ = s.MoveOf(id) })
	_ = c.apply(0, state.TuneMove, migration.Tune{Number: m.Number, AheadUntil: new(int64)})
	return nil
}

// failOver promotes a ready standby on behalf of an operator.
func (c *controller) failOver(from, to *cell) error {
	return c.apply(0, state.Failover, state.FailoverBody{From: string(from.id), To: string(to.id)})
}
