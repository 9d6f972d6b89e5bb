package provider

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
)

// Default timeouts for a cell to activate or delete a workspace, and for a move.
const (
	provisionTimeout = 5 * time.Minute
	moveTimeout      = 2 * time.Hour
)

// Workspace states other than active.
const (
	creating = "creating"
	deleting = "deleting"
)

// workspace is the resource parley_workspace.
type workspace struct{ baseResource }

type workspaceModel struct {
	ID           types.String   `tfsdk:"id"`
	Slug         types.String   `tfsdk:"slug"`
	Name         types.String   `tfsdk:"name"`
	HomeRegion   types.String   `tfsdk:"home_region"`
	Residency    types.Set      `tfsdk:"residency"`
	Pin          types.String   `tfsdk:"pin"`
	AntiAffinity types.String   `tfsdk:"anti_affinity"`
	Protected    types.Bool     `tfsdk:"protected"`
	Cell         types.String   `tfsdk:"cell"`
	State        types.String   `tfsdk:"state"`
	Timeouts     timeouts.Value `tfsdk:"timeouts"`

	AllowProtectionLoss types.Bool `tfsdk:"allow_protection_loss"`

	Standby         types.String `tfsdk:"standby"`
	StandbyDefault  types.Bool   `tfsdk:"standby_default"`
	AllowQuorumLoss types.Bool   `tfsdk:"allow_quorum_loss"`
	Region          types.String `tfsdk:"region"`
	StandbyCell     types.String `tfsdk:"standby_cell"`
	StandbyStatus   types.String `tfsdk:"standby_status"`
	Timeline        types.Int64  `tfsdk:"timeline"`

	Weight          types.Int32   `tfsdk:"weight"`
	MaxPostsPerS    types.Float64 `tfsdk:"max_posts_per_s"`
	MaxRequestsPerS types.Float64 `tfsdk:"max_requests_per_s"`
}

// Metadata implements resource.Resource.
func (*workspace) Metadata(_ context.Context, _ resource.MetadataRequest, r *resource.MetadataResponse) {
	r.TypeName = "parley_workspace"
}

// Create implements resource.Resource.
func (s *workspace) Create(ctx context.Context, q resource.CreateRequest, r *resource.CreateResponse) {
	var plan workspaceModel
	r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, plan.Timeouts.Create, provisionTimeout)
	defer cancel()
	want := workspaceFromModel(ctx, &r.Diagnostics, plan)
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	if err := s.checkCreateLimits(ctx, want); err != nil {
		addError(&r.Diagnostics, "Cannot create workspace "+want.GetSlug(), err)
		return
	}
	var created *controlv1.Workspace
	err := retry(ctx, func() error {
		resp, err := s.control.CreateWorkspace(ctx, &controlv1.CreateWorkspaceRequest{Workspace: want})
		if err == nil {
			created = resp.GetWorkspace()
		}
		return err
	}, func() bool {
		current, err := s.get(ctx, want.GetSlug())
		created = current
		return err == nil && current.GetHomeRegion() == want.GetHomeRegion() && current.GetState() != deleting && (want.GetName() == "" || sameWorkspaceSettings(current, want))
	})
	if err != nil {
		addError(&r.Diagnostics, "Cannot create workspace "+want.GetSlug(), s.withImportHint(ctx, err, want.GetSlug()))
		return
	}
	planned := plan
	s.updateModel(ctx, &r.Diagnostics, &plan, created)
	plan.keepPlanned(planned)
	r.Diagnostics.Append(r.State.Set(ctx, plan)...) // save the state now, so that a later failure does not create a duplicate
	// Only warn if the cell is slow: it activates the workspace eventually, and an error would make
	// Terraform taint and replace it.
	current, err := s.awaitActive(ctx, created.GetId())
	if err != nil {
		r.Diagnostics.AddWarning("Workspace "+created.GetSlug()+" is not active yet", "The workspace is assigned to cell "+created.GetCell()+", which will activate it as soon as possible. The next apply will wait for it again.\n"+errorDetail(err))
		return
	}
	if planned.hasStandby() {
		current = s.awaitStandby(ctx, &r.Diagnostics, current)
	}
	s.updateModel(ctx, &r.Diagnostics, &plan, current)
	plan.keepPlanned(planned)
	r.Diagnostics.Append(r.State.Set(ctx, plan)...)
}

