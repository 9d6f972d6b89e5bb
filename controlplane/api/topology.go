package api

import (
	"cmp"
	"context"

	"parley/controlplane/leader"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/migration/convoy"
	"parley/placement"
	"parley/regions"
)

// create is like mutate for an entry that creates an object.
func (a *Server) create(ctx context.Context, m *controlv1.Mutation, t state.Type, body any) (*controlv1.Done, error) {
	if m.GetExpectedVersion() != 0 {
		return nil, problem.Field("mutation.expected_version", "must be 0 when creating an object")
	}
	return a.mutate(ctx, m, t, body)
}

// mutate proposes an entry or, for a dry run, only validates it.
func (a *Server) mutate(ctx context.Context, m *controlv1.Mutation, t state.Type, body any) (*controlv1.Done, error) {
	if m.GetDryRun() {
		return &controlv1.Done{}, a.dryRun(t, body)
	}
	if err := a.admit(ctx); err != nil {
		return nil, err
	}
	audit, index, err := a.n.Propose(t, callerOf(ctx), body)
	if err != nil {
		return nil, err
	}
	return &controlv1.Done{AuditId: audit, Index: index}, nil
}

// dryRun applies an entry to a copy of the state and returns the resulting error.
func (a *Server) dryRun(t state.Type, body any) error {
	if err := a.n.Linearizable(); err != nil {
		return err
	}
	e, err := state.NewEntry(t, a.n.Deps.Now(), body)
	if err != nil {
		return err
	}
	var trial *state.State
	a.n.FSM.Read(func(s *state.State) { trial = s.Clone() })
	return trial.Apply(trial.Index+1, e)
}

// ListRegions implements ControlService.
func (a *Server) ListRegions(ctx context.Context, r *controlv1.ListRegionsRequest) (*controlv1.ListRegionsResponse, error) {
	after, size, err := parsePage(r.GetPage())
	if err == nil {
		err = a.readBarrier(ctx)
	}
	if err != nil {
		return nil, err
	}
	var rows []state.Region
	a.n.FSM.Read(func(s *state.State) { rows = state.Sorted(s.Regions, after, size+1) })
	rows, next := trimPage(rows, size, func(r state.Region) string { return r.ID })
	out := &controlv1.ListRegionsResponse{NextPageToken: next}
	for _, row := range rows {
		out.Regions = append(out.Regions, regionProto(row))
	}
	return out, nil
}

func regionProto(r state.Region) *controlv1.Region {
	return &controlv1.Region{Id: r.ID, EtcdEndpoints: r.Etcd, Version: r.Version, CreatedUs: r.Created}
}

// GetRegion implements ControlService.
func (a *Server) GetRegion(ctx context.Context, r *controlv1.GetRegionRequest) (*controlv1.GetRegionResponse, error) {
	if err := a.readBarrier(ctx); err != nil {
		return nil, err
	}
	row, err := a.region(r.GetId())
	if err != nil {
		return nil, err
	}
	return &controlv1.GetRegionResponse{Region: regionProto(row)}, nil
}

func (a *Server) region(id string) (row state.Region, err error) {
	ok := false
	a.n.FSM.Read(func(s *state.State) { row, ok = s.Regions[id] })
	if !ok {
		err = problem.New(problem.NotFound, "region %q not found", id)
	}
	return row, err
}

// CreateRegion implements ControlService.
func (a *Server) CreateRegion(ctx context.Context, r *controlv1.CreateRegionRequest) (*controlv1.CreateRegionResponse, error) {
	in := r.GetRegion()
	row := state.Region{ID: in.GetId(), Etcd: in.GetEtcdEndpoints()}
	done, err := a.create(ctx, r.GetMutation(), state.CreateRegion, row)
	if err != nil {
		return nil, err
	}
	if stored, err := a.region(row.ID); err == nil {
		row = stored
	}
	return &controlv1.CreateRegionResponse{Region: regionProto(row), Done: done}, nil
}

