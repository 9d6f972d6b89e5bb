package api

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"parley/controlplane/leader"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/migration"
	"parley/placement"
)

// MoveWorkspace implements ControlService.
func (a *Server) MoveWorkspace(ctx context.Context, r *controlv1.MoveWorkspaceRequest) (*controlv1.MoveWorkspaceResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	pace := migration.Pace{Rate: r.GetMaxBytesPerS(), NotBefore: r.GetNotBeforeUs(), PauseMax: r.GetPauseMaxUs(), AheadUntil: r.GetAheadUntilUs()}
	if err := a.checkPace(pace); err != nil {
		return nil, err
	}
	if err := a.checkReconciled(); err != nil {
		return nil, err
	}
	row, err := a.workspace(r.GetWorkspace())
	if err != nil {
		return nil, err
	}
	if err := a.lead.StoreFault(row.Cell); err != nil {
		return nil, err
	}
	if precopy, ready := a.precopyMove(row.ID); ready && pace.AheadUntil == 0 && precopy.To == r.GetToCell() { // a pre-copy to this cell exists: let it cut over
		return a.cutOver(ctx, r, row, precopy)
	}
	target, decision, err := a.destination(ctx, row, r.GetToCell(), r.GetToRegion())
	if err == nil {
		err = target.checkConfirmed(r, row)
	}
	if err != nil {
		return nil, err
	}
	to := target.cell
	begin := state.BeginMove
	if pace.AheadUntil != 0 {
		begin = state.AheadMove
	}
	m := r.GetMutation()
	body := state.MoveBody{ID: row.ID, To: to, Actor: callerOf(ctx).Actor, Expected: m.GetExpectedVersion(), ByOperator: true, Pace: pace}
	done, err := a.mutate(ctx, m, begin, body)
	if err != nil {
		return nil, err
	}
	move := migration.Move{Workspace: row.ID, Slug: row.Slug, From: row.Cell, To: to, Phase: migration.Copying, Actor: callerOf(ctx).Actor, Pace: pace}
	if begun, err := a.move(done.GetIndex()); err == nil {
		move = begun
	}
	out := &controlv1.MoveWorkspaceResponse{Migration: a.moveProto(move), Done: done, Verdicts: verdicts(decision)}
	out.LostProtections, out.NeedsConfirmation = target.lost, target.needsConfirmation()
	if m.GetDryRun() && r.GetForecast() {
		out.Forecast = a.forecast(ctx, row, a.recentMoveStats())
	}
	return out, nil
}

// cutOver lets a precopy cut over, as the request for a move to the same cell asks.
func (a *Server) cutOver(
	ctx context.Context, r *controlv1.MoveWorkspaceRequest, row state.Workspace, precopy migration.Move,
) (*controlv1.MoveWorkspaceResponse, error) {
	target := a.moveTarget(row, precopy.To, a.lead.Loads())
	a.addStandbyLoss(ctx, row, &target)
	if err := target.checkConfirmed(r, row); err != nil {
		return nil, err
	}
	m, done, err := a.tune(ctx, r.GetMutation(), migration.Tune{Number: precopy.Number, AheadUntil: new(int64)})
	return &controlv1.MoveWorkspaceResponse{
		Migration: a.moveProto(m), Done: done, LostProtections: target.lost, NeedsConfirmation: target.needsConfirmation(),
	}, err
}

// maxScheduleAhead limits how far ahead a move can be scheduled, because it holds a slot in the
// target cell meanwhile.
const maxScheduleAhead = 31 * 24 * time.Hour

func (a *Server) checkPace(p migration.Pace) error {
	if p.NotBefore < 0 || p.NotBefore > a.n.Deps.Now().Add(maxScheduleAhead).UnixMicro() {
		return problem.Field("not_before_us", "must be a time within the next %d days", maxScheduleAhead/(24*time.Hour))
	}
	if p.AheadUntil != 0 {
		if err := a.checkPrecopyDeadline(p.AheadUntil); err != nil {
			return err
		}
	}
	return p.Check()
}

