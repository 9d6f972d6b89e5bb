package provider

import (
	"context"
	"maps"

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

	AllowProtectionLoss types.Bool `tfsdk:"allow_protection_loss"`
}

const allowProtectionLossDoc = "Allows a move to a cell in which a workspace loses its backups, file storage, mail, push, " +
	"encrypted secrets or standby. Default: `false`."

// nullAsEmpty decodes a null or unknown object as an empty one.
var nullAsEmpty = basetypes.ObjectAsOptions{UnhandledNullAsEmpty: true, UnhandledUnknownAsEmpty: true} //nolint:gochecknoglobals // a constant

// Schema implements resource.Resource.
func (*cell) Schema(ctx context.Context, _ resource.SchemaRequest, r *resource.SchemaResponse) {
	none := capacityOf(&r.Diagnostics, nil)
	r.Schema = schema.Schema{
		MarkdownDescription: "Declares a cell, an isolated group of servers that hosts workspaces. This resource starts no process. " +
			"With `stores`, the machines that join the cell run it; otherwise you configure its processes yourself. " +
			"Destroying it first moves its workspaces and standbys to other cells while users stay connected, " +
			"and waits until the cell has purged their data.",
		Attributes: map[string]schema.Attribute{
			"id": schema.StringAttribute{
				Required: true, PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplace()},
				MarkdownDescription: "Cell ID. Must match the configuration of the cell's processes. Changing it replaces the cell.",
			},
			"region": schema.StringAttribute{
				Required: true, PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplace()},
				MarkdownDescription: "Region of the cell.",
			},
			"desired_state": schema.StringAttribute{
				Optional: true, Computed: true, Default: stringdefault.StaticString(active),
				Validators: []validator.String{stringvalidator.OneOf(active, cordoned, drained)},
				MarkdownDescription: "`active`, `cordoned` (accepts no new workspaces) or `drained` (cordoned, with all workspaces moved to other cells). " +
					"They return when it changes from `drained` to `active`. An operator's drain is no drift, and an apply does not undo it. Default: `active`.",
			},
			"capacity": schema.SingleNestedAttribute{
				Optional: true, Computed: true, Default: objectdefault.StaticValue(none),
				MarkdownDescription: "Capacity of the cell. Each limit defaults to 0, which means unlimited.",
				Attributes: map[string]schema.Attribute{
					"workspaces": schema.Int64Attribute{
						Optional: true, Computed: true, Default: int64default.StaticInt64(0),
						MarkdownDescription: "Maximum number of workspaces. Cannot be lower than the current number.",
					},
					"connections": schema.Int64Attribute{Optional: true, Computed: true, Default: int64default.StaticInt64(0), MarkdownDescription: "Capacity in concurrent connections."},
					"posts_per_s": schema.Float64Attribute{Optional: true, Computed: true, Default: float64default.StaticFloat64(0), MarkdownDescription: "Capacity in messages posted per second."},
				},
			},
			"labels": schema.MapAttribute{
				Optional: true, Computed: true, ElementType: types.StringType, Default: mapdefault.StaticValue(types.MapValueMust(types.StringType, map[string]attr.Value{})),
				MarkdownDescription: "Free-form labels, such as `{ rack = \"b\" }`.",
			},
			"protected": schema.BoolAttribute{
				Optional: true, Computed: true, Default: booldefault.StaticBool(false),
				MarkdownDescription: "Prevents deletion of the cell, including outside Terraform. Default: `false`.",
			},
			"wait_for_report": schema.BoolAttribute{
				Optional: true, Computed: true, Default: booldefault.StaticBool(false),
				MarkdownDescription: "Whether creation waits for the cell's first load report, so that workspaces created next can be placed in it. " +
					"Leave unset if the cell's processes are started after this resource is created. Default: `false`.",
			},
			"reported": schema.BoolAttribute{
				Computed: true, PlanModifiers: []planmodifier.Bool{boolplanmodifier.UseStateForUnknown()},
				MarkdownDescription: "Whether the cell has ever reported its load.",
			},
			"drain":    drainSchema(),
			"timeouts": timeouts.Attributes(ctx, timeoutOptions(reportTimeout, drainTimeout, drainTimeout)),
		},
	}
	maps.Copy(r.Schema.Attributes, replicaAttributes())
}

// replicaAttributes returns the attributes of a cell that joined machines run.
func replicaAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"stores": schema.StringAttribute{
			Optional: true, Sensitive: true, Validators: []validator.String{stringvalidator.LengthAtLeast(1)},
			MarkdownDescription: "Text of the cell's stores file, in YAML. The provider reads the files that its `*_file` keys name, " +
				"relative to the working directory, and their contents enter neither the plan nor the state. " +
				"The replicas read an absolute path that does not exist here from their own disks. " +
				"A change is checked first, and then restarts the replicas one at a time. If omitted, Terraform leaves the stores alone.",
		},
		"replicas": schema.Int64Attribute{
			Optional: true, Validators: []validator.Int64{int64validator.Between(0, maxReplicas)},
			MarkdownDescription: "Number of processes that should run the cell, up to 64. A plan shows a change while fewer are ready, " +
				"and the apply waits for them; an update waits for 30 minutes unless `timeouts.update` is set. " +
				"If omitted, Terraform leaves the number alone.",
		},
		"ready_replicas":         schema.Int64Attribute{Computed: true, MarkdownDescription: readyReplicasDescription},
		"stores_version":         schema.Int64Attribute{Computed: true, MarkdownDescription: storesVersionDescription},
		"applied_stores_version": schema.Int64Attribute{Computed: true, MarkdownDescription: appliedStoresDescription},
		"stores_error":           schema.StringAttribute{Computed: true, MarkdownDescription: storesErrorDescription},
	}
}

// Descriptions that the resource shares with the data source.
const (
	readyReplicasDescription = "Number of processes that serve the cell now."
	storesVersionDescription = "Version of the cell's stores, or 0 if its processes are configured by hand."
	appliedStoresDescription = "Latest version of the stores that all replicas have run. It is lower than `stores_version` during a rollout."
	storesErrorDescription   = "Why a replica cannot run `stores_version`, which stops the rollout. Empty if there is no such error."
)

func drainSchema() schema.SingleNestedAttribute {
	return schema.SingleNestedAttribute{
		Optional:            true,
		MarkdownDescription: "Settings for moving workspaces out of the cell when it is drained or destroyed.",
		Attributes: map[string]schema.Attribute{
			"to_region": schema.StringAttribute{
				Optional: true,
				MarkdownDescription: "New home region for all of the cell's workspaces. " +
					"Default: each stays in its current region. If that has no room and the cell has `stores`, " +
					"it moves to another region that its residency allows.",
			},
			"at_once": schema.Int64Attribute{
				Optional: true, Validators: []validator.Int64{int64validator.Between(1, convoy.AtOnceMost)},
				MarkdownDescription: "Number of workspaces to move concurrently. Default: 2.",
			},
			"pause_max_ms": schema.Int64Attribute{
				Optional: true, Validators: []validator.Int64{int64validator.Between(50, 8000)},
				MarkdownDescription: "Maximum write pause per move, in milliseconds. A move that would exceed it is aborted, and no further moves start. Default: 2000.",
			},
			"allow_protection_loss": schema.BoolAttribute{Optional: true, MarkdownDescription: allowProtectionLossDoc},
			"bytes_per_s": schema.Int64Attribute{
				Optional: true, Validators: []validator.Int64{int64validator.AtLeast(10_000)},
				MarkdownDescription: "Copy rate limit per workspace, in bytes per second. Default: unlimited.",
			},
		},
	}
}