// withImportHint adds a terraform import command to err if a workspace with the slug already
// exists.
func (s *workspace) withImportHint(ctx context.Context, err error, slug string) error {
	if operator.KindOf(err) != problem.Conflict {
		return err
	}
	current, getErr := s.get(ctx, slug)
	if getErr != nil {
		return err
	}
	return withImportHint(err, "parley_workspace", current.GetId())
}

// awaitActive waits until the workspace is active.
func (s *workspace) awaitActive(ctx context.Context, id string) (current *controlv1.Workspace, err error) {
	err = poll(ctx, func() (bool, error) {
		var err error
		current, err = s.get(ctx, id)
		return current.GetState() == active, err
	})
	return current, err
}

// Read implements resource.Resource.
func (s *workspace) Read(ctx context.Context, q resource.ReadRequest, r *resource.ReadResponse) {
	var state workspaceModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	rows, err := s.control.listWorkspaces(ctx)
	if err != nil {
		addError(&r.Diagnostics, "Cannot list workspaces", err)
		return
	}
	i := slices.IndexFunc(rows, func(w *controlv1.Workspace) bool { // terraform import also accepts the slug
		return (w.GetId() == state.ID.ValueString() || w.GetSlug() == state.ID.ValueString()) && w.GetState() != deleting
	})
	if i < 0 {
		r.State.RemoveResource(ctx)
		return
	}
	s.updateModel(ctx, &r.Diagnostics, &state, rows[i])
	r.Diagnostics.Append(r.State.Set(ctx, state)...)
}

// Update implements resource.Resource.
func (s *workspace) Update(ctx context.Context, q resource.UpdateRequest, r *resource.UpdateResponse) {
	var prior, plan workspaceModel
	r.Diagnostics.Append(q.State.Get(ctx, &prior)...)
	r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, plan.Timeouts.Update, moveTimeout)
	defer cancel()
	before, want := workspaceFromModel(ctx, &r.Diagnostics, prior), workspaceFromModel(ctx, &r.Diagnostics, plan)
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	current, err := s.awaitActive(ctx, want.GetId())
	if err == nil {
		current, err = s.reconcile(ctx, current, before, want, !staysInPlace(prior, plan), plan.AllowProtectionLoss.ValueBool())
	}
	if err != nil {
		addError(&r.Diagnostics, "Cannot update workspace "+want.GetSlug(), err)
		return
	}
	planned := plan
	if awaitsStandby(prior, plan) {
		current = s.awaitStandby(ctx, &r.Diagnostics, current)
	}
	s.updateModel(ctx, &r.Diagnostics, &plan, current)
	plan.keepPlanned(planned)
	r.Diagnostics.Append(r.State.Set(ctx, plan)...)
}

// Delete implements resource.Resource. It waits for the cell to acknowledge the deletion, after
// which the slug can be reused and the cell can be destroyed.
func (s *workspace) Delete(ctx context.Context, q resource.DeleteRequest, r *resource.DeleteResponse) {
	var state workspaceModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, state.Timeouts.Delete, provisionTimeout)
	defer cancel()
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	id, slug := state.ID.ValueString(), state.Slug.ValueString()
	err := poll(ctx, func() (bool, error) {
		_, err := s.control.DeleteWorkspace(ctx, &controlv1.DeleteWorkspaceRequest{Workspace: id})
		if err != nil && operator.KindOf(err) == problem.Conflict && s.runningMove(ctx, id) != nil { // wait for a drain or for rebalancing
			return false, nil
		}
		return ignoreNotFound(err) == nil, ignoreNotFound(err)
	})
	if err != nil {
		addError(&r.Diagnostics, "Cannot delete workspace "+slug, err)
		return
	}
	err = poll(ctx, func() (bool, error) {
		_, err := s.get(ctx, id)
		return err != nil && ignoreNotFound(err) == nil, ignoreNotFound(err)
	})
	if err != nil {
		r.Diagnostics.AddError("Workspace "+slug+" is not deleted yet", "The workspace is permanently closed, but its cell has not acknowledged the deletion of its data. "+
			"Destroy again to keep waiting. If the cell is permanently lost, run: parley workspace delete "+slug+" --cell-destroyed\n"+errorDetail(err))
	}
}