func (a *Server) checkPrecopyDeadline(until int64) error {
	if now := a.n.Deps.Now(); until <= max(now.UnixMicro(), 0) || until > now.Add(maxScheduleAhead).UnixMicro() {
		return problem.Field("ahead_until_us", "must be a time within the next %d days", maxScheduleAhead/(24*time.Hour))
	}
	return nil
}

// precopyMove returns the workspace's move if it is a pre-copy, which waits for an operator before
// cutover.
func (a *Server) precopyMove(workspace string) (m migration.Move, ok bool) {
	a.n.FSM.Read(func(s *state.State) { m, ok = s.MoveOf(workspace) })
	return m, ok && m.Ahead()
}

// destination chooses the target cell of a move, or returns an error that explains why no cell is
// eligible.
func (a *Server) destination(ctx context.Context, row state.Workspace, cell, region string) (moveTarget, placement.Decision, error) {
	moved := row
	switch {
	case (cell == "") == (region == ""):
		return moveTarget{}, placement.Decision{}, problem.Field("to_cell", "specify exactly one of a target cell and a target region")
	case cell != "":
		c, err := a.cell(cell)
		if err != nil {
			return moveTarget{}, placement.Decision{}, err
		}
		moved.HomeRegion = c.Region
	default:
		if _, err := a.region(region); err != nil {
			return moveTarget{}, placement.Decision{}, err
		}
		moved.HomeRegion = region
	}
	if cell == row.Cell {
		return moveTarget{}, placement.Decision{}, problem.New(problem.Conflict, "workspace %s is already in cell %s", row.Slug, cell)
	}
	d := a.decide(moved, a.lead.ExpectedMoveLoad(row, moved.HomeRegion))
	loads := a.lead.Loads()
	var eligible []*placement.Verdict
	for i := range d.Verdicts {
		v := &d.Verdicts[i]
		if _, ok := loads[v.Cell]; !ok && v.OK { // the target must be able to start copying immediately
			v.OK, v.Score, v.Reasons = false, 0, []string{"it has not reported its load recently, so it cannot start copying"}
		}
		if string(v.Cell) == row.Cell {
			v.OK, v.Score, v.Reasons = false, 0, []string{"the workspace is already in it"}
		}
		if v.OK && (cell == "" || string(v.Cell) == cell) {
			eligible = append(eligible, v)
		}
	}
	var rank func(placement.Verdict) float64
	a.n.FSM.Read(func(s *state.State) { rank = rankTargets(s, row, moved.HomeRegion) })
	slices.SortStableFunc(eligible, func(x, y *placement.Verdict) int { return cmp.Compare(rank(*y), rank(*x)) })
	target := a.chooseTarget(ctx, row, eligible, loads)
	if d.Cell = topology.CellID(target.cell); d.Cell == "" {
		return moveTarget{}, d, problem.New(problem.Conflict, "no cell can accept workspace %s:\n%s", row.Slug, explainRejection(d, cell))
	}
	if err := a.lead.CachedConnectivity(ctx, row.Cell); err != nil {
		return moveTarget{}, d, problem.Wrap(err, problem.Conflict, "cannot move workspace %s, because the control plane cannot reach its cell %s: %s", row.Slug, row.Cell, leader.CauseText(err))
	}
	return target, d, nil
}

// rankTargets returns a function that ranks the eligible targets of a move into a region. Between
// regions, the standby's cell comes first: the swap copies nothing and keeps a copy in each region.
// Within a region it comes last, because a swap leaves the workspace's writes and data in the source.
// A target that leaves both copies in one zone ranks below all others.
func rankTargets(s *state.State, w state.Workspace, region string) func(placement.Verdict) float64 {
	const swapWeight, zoneWeight = 10, 100 // each outweighs any difference in score
	standby, bonuses := s.Replication[w.ID].Standby.Cell, map[topology.CellID]float64{}
	if bonuses[topology.CellID(standby)] = swapWeight; region == w.HomeRegion {
		bonuses[topology.CellID(standby)] = -swapWeight
	}
	locate := func(id string) *placement.Cell {
		return &placement.Cell{Region: topology.RegionID(s.Cells[id].Region), Zone: s.ZoneOfCell(id)}
	}
	for id := range s.Cells {
		other := standby
		if id == standby {
			other = w.Cell
		}
		if locate(id).SharesZone(*locate(other)) {
			bonuses[topology.CellID(id)] -= zoneWeight
		}
	}
	return func(v placement.Verdict) float64 { return v.Score + bonuses[v.Cell] }
}

