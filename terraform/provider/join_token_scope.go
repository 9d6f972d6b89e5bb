package provider

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/setplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
)

const (
	maxTokenMachines = 1000
	// maxAgentJoinTTL applies to a token whose machines run no control node.
	maxAgentJoinTTL = 8760 * time.Hour
	// A token for a scaling group causes a warning in the last third of its lifetime, but at most this long before it expires.
	maxExpiryWarning = 30 * 24 * time.Hour
)

// joinScopeAttributes returns the attributes that limit what a token admits.
func joinScopeAttributes() map[string]schema.Attribute {
	replace := []planmodifier.String{stringplanmodifier.RequiresReplace()}
	return map[string]schema.Attribute{
		"region": schema.StringAttribute{
			Optional: true, PlanModifiers: replace,
			MarkdownDescription: "Region of the machines that join. If omitted, each machine chooses. A change replaces the token.",
		},
		"zone": schema.StringAttribute{
			Optional: true, PlanModifiers: replace,
			MarkdownDescription: "Availability zone of the machines that join, such as `us-east-1a`. If omitted, each machine chooses. " +
				"A change replaces the token.",
		},
		"roles": schema.SetAttribute{
			Optional: true, ElementType: types.StringType, PlanModifiers: []planmodifier.Set{setplanmodifier.RequiresReplace()},
			Validators: []validator.Set{
				setvalidator.SizeAtLeast(1), setvalidator.ValueStringsAre(stringvalidator.OneOf("control", "cell", "edge")),
			},
			MarkdownDescription: "Roles of the machines that join: some of `control`, `cell` and `edge`. " +
				"If omitted, each machine chooses, and by default runs all. A change replaces the token.",
		},
		"cell": schema.StringAttribute{
			Optional: true, PlanModifiers: replace,
			MarkdownDescription: "ID of the cell of which the machines become replicas. They wait for it if it does not exist yet. " +
				"Without `roles`, it implies the role `cell`. A change replaces the token.",
		},
		"machines": schema.Int64Attribute{
			Optional: true, PlanModifiers: []planmodifier.Int64{int64planmodifier.RequiresReplace()},
			Validators: []validator.Int64{int64validator.Between(1, maxTokenMachines)},
			MarkdownDescription: "Makes this a token for a scaling group, which admits this many machines at a time, up to 1,000. " +
				"If all places are taken, a new machine replaces one that is down. " +
				"Plans warn in the last third of the token's lifetime, " +
				"at most 30 days before it expires. A change replaces the token.",
		},
	}
}

// ValidateConfig implements resource.ResourceWithValidateConfig. It limits the lifetime of a token that admits a control node.
func (*joinToken) ValidateConfig(ctx context.Context, q resource.ValidateConfigRequest, r *resource.ValidateConfigResponse) {
	var m joinTokenModel
	r.Diagnostics.Append(q.Config.Get(ctx, &m)...)
	ttl, err := time.ParseDuration(m.TTL.ValueString())
	if err != nil || ttl <= maxJoinTTL || ttl > maxAgentJoinTTL || m.Roles.IsUnknown() { // joinTTLValidator checks the rest
		return
	}
	control := m.Roles.IsNull() && m.Cell.IsNull()
	for _, role := range m.Roles.Elements() {
		control = control || role.Equal(types.StringValue("control"))
	}
	if control {
		r.Diagnostics.AddAttributeError(path.Root("ttl"), "Invalid ttl", fmt.Sprintf("%s %s.", m.TTL, joinTTLValidator{}.Description(ctx)))
	}
}

// scope returns the token's scope, or nil if it has none.
func (m joinTokenModel) scope(ctx context.Context, d *diag.Diagnostics) *controlv1.JoinScope {
	if m.Region.IsNull() && m.Zone.IsNull() && m.Roles.IsNull() && m.Cell.IsNull() && m.Machines.IsNull() {
		return nil
	}
	return &controlv1.JoinScope{
		Region:   m.Region.ValueString(),
		Zone:     m.Zone.ValueString(),
		Roles:    toStrings(ctx, d, m.Roles),
		Cell:     m.Cell.ValueString(),
		Machines: int32(min(m.Machines.ValueInt64(), maxTokenMachines)),
	}
}

// scalingTokenStatus returns the status of a token for a scaling group, and warns if the group cannot replace its
// machines now or soon. row is nil if the cluster does not list the token.
func scalingTokenStatus(d *diag.Diagnostics, m joinTokenModel, row *controlv1.JoinToken, now time.Time) string {
	const remedy = "To get a new token, change its keepers or apply with -replace, and give the scaling group the new user data. " +
		"Machines that have joined keep running."
	name := "Join token " + m.ID.ValueString() + " of a scaling group"
	expires := time.UnixMicro(row.GetExpiresUs())
	lifetime := expires.Sub(time.UnixMicro(row.GetCreatedUs()))
	switch {
	case row == nil:
		d.AddWarning(name+" was deleted", "No new machine can join with it. "+remedy)
		return tokenDeleted
	case !now.Before(expires):
		d.AddWarning(name+" has expired", "No new machine can join with it. "+remedy)
		return tokenExpired
	case expires.Sub(now) < min(lifetime/3, maxExpiryWarning):
		d.AddWarning(name+" expires soon", "No new machine can join with it after "+m.Expires.ValueString()+". "+remedy)
	}
	return tokenActive
}