// runningMove returns the move that is taking the workspace to another cell, or nil.
func (s *workspace) runningMove(ctx context.Context, id string) *controlv1.Migration {
	latest := &controlv1.ListMigrationsRequest{Workspace: id, Page: &controlv1.Page{Size: 1}}
	r, _ := s.control.ListMigrations(ctx, latest) // nil after an error
	for _, m := range r.GetMigrations() {
		if slices.Contains([]string{"copying", "switching", "committed"}, m.GetPhase()) && m.GetAheadUntilUs() == 0 {
			return m
		}
	}
	return nil
}

func (s *workspace) get(ctx context.Context, name string) (*controlv1.Workspace, error) {
	r, err := s.control.GetWorkspace(ctx, &controlv1.GetWorkspaceRequest{Workspace: name})
	if err != nil {
		return nil, err
	}
	return r.GetWorkspace(), nil
}

// workspaceFromModel converts a Terraform plan or state to an API workspace.
func workspaceFromModel(ctx context.Context, d *diag.Diagnostics, m workspaceModel) *controlv1.Workspace {
	return &controlv1.Workspace{
		Id: m.ID.ValueString(), Slug: m.Slug.ValueString(), Name: m.Name.ValueString(), HomeRegion: m.HomeRegion.ValueString(),
		Residency: toStrings(ctx, d, m.Residency), Pin: m.Pin.ValueString(), AntiAffinity: m.AntiAffinity.ValueString(), Protected: m.Protected.ValueBool(),
		StandbyPolicy: m.Standby.ValueString(), StandbyDefault: m.StandbyDefault.ValueBool(), AllowQuorumLoss: m.AllowQuorumLoss.ValueBool(),
		Weight: m.Weight.ValueInt32(), MaxPostsPerS: m.MaxPostsPerS.ValueFloat64(), MaxRequestsPerS: m.MaxRequestsPerS.ValueFloat64(),
	}
}

// updateModel copies an API workspace into the Terraform model.
func (*workspace) updateModel(ctx context.Context, d *diag.Diagnostics, m *workspaceModel, w *controlv1.Workspace) {
	m.ID, m.Slug, m.Name = types.StringValue(w.GetId()), types.StringValue(w.GetSlug()), types.StringValue(w.GetName())
	m.Residency = toSet(ctx, d, w.GetResidency())
	m.Pin, m.AntiAffinity, m.Protected = types.StringValue(w.GetPin()), types.StringValue(w.GetAntiAffinity()), types.BoolValue(w.GetProtected())
	m.Cell, m.State = types.StringValue(w.GetCell()), types.StringValue(w.GetState())
	m.Weight = types.Int32Value(max(w.GetWeight(), 1))
	m.MaxPostsPerS, m.MaxRequestsPerS = types.Float64Value(w.GetMaxPostsPerS()), types.Float64Value(w.GetMaxRequestsPerS())
	m.setStandbyFields(w)
}

// sameWorkspaceSettings reports whether two workspaces have the same name, placement constraints,
// limits and deletion protection.
func sameWorkspaceSettings(a, b *controlv1.Workspace) bool {
	return a.GetName() == b.GetName() && sameSet(a.GetResidency(), b.GetResidency()) && a.GetPin() == b.GetPin() &&
		a.GetAntiAffinity() == b.GetAntiAffinity() && a.GetProtected() == b.GetProtected() && sameLimits(a, b)
}
