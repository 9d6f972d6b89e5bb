package provider

import (
	"context"
	"slices"
	"time"

	"connectrpc.com/connect"
	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
)

// How long a workspace takes to be opened or deleted by its cell, and to move.
const (
	provisionTimeout = 5 * time.Minute
	moveTimeout      = 2 * time.Hour
)

// States of a workspace, beside active.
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
	var created *controlv1.Workspace
	err := retry(ctx, func() error {
		resp, err := s.control.CreateWorkspace(ctx, connect.NewRequest(&controlv1.CreateWorkspaceRequest{Workspace: want}))
		if err == nil {
			created = resp.Msg.GetWorkspace()
		}
		return err
	}, func() bool {
		current, err := s.get(ctx, want.GetSlug())
		created = current
		return err == nil && current.GetHomeRegion() == want.GetHomeRegion() && current.GetState() != deleting && (want.GetName() == "" || sameWorkspaceSettings(current, want))
	})
	if err != nil {
		addError(&r.Diagnostics, "Workspace "+want.GetSlug()+" can't be created", s.withImportHint(ctx, err, want.GetSlug()))
		return
	}
	s.updateModel(ctx, &r.Diagnostics, &plan, created)
	r.Diagnostics.Append(r.State.Set(ctx, plan)...) // whatever happens now, no second one is made
	// One whose cell is late opens by itself: an error would have Terraform make another.
	current, err := s.awaitActive(ctx, created.GetId())
	if err != nil {
		r.Diagnostics.AddWarning("Workspace "+created.GetSlug()+" is not open yet", "It is placed in cell "+created.GetCell()+", which opens it as soon as it can. The next apply waits for it again.\n"+errorDetail(err))
		return
	}
	s.updateModel(ctx, &r.Diagnostics, &plan, current)
	r.Diagnostics.Append(r.State.Set(ctx, plan)...)
}

// withImportHint says how to look after a workspace that has the slug already.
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

// awaitActive waits until people can use a workspace.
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
		addError(&r.Diagnostics, "Workspaces can't be read", err)
		return
	}
	i := slices.IndexFunc(rows, func(w *controlv1.Workspace) bool { // the slug, too: it is what people know at an import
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
		current, err = s.reconcile(ctx, current, before, want)
	}
	if err != nil {
		addError(&r.Diagnostics, "Workspace "+want.GetSlug()+" can't be changed", err)
		return
	}
	cell, planned := plan.Cell, !plan.Cell.IsUnknown()
	s.updateModel(ctx, &r.Diagnostics, &plan, current)
	if planned { // others may have moved it meanwhile: the next refresh has it
		plan.Cell = cell
	}
	r.Diagnostics.Append(r.State.Set(ctx, plan)...)
}

// Delete implements resource.Resource. It waits until the cell has answered: the slug is free then,
// and the cell can go.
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
		_, err := s.control.DeleteWorkspace(ctx, connect.NewRequest(&controlv1.DeleteWorkspaceRequest{Workspace: id}))
		if err != nil && operator.KindOf(err) == problem.Conflict && s.isMoving(ctx, id) { // a cell is drained: that ends
			return false, nil
		}
		return ignoreNotFound(err) == nil, ignoreNotFound(err)
	})
	if err != nil {
		addError(&r.Diagnostics, "Workspace "+slug+" can't be deleted", err)
		return
	}
	err = poll(ctx, func() (bool, error) {
		_, err := s.get(ctx, id)
		return err != nil && ignoreNotFound(err) == nil, ignoreNotFound(err)
	})
	if err != nil {
		r.Diagnostics.AddError("Workspace "+slug+" is not deleted yet", "It is closed for good, and its cell has not answered that it deletes what it has of it. "+
			"Destroy again to wait for that. If the cell is gone for good: parley workspace delete "+slug+" --cell-is-gone\n"+errorDetail(err))
	}
}

// isMoving reports whether a workspace is on its way to another cell.
func (s *workspace) isMoving(ctx context.Context, id string) bool {
	r, err := s.control.ListMigrations(ctx, connect.NewRequest(&controlv1.ListMigrationsRequest{Workspace: id, Page: &controlv1.Page{Size: 1}}))
	return err == nil && slices.ContainsFunc(r.Msg.GetMigrations(), func(m *controlv1.Migration) bool {
		return slices.Contains([]string{"copying", "switching", "committed"}, m.GetPhase()) && m.GetAheadUntilUs() == 0
	})
}

func (s *workspace) get(ctx context.Context, name string) (*controlv1.Workspace, error) {
	r, err := s.control.GetWorkspace(ctx, connect.NewRequest(&controlv1.GetWorkspaceRequest{Workspace: name}))
	if err != nil {
		return nil, err
	}
	return r.Msg.GetWorkspace(), nil
}

// workspaceFromModel is a workspace as a configuration or a state has it.
func workspaceFromModel(ctx context.Context, d *diag.Diagnostics, m workspaceModel) *controlv1.Workspace {
	return &controlv1.Workspace{
		Id: m.ID.ValueString(), Slug: m.Slug.ValueString(), Name: m.Name.ValueString(), HomeRegion: m.HomeRegion.ValueString(),
		Residency: toStrings(ctx, d, m.Residency), Pin: m.Pin.ValueString(), AntiAffinity: m.AntiAffinity.ValueString(), Protected: m.Protected.ValueBool(),
	}
}

// updateModel takes over how a workspace is.
func (*workspace) updateModel(ctx context.Context, d *diag.Diagnostics, m *workspaceModel, w *controlv1.Workspace) {
	m.ID, m.Slug, m.Name = types.StringValue(w.GetId()), types.StringValue(w.GetSlug()), types.StringValue(w.GetName())
	m.HomeRegion, m.Residency = types.StringValue(w.GetHomeRegion()), toSet(ctx, d, w.GetResidency())
	m.Pin, m.AntiAffinity, m.Protected = types.StringValue(w.GetPin()), types.StringValue(w.GetAntiAffinity()), types.BoolValue(w.GetProtected())
	m.Cell, m.State = types.StringValue(w.GetCell()), types.StringValue(w.GetState())
}

// sameWorkspaceSettings reports whether operators have written the same about two workspaces.
func sameWorkspaceSettings(a, b *controlv1.Workspace) bool {
	return a.GetName() == b.GetName() && sameSet(a.GetResidency(), b.GetResidency()) && a.GetPin() == b.GetPin() &&
		a.GetAntiAffinity() == b.GetAntiAffinity() && a.GetProtected() == b.GetProtected()
}
