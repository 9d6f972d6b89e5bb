package provider

import (
	"context"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/ephemeral"
	"github.com/hashicorp/terraform-plugin-framework/ephemeral/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// ephemeralToken is the ephemeral resource parley_operator_token. The token is revoked when
// Terraform closes the resource, and expires if Terraform exits before that.
type ephemeralToken struct{ baseEphemeral }

type ephemeralTokenModel struct {
	Name   types.String `tfsdk:"name"`
	Scopes types.Set    `tfsdk:"scopes"`
	TTL    types.String `tfsdk:"ttl"`
	ID     types.String `tfsdk:"id"`
	Secret types.String `tfsdk:"secret"`
}

const (
	defaultTTL = time.Hour
	keyID      = "id" // key of the token ID in the resource's private data
)

// Metadata implements ephemeral.EphemeralResource.
func (*ephemeralToken) Metadata(_ context.Context, _ ephemeral.MetadataRequest, r *ephemeral.MetadataResponse) {
	r.TypeName = "parley_operator_token"
}

// Schema implements ephemeral.EphemeralResource.
func (*ephemeralToken) Schema(_ context.Context, _ ephemeral.SchemaRequest, r *ephemeral.SchemaResponse) {
	r.Schema = schema.Schema{
		MarkdownDescription: "Creates an operator token for one plan or apply and revokes it afterwards. The token is not stored in the state or plan. The provider's own token needs the scope `all`.",
		Attributes: map[string]schema.Attribute{
			"name": schema.StringAttribute{Required: true, MarkdownDescription: "Name of the token's owner, recorded in the audit log."},
			"scopes": schema.SetAttribute{
				Required: true, ElementType: types.StringType,
				Validators:          []validator.Set{setvalidator.SizeAtLeast(1), setvalidator.ValueStringsAre(stringvalidator.OneOf(scopeNames()...))},
				MarkdownDescription: scopesDescription,
			},
			"ttl": schema.StringAttribute{
				Optional: true, Validators: []validator.String{durationValidator{}},
				MarkdownDescription: "Maximum lifetime of the token, such as `30m`. Default: `1h`.",
			},
			"id":     schema.StringAttribute{Computed: true, MarkdownDescription: "Token ID."},
			"secret": schema.StringAttribute{Computed: true, Sensitive: true, MarkdownDescription: "Secret used to authenticate to the control plane."},
		},
	}
}

// durationValidator accepts positive durations.
type durationValidator struct{}

func (durationValidator) Description(context.Context) string {
	return "must be a duration such as 30m or 2h"
}
func (s durationValidator) MarkdownDescription(c context.Context) string { return s.Description(c) }

// ValidateString implements validator.String.
func (s durationValidator) ValidateString(ctx context.Context, q validator.StringRequest, r *validator.StringResponse) {
	if q.ConfigValue.IsNull() || q.ConfigValue.IsUnknown() {
		return
	}
	if d, err := time.ParseDuration(q.ConfigValue.ValueString()); err != nil || d <= 0 {
		r.Diagnostics.AddAttributeError(q.Path, "Invalid duration", q.ConfigValue.ValueString()+" "+s.Description(ctx)+".")
	}
}

// Open implements ephemeral.EphemeralResource.
func (p *ephemeralToken) Open(ctx context.Context, q ephemeral.OpenRequest, r *ephemeral.OpenResponse) {
	var m ephemeralTokenModel
	r.Diagnostics.Append(q.Config.Get(ctx, &m)...)
	scopes := toStrings(ctx, &r.Diagnostics, m.Scopes)
	if r.Diagnostics.HasError() || !configured(p.control, &r.Diagnostics) {
		return
	}
	ttl := defaultTTL
	if given, err := time.ParseDuration(m.TTL.ValueString()); err == nil {
		ttl = given
	}
	created, err := createToken(ctx, p.control, &controlv1.CreateOperatorTokenRequest{Name: m.Name.ValueString(), Scopes: scopes, EndsUs: time.Now().Add(ttl).UnixMicro()})
	if err != nil {
		addError(&r.Diagnostics, "Cannot create operator token "+m.Name.ValueString(), err)
		return
	}
	id := created.GetOperatorToken().GetId()
	r.Diagnostics.Append(r.Private.SetKey(ctx, keyID, []byte(`"`+id+`"`))...) // private data must be valid JSON
	m.ID, m.Secret = types.StringValue(id), types.StringValue(created.GetSecret())
	r.Diagnostics.Append(r.Result.Set(ctx, m)...)
}

// Close implements ephemeral.EphemeralResourceWithClose.
func (p *ephemeralToken) Close(ctx context.Context, q ephemeral.CloseRequest, r *ephemeral.CloseResponse) {
	id, diags := q.Private.GetKey(ctx, keyID)
	r.Diagnostics.Append(diags...)
	if len(id) == 0 || !configured(p.control, &r.Diagnostics) {
		return
	}
	if err := revoke(ctx, p.control, string(id[1:len(id)-1])); err != nil {
		addError(&r.Diagnostics, "Cannot revoke the ephemeral operator token", err)
	}
}
