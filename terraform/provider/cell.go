package provider

import (
	"context"
	"fmt"
	"maps"
	"time"

	"connectrpc.com/connect"
	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"google.golang.org/protobuf/proto"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// How long things take with cells: a drain is hours of copying where much is stored.
const (
	reportTimeout = 10 * time.Minute
	drainTimeout  = 6 * time.Hour
)

// States that a cell may be wanted in. The API has no word for drained: it is cordoned and empty.
const (
	active   = "active"
	cordoned = "cordoned"
	drained  = "drained"
)

// cell is the resource parley_cell.
type cell struct{ baseResource }

type cellModel struct {
	ID            types.String   `tfsdk:"id"`
	Region        types.String   `tfsdk:"region"`
	DesiredState  types.String   `tfsdk:"desired_state"`
	Capacity      types.Object   `tfsdk:"capacity"`
	Labels        types.Map      `tfsdk:"labels"`
	Protected     types.Bool     `tfsdk:"protected"`
	WaitForReport types.Bool     `tfsdk:"wait_for_report"`
	Reported      types.Bool     `tfsdk:"reported"`
	Drain         types.Object   `tfsdk:"drain"`
	Timeouts      timeouts.Value `tfsdk:"timeouts"`
}

// Metadata implements resource.Resource.
func (*cell) Metadata(_ context.Context, _ resource.MetadataRequest, r *resource.MetadataResponse) {
	r.TypeName = "parley_cell"
}

// Create implements resource.Resource.
func (s *cell) Create(ctx context.Context, q resource.CreateRequest, r *resource.CreateResponse) {
	var plan cellModel
	r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, plan.Timeouts.Create, reportTimeout)
	defer cancel()
	want := cellFromModel(ctx, &r.Diagnostics, plan)
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	id := want.GetId()
	err := retry(ctx, func() error {
		_, err := s.control.CreateCell(ctx, connect.NewRequest(&controlv1.CreateCellRequest{Cell: want}))
		return err
	}, func() bool {
		current, err := s.get(ctx, id)
		return err == nil && current.GetRegion() == want.GetRegion() && sameCellSettings(current, want)
	})
	if err != nil {
		addError(&r.Diagnostics, "Cell "+id+" can't be created", withImportHint(err, "parley_cell", id))
		return
	}
	plan.Reported = types.BoolValue(false)
	r.Diagnostics.Append(r.State.Set(ctx, plan)...) // whatever happens now, no second one is made
	if plan.DesiredState.ValueString() != active {
		if err := s.setState(ctx, id, cordoned); err != nil {
			addError(&r.Diagnostics, "Cell "+id+" can't be cordoned", err)
			return
		}
	}
	// A cell that is late is no fault of its object: an error would have Terraform make another.
	if err := s.awaitReport(ctx, &plan); err != nil {
		r.Diagnostics.AddWarning("Cell "+id+" has not reported yet", "It takes no workspaces until its processes run and reach the region's etcd. The next apply waits for it again.\n"+errorDetail(err))
	}
	r.Diagnostics.Append(r.State.Set(ctx, plan)...)
}

// awaitReport waits until the cell has reported, if the configuration asks for it.
func (s *cell) awaitReport(ctx context.Context, plan *cellModel) error {
	reported := false
	check := func() (bool, error) {
		current, err := s.get(ctx, plan.ID.ValueString())
		reported = reported || current.GetLoad() != nil
		return reported, err
	}
	var err error
	if plan.WaitForReport.ValueBool() {
		err = poll(ctx, check)
	} else {
		_, _ = check() // it is known at the next refresh otherwise
	}
	plan.Reported = types.BoolValue(reported)
	return err
}

