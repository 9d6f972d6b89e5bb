package provider

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"google.golang.org/protobuf/proto"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// Default timeouts for cells. Draining a cell that stores a lot of data can take hours.
const (
	reportTimeout = 10 * time.Minute
	drainTimeout  = 6 * time.Hour
)

// Values of desired_state. The API has no drained state; a drained cell is cordoned and empty.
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

	Stores               types.String `tfsdk:"stores"`
	Replicas             types.Int64  `tfsdk:"replicas"`
	ReadyReplicas        types.Int64  `tfsdk:"ready_replicas"`
	StoresVersion        types.Int64  `tfsdk:"stores_version"`
	AppliedStoresVersion types.Int64  `tfsdk:"applied_stores_version"`
	StoresError          types.String `tfsdk:"stores_error"`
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
	stores := storesRequest(&r.Diagnostics, plan)
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	id := want.GetId()
	err := retry(ctx, func() error {
		_, err := s.control.CreateCell(ctx, &controlv1.CreateCellRequest{Cell: want, Stores: stores})
		return err
	}, func() bool {
		current, err := s.get(ctx, id)
		return err == nil && current.GetRegion() == want.GetRegion() && sameCellSettings(current, want)
	})
	if err != nil {
		addError(&r.Diagnostics, "Cannot create cell "+id, withImportHint(err, "parley_cell", id))
		return
	}
	plan.Reported = types.BoolValue(false)
	plan.setReplicaStatus(nil)
	r.Diagnostics.Append(r.State.Set(ctx, plan)...) // save the state now, so that a later failure does not create a duplicate
	if plan.DesiredState.ValueString() != active {
		if err := s.setState(ctx, id, cordoned); err != nil {
			addError(&r.Diagnostics, "Cannot cordon cell "+id, err)
			return
		}
	}
	// Only warn if the cell is slow to start. An error would make Terraform taint and replace it, which removes its machines.
	if err := s.awaitReplicas(ctx, &plan); err != nil {
		r.Diagnostics.AddWarning("The replicas of cell "+id+" are not ready", errorDetail(err))
		r.Diagnostics.Append(r.State.Set(ctx, plan)...)
		return
	}
	if err := s.awaitReport(ctx, &plan); err != nil {
		r.Diagnostics.AddWarning("Cell "+id+" has not reported its load yet", "The cell accepts no workspaces until its processes are running and connected to the region's etcd. The next apply will wait for it again.\n"+errorDetail(err))
	}
	r.Diagnostics.Append(r.State.Set(ctx, plan)...)
}

// awaitReport sets plan.Reported. If wait_for_report is set, it first waits for the cell's first
// load report.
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
		_, _ = check() // on error, the next refresh updates the attribute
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
		addError(&r.Diagnostics, "Cannot list cells", err)
		return
	}
	current, ok := byID(rows, state.ID.ValueString())
	if !ok {
		r.State.RemoveResource(ctx)
		return
	}
	own, err := s.hasOwnDrain(ctx, current)
	if err != nil {
		addError(&r.Diagnostics, "Cannot list drains", err)
		return
	}
	if current.GetDrain() != "" && !own {
		r.Diagnostics.AddWarning("Cell "+current.GetId()+" is drained",
			"An operator has drained "+current.GetDrain()+". Terraform does not undo that; see `parley status`.")
	}
	state.Region = types.StringValue(current.GetRegion())
	state.DesiredState = types.StringValue(stateOf(current, state.DesiredState.ValueString(), own))
	state.Capacity = capacityOf(&r.Diagnostics, current.GetCapacity())
	labels, diags := types.MapValueFrom(ctx, types.StringType, orEmpty(current.GetLabels()))
	r.Diagnostics.Append(diags...)
	state.Labels, state.Protected = labels, types.BoolValue(current.GetProtected())
	state.WaitForReport = types.BoolValue(state.WaitForReport.ValueBool())
	state.Reported = types.BoolValue(state.Reported.ValueBool() || current.GetLoad() != nil) // stays true, so that a restart does not show as drift
	if !state.Replicas.IsNull() {
		state.Replicas = types.Int64Value(int64(current.GetReplicas()))
	}
	state.setReplicaStatus(current)
	r.Diagnostics.Append(r.State.Set(ctx, state)...)
}

// stateOf maps a cell's state to a desired_state value. An operator's drain is no drift.
func stateOf(c *controlv1.Cell, wanted string, ownDrain bool) string {
	switch {
	case c.GetState() == cordoned && wanted == drained && c.GetWorkspaces() == 0:
		return drained
	case c.GetDrain() == "" || ownDrain || c.GetCordoned():
		return c.GetState()
	default:
		return active
	}
}

