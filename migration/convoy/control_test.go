package convoy_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/topology"
	"parley/placement"
)

// control is a fake control plane that uses the real placement rules. Its moves finish on the
// second poll.
type control struct {
	controlv1connect.ControlServiceClient // nil; covers the methods that the tests do not call

	mu         sync.Mutex
	cells      []*controlv1.Cell
	workspaces []*controlv1.Workspace
	moves      []*controlv1.Migration
	log        []string // changes applied, in order
	pause      map[string]int64
	stays      map[string]string // abort reasons, by slug
	headroom   *float64          // the placement policy's headroom
	refuses    string            // if set, every cell rejects workspaces with this reason
	atOnce     int               // peak number of concurrent moves

	started  *controlv1.Drain
	progress []*controlv1.Drain

	abortPhase string                                        // the last phase of an aborted move; default "stayed"
	contents   map[string]*controlv1.GetCellContentsResponse // what cells report; empty by default
	loses      map[string][]string                           // the protections that a workspace loses, by target cell
}

func (c *control) cell(id, region string, most int64) *control {
	c.cells = append(c.cells, &controlv1.Cell{Id: id, Region: region, State: "active", Capacity: &controlv1.Capacity{Workspaces: most}, Load: &controlv1.Load{}})
	return c
}

// workspace adds a workspace. An empty residency allows any region.
func (c *control) workspace(slug, cell string, online int64, residency ...string) *controlv1.Workspace {
	at := c.at(cell)
	at.Workspaces++
	w := &controlv1.Workspace{Id: "W-" + slug, Slug: slug, Cell: cell, HomeRegion: at.GetRegion(), State: "active", Connections: online, Residency: residency}
	c.workspaces = append(c.workspaces, w)
	return w
}

func (c *control) at(id string) *controlv1.Cell {
	i := slices.IndexFunc(c.cells, func(at *controlv1.Cell) bool { return at.GetId() == id })
	if i < 0 {
		return nil
	}
	return c.cells[i]
}

// homes returns each workspace's cell as slug:cell pairs.
func (c *control) homes() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out strings.Builder
	for _, w := range c.workspaces {
		fmt.Fprintf(&out, "%s:%s ", w.GetSlug(), w.GetCell())
	}
	return out.String()
}

func refuse(code connect.Code, format string, args ...any) error {
	return connect.NewError(code, fmt.Errorf(format, args...))
}

func (c *control) GetCell(_ context.Context, r *controlv1.GetCellRequest) (*controlv1.GetCellResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := c.at(r.GetId()); at != nil {
		return &controlv1.GetCellResponse{Cell: at}, nil
	}
	return nil, refuse(connect.CodeNotFound, "there is no cell %q", r.GetId())
}

func (c *control) GetCellContents(_ context.Context, r *controlv1.GetCellContentsRequest) (*controlv1.GetCellContentsResponse, error) {
	if contents := c.contents[r.GetCell()]; contents != nil {
		return contents, nil
	}
	return &controlv1.GetCellContentsResponse{}, nil
}

func (c *control) GetRegion(_ context.Context, r *controlv1.GetRegionRequest) (*controlv1.GetRegionResponse, error) {
	if slices.ContainsFunc(c.cells, func(at *controlv1.Cell) bool { return at.GetRegion() == r.GetId() }) {
		return &controlv1.GetRegionResponse{Region: &controlv1.Region{Id: r.GetId()}}, nil
	}
	return nil, refuse(connect.CodeNotFound, "there is no region %q", r.GetId())
}

func (c *control) ListCells(context.Context, *controlv1.ListCellsRequest) (*controlv1.ListCellsResponse, error) {
	return &controlv1.ListCellsResponse{Cells: c.cells}, nil
}

func (c *control) ListWorkspaces(context.Context, *controlv1.ListWorkspacesRequest) (*controlv1.ListWorkspacesResponse, error) {
	return &controlv1.ListWorkspacesResponse{Workspaces: slices.Clone(c.workspaces)}, nil
}

func (c *control) ListMigrations(context.Context, *controlv1.ListMigrationsRequest) (*controlv1.ListMigrationsResponse, error) {
	return &controlv1.ListMigrationsResponse{Migrations: slices.Clone(c.moves)}, nil
}

func (c *control) GetPlacementPolicy(context.Context, *controlv1.GetPlacementPolicyRequest) (*controlv1.GetPlacementPolicyResponse, error) {
	return &controlv1.GetPlacementPolicyResponse{Policy: &controlv1.PlacementPolicy{Headroom: c.headroom}}, nil
}