// Read implements resource.Resource.
func (s *cell) Read(ctx context.Context, q resource.ReadRequest, r *resource.ReadResponse) {
	var state cellModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	rows, err := s.control.listCells(ctx)
	if err != nil {
		addError(&r.Diagnostics, "Cells can't be read", err)
		return
	}
	current, ok := byID(rows, state.ID.ValueString())
	if !ok {
		r.State.RemoveResource(ctx)
		return
	}
	state.Region, state.DesiredState = types.StringValue(current.GetRegion()), types.StringValue(stateOf(current, state.DesiredState.ValueString()))
	state.Capacity = capacityOf(&r.Diagnostics, current.GetCapacity())
	labels, diags := types.MapValueFrom(ctx, types.StringType, orEmpty(current.GetLabels()))
	r.Diagnostics.Append(diags...)
	state.Labels, state.Protected = labels, types.BoolValue(current.GetProtected())
	state.WaitForReport = types.BoolValue(state.WaitForReport.ValueBool())
	state.Reported = types.BoolValue(state.Reported.ValueBool() || current.GetLoad() != nil) // a restart is no difference
	r.Diagnostics.Append(r.State.Set(ctx, state)...)
}

// stateOf is a cell's state in the words of desired_state.
func stateOf(c *controlv1.Cell, wanted string) string {
	if c.GetState() == cordoned && wanted == drained && c.GetWorkspaces() == 0 {
		return drained
	}
	return c.GetState()
}

// Update implements resource.Resource.
func (s *cell) Update(ctx context.Context, q resource.UpdateRequest, r *resource.UpdateResponse) {
	var prior, plan cellModel
	r.Diagnostics.Append(q.State.Get(ctx, &prior)...)
	r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, plan.Timeouts.Update, drainTimeout)
	defer cancel()
	before, want := cellFromModel(ctx, &r.Diagnostics, prior), cellFromModel(ctx, &r.Diagnostics, plan)
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	id := want.GetId()
	if err := s.updateSettings(ctx, before, want); err != nil {
		addError(&r.Diagnostics, "Cell "+id+" can't be changed", err)
		return
	}
	if to := plan.DesiredState.ValueString(); to != prior.DesiredState.ValueString() {
		var err error
		if to == drained {
			err = s.drain(ctx, &r.Diagnostics, plan)
		} else {
			err = s.setState(ctx, id, to)
		}
		if err != nil {
			addError(&r.Diagnostics, "Cell "+id+" can't be "+to, err)
			return
		}
	}
	if plan.Reported.IsUnknown() {
		if err := s.awaitReport(ctx, &plan); err != nil {
			addError(&r.Diagnostics, "Cell "+id+" does not report", err)
			return
		}
	}
	r.Diagnostics.Append(r.State.Set(ctx, plan)...)
}

// updateSettings changes what operators write about a cell.
func (s *cell) updateSettings(ctx context.Context, before, want *controlv1.Cell) error {
	if sameCellSettings(before, want) {
		return nil
	}
	return retry(ctx, func() error {
		current, err := s.get(ctx, want.GetId())
		switch {
		case err != nil:
			return err
		case sameCellSettings(current, want):
			return nil
		case !sameCellSettings(current, before):
			return stalePlanError("", formatCellSettings(before), formatCellSettings(current), formatCellSettings(want))
		}
		change := &controlv1.UpdateCellRequest{Id: want.GetId(), Mutation: &controlv1.Mutation{ExpectedVersion: current.GetVersion()}}
		if !sameCapacity(current, want) {
			change.Capacity = &controlv1.Capacity{}
			proto.Merge(change.Capacity, current.GetCapacity()) // with what a later control plane may have in it
			to := want.GetCapacity()
			change.Capacity.Workspaces, change.Capacity.Connections, change.Capacity.PostsPerS = to.GetWorkspaces(), to.GetConnections(), to.GetPostsPerS()
		}
		if !maps.Equal(current.GetLabels(), want.GetLabels()) {
			change.Labels = &controlv1.Labels{All: want.GetLabels()}
		}
		if current.GetProtected() != want.GetProtected() {
			change.Protected = new(want.GetProtected())
		}
		_, err = s.control.UpdateCell(ctx, connect.NewRequest(change))
		return err
	}, idempotent)
}

