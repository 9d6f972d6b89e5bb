package provider

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/booldefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/setdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// Schema implements resource.Resource.
func (*workspace) Schema(ctx context.Context, _ resource.SchemaRequest, r *resource.SchemaResponse) {
	kept := []planmodifier.String{stringplanmodifier.UseStateForUnknown()}
	r.Schema = schema.Schema{
		MarkdownDescription: "A workspace: a company's people, channels and messages. It is protected unless you say otherwise, since destroying it deletes all of that. " +
			"It needs a cell in its region: name that in `depends_on`, so that they are made and destroyed in the right order.",
		Attributes: map[string]schema.Attribute{
			"id": schema.StringAttribute{Computed: true, PlanModifiers: kept, MarkdownDescription: "Its id. An import takes the slug, too."},
			"slug": schema.StringAttribute{
				Required: true, PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplace()},
				MarkdownDescription: "Its short name: lower-case letters, digits and `-`. It can't change: another slug is another workspace.",
			},
			"name": schema.StringAttribute{
				Optional: true, Computed: true, PlanModifiers: kept,
				MarkdownDescription: "The name that people see. Default: the slug.",
			},
			"home_region": schema.StringAttribute{
				Required:            true,
				MarkdownDescription: "The region that it lives in. Another one moves it there, while its people go on.",
			},
			"residency": schema.SetAttribute{
				Optional: true, Computed: true, ElementType: types.StringType, Default: setdefault.StaticValue(types.SetValueMust(types.StringType, []attr.Value{})),
				MarkdownDescription: "The regions that its data may be in. Default: any that it is moved to.",
			},
			"pin": schema.StringAttribute{
				Optional: true, Computed: true, Default: stringdefault.StaticString(""),
				MarkdownDescription: "The cell that it has to be in. Another one moves it there. Default: placement chooses.",
			},
			"anti_affinity": schema.StringAttribute{
				Optional: true, Computed: true, Default: stringdefault.StaticString(""),
				MarkdownDescription: "Workspaces of one group are kept in different cells.",
			},
			"protected": schema.BoolAttribute{
				Optional: true, Computed: true, Default: booldefault.StaticBool(true),
				MarkdownDescription: "It can't be deleted, by whomever. Default: `true`.",
			},
			"cell":     schema.StringAttribute{Computed: true, PlanModifiers: kept, MarkdownDescription: "The cell that it is in."},
			"state":    schema.StringAttribute{Computed: true, PlanModifiers: kept, MarkdownDescription: "`creating` or `active`."},
			"timeouts": timeouts.Attributes(ctx, timeoutOptions(provisionTimeout, moveTimeout, provisionTimeout)),
		},
	}
}

// ModifyPlan implements resource.ResourceWithModifyPlan: the plan says what it will cause.
func (s *workspace) ModifyPlan(ctx context.Context, q resource.ModifyPlanRequest, r *resource.ModifyPlanResponse) {
	if q.State.Raw.IsNull() {
		return
	}
	var prior, plan workspaceModel
	r.Diagnostics.Append(q.State.Get(ctx, &prior)...)
	removed := q.Plan.Raw.IsNull()
	if !removed {
		r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
	}
	slug := prior.Slug.ValueString()
	switch {
	case r.Diagnostics.HasError():
	case !removed && !plan.Slug.Equal(prior.Slug) && prior.Protected.ValueBool():
		r.Diagnostics.AddAttributeError(path.Root("slug"), "The slug of workspace "+slug+" can't change",
			"Another slug is another workspace, without the people and messages of this one, which is protected. "+unprotectHint("parley_workspace"))
	case removed && prior.Protected.ValueBool():
		r.Diagnostics.AddError("Workspace "+slug+" is protected", unprotectHint("parley_workspace"))
	case removed || !plan.Slug.Equal(prior.Slug):
		r.Diagnostics.AddWarning("Deletes a workspace for good", "All people, channels and messages of "+slug+" go.") // of many, Terraform shows one
	default:
		s.previewUpdate(ctx, prior, plan, r)
	}
}

// previewUpdate says where a workspace moves, and marks what is not known before.
func (s *workspace) previewUpdate(ctx context.Context, prior, plan workspaceModel, r *resource.ModifyPlanResponse) {
	to, cell, region := "", "", ""
	switch pin := plan.Pin.ValueString(); {
	case plan.Pin.IsUnknown() || plan.HomeRegion.IsUnknown():
		to = "where it is to be then"
	case pin != "" && pin != prior.Cell.ValueString():
		to, cell = "cell "+pin, pin
	case !plan.HomeRegion.Equal(prior.HomeRegion):
		region = plan.HomeRegion.ValueString()
		to = "region " + region
	}
	if to != "" {
		detail := fmt.Sprintf("%s goes from cell %s to %s, while its people go on.", prior.Slug.ValueString(), prior.Cell.ValueString(), to)
		if s.control != nil && cell+region != "" {
			if f := forecast(ctx, s.control, prior.ID.ValueString(), cell, region); f.GetPauseUs() > 0 {
				detail += fmt.Sprintf(" There are about %.1f MB to copy; then they wait for about %s.", float64(f.GetBytes())/1e6, formatApprox(time.Duration(f.GetPauseUs())*time.Microsecond))
			}
		}
		r.Diagnostics.AddWarning("Moves a workspace", detail)
		r.Diagnostics.Append(r.Plan.SetAttribute(ctx, path.Root("cell"), types.StringUnknown())...)
	}
	if prior.State.ValueString() == creating { // the last apply waited in vain
		r.Diagnostics.Append(r.Plan.SetAttribute(ctx, path.Root("state"), types.StringUnknown())...)
	}
}
