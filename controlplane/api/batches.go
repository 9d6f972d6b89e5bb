package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"parley/controlplane/leader"
	"parley/controlplane/node"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/migration/convoy"
)

// batchesKept is the number of migration batches to retain for listing. Running batches are never
// evicted.
const batchesKept = 50

// batchList holds the rebalance plans that this node has applied as leader.
type batchList struct {
	next chan *migrationBatch // received by RunBatches

	mu  sync.Mutex
	all []*migrationBatch // oldest first
}

// migrationBatch is a running or finished migration batch.
type migrationBatch struct {
	plan *convoy.Plan
	stop chan struct{} // closed to prevent further moves from starting

	mu        sync.Mutex
	status    *controlv1.Convoy
	stoppedBy string // operator who stopped the batch, if any
}

func (u *migrationBatch) snapshot() *controlv1.Convoy {
	u.mu.Lock()
	defer u.mu.Unlock()
	return proto.CloneOf(u.status)
}

func (u *migrationBatch) requestStop(actor string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.stoppedBy == "" && u.status.GetEndedUs() == 0 {
		u.stoppedBy = actor
		close(u.stop)
	}
}

func (c *batchList) add(u *migrationBatch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = append(c.all, u)
	for i := 0; len(c.all) > batchesKept && i < len(c.all); {
		if c.all[i].snapshot().GetEndedUs() == 0 {
			i++
			continue
		}
		c.all = slices.Delete(c.all, i, i+1)
	}
}

// find returns the newest matching batch, or nil.
func (c *batchList) find(match func(*controlv1.Convoy) bool) *migrationBatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range slices.Backward(c.all) {
		if match(u.snapshot()) {
			return u
		}
	}
	return nil
}

// RunBatches applies rebalance plans while this node is the leader. These batches are held in memory and
// do not survive a leader change.
func (a *Server) RunBatches(ctx context.Context) {
	var work sync.WaitGroup
	defer func() {
		work.Wait()
		a.batches.mu.Lock()
		defer a.batches.mu.Unlock()
		a.batches.all = nil
	}()
	for {
		select {
		case u := <-a.batches.next:
			work.Go(func() { a.runBatch(ctx, u) })
		case <-ctx.Done():
			return
		}
	}
}

func (a *Server) runBatch(ctx context.Context, u *migrationBatch) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	over := make(chan struct{})
	defer close(over)
	go func() { // exits when runBatch returns
		select {
		case <-u.stop:
			cancel()
		case <-over:
		}
	}()
	err := u.plan.Run(ctx, func(done, _ int, m *controlv1.Migration) {
		u.mu.Lock()
		defer u.mu.Unlock()
		if m.GetPhase() != "stayed" {
			u.status.Moved++
		}
	})
	u.mu.Lock()
	defer u.mu.Unlock()
	u.status.EndedUs = a.n.Deps.Now().UnixMicro()
	switch {
	case u.stoppedBy != "":
		u.status.Halted = "stopped by " + u.stoppedBy
	case err != nil:
		u.status.Halted = problem.Show(err)
		if h, ok := err.(*convoy.Halt); ok { //nolint:errorlint // Run returns it unwrapped
			u.status.Halted = h.Error()
		}
	}
}

// StartConvoy starts a migration batch for a drain or a rebalance plan.
func (a *Server) StartConvoy(ctx context.Context, r *controlv1.StartConvoyRequest) (*controlv1.StartConvoyResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	in, who := r.GetConvoy(), callerOf(ctx)
	status := &controlv1.Convoy{
		Cell: in.GetCell(), Region: in.GetRegion(), Plan: in.GetPlan(), ToRegion: in.GetToRegion(), AtOnce: in.GetAtOnce(), PauseMaxUs: in.GetPauseMaxUs(),
		MaxBytesPerS: in.GetMaxBytesPerS(), Actor: who.Actor, AllowProtectionLoss: in.GetAllowProtectionLoss(),
	}
	if status.GetPlan() == "" {
		return a.startDrainBatch(ctx, status, r.GetMutation().GetDryRun())
	}
	isRunning := func(c *controlv1.Convoy) bool { return c.GetEndedUs() == 0 && c.GetPlan() == status.GetPlan() }
	if u := a.batches.find(isRunning); u != nil && !r.GetMutation().GetDryRun() {
		return nil, problem.New(problem.Conflict, "this migration batch is already running; it was started by %s", u.snapshot().GetActor())
	}
	plan, err := a.planBatch(ctx, status, who)
	if err != nil {
		return nil, err
	}
	status.Workspaces = int32(min(plan.Len(), 1<<30))
	out := &controlv1.StartConvoyResponse{Convoy: status, Migrations: slices.Clone(plan.Moves[:min(len(plan.Moves), leader.MaxPlanMoves)])}
	if r.GetMutation().GetDryRun() {
		return out, nil
	}
	status.Id, status.BegunUs = ulid.Make().String(), a.n.Deps.Now().UnixMicro()
	u := &migrationBatch{plan: plan, status: status, stop: make(chan struct{})}
	out.Convoy = u.snapshot()
	wait := time.NewTimer(node.ProposeTimeout)
	defer wait.Stop()
	select {
	case a.batches.next <- u:
		a.batches.add(u)
		return out, nil
	case <-ctx.Done():
	case <-wait.C:
	}
	return nil, problem.New(problem.Unavailable, "this node is not the leader; try again")
}