// DeleteRegion implements ControlService. An unreachable etcd does not block the deletion, because
// its endpoints may be wrong or it may be permanently lost.
func (a *Server) DeleteRegion(ctx context.Context, r *controlv1.DeleteRegionRequest) (*controlv1.DeleteRegionResponse, error) {
	m := r.GetMutation()
	body := state.DeleteBody{ID: r.GetId(), Expected: m.GetExpectedVersion()}
	if err := a.dryRun(state.DeleteRegion, body); err != nil { // fail fast, before waiting for etcd
		return nil, err
	}
	row, err := a.region(body.ID)
	if err != nil {
		return nil, err
	}
	edges, err := a.lead.LiveEdges(ctx, state.Registry{Region: row})
	if err != nil {
		a.n.Log.Warn("failed to list live edges before deleting region", "region", row.ID, "err", err)
	}
	if len(edges) > 0 {
		return nil, problem.New(problem.Conflict, "region %s is in use (running edges: %d, including %s); stop them first", row.ID, len(edges), edges[0].ID)
	}
	done, err := a.mutate(ctx, m, state.DeleteRegion, body)
	if err != nil {
		return nil, err
	}
	return &controlv1.DeleteRegionResponse{Done: done}, nil
}

// ListCells implements ControlService.
func (a *Server) ListCells(ctx context.Context, r *controlv1.ListCellsRequest) (*controlv1.ListCellsResponse, error) {
	after, size, err := parsePage(r.GetPage())
	if err == nil {
		err = a.readBarrier(ctx)
	}
	if err != nil {
		return nil, err
	}
	var rows []state.Cell
	a.n.FSM.Read(func(s *state.State) { rows = state.Sorted(s.Cells, after, size+1) })
	rows, next := trimPage(rows, size, func(c state.Cell) string { return c.ID })
	return &controlv1.ListCellsResponse{Cells: a.describeCells(rows...), NextPageToken: next}, nil
}

func (a *Server) cellProto(c state.Cell) *controlv1.Cell { return a.describeCells(c)[0] }

// cellLoadProto returns c with its load. The workspace count includes standbys.
func (a *Server) cellLoadProto(c state.Cell) *controlv1.Cell {
	out := &controlv1.Cell{
		Id: c.ID, Region: c.Region, State: c.State, Version: c.Version, CreatedUs: c.Created,
		Capacity: &controlv1.Capacity{Workspaces: c.Capacity.Workspaces, Connections: c.Capacity.Connections, PostsPerS: c.Capacity.PostsPerS},
		Labels:   c.Labels, Protected: c.Protected, StoreId: c.Store, StoreFault: a.lead.StoreFaults()[c.ID],
	}
	l, ok := a.lead.Loads()[topology.CellID(c.ID)]
	a.n.FSM.Read(func(s *state.State) {
		n, _ := s.PlacedIn(c.ID)
		out.Workspaces, out.Cordoned = int64(n), c.State == state.CellCordoned
		if d, drained := s.PlannedDrainOf(c.ID); drained {
			out.State, out.Drain = state.CellCordoned, d.String()
		}
		addReplicas(out, s, c, l.Processes)
	})
	if ok {
		out.Load = loadProto(l)
		out.Usual = trendProto(a.lead.Trends.Cell(l.Cell))
		out.Peak = trendProto(leader.MaxLoad(a.lead.Trends.Peak(l.Cell), leader.LoadOf(l)))
	}
	return out
}

func loadProto(l regions.Load) *controlv1.Load {
	return &controlv1.Load{
		Connections: int64(l.Connections), PostsPerS: l.PostsPerS, DeliveriesPerS: l.DeliveriesPerS, ReportedUs: l.At.UnixMicro(), SearchesPerS: l.SearchesPerS,
		BytesStored: l.BytesStored,
	}
}

func trendProto(l placement.Load) *controlv1.Load {
	return &controlv1.Load{
		Connections: int64(l.Connections), PostsPerS: l.PostsPerS, SearchesPerS: l.SearchesPerS, DeliveriesPerS: l.DeliveriesPerS, BytesStored: l.BytesStored,
	}
}

func (a *Server) cell(id string) (row state.Cell, err error) {
	ok := false
	a.n.FSM.Read(func(s *state.State) { row, ok = s.Cells[id] })
	if !ok {
		err = problem.New(problem.NotFound, "cell %q not found", id)
	}
	return row, err
}

// GetCell implements ControlService.
func (a *Server) GetCell(ctx context.Context, r *controlv1.GetCellRequest) (*controlv1.GetCellResponse, error) {
	if err := a.readBarrier(ctx); err != nil {
		return nil, err
	}
	row, err := a.cell(r.GetId())
	if err != nil {
		return nil, err
	}
	return &controlv1.GetCellResponse{Cell: a.cellProto(row)}, nil
}

