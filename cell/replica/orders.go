package replica

import (
	"context"
	"sync"
	"time"

	"parley/cell/directory"
	"parley/cell/router"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// awaitTimeout bounds how long an order waits for a copy to be as far as it names.
const awaitTimeout = 2 * time.Second

// Orders carries out what the control plane says about moves. A copy is filled by the process
// that was told to: who tells another one makes that do it instead.
type Orders struct {
	target Target
	bus    router.Bus

	mu      sync.Mutex
	ctx     context.Context //nolint:containedctx // Run's: a copy goes on after the order that began it; nil outside of Run
	work    sync.WaitGroup
	copiers map[topology.WorkspaceID]runningCopier

	comparisons map[topology.WorkspaceID]*comparison
}

type runningCopier struct {
	*copier
	stop context.CancelFunc
}

// NewOrders makes an Orders.
func NewOrders(to Target, bus router.Bus) *Orders {
	return &Orders{target: to, bus: bus, copiers: map[topology.WorkspaceID]runningCopier{}, comparisons: map[topology.WorkspaceID]*comparison{}}
}

// Run lets copies be filled until ctx ends.
func (o *Orders) Run(ctx context.Context, ready func()) error {
	o.mu.Lock()
	o.ctx = ctx
	o.mu.Unlock()
	ready()
	<-ctx.Done()
	o.mu.Lock()
	o.ctx = nil
	o.mu.Unlock()
	o.work.Wait()
	return nil
}

// Carry carries out one order, and says how the workspace stands then.
func (o *Orders) Carry(ctx context.Context, ws topology.WorkspaceID, in cellapi.MoveOrder) (cellapi.MoveState, error) {
	switch in.Step {
	case cellapi.StepCompare:
		return o.compare(ctx, ws, in)
	case cellapi.StepSize:
		return o.size(ctx, ws)
	}
	step := directory.Step(in.Step)
	if step == directory.StepFence { // people wait from here on
		o.target.Own.Pacer.Hush()
	}
	row, err := o.target.Directory.Move(ctx, directory.Order{
		Workspace: ws, Move: in.Move, Step: step, Epoch: in.Epoch, Owner: in.Owner, Slug: in.Slug, Name: in.Name,
	})
	if problem.Is(err, problem.NotFound) { // there is nothing here that the step could be about
		return cellapi.MoveState{}, nil
	}
	if err != nil {
		return cellapi.MoveState{}, err
	}
	out := stateOf(row)
	switch {
	case row.State == directory.StateCopy: // an order of an earlier move changes nothing about it
		if step == directory.StepCopy && row.Move == in.Move {
			p, err := o.copy(ctx, row, in)
			out.Copy = &p
			return out, err
		}
		return out, nil
	case row.State == directory.StateClosing:
		if step == directory.StepClosing {
			o.bus.Publish(router.MovesTopic, []byte(ws)) // edges get ready
		}
		out.Pending, err = o.target.Directory.OutboxOfPlace(ctx, row.Place())
	case row.State == directory.StateMoved && row.Move == in.Move:
		o.bus.Publish(router.MovesTopic, []byte(ws)) // each time: the first may have been lost
	}
	o.stopCopier(ws)
	return out, err
}

func stateOf(row directory.Workspace) cellapi.MoveState {
	return cellapi.MoveState{State: string(row.State), Move: row.Move, Epoch: row.Epoch, Generation: row.Generation, Owner: row.Owner}
}

// copy has a copy filled, and says how far that is.
func (o *Orders) copy(ctx context.Context, row directory.Workspace, in cellapi.MoveOrder) (cellapi.CopyProgress, error) {
	o.mu.Lock()
	c := o.copiers[row.ID]
	if c.copier == nil || c.place != row.Place() {
		if o.ctx == nil {
			o.mu.Unlock()
			return cellapi.CopyProgress{}, problem.New(problem.Unavailable, "the process is ending; ask another")
		}
		if c.stop != nil {
			c.stop()
		}
		run, stop := context.WithCancel(o.ctx)
		c = runningCopier{newCopier(o.target, o.bus, row), stop}
		c.remote.setAddrs(in.From)
		c.remote.limiter.setRate(in.Rate)
		o.copiers[row.ID] = c
		o.work.Go(func() {
			defer stop()
			c.run(run)
			o.removeCopier(row.ID, c.copier)
		})
	}
	o.mu.Unlock()
	c.remote.setAddrs(in.From)
	c.remote.limiter.setRate(in.Rate)
	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	p := c.await(ctx, in.Await, in.Passes)
	p.Rate = in.Rate
	return p, nil
}

// removeCopier makes room for another copier, unless there is one already.
func (o *Orders) removeCopier(ws topology.WorkspaceID, c *copier) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.copiers[ws].copier == c {
		delete(o.copiers, ws)
	}
}

// stopCopier stops a copy that is one no more.
func (o *Orders) stopCopier(ws topology.WorkspaceID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if c := o.copiers[ws]; c.stop != nil {
		c.stop()
		delete(o.copiers, ws)
	}
}
