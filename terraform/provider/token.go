package provider

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/setplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// operatorToken is the resource parley_operator_token. The API returns a token's secret only once.
// The resource writes it to a file and never to the Terraform state.
type operatorToken struct{ baseResource }

type tokenModel struct {
	ID         types.String   `tfsdk:"id"`
	Name       types.String   `tfsdk:"name"`
	Scopes     types.Set      `tfsdk:"scopes"`
	Ends       types.String   `tfsdk:"ends"`
	SecretFile types.String   `tfsdk:"secret_file"`
	Timeouts   timeouts.Value `tfsdk:"timeouts"`
}

// Metadata implements resource.Resource.
func (*operatorToken) Metadata(_ context.Context, _ resource.MetadataRequest, r *resource.MetadataResponse) {
	r.TypeName = "parley_operator_token"
}

func scopeNames() []string { return []string{"read", "place", "move", "issue", "chaos", "all"} }

const scopesDescription = "Permissions of the token: `read`, `place` (manage regions, cells and workspaces), `move` (move workspaces), " +
	"`issue` (issue user and service tokens), `chaos` (inject faults) or `all`."

// Schema implements resource.Resource.
func (*operatorToken) Schema(ctx context.Context, _ resource.SchemaRequest, r *resource.SchemaResponse) {
	replace := []planmodifier.String{stringplanmodifier.RequiresReplace()}
	r.Schema = schema.Schema{
		MarkdownDescription: "Manages a long-lived operator token for a service. The secret is written to a file on the machine that runs Terraform and is not stored in the state. " +
			"For a token that lasts for one apply, use the ephemeral resource of the same name. The provider's own token needs the scope `all`.",
		Attributes: map[string]schema.Attribute{
			"id":   schema.StringAttribute{Computed: true, PlanModifiers: []planmodifier.String{stringplanmodifier.UseStateForUnknown()}, MarkdownDescription: "Token ID."},
			"name": schema.StringAttribute{Required: true, PlanModifiers: replace, MarkdownDescription: "Name of the token's owner, recorded in the audit log."},
			"scopes": schema.SetAttribute{
				Required: true, ElementType: types.StringType, PlanModifiers: []planmodifier.Set{setplanmodifier.RequiresReplace()},
				Validators:          []validator.Set{setvalidator.SizeAtLeast(1), setvalidator.ValueStringsAre(stringvalidator.OneOf(scopeNames()...))},
				MarkdownDescription: scopesDescription,
			},
			"ends": schema.StringAttribute{
				Optional: true, PlanModifiers: replace, Validators: []validator.String{timestampValidator{}},
				MarkdownDescription: "Expiry time, such as `2030-01-01T00:00:00Z`. Default: never expires. " +
					"Plans warn in the last third of the token's lifetime, for at most 30 days, and after it has expired.",
			},
			"secret_file": schema.StringAttribute{
				Required: true,
				MarkdownDescription: "File that the secret is written to when the token is created, readable only by its owner. " +
					"An existing file is replaced atomically, and only once the new token exists. " +
					"Changing the path later only updates the state; it does not move the file.",
			},
			"timeouts": timeouts.Attributes(ctx, timeoutOptions(defaultTimeout, defaultTimeout, defaultTimeout)),
		},
	}
}

// timestampValidator accepts RFC 3339 timestamps.
type timestampValidator struct{}

func (timestampValidator) Description(context.Context) string {
	return "must be a timestamp such as 2030-01-01T00:00:00Z"
}

func (m timestampValidator) MarkdownDescription(c context.Context) string { return m.Description(c) }

// ValidateString implements validator.String.
func (m timestampValidator) ValidateString(ctx context.Context, q validator.StringRequest, r *validator.StringResponse) {
	if _, err := time.Parse(time.RFC3339, q.ConfigValue.ValueString()); err != nil && !q.ConfigValue.IsNull() && !q.ConfigValue.IsUnknown() {
		r.Diagnostics.AddAttributeError(q.Path, "Invalid timestamp", q.ConfigValue.ValueString()+" "+m.Description(ctx)+".")
	}
}

// Create implements resource.Resource.
func (s *operatorToken) Create(ctx context.Context, q resource.CreateRequest, r *resource.CreateResponse) {
	var plan tokenModel
	r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, plan.Timeouts.Create, defaultTimeout)
	defer cancel()
	want := &controlv1.CreateOperatorTokenRequest{Name: plan.Name.ValueString(), Scopes: toStrings(ctx, &r.Diagnostics, plan.Scopes)}
	if at, err := time.Parse(time.RFC3339, plan.Ends.ValueString()); err == nil {
		want.EndsUs = at.UnixMicro()
	}
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	var createErr error
	err := replaceSecretFile(plan.SecretFile.ValueString(), func() (string, error) {
		var created *controlv1.CreateOperatorTokenResponse
		if created, createErr = createToken(ctx, s.control, want); createErr != nil {
			return "", createErr
		}
		plan.ID = types.StringValue(created.GetOperatorToken().GetId())
		r.Diagnostics.Append(r.State.Set(ctx, plan)...)
		return created.GetSecret(), nil
	})
	switch at := path.Root("secret_file"); {
	case createErr != nil:
		addError(&r.Diagnostics, "Cannot create operator token "+want.GetName(), createErr)
	case err != nil && plan.ID.IsUnknown():
		r.Diagnostics.AddAttributeError(at, "Cannot create the secret file for token "+want.GetName(), err.Error())
	case err != nil: // the error taints the resource
		r.Diagnostics.AddAttributeError(at, "Failed to save the secret of token "+want.GetName(),
			err.Error()+". The next apply replaces the token.")
	}
}

