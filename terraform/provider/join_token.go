package provider

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/mapplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// Values of a join token's status.
const (
	tokenUnused  = "unused"
	tokenUsed    = "used"
	tokenActive  = "active" // instead of unused and used, for a scaling group
	tokenExpired = "expired"
	tokenDeleted = "deleted"
)

const maxJoinTTL = 720 * time.Hour

// joinToken is the resource parley_join_token. Unlike the other resources, it stays in the state after
// the cluster has deleted it. A new token would change the user data of a running machine, and so
// replace that machine.
type joinToken struct{ baseResource }

type joinTokenModel struct {
	ID       types.String   `tfsdk:"id"`
	TTL      types.String   `tfsdk:"ttl"`
	Keepers  types.Map      `tfsdk:"keepers"`
	Region   types.String   `tfsdk:"region"`
	Zone     types.String   `tfsdk:"zone"`
	Roles    types.Set      `tfsdk:"roles"`
	Cell     types.String   `tfsdk:"cell"`
	Machines types.Int64    `tfsdk:"machines"`
	Token    types.String   `tfsdk:"token"`
	Expires  types.String   `tfsdk:"expires"`
	Status   types.String   `tfsdk:"status"`
	UsedBy   types.String   `tfsdk:"used_by"`
	Timeouts timeouts.Value `tfsdk:"timeouts"`
}

// Metadata implements resource.Resource.
func (*joinToken) Metadata(_ context.Context, _ resource.MetadataRequest, r *resource.MetadataResponse) {
	r.TypeName = "parley_join_token"
}

// Schema implements resource.Resource.
func (*joinToken) Schema(ctx context.Context, _ resource.SchemaRequest, r *resource.SchemaResponse) {
	kept := []planmodifier.String{stringplanmodifier.UseStateForUnknown()}
	r.Schema = schema.Schema{
		MarkdownDescription: "Manages a token with which one machine joins a `parley serve` cluster, or several if `machines` is set. " +
			"The provider's own token needs the scope `all`. " +
			"The token keeps its value after it is used, has expired or is deleted from the cluster, so that no plan replaces a running machine. " +
			"To get a new token, change `keepers` or apply with `-replace`. Destroying the resource revokes the token, " +
			"and removes those machines of a scaling group that are down. To remove any other machine, use `parley_machine`.",
		Attributes: map[string]schema.Attribute{
			"id": schema.StringAttribute{Computed: true, PlanModifiers: kept, MarkdownDescription: "Token ID, as in `parley node list-tokens`."},
			"ttl": schema.StringAttribute{
				Optional: true, Computed: true, Default: stringdefault.StaticString("1h"), Validators: []validator.String{joinTTLValidator{}},
				MarkdownDescription: "Time in which a machine must join, from `1s` to `720h`, " +
					"or to `8760h` if the token excludes the role `control`. A change applies only to the next token. Default: `1h`.",
			},
			"keepers": schema.MapAttribute{
				Optional: true, ElementType: types.StringType, PlanModifiers: []planmodifier.Map{mapplanmodifier.RequiresReplace()},
				MarkdownDescription: "Arbitrary values whose change replaces the token. List whatever replaces the machine, such as its image.",
			},
			"token": schema.StringAttribute{
				Computed: true, Sensitive: true, PlanModifiers: kept,
				MarkdownDescription: "Value for the `join` setting. It is stored in the state. Until it is used or has expired, " +
					"it gives the access of its roles: full access with `control`, and the credentials of the cell's engines with `cell`.",
			},
			"expires": schema.StringAttribute{Computed: true, PlanModifiers: kept, MarkdownDescription: "Expiry time, such as `2030-01-01T00:00:00Z`."},
			"status": schema.StringAttribute{
				Computed: true, PlanModifiers: kept,
				MarkdownDescription: "`unused`, `used`, `expired` (without being used) " +
					"or `deleted` (revoked, or pruned a week after its expiry, before Terraform saw it used). " +
					"A token with `machines` is `active` until it is `expired` or `deleted`.",
			},
			"used_by":  schema.StringAttribute{Computed: true, PlanModifiers: kept, MarkdownDescription: "Name of the machine that has used the token, as of the last refresh. Empty if none has."},
			"timeouts": timeouts.Attributes(ctx, timeoutOptions(defaultTimeout, defaultTimeout, defaultTimeout)),
		},
	}
	maps.Copy(r.Schema.Attributes, joinScopeAttributes())
}

// joinTTLValidator accepts the lifetimes that the API allows.
type joinTTLValidator struct{}

func (joinTTLValidator) Description(context.Context) string {
	return "must be a duration from 1s to 720h, such as 30m, or to 8760h if the token excludes the role control"
}

func (v joinTTLValidator) MarkdownDescription(c context.Context) string { return v.Description(c) }

// ValidateString implements validator.String.
func (v joinTTLValidator) ValidateString(ctx context.Context, q validator.StringRequest, r *validator.StringResponse) {
	if q.ConfigValue.IsNull() || q.ConfigValue.IsUnknown() {
		return
	}
	if ttl, err := time.ParseDuration(q.ConfigValue.ValueString()); err != nil || ttl < time.Second || ttl > maxAgentJoinTTL {
		r.Diagnostics.AddAttributeError(q.Path, "Invalid ttl", fmt.Sprintf("%s %s.", q.ConfigValue, v.Description(ctx)))
	}
}