// explainRejection explains the decision for one cell, or for all cells if cell is empty.
func explainRejection(d placement.Decision, cell string) string {
	if cell != "" {
		d.Verdicts = slices.DeleteFunc(slices.Clone(d.Verdicts), func(v placement.Verdict) bool { return v.Cell != topology.CellID(cell) })
	}
	return d.Why()
}

func (a *Server) move(number uint64) (m migration.Move, err error) {
	ok := false
	a.n.FSM.Read(func(s *state.State) { m, ok = s.Moves[number] })
	if !ok {
		err = problem.New(problem.NotFound, "migration %d not found", number)
	}
	return m, err
}

func (a *Server) moveProto(m migration.Move) *controlv1.Migration {
	k := a.lead.MoveProgress(m.Number)
	failure := cmp.Or(k.Copy.Trouble, k.Same.Differs)
	out := &controlv1.Migration{
		Number: m.Number, Workspace: m.Workspace, Slug: m.Slug, From: m.From, To: m.To, Phase: string(m.Phase), Why: m.Why, Actor: m.Actor,
		BegunUs: m.Begun, SwitchedUs: m.Switched, DecidedUs: m.Decided, EndedUs: m.Ended,
		Changes: max(m.Changes, k.Copy.Changes), Bytes: max(m.Bytes, k.Copy.Bytes), Behind: k.Copy.Behind, Channels: k.Copy.Channels,
		Passes: int32(min(k.Copy.Passes, 1<<30)), //nolint:gosec // the value is limited to the int32 range
		Rows:   k.Copy.Rows, Trouble: cmp.Or(failure, k.Waits(m)),
		ReadState: k.Copy.ReadState, RowsBehind: k.Copy.RowsBehind, ReadStateBehind: k.Copy.ReadStateBehind,
		Paused: m.Paused, MaxBytesPerS: m.Rate, NotBeforeUs: m.NotBefore, PauseMaxUs: m.PauseMax, AheadUntilUs: m.AheadUntil,
	}
	out.Waiting = failure == "" && out.GetTrouble() != ""
	if from, to, paused := m.Pause(a.n.Deps.Now()); paused && m.Over() {
		out.PauseUs = to.Sub(from).Microseconds()
	}
	a.n.FSM.Read(func(s *state.State) { out.CanFinalize, out.CanMoveBack = s.CanFinalize(m), s.CanMoveBack(m) })
	return out
}

// ListMigrations implements ControlService.
func (a *Server) ListMigrations(ctx context.Context, r *controlv1.ListMigrationsRequest) (*controlv1.ListMigrationsResponse, error) {
	token, size, err := parsePage(r.GetPage())
	if err == nil {
		err = a.readBarrier(ctx)
	}
	if err != nil {
		return nil, err
	}
	before := ^uint64(0)
	if token != "" {
		if before, err = strconv.ParseUint(token, 10, 64); err != nil {
			return nil, problem.Field("page.token", "must be a token returned with a previous page")
		}
	}
	workspaceID := ""
	if name := r.GetWorkspace(); name != "" {
		row, err := a.workspace(name)
		if err != nil {
			return nil, err
		}
		workspaceID = row.ID
	}
	var rows []migration.Move
	a.n.FSM.Read(func(s *state.State) {
		for n, m := range s.Moves {
			if n < before && (workspaceID == "" || m.Workspace == workspaceID) {
				rows = append(rows, m)
			}
		}
	})
	slices.SortFunc(rows, func(a, b migration.Move) int { return cmp.Compare(b.Number, a.Number) })
	rows, next := trimPage(rows, size, func(m migration.Move) string { return strconv.FormatUint(m.Number, 10) })
	out := &controlv1.ListMigrationsResponse{NextPageToken: next}
	for _, m := range rows {
		out.Migrations = append(out.Migrations, a.moveProto(m))
	}
	return out, nil
}

