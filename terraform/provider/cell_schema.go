package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/booldefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/boolplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/float64default"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64default"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/mapdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/objectdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-framework/types/basetypes"

	"parley/migration/convoy"
)

type capacityModel struct {
	Workspaces  types.Int64   `tfsdk:"workspaces"`
	Connections types.Int64   `tfsdk:"connections"`
	PostsPerS   types.Float64 `tfsdk:"posts_per_s"`
}

func capacityTypes() map[string]attr.Type {
	return map[string]attr.Type{"workspaces": types.Int64Type, "connections": types.Int64Type, "posts_per_s": types.Float64Type}
}

type drainModel struct {
	ToRegion   types.String `tfsdk:"to_region"`
	AtOnce     types.Int64  `tfsdk:"at_once"`
	PauseMaxMS types.Int64  `tfsdk:"pause_max_ms"`
	BytesPerS  types.Int64  `tfsdk:"bytes_per_s"`
}

// nullAsEmpty takes an object that is not there for one of nothing.
var nullAsEmpty = basetypes.ObjectAsOptions{UnhandledNullAsEmpty: true, UnhandledUnknownAsEmpty: true} //nolint:gochecknoglobals // a constant

// Schema implements resource.Resource.
func (*cell) Schema(ctx context.Context, _ resource.SchemaRequest, r *resource.SchemaResponse) {
	none := capacityOf(&r.Diagnostics, nil)
	r.Schema = schema.Schema{
		MarkdownDescription: "A cell: what serves workspaces. The object says that it is there; its processes are yours to run. " +
			"Before it is destroyed its workspaces move to the other cells of their regions, while their people go on.",
		Attributes: map[string]schema.Attribute{
			"id": schema.StringAttribute{
				Required: true, PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplace()},
				MarkdownDescription: "Its name, as in the config of its processes. Another name is another cell.",
			},
			"region": schema.StringAttribute{
				Required: true, PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplace()},
				MarkdownDescription: "The region that it is in.",
			},
			"desired_state": schema.StringAttribute{
				Optional: true, Computed: true, Default: stringdefault.StaticString(active),
				Validators:          []validator.String{stringvalidator.OneOf(active, cordoned, drained)},
				MarkdownDescription: "`active`, `cordoned` (takes no new workspaces) or `drained` (and those that it has move away). Default: `active`.",
			},
			"capacity": schema.SingleNestedAttribute{
				Optional: true, Computed: true, Default: objectdefault.StaticValue(none),
				MarkdownDescription: "What it was built for; 0, the default, is no limit.",
				Attributes: map[string]schema.Attribute{
					"workspaces": schema.Int64Attribute{
						Optional: true, Computed: true, Default: int64default.StaticInt64(0),
						MarkdownDescription: "How many workspaces; not below what lives there.",
					},
					"connections": schema.Int64Attribute{Optional: true, Computed: true, Default: int64default.StaticInt64(0), MarkdownDescription: "How many people at a time."},
					"posts_per_s": schema.Float64Attribute{Optional: true, Computed: true, Default: float64default.StaticFloat64(0), MarkdownDescription: "How many messages a second."},
				},
			},
			"labels": schema.MapAttribute{
				Optional: true, Computed: true, ElementType: types.StringType, Default: mapdefault.StaticValue(types.MapValueMust(types.StringType, map[string]attr.Value{})),
				MarkdownDescription: "What you note about it, like `{ rack = \"b\" }`.",
			},
			"protected": schema.BoolAttribute{
				Optional: true, Computed: true, Default: booldefault.StaticBool(false),
				MarkdownDescription: "It can't be deleted, by whomever. Default: `false`.",
			},
			"wait_for_report": schema.BoolAttribute{
				Optional: true, Computed: true, Default: booldefault.StaticBool(false),
				MarkdownDescription: "Creating it waits until its processes have reported, so that it takes the workspaces that come next. " +
					"Leave it out where the processes are made after the object. Default: `false`.",
			},
			"reported": schema.BoolAttribute{
				Computed: true, PlanModifiers: []planmodifier.Bool{boolplanmodifier.UseStateForUnknown()},
				MarkdownDescription: "Whether it has ever reported.",
			},
			"drain": schema.SingleNestedAttribute{
				Optional:            true,
				MarkdownDescription: "How its workspaces move away.",
				Attributes: map[string]schema.Attribute{
					"to_region": schema.StringAttribute{Optional: true, MarkdownDescription: "The region that becomes the home of all of them. Default: each stays in its own."},
					"at_once": schema.Int64Attribute{
						Optional: true, Validators: []validator.Int64{int64validator.Between(1, convoy.AtOnceMost)},
						MarkdownDescription: "How many at a time. Default: 2.",
					},
					"pause_max_ms": schema.Int64Attribute{
						Optional: true, Validators: []validator.Int64{int64validator.Between(50, 8000)},
						MarkdownDescription: "A workspace whose people would wait for longer stays, and no other begins. Default: 2000.",
					},
					"bytes_per_s": schema.Int64Attribute{
						Optional: true, Validators: []validator.Int64{int64validator.AtLeast(10_000)},
						MarkdownDescription: "How many bytes a second are copied of each, at most. Default: no bound.",
					},
				},
			},
			"timeouts": timeouts.Attributes(ctx, timeoutOptions(reportTimeout, drainTimeout, drainTimeout)),
		},
	}
}