// Create implements resource.Resource. If a response is lost, it creates another token. No client has
// the secret of the first one, which expires.
func (s *joinToken) Create(ctx context.Context, q resource.CreateRequest, r *resource.CreateResponse) {
	var plan joinTokenModel
	r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, plan.Timeouts.Create, defaultTimeout)
	defer cancel()
	scope := plan.scope(ctx, &r.Diagnostics)
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	ttl, _ := time.ParseDuration(plan.TTL.ValueString()) // the validator has checked it
	request := &controlv1.CreateJoinTokenRequest{TtlSeconds: int64(ttl.Seconds()), Scope: scope}
	var created *controlv1.CreateJoinTokenResponse
	if err := retry(ctx, func() (err error) {
		created, err = s.control.CreateJoinToken(ctx, request)
		return err
	}, idempotent); err != nil {
		addError(&r.Diagnostics, "Cannot create a join token", err)
		return
	}
	row := created.GetJoinToken()
	if scope != nil && row.GetScope() == nil || scope.GetZone() != row.GetScope().GetZone() { // no client has its secret, and it expires
		r.Diagnostics.AddError("Cannot create a join token",
			"The control plane does not support the token's region, zone, roles, cell or machines; upgrade it and apply again.")
		return
	}
	plan.ID, plan.Token = types.StringValue(row.GetId()), types.StringValue(created.GetToken())
	plan.Expires = types.StringValue(time.UnixMicro(row.GetExpiresUs()).UTC().Format(time.RFC3339))
	plan.Status, plan.UsedBy = types.StringValue(tokenUnused), types.StringValue("")
	if !plan.Machines.IsNull() {
		plan.Status = types.StringValue(tokenActive)
	}
	r.Diagnostics.Append(r.State.Set(ctx, plan)...)
}

// Read implements resource.Resource. It changes only status and used_by.
func (s *joinToken) Read(ctx context.Context, q resource.ReadRequest, r *resource.ReadResponse) {
	var state joinTokenModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	if r.Diagnostics.HasError() || state.Status.ValueString() == tokenUsed || !s.configured(&r.Diagnostics) { // used is final
		return
	}
	rows, err := s.control.listJoinTokens(ctx)
	if err != nil {
		addError(&r.Diagnostics, "Cannot list join tokens", err)
		return
	}
	status := tokenUnused
	row, listed := byID(rows, state.ID.ValueString())
	switch {
	case !state.Machines.IsNull():
		status = scalingTokenStatus(&r.Diagnostics, state, row, time.Now())
	case !listed:
		status = tokenDeleted
	case row.GetUsedBy() != "":
		status = tokenUsed
	case time.Now().UnixMicro() >= row.GetExpiresUs():
		status = tokenExpired
		r.Diagnostics.AddWarning("A join token has expired unused",
			fmt.Sprintf("No machine joined with token %s before %s. To get a new one, change its keepers or apply with -replace.", row.GetId(), state.Expires.ValueString()))
	}
	if why := row.GetProblem(); why != "" {
		r.Diagnostics.AddWarning("A join token no longer leads to the cluster",
			fmt.Sprintf("No new machine can join with token %s: %s. To get a new one, change its keepers or apply with -replace.", row.GetId(), why))
	}
	state.Status, state.UsedBy = types.StringValue(status), types.StringValue(row.GetUsedBy())
	r.Diagnostics.Append(r.State.Set(ctx, state)...)
}

// Update implements resource.Resource. Only ttl and timeouts can change in place, and neither affects
// the existing token.
func (*joinToken) Update(_ context.Context, q resource.UpdateRequest, r *resource.UpdateResponse) {
	r.State.Raw = q.Plan.Raw
}

// Delete implements resource.Resource. A used token admits no other machine, so destroying it needs no
// running cluster.
func (s *joinToken) Delete(ctx context.Context, q resource.DeleteRequest, r *resource.DeleteResponse) {
	var state joinTokenModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, state.Timeouts.Delete, defaultTimeout)
	defer cancel()
	if r.Diagnostics.HasError() || state.Status.ValueString() == tokenUsed || !s.configured(&r.Diagnostics) {
		return
	}
	if err := retry(ctx, func() error {
		_, err := s.control.RevokeJoinToken(ctx, &controlv1.RevokeJoinTokenRequest{Id: state.ID.ValueString()})
		return ignoreNotFound(err)
	}, idempotent); err != nil {
		addError(&r.Diagnostics, "Cannot revoke join token "+state.ID.ValueString(), err)
	}
}

// ImportState implements resource.ResourceWithImportState.
func (*joinToken) ImportState(_ context.Context, _ resource.ImportStateRequest, r *resource.ImportStateResponse) {
	r.Diagnostics.AddError("Cannot import a join token", "The cluster stores only a hash of the token. Let Terraform create a new one; a machine that has joined needs none.")
}