// CreateCell implements ControlService.
func (a *Server) CreateCell(ctx context.Context, r *controlv1.CreateCellRequest) (*controlv1.CreateCellResponse, error) {
	in := r.GetCell()
	row := state.Cell{
		ID: in.GetId(), Region: in.GetRegion(), State: state.CellActive, Capacity: capacityOf(in.GetCapacity()),
		Labels: in.GetLabels(), Protected: in.GetProtected(), Replicas: int(in.GetReplicas()),
	}
	if row.ID == leader.PolicyNone || row.ID == string(state.StandbyAuto) {
		return nil, problem.Field("cell.id", "%q is reserved as a standby policy; choose another name", row.ID)
	}
	entryType, body, err := a.planCell(row, r.GetStores())
	if err != nil {
		return nil, err
	}
	row = body.Cell
	done, err := a.create(ctx, r.GetMutation(), entryType, body)
	if err != nil {
		return nil, err
	}
	if stored, err := a.cell(row.ID); err == nil {
		row = stored
	}
	return &controlv1.CreateCellResponse{Cell: a.cellProto(row), Done: done}, nil
}

// planCell returns the entry that creates a cell. It has the oldest type that can represent the cell.
func (a *Server) planCell(c state.Cell, stores *controlv1.CellStores) (t state.Type, body state.DeclareCellBody, err error) {
	body.Cell = c
	switch {
	case stores != nil:
		t, body.Replicas = state.DeclareCell, cmp.Or(c.Replicas, 1)
		if body.Stores, err = a.encodeStores(c.ID, stores, ""); err != nil {
			return t, body, err
		}
	case c.Replicas != 0:
		t = state.DeclareCell
	case c.Protected || len(c.Labels) > 0:
		t = state.DefineCell
	default:
		t = state.CreateCell
	}
	return t, body, nil
}

func capacityOf(c *controlv1.Capacity) state.Capacity {
	return state.Capacity{Workspaces: c.GetWorkspaces(), Connections: c.GetConnections(), PostsPerS: c.GetPostsPerS()}
}

// SetCellState implements ControlService.
func (a *Server) SetCellState(ctx context.Context, r *controlv1.SetCellStateRequest) (*controlv1.SetCellStateResponse, error) {
	m := r.GetMutation()
	body := state.CellStateBody{ID: r.GetId(), State: r.GetState(), Expected: m.GetExpectedVersion()}
	done, err := a.mutate(ctx, m, state.SetCellState, body)
	if err != nil {
		return nil, err
	}
	row, err := a.cell(body.ID)
	if err != nil {
		return nil, err
	}
	if m.GetDryRun() {
		row.State = body.State
	}
	return &controlv1.SetCellStateResponse{Cell: a.cellProto(row), Done: done}, nil
}

// DeleteCell implements ControlService. It asks the cell whether it is empty. A cell that does not
// respond is deleted according to the records, if its data goes with its data directory.
// The state machine refuses that while the records may be out of date.
func (a *Server) DeleteCell(ctx context.Context, r *controlv1.DeleteCellRequest) (*controlv1.DeleteCellResponse, error) {
	m := r.GetMutation()
	body := state.DeleteBody{ID: r.GetId(), Expected: m.GetExpectedVersion()}
	if err := a.dryRun(state.DeleteCell, body); err != nil { // fail fast, before waiting for the cell
		if fault := a.lead.StoreFault(body.ID); fault != nil {
			return nil, fault // the usual remedies need a working cell
		}
		return nil, err
	}
	if err := a.checkNoReplaced(body.ID, false); err != nil {
		return nil, err
	}
	askCtx, cancel := context.WithTimeout(ctx, 2*leader.ProbeCellTimeout)
	defer cancel()
	contents, err := a.cellContents(askCtx, body.ID)
	if err == nil && contents.GetUnreachable() != "" {
		err = a.checkNoExternalData(body.ID, contents.GetUnreachable())
	} else if err == nil {
		if err = convoy.CheckEmpty(body.ID, contents); err == nil && !m.GetDryRun() {
			err = a.lead.ReleaseStores(ctx, body.ID)
		}
	}
	if err != nil {
		return nil, err
	}
	done, err := a.mutate(ctx, m, state.DeleteCell, body)
	if err != nil {
		return nil, err
	}
	a.lead.Stores.Forget(body.ID)
	return &controlv1.DeleteCellResponse{Done: done, NotAsked: contents.GetUnreachable()}, nil
}