// GetMigration implements ControlService.
func (a *Server) GetMigration(ctx context.Context, r *controlv1.GetMigrationRequest) (*controlv1.GetMigrationResponse, error) {
	if err := a.readBarrier(ctx); err != nil {
		return nil, err
	}
	m, err := a.move(r.GetNumber())
	if err != nil {
		return nil, err
	}
	return &controlv1.GetMigrationResponse{Migration: a.moveProto(m)}, nil
}

// CancelMigration implements ControlService.
func (a *Server) CancelMigration(ctx context.Context, r *controlv1.CancelMigrationRequest) (*controlv1.CancelMigrationResponse, error) {
	m, err := a.move(r.GetNumber())
	if err != nil {
		return nil, err
	}
	if !m.Undecided() && m.Phase != migration.Aborted {
		return nil, problem.New(problem.Conflict, "migration %d is in phase %s and can no longer be cancelled%s", m.Number, m.Phase, rollbackHint(m))
	}
	done, err := a.mutate(ctx, r.GetMutation(), state.AdvanceMove, migration.Advance{
		Workspace: m.Workspace, Number: m.Number, To: migration.Aborted, Why: "cancelled by " + callerOf(ctx).Actor,
	})
	if err != nil {
		return nil, err
	}
	if now, err := a.move(m.Number); err == nil {
		m = now
	}
	return &controlv1.CancelMigrationResponse{Migration: a.moveProto(m), Done: done}, nil
}

// rollbackHint returns an error suffix with the command that moves the workspace back.
func rollbackHint(m migration.Move) string {
	if m.Phase == migration.Stayed {
		return ""
	}
	return "; to roll back, run: parley workspace move " + m.Slug + " --to " + m.From
}

// TuneMigration implements ControlService.
func (a *Server) TuneMigration(ctx context.Context, r *controlv1.TuneMigrationRequest) (*controlv1.TuneMigrationResponse, error) {
	m, err := a.move(r.GetNumber())
	if err != nil {
		return nil, err
	}
	t := migration.Tune{Number: m.Number, Paused: r.Paused, Rate: r.MaxBytesPerS, AheadUntil: r.AheadUntilUs} //nolint:protogetter // getters cannot distinguish unset from zero
	if t == (migration.Tune{Number: m.Number}) {
		return nil, problem.Field("paused", "set at least one of paused, max_bytes_per_s and ahead_until_us")
	}
	m, done, err := a.tune(ctx, r.GetMutation(), t)
	if err != nil {
		return nil, err
	}
	return &controlv1.TuneMigrationResponse{Migration: a.moveProto(m), Done: done}, nil
}

// tune changes a move's settings and returns the updated move.
func (a *Server) tune(ctx context.Context, mutation *controlv1.Mutation, t migration.Tune) (m migration.Move, done *controlv1.Done, err error) {
	if t.AheadUntil != nil && *t.AheadUntil != 0 {
		if err := a.checkPrecopyDeadline(*t.AheadUntil); err != nil {
			return m, nil, err
		}
	}
	if done, err = a.mutate(ctx, mutation, state.TuneMove, t); err != nil {
		return m, nil, err
	}
	m, err = a.move(t.Number)
	return m, done, err
}

// FinalizeMigration implements ControlService.
func (a *Server) FinalizeMigration(
	ctx context.Context, r *controlv1.FinalizeMigrationRequest,
) (*controlv1.FinalizeMigrationResponse, error) {
	m, err := a.move(r.GetNumber())
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(a.lead.StoreFault(m.From), a.lead.StoreFault(m.To)); err != nil && m.Phase == migration.Moved {
		return nil, err
	}
	done, err := a.mutate(ctx, r.GetMutation(), state.DropMove, migration.Advance{Workspace: m.Workspace, Number: m.Number})
	if err != nil {
		return nil, err
	}
	if now, err := a.move(m.Number); err == nil {
		m = now
	}
	return &controlv1.FinalizeMigrationResponse{Migration: a.moveProto(m), Done: done}, nil
}