func (c *control) StartDrain(_ context.Context, r *controlv1.StartDrainRequest) (*controlv1.StartDrainResponse, error) {
	c.log = append(c.log, fmt.Sprint(operator.DrainName(r.GetDrain()), " drained ", r.GetRegions()))
	c.started = r.GetDrain()
	return &controlv1.StartDrainResponse{Drain: r.GetDrain()}, nil
}

// ListDrains returns the next of c.progress, and then repeats the last. nil stands for an election.
func (c *control) ListDrains(context.Context, *controlv1.ListDrainsRequest) (*controlv1.ListDrainsResponse, error) {
	d := &controlv1.Drain{Phase: operator.Drained}
	if len(c.progress) > 0 {
		d, c.progress = c.progress[0], c.progress[min(1, len(c.progress)-1):]
	}
	if d == nil {
		return nil, refuse(connect.CodeUnavailable, "no leader for now")
	}
	d.Kind, d.Target = c.started.GetKind(), c.started.GetTarget()
	return &controlv1.ListDrainsResponse{Drains: []*controlv1.Drain{d}}, nil
}

func (c *control) MoveWorkspace(_ context.Context, r *controlv1.MoveWorkspaceRequest) (*controlv1.MoveWorkspaceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.workspaces[slices.IndexFunc(c.workspaces, func(w *controlv1.Workspace) bool { return w.GetId() == r.GetWorkspace() })]
	q := placement.Request{Workspace: topology.WorkspaceID(w.GetId()), HomeRegion: topology.RegionID(r.GetToRegion()), Pin: topology.CellID(r.GetToCell())}
	for _, region := range w.GetResidency() {
		q.Residency = append(q.Residency, topology.RegionID(region))
	}
	var s placement.State
	for _, at := range c.cells {
		if at.GetId() != w.GetCell() {
			s.Cells = append(s.Cells, placement.Cell{
				ID: topology.CellID(at.GetId()), Region: topology.RegionID(at.GetRegion()), State: placement.CellState(at.GetState()),
				Capacity: placement.Capacity{Workspaces: int(at.GetCapacity().GetWorkspaces())}, Workspaces: int(at.GetWorkspaces()),
			})
		}
	}
	d := placement.Decide(s, q)
	if c.refuses != "" {
		d.Cell = ""
		for i := range d.Verdicts {
			d.Verdicts[i].OK, d.Verdicts[i].Reasons = false, []string{c.refuses}
		}
	}
	if d.Cell == "" {
		return nil, refuse(connect.CodeAlreadyExists, "no cell may take workspace %s:\n%s", w.GetSlug(), d.Why())
	}
	m := &controlv1.Migration{Workspace: w.GetId(), Slug: w.GetSlug(), From: w.GetCell(), To: string(d.Cell), Phase: "copying"}
	lost := c.loses[m.GetTo()]
	if !r.GetMutation().GetDryRun() {
		if len(lost) > 0 && !r.GetAllowProtectionLoss() {
			return nil, refuse(connect.CodeAlreadyExists, "the move needs confirmation")
		}
		c.at(string(d.Cell)).Workspaces++
		c.begin(m)
	}
	return &controlv1.MoveWorkspaceResponse{Migration: m, LostProtections: lost, NeedsConfirmation: len(lost) > 0}, nil
}

// begin registers a move and assigns its number.
func (c *control) begin(m *controlv1.Migration) *controlv1.Migration {
	c.moves = append(c.moves, m)
	m.Number = uint64(len(c.moves))
	under := 0
	for _, m := range c.moves {
		if m.GetPhase() == "copying" && m.GetAheadUntilUs() == 0 {
			under++
		}
	}
	c.atOnce = max(c.atOnce, under)
	return m
}

func (c *control) GetMigration(_ context.Context, r *controlv1.GetMigrationRequest) (*controlv1.GetMigrationResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.moves[r.GetNumber()-1]
	m.Passes++
	switch {
	case m.GetPasses() == 1:
		return nil, refuse(connect.CodeUnavailable, "%w", errors.New("no leader for now"))
	case c.stays[m.GetSlug()] != "":
		m.Phase, m.Why = cmp.Or(c.abortPhase, "stayed"), c.stays[m.GetSlug()]
	default:
		m.Phase, m.EndedUs = "moved", c.pause[m.GetSlug()]
		i := slices.IndexFunc(c.workspaces, func(w *controlv1.Workspace) bool { return w.GetId() == m.GetWorkspace() })
		c.workspaces[i].Cell = m.GetTo()
		c.at(m.GetFrom()).Workspaces--
		c.log = append(c.log, m.GetSlug()+" to "+m.GetTo())
	}
	return &controlv1.GetMigrationResponse{Migration: m}, nil
}