// Delete implements resource.Resource. What is in the cell moves away first.
func (s *cell) Delete(ctx context.Context, q resource.DeleteRequest, r *resource.DeleteResponse) {
	var state cellModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, state.Timeouts.Delete, drainTimeout)
	defer cancel()
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	id := state.ID.ValueString()
	var current *controlv1.Cell
	err := retry(ctx, func() (err error) { current, err = s.get(ctx, id); return err }, idempotent)
	if err != nil && ignoreNotFound(err) == nil {
		return
	}
	if err == nil && current.GetProtected() { // before anything moves
		r.Diagnostics.AddError("Cell "+id+" is protected", unprotectHint("parley_cell"))
		return
	}
	if err == nil {
		err = s.evacuate(ctx, &r.Diagnostics, state)
	}
	if err == nil {
		err = retry(ctx, func() error {
			_, err := s.control.DeleteCell(ctx, connect.NewRequest(&controlv1.DeleteCellRequest{Id: id}))
			return ignoreNotFound(err)
		}, idempotent)
	}
	if err != nil {
		addError(&r.Diagnostics, "Cell "+id+" can't be deleted", err)
	}
}

func unprotectHint(resource string) string {
	return "Set protected = false in its " + resource + " and apply that; then it can be destroyed. If a failed creation has left it tainted, terraform untaint keeps it."
}

func (s *cell) get(ctx context.Context, id string) (*controlv1.Cell, error) {
	r, err := s.control.GetCell(ctx, connect.NewRequest(&controlv1.GetCellRequest{Id: id}))
	if err != nil {
		return nil, err
	}
	return r.Msg.GetCell(), nil
}

func (s *cell) setState(ctx context.Context, id, to string) error {
	return retry(ctx, func() error {
		_, err := s.control.SetCellState(ctx, connect.NewRequest(&controlv1.SetCellStateRequest{Id: id, State: to}))
		return err
	}, idempotent)
}

// cellFromModel is a cell as a configuration or a state has it.
func cellFromModel(ctx context.Context, d *diag.Diagnostics, m cellModel) *controlv1.Cell {
	var c capacityModel
	d.Append(m.Capacity.As(ctx, &c, nullAsEmpty)...)
	labels := map[string]string{}
	d.Append(m.Labels.ElementsAs(ctx, &labels, false)...)
	return &controlv1.Cell{
		Id: m.ID.ValueString(), Region: m.Region.ValueString(), Labels: labels, Protected: m.Protected.ValueBool(),
		Capacity: &controlv1.Capacity{Workspaces: c.Workspaces.ValueInt64(), Connections: c.Connections.ValueInt64(), PostsPerS: c.PostsPerS.ValueFloat64()},
	}
}

func capacityOf(d *diag.Diagnostics, c *controlv1.Capacity) types.Object {
	o, diags := types.ObjectValue(capacityTypes(), map[string]attr.Value{
		"workspaces": types.Int64Value(c.GetWorkspaces()), "connections": types.Int64Value(c.GetConnections()), "posts_per_s": types.Float64Value(c.GetPostsPerS()),
	})
	d.Append(diags...)
	return o
}

// sameCellSettings reports whether operators have written the same about two cells.
func sameCellSettings(a, b *controlv1.Cell) bool {
	return sameCapacity(a, b) && maps.Equal(a.GetLabels(), b.GetLabels()) && a.GetProtected() == b.GetProtected()
}

func sameCapacity(a, b *controlv1.Cell) bool {
	x, y := a.GetCapacity(), b.GetCapacity()
	return x.GetWorkspaces() == y.GetWorkspaces() && x.GetConnections() == y.GetConnections() && x.GetPostsPerS() == y.GetPostsPerS()
}

func orEmpty(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}

// formatCellSettings is what operators have written about a cell, for people.
func formatCellSettings(c *controlv1.Cell) string {
	return fmt.Sprintf("{capacity %d, %d, %v; labels %v; protected %v}",
		c.GetCapacity().GetWorkspaces(), c.GetCapacity().GetConnections(), c.GetCapacity().GetPostsPerS(), c.GetLabels(), c.GetProtected())
}