// Update implements resource.Resource.
func (s *cell) Update(ctx context.Context, q resource.UpdateRequest, r *resource.UpdateResponse) {
	var prior, plan cellModel
	r.Diagnostics.Append(q.State.Get(ctx, &prior)...)
	r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, plan.Timeouts.Update, drainTimeout)
	defer cancel()
	before, want := cellFromModel(ctx, &r.Diagnostics, prior), cellFromModel(ctx, &r.Diagnostics, plan)
	stores := storesRequest(&r.Diagnostics, plan)
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	id := want.GetId()
	if err := s.updateSettings(ctx, before, want); err != nil {
		addError(&r.Diagnostics, "Cannot update cell "+id, err)
		return
	}
	if err := s.updateReplicas(ctx, prior, plan); err != nil {
		addError(&r.Diagnostics, "Cannot change the replicas of cell "+id, err)
		return
	}
	if err := s.updateState(ctx, &r.Diagnostics, prior, plan); err != nil {
		addError(&r.Diagnostics, "Cannot set cell "+id+" to "+plan.DesiredState.ValueString(), err)
		return
	}
	rollout, cancelRollout := withTimeout(ctx, &r.Diagnostics, plan.Timeouts.Update, rolloutTimeout)
	defer cancelRollout()
	if err := s.updateStores(rollout, id, stores); err != nil {
		addError(&r.Diagnostics, "Cannot update the stores of cell "+id, err)
		return
	}
	if err := s.awaitReplicas(rollout, &plan); err != nil { // the state keeps the previous stores
		addError(&r.Diagnostics, "The replicas of cell "+id+" are not ready", err)
		return
	}
	if plan.Reported.IsUnknown() {
		if err := s.awaitReport(ctx, &plan); err != nil {
			addError(&r.Diagnostics, "Cell "+id+" has not reported its load", err)
			return
		}
	}
	r.Diagnostics.Append(r.State.Set(ctx, plan)...)
}

// updateState cordons, drains or activates a cell if its desired state has changed.
func (s *cell) updateState(ctx context.Context, d *diag.Diagnostics, prior, plan cellModel) error {
	switch to := plan.DesiredState.ValueString(); to {
	case prior.DesiredState.ValueString():
		return nil
	case drained:
		return s.drain(ctx, d, plan)
	default:
		if err := s.undrain(ctx, plan.ID.ValueString(), to == cordoned); err != nil {
			return err
		}
		return s.setState(ctx, plan.ID.ValueString(), to)
	}
}

// updateSettings updates a cell's capacity, labels and deletion protection.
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
			proto.Merge(change.Capacity, current.GetCapacity()) // preserve fields added by a newer control plane
			to := want.GetCapacity()
			change.Capacity.Workspaces, change.Capacity.Connections, change.Capacity.PostsPerS = to.GetWorkspaces(), to.GetConnections(), to.GetPostsPerS()
		}
		if !maps.Equal(current.GetLabels(), want.GetLabels()) {
			change.Labels = &controlv1.Labels{All: want.GetLabels()}
		}
		if current.GetProtected() != want.GetProtected() {
			change.Protected = new(want.GetProtected())
		}
		_, err = s.control.UpdateCell(ctx, change)
		return err
	}, idempotent)
}

// Delete implements resource.Resource. It drains the cell before deleting it.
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
	if err == nil && current.GetProtected() { // check before moving any workspace
		r.Diagnostics.AddError("Cell "+id+" is protected", unprotectHint("parley_cell"))
		return
	}
	if err == nil {
		state.setReplicaStatus(current)
		err = s.evacuate(ctx, &r.Diagnostics, state)
	}
	if err == nil {
		err = retry(ctx, func() error {
			_, err := s.control.DeleteCell(ctx, &controlv1.DeleteCellRequest{Id: id})
			return ignoreNotFound(err)
		}, idempotent)
	}
	if err != nil {
		addError(&r.Diagnostics, "Cannot delete cell "+id, err)
	}
}

func unprotectHint(resource string) string {
	return "To destroy it, first set protected = false in its " + resource + " resource and apply. If it is tainted after a failed creation, run terraform untaint to keep it."
}

func (s *cell) get(ctx context.Context, id string) (*controlv1.Cell, error) {
	r, err := s.control.GetCell(ctx, &controlv1.GetCellRequest{Id: id})
	if err != nil {
		return nil, err
	}
	return r.GetCell(), nil
}

func (s *cell) setState(ctx context.Context, id, to string) error {
	return retry(ctx, func() error {
		_, err := s.control.SetCellState(ctx, &controlv1.SetCellStateRequest{Id: id, State: to})
		return err
	}, idempotent)
}

// cellFromModel converts a Terraform plan or state to an API cell.
func cellFromModel(ctx context.Context, d *diag.Diagnostics, m cellModel) *controlv1.Cell {
	var c capacityModel
	d.Append(m.Capacity.As(ctx, &c, nullAsEmpty)...)
	labels := map[string]string{}
	d.Append(m.Labels.ElementsAs(ctx, &labels, false)...)
	return &controlv1.Cell{
		Id: m.ID.ValueString(), Region: m.Region.ValueString(), Labels: labels, Protected: m.Protected.ValueBool(),
		Capacity: &controlv1.Capacity{Workspaces: c.Workspaces.ValueInt64(), Connections: c.Connections.ValueInt64(), PostsPerS: c.PostsPerS.ValueFloat64()},
		Replicas: replicasOf(m),
	}
}

func capacityOf(d *diag.Diagnostics, c *controlv1.Capacity) types.Object {
	o, diags := types.ObjectValue(capacityTypes(), map[string]attr.Value{
		"workspaces": types.Int64Value(c.GetWorkspaces()), "connections": types.Int64Value(c.GetConnections()), "posts_per_s": types.Float64Value(c.GetPostsPerS()),
	})
	d.Append(diags...)
	return o
}

// sameCellSettings reports whether two cells have the same capacity, labels and deletion
// protection.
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

// formatCellSettings formats a cell's settings for a diagnostic.
func formatCellSettings(c *controlv1.Cell) string {
	return fmt.Sprintf("{capacity %d, %d, %v; labels %v; protected %v}",
		c.GetCapacity().GetWorkspaces(), c.GetCapacity().GetConnections(), c.GetCapacity().GetPostsPerS(), c.GetLabels(), c.GetProtected())
}
