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

// ephemeralToken is the ephemeral resource parley_operator_token: it is revoked when Terraform is done
// with it, and ends by itself should Terraform not come to that.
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
	keyID      = "id" // of the private data
)

// Metadata implements ephemeral.EphemeralResource.
func (*ephemeralToken) Metadata(_ context.Context, _ ephemeral.MetadataRequest, r *ephemeral.MetadataResponse) {
	r.TypeName = "parley_operator_token"
}

// Schema implements ephemeral.EphemeralResource.
func (*ephemeralToken) Schema(_ context.Context, _ ephemeral.SchemaRequest, r *ephemeral.SchemaResponse) {
	r.Schema = schema.Schema{
		MarkdownDescription: "An operator token for the length of one plan or apply. It is in no state and no plan, and is revoked in the end. The provider's own token needs the scope `all`.",
		Attributes: map[string]schema.Attribute{
			"name": schema.StringAttribute{Required: true, MarkdownDescription: "Whose it is: the audit log has it."},
			"scopes": schema.SetAttribute{
				Required: true, ElementType: types.StringType,
				Validators:          []validator.Set{setvalidator.SizeAtLeast(1), setvalidator.ValueStringsAre(stringvalidator.OneOf(scopeNames()...))},
				MarkdownDescription: scopesDescription,
			},
			"ttl": schema.StringAttribute{
				Optional: true, Validators: []validator.String{durationValidator{}},
				MarkdownDescription: "When it ends at the latest, like `30m`. Default: `1h`.",
			},
			"id":     schema.StringAttribute{Computed: true, MarkdownDescription: "Its id."},
			"secret": schema.StringAttribute{Computed: true, Sensitive: true, MarkdownDescription: "What is shown to the control plane."},
		},
	}
}

// durationValidator is the validator of lengths of time.
type durationValidator struct{}

func (durationValidator) Description(context.Context) string             { return "must be a time like 30m or 2h" }
func (s durationValidator) MarkdownDescription(c context.Context) string { return s.Description(c) }

// ValidateString implements validator.String.
func (s durationValidator) ValidateString(ctx context.Context, q validator.StringRequest, r *validator.StringResponse) {
	if q.ConfigValue.IsNull() || q.ConfigValue.IsUnknown() {
		return
	}
	if d, err := time.ParseDuration(q.ConfigValue.ValueString()); err != nil || d <= 0 {
		r.Diagnostics.AddAttributeError(q.Path, "This is no length of time", q.ConfigValue.ValueString()+" "+s.Description(ctx)+".")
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
		addError(&r.Diagnostics, "Operator token "+m.Name.ValueString()+" can't be created", err)
		return
	}
	id := created.GetOperatorToken().GetId()
	r.Diagnostics.Append(r.Private.SetKey(ctx, keyID, []byte(`"`+id+`"`))...) // it has to be JSON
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
		addError(&r.Diagnostics, "An operator token can't be revoked", err)
	}
}
