package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework-validators/float64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/booldefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/float64default"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64default"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/setdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// policyID is the ID of the singleton placement policy.
const policyID = "policy"

// Policy defaults, matching those of the control plane.
const (
	defaultMovesPerHour = 20
	defaultHeadroom     = 0.2
	defaultMaxPauseMS   = 2000
	usPerMS             = 1000
)

// policy is the resource parley_placement_policy. The control plane always has a policy, so
// creating the resource overwrites it, and destroying the resource restores the defaults.
type policy struct{ baseResource }

type policyModel struct {
	ID           types.String   `tfsdk:"id"`
	Automatic    types.Bool     `tfsdk:"automatic"`
	MovesPerHour types.Int64    `tfsdk:"moves_per_hour"`
	Headroom     types.Float64  `tfsdk:"headroom"`
	Windows      types.Set      `tfsdk:"windows"`
	PauseMaxMS   types.Int64    `tfsdk:"pause_max_ms"`
	Timeouts     timeouts.Value `tfsdk:"timeouts"`
}

// Metadata implements resource.Resource.
func (*policy) Metadata(_ context.Context, _ resource.MetadataRequest, r *resource.MetadataResponse) {
	r.TypeName = "parley_placement_policy"
}

// Schema implements resource.Resource.
func (*policy) Schema(ctx context.Context, _ resource.SchemaRequest, r *resource.SchemaResponse) {
	r.Schema = schema.Schema{
		MarkdownDescription: "Controls automatic rebalancing of workspaces across cells. A cluster has exactly one policy. Destroying this resource restores the defaults.",
		Attributes: map[string]schema.Attribute{
			"id": schema.StringAttribute{
				Computed: true, PlanModifiers: []planmodifier.String{stringplanmodifier.UseStateForUnknown()},
				MarkdownDescription: "Always `" + policyID + "`.",
			},
			"automatic": schema.BoolAttribute{
				Optional: true, Computed: true, Default: booldefault.StaticBool(true),
				MarkdownDescription: "Whether to move workspaces and standbys automatically when a cell has much more load than the others in its region. Default: `true`.",
			},
			"moves_per_hour": schema.Int64Attribute{
				Optional: true, Computed: true, Default: int64default.StaticInt64(defaultMovesPerHour), Validators: []validator.Int64{int64validator.Between(1, 10_000)},
				MarkdownDescription: "Maximum number of automatic moves in any hour. Default: 20.",
			},
			"headroom": schema.Float64Attribute{
				Optional: true, Computed: true, Default: float64default.StaticFloat64(defaultHeadroom), Validators: []validator.Float64{float64validator.Between(0, 0.9)},
				MarkdownDescription: "Fraction of each cell's capacity that rebalancing keeps free. Default: 0.2.",
			},
			"windows": schema.SetAttribute{
				Optional: true, Computed: true, ElementType: types.StringType, Default: setdefault.StaticValue(types.SetValueMust(types.StringType, []attr.Value{})),
				MarkdownDescription: "Time windows in UTC in which moves may start, such as `22:00-06:00` or `Sat,Sun 00:00-24:00`. Default: any time.",
			},
			"pause_max_ms": schema.Int64Attribute{
				Optional: true, Computed: true, Default: int64default.StaticInt64(defaultMaxPauseMS), Validators: []validator.Int64{int64validator.Between(50, 8000)},
				MarkdownDescription: "Maximum write pause per move, in milliseconds. A move that would exceed it is aborted, and retried later. Default: 2000.",
			},
			"timeouts": timeouts.Attributes(ctx, timeoutOptions(defaultTimeout, defaultTimeout, defaultTimeout)),
		},
	}
}

// ImportState implements resource.ResourceWithImportState.
func (*policy) ImportState(ctx context.Context, q resource.ImportStateRequest, r *resource.ImportStateResponse) {
	if q.ID != policyID {
		r.Diagnostics.AddError("Unknown placement policy "+q.ID, "The only valid import ID is "+policyID+".")
		return
	}
	resource.ImportStatePassthroughID(ctx, path.Root("id"), q, r)
}

// Create implements resource.Resource.
func (s *policy) Create(ctx context.Context, q resource.CreateRequest, r *resource.CreateResponse) {
	var plan policyModel
	r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, plan.Timeouts.Create, defaultTimeout)
	defer cancel()
	if s.write(ctx, &r.Diagnostics, &plan) {
		r.Diagnostics.Append(r.State.Set(ctx, plan)...)
	}
}

// Update implements resource.Resource.
func (s *policy) Update(ctx context.Context, q resource.UpdateRequest, r *resource.UpdateResponse) {
	var plan policyModel
	r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, plan.Timeouts.Update, defaultTimeout)
	defer cancel()
	if s.write(ctx, &r.Diagnostics, &plan) {
		r.Diagnostics.Append(r.State.Set(ctx, plan)...)
	}
}

func (s *policy) write(ctx context.Context, d *diag.Diagnostics, m *policyModel) bool {
	p := &controlv1.PlacementPolicy{
		Automatic: m.Automatic.ValueBool(), MovesPerHour: int32(m.MovesPerHour.ValueInt64()), //nolint:gosec // the schema validates the range
		Headroom: new(m.Headroom.ValueFloat64()), Windows: toStrings(ctx, d, m.Windows), PauseMaxUs: m.PauseMaxMS.ValueInt64() * usPerMS,
	}
	if d.HasError() || !s.configured(d) {
		return false
	}
	if err := s.put(ctx, p); err != nil {
		addError(d, "Cannot update the placement policy", err)
		return false
	}
	m.ID = types.StringValue(policyID)
	return true
}

func (s *policy) put(ctx context.Context, p *controlv1.PlacementPolicy) error {
	return retry(ctx, func() error {
		_, err := s.control.SetPlacementPolicy(ctx, &controlv1.SetPlacementPolicyRequest{Policy: p})
		return err
	}, idempotent)
}

// Read implements resource.Resource.
func (s *policy) Read(ctx context.Context, q resource.ReadRequest, r *resource.ReadResponse) {
	var state policyModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	got, err := s.control.GetPlacementPolicy(ctx, &controlv1.GetPlacementPolicyRequest{})
	if err != nil {
		addError(&r.Diagnostics, "Cannot read the placement policy", err)
		return
	}
	current := got.GetPolicy()
	headroom := defaultHeadroom
	if current.Headroom != nil { //nolint:protogetter // the getter cannot distinguish unset from 0
		headroom = current.GetHeadroom()
	}
	state.Automatic, state.MovesPerHour, state.Headroom = types.BoolValue(current.GetAutomatic()), types.Int64Value(int64(current.GetMovesPerHour())), types.Float64Value(headroom)
	state.Windows, state.PauseMaxMS = toSet(ctx, &r.Diagnostics, current.GetWindows()), types.Int64Value(current.GetPauseMaxUs()/usPerMS)
	r.Diagnostics.Append(r.State.Set(ctx, state)...)
}

// Delete implements resource.Resource.
func (s *policy) Delete(ctx context.Context, q resource.DeleteRequest, r *resource.DeleteResponse) {
	var state policyModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, state.Timeouts.Delete, defaultTimeout)
	defer cancel()
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	if err := s.put(ctx, &controlv1.PlacementPolicy{Automatic: true}); err != nil {
		addError(&r.Diagnostics, "Cannot reset the placement policy", err)
	}
}