func paceOf(spec *controlv1.Convoy) convoy.Pace {
	pauseMax := time.Duration(spec.GetPauseMaxUs()) * time.Microsecond
	return convoy.Pace{AtOnce: int(spec.GetAtOnce()), PauseMax: pauseMax, BytesPerS: spec.GetMaxBytesPerS()}
}

// startDrainBatch checks that every workspace can leave a cell or a region, and starts its drain.
func (a *Server) startDrainBatch(ctx context.Context, spec *controlv1.Convoy, dryRun bool) (*controlv1.StartConvoyResponse, error) {
	plan, err := convoy.Drain{
		Client: a.inProcessClient(callerOf(ctx)), Cell: spec.GetCell(), Region: spec.GetRegion(), ToRegion: spec.GetToRegion(),
		Pace: paceOf(spec), AllowProtectionLoss: spec.GetAllowProtectionLoss(),
	}.Plan(ctx)
	if err != nil {
		return nil, err
	}
	spec.Workspaces = count32(plan.Moves)
	out := &controlv1.StartConvoyResponse{Convoy: spec, Migrations: plan.Moves[:min(len(plan.Moves), leader.MaxPlanMoves)]}
	slugs := slices.Sorted(maps.Keys(plan.LostProtections))
	for _, slug := range slugs[:min(len(slugs), leader.MaxPlanMoves)] {
		out.ProtectionLosses = append(out.ProtectionLosses, &controlv1.ProtectionLoss{Slug: slug, Protections: plan.LostProtections[slug]})
	}
	if dryRun {
		return out, nil
	}
	started, err := plan.Start(ctx)
	if err != nil {
		return nil, err
	}
	spec.Id, spec.BegunUs = operator.DrainName(started.GetDrain()), started.GetDrain().GetBeganUs()
	return out, nil
}

// drainBatch describes the drain of a cell or a region as a migration batch.
func (a *Server) drainBatch(d state.Drain) *controlv1.Convoy {
	now := a.describeDrain(nil, d)
	out := &controlv1.Convoy{
		Id: d.String(), Cell: d.Target, ToRegion: d.ToRegion, AtOnce: now.GetAtOnce(), PauseMaxUs: d.PauseMax, MaxBytesPerS: d.Rate,
		Actor: d.Actor, BegunUs: d.Began, EndedUs: d.Finished, AllowProtectionLoss: d.AllowProtectionLoss,
	}
	for _, o := range d.Origins {
		if slices.Contains(now.GetCells(), o.Primary) {
			out.Workspaces++
		}
	}
	if out.Moved = max(out.GetWorkspaces()-now.GetPrimaries(), 0); d.Kind == state.DrainRegion {
		out.Cell, out.Region = "", d.Target
	}
	if d.StoppedBy != "" {
		out.Halted, out.EndedUs = "stopped by "+d.StoppedBy, cmp.Or(d.Finished, d.Began)
	}
	return out
}

// planBatch plans the moves of a rebalance plan without changing anything.
func (a *Server) planBatch(ctx context.Context, spec *controlv1.Convoy, who node.CallerInfo) (*convoy.Plan, error) {
	if spec.GetCell() != "" || spec.GetRegion() != "" || spec.GetToRegion() != "" {
		return nil, problem.Field("plan", "cannot be combined with a cell or region; the plan already specifies the moves")
	}
	p, err := a.plans.find(spec.GetPlan(), a.n.Deps.Now())
	if err != nil {
		return nil, err
	}
	return convoy.Rebalance(ctx, a.inProcessClient(who), p, paceOf(spec))
}

// ListConvoys implements ControlService.
func (a *Server) ListConvoys(ctx context.Context, _ *controlv1.ListConvoysRequest) (*controlv1.ListConvoysResponse, error) {
	if err := a.readBarrier(ctx); err != nil {
		return nil, err
	}
	out := &controlv1.ListConvoysResponse{}
	for _, d := range a.drains() {
		if (d.Kind == state.DrainCell || d.Kind == state.DrainRegion) && !d.Returning() {
			out.Convoys = append(out.Convoys, a.drainBatch(d))
		}
	}
	a.batches.mu.Lock()
	defer a.batches.mu.Unlock()
	for _, u := range slices.Backward(a.batches.all) {
		out.Convoys = append(out.Convoys, u.snapshot())
	}
	slices.SortStableFunc(out.GetConvoys(), func(x, y *controlv1.Convoy) int { return cmp.Compare(y.GetBegunUs(), x.GetBegunUs()) })
	return out, nil
}

// StopConvoy implements ControlService.
func (a *Server) StopConvoy(ctx context.Context, r *controlv1.StopConvoyRequest) (*controlv1.StopConvoyResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	for _, d := range a.drains() {
		if d.Planned() && d.String() == r.GetId() {
			d.StoppedBy = callerOf(ctx).Actor
			_, err := a.mutate(ctx, r.GetMutation(), state.StopDrain, state.DrainBody{DrainTarget: d.DrainTarget, Actor: d.StoppedBy})
			return &controlv1.StopConvoyResponse{Convoy: a.drainBatch(d)}, err
		}
	}
	u := a.batches.find(func(c *controlv1.Convoy) bool { return c.GetId() == r.GetId() })
	if u == nil {
		return nil, problem.New(problem.NotFound, "migration batch %.80q not found; if the leader has changed, the batch has already stopped", r.GetId())
	}
	if !r.GetMutation().GetDryRun() {
		u.requestStop(callerOf(ctx).Actor)
	}
	return &controlv1.StopConvoyResponse{Convoy: u.snapshot()}, nil
}