// createToken creates an operator token. If a response is lost, so is the secret, and it revokes
// that token before retrying.
func createToken(ctx context.Context, c *controlClient, want *controlv1.CreateOperatorTokenRequest) (created *controlv1.CreateOperatorTokenResponse, err error) {
	var before []string
	lost := false
	err = retry(ctx, func() error {
		if lost {
			if err := revokeNew(ctx, c, want.GetName(), before); err != nil {
				return err
			}
		} else if rows, err := c.listTokens(ctx); err != nil {
			return err
		} else {
			before = idsOf(rows)
		}
		r, err := c.CreateOperatorToken(ctx, want)
		if err != nil {
			lost = lost || isTransient(err)
			return err
		}
		created = r
		return nil
	}, idempotent)
	return created, err
}

// revokeNew revokes the tokens with the given name whose IDs are not in before.
func revokeNew(ctx context.Context, c *controlClient, name string, before []string) error {
	rows, err := c.listTokens(ctx)
	for _, t := range rows {
		if t.GetName() == name && !slices.Contains(before, t.GetId()) {
			if err := revoke(ctx, c, t.GetId()); err != nil {
				return err
			}
		}
	}
	return err
}

func idsOf(rows []*controlv1.OperatorToken) (ids []string) {
	for _, t := range rows {
		ids = append(ids, t.GetId())
	}
	return ids
}

func revoke(ctx context.Context, c *controlClient, id string) error {
	return retry(ctx, func() error {
		_, err := c.RevokeOperatorToken(ctx, &controlv1.RevokeOperatorTokenRequest{Id: id})
		return ignoreNotFound(err)
	}, idempotent)
}

// Read implements resource.Resource.
func (s *operatorToken) Read(ctx context.Context, q resource.ReadRequest, r *resource.ReadResponse) {
	var state tokenModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	rows, err := s.control.listTokens(ctx)
	if err != nil {
		addError(&r.Diagnostics, "Cannot list operator tokens", err)
		return
	}
	current, ok := byID(rows, state.ID.ValueString())
	if !ok {
		r.State.RemoveResource(ctx)
		return
	}
	state.Name, state.Scopes = types.StringValue(current.GetName()), toSet(ctx, &r.Diagnostics, current.GetScopes())
	if at, err := time.Parse(time.RFC3339, state.Ends.ValueString()); err != nil || at.UnixMicro() != current.GetEndsUs() { // keep the configured format if it denotes the same instant
		state.Ends = types.StringNull()
		if current.GetEndsUs() != 0 {
			state.Ends = types.StringValue(time.UnixMicro(current.GetEndsUs()).UTC().Format(time.RFC3339))
		}
	}
	warnOfExpiry(&r.Diagnostics, current, time.Now())
	r.Diagnostics.Append(r.State.Set(ctx, state)...)
}

// warnOfExpiry adds a warning if a token has expired or expires soon. The control plane still lists an expired token.
func warnOfExpiry(d *diag.Diagnostics, t *controlv1.OperatorToken, now time.Time) {
	const remedy = " To get a new token, set ends to a later time and apply. Then give its service the new secret."
	name := "Operator token " + t.GetName()
	expires := time.UnixMicro(t.GetEndsUs())
	lifetime := expires.Sub(time.UnixMicro(t.GetCreatedUs()))
	at := expires.UTC().Format(time.RFC3339)
	switch {
	case t.GetEndsUs() == 0:
	case !now.Before(expires):
		d.AddAttributeWarning(path.Root("ends"), name+" has expired", "The control plane has refused it since "+at+"."+remedy)
	case expires.Sub(now) < min(lifetime/3, maxExpiryWarning):
		d.AddAttributeWarning(path.Root("ends"), name+" expires soon", "The control plane refuses it after "+at+"."+remedy)
	}
}

// Update implements resource.Resource. Only secret_file and timeouts can change in place, and
// neither needs an API call.
func (*operatorToken) Update(ctx context.Context, q resource.UpdateRequest, r *resource.UpdateResponse) {
	var plan tokenModel
	r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
	r.Diagnostics.Append(r.State.Set(ctx, plan)...)
}

// Delete implements resource.Resource.
func (s *operatorToken) Delete(ctx context.Context, q resource.DeleteRequest, r *resource.DeleteResponse) {
	var state tokenModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, state.Timeouts.Delete, defaultTimeout)
	defer cancel()
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	if err := revoke(ctx, s.control, state.ID.ValueString()); err != nil {
		addError(&r.Diagnostics, "Cannot revoke operator token "+state.Name.ValueString(), err)
	}
}
