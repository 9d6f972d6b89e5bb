package provider

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// previewTimeout bounds what a plan asks about the future.
const previewTimeout = 30 * time.Second

// ModifyPlan implements resource.ResourceWithModifyPlan: the plan says what it will cause. That is a
// warning and no error, since what it finds in the way may be gone when it is applied.
func (s *cell) ModifyPlan(ctx context.Context, q resource.ModifyPlanRequest, r *resource.ModifyPlanResponse) {
	if s.control == nil || q.State.Raw.IsNull() {
		return
	}
	var prior, plan cellModel
	r.Diagnostics.Append(q.State.Get(ctx, &prior)...)
	removed := q.Plan.Raw.IsNull()
	if !removed {
		r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
		removed = !plan.ID.Equal(prior.ID) || !plan.Region.Equal(prior.Region) // another takes its place
	}
	if r.Diagnostics.HasError() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	switch {
	case removed && prior.Protected.ValueBool():
		r.Diagnostics.AddError("Cell "+prior.ID.ValueString()+" is protected", unprotectHint("parley_cell"))
	case removed:
		s.previewDrain(ctx, &r.Diagnostics, prior)
	case plan.DesiredState.ValueString() == drained && prior.DesiredState.ValueString() != drained:
		s.previewDrain(ctx, &r.Diagnostics, plan)
	}
	if removed {
		return
	}
	if plan.WaitForReport.ValueBool() && !prior.Reported.ValueBool() { // the last apply waited in vain
		r.Diagnostics.Append(r.Plan.SetAttribute(ctx, path.Root("reported"), types.BoolUnknown())...)
	}
	s.checkCapacity(ctx, &r.Diagnostics, plan)
}

// checkCapacity warns of a capacity below what lives in the cell.
func (s *cell) checkCapacity(ctx context.Context, d *diag.Diagnostics, plan cellModel) {
	var capacity capacityModel
	d.Append(plan.Capacity.As(ctx, &capacity, nullAsEmpty)...)
	rows, err := s.control.listCells(ctx)
	current, ok := byID(rows, plan.ID.ValueString())
	if n := capacity.Workspaces.ValueInt64(); err == nil && ok && n > 0 && n < current.GetWorkspaces() {
		d.AddAttributeWarning(path.Root("capacity"), fmt.Sprintf("Cell %s has more workspaces than that", current.GetId()),
			fmt.Sprintf("It has %d. A capacity of %d will be refused, unless the others have left by then.", current.GetWorkspaces(), n))
	}
}

// previewDrain says what a drain will do.
func (s *cell) previewDrain(ctx context.Context, d *diag.Diagnostics, m cellModel) {
	rows, err := s.control.listCells(ctx)
	current, ok := byID(rows, m.ID.ValueString())
	if err != nil || !ok || current.GetWorkspaces() == 0 {
		return
	}
	cfg := s.drainConfig(ctx, d, m)
	plan, err := cfg.Plan(ctx)
	if err != nil {
		d.AddWarning(fmt.Sprintf("Cell %s can't be drained as things are now", current.GetId()),
			errorDetail(err)+"\nThis will be refused, unless they are deleted or there is room by then.")
		return
	}
	if len(plan.Moves) == 0 { // they are being deleted
		return
	}
	summary := fmt.Sprintf("Drains %d workspaces from cell %s", len(plan.Moves), current.GetId())
	if len(plan.Moves) == 1 {
		summary = fmt.Sprintf("Drains workspace %s from cell %s", plan.Moves[0].GetSlug(), current.GetId())
	}
	d.AddWarning(summary, "Their people go on. "+describeDuration(ctx, s.control, plan.Moves, cfg.Pace.AtOnce)+describeUtilization(rows, plan.Moves))
}

// describeUtilization says how full the cells are that take the workspaces, by their places.
func describeUtilization(cells []*controlv1.Cell, moves []*controlv1.Migration) string {
	incoming := map[string]int64{}
	for _, m := range moves {
		incoming[m.GetTo()]++
	}
	var used, capacity int64
	for _, c := range cells {
		if incoming[c.GetId()] == 0 {
			continue
		}
		if c.GetCapacity().GetWorkspaces() == 0 {
			return "The cells that take them have no limit."
		}
		used, capacity = used+c.GetWorkspaces()+incoming[c.GetId()], capacity+c.GetCapacity().GetWorkspaces()
	}
	if capacity == 0 {
		return ""
	}
	return fmt.Sprintf("The cells that take them go to %d %% of their places.", 100*used/capacity)
}
