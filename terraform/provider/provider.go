// Package provider implements the Terraform provider for Parley. Each control plane API object has
// a resource of the same name. The provider starts no processes; the Terraform modules do that.
package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/ephemeral"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"parley/internal/version"
)

// Source is the provider's source address. The host is not a real registry, so Terraform cannot
// install a third-party provider under this name.
const Source = "parley.internal/parley/parley"

type parley struct{}

// New returns the Parley provider.
//
//nolint:ireturn // the plugin framework requires this signature
func New() provider.Provider { return parley{} }

// Metadata implements provider.Provider.
func (parley) Metadata(_ context.Context, _ provider.MetadataRequest, r *provider.MetadataResponse) {
	r.TypeName, r.Version = "parley", version.Number
}

// config is the model of the provider block.
type config struct {
	Control types.List   `tfsdk:"control"`
	Token   types.String `tfsdk:"token"`
	CAFile  types.String `tfsdk:"ca_file"`
	DevFile types.String `tfsdk:"dev_file"`
}

// Schema implements provider.Provider.
func (parley) Schema(_ context.Context, _ provider.SchemaRequest, r *provider.SchemaResponse) {
	r.Schema = schema.Schema{
		MarkdownDescription: "Manages Parley regions, cells and workspaces through the control plane API.",
		Attributes: map[string]schema.Attribute{
			"control": schema.ListAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: "URLs of the control plane nodes (`https://host:port`). The provider uses the first node that responds. Default: `PARLEY_CONTROL`, comma-separated.",
			},
			"token": schema.StringAttribute{
				Optional: true, Sensitive: true,
				MarkdownDescription: "Operator token with the scopes `read`, `place` and `move`. Managing operator tokens or join tokens requires `all`. Use `@FILE` to read the token from a file. Default: `PARLEY_TOKEN`.",
			},
			"ca_file": schema.StringAttribute{
				Optional:            true,
				MarkdownDescription: "Path to the CA certificate that signed the nodes' certificates. Default: `PARLEY_CA`, then the system trust store.",
			},
			"dev_file": schema.StringAttribute{
				Optional:            true,
				MarkdownDescription: "Path to the `dev.json` written by `parley dev`, which supplies defaults for `control`, `token` and `ca_file`. Default: `PARLEY_DEV`.",
			},
		},
	}
}

// Configure implements provider.Provider. Values that are unknown until apply are not an error,
// because there are no resources to read yet.
func (parley) Configure(ctx context.Context, q provider.ConfigureRequest, r *provider.ConfigureResponse) {
	var c config
	r.Diagnostics.Append(q.Config.Get(ctx, &c)...)
	if r.Diagnostics.HasError() || !q.Config.Raw.IsFullyKnown() { // a known list can have unknown elements
		return
	}
	var urls []string
	if r.Diagnostics.Append(c.Control.ElementsAs(ctx, &urls, false)...); r.Diagnostics.HasError() {
		return
	}
	cfg, err := resolveConfig(settings{urls, c.Token.ValueString(), c.CAFile.ValueString(), c.DevFile.ValueString()})
	if err != nil {
		addError(&r.Diagnostics, "Cannot configure the control plane client", err)
		return
	}
	control, err := newControlClient(cfg)
	if err != nil {
		addError(&r.Diagnostics, "Cannot configure the control plane client", err)
		return
	}
	r.ResourceData, r.DataSourceData, r.EphemeralResourceData = control, control, control
}

// Resources implements provider.Provider.
func (parley) Resources(context.Context) []func() resource.Resource {
	return []func() resource.Resource{
		func() resource.Resource { return &region{} },
		func() resource.Resource { return &cell{} },
		func() resource.Resource { return &workspace{} },
		func() resource.Resource { return &policy{} },
		func() resource.Resource { return &operatorToken{} },
		func() resource.Resource { return &joinToken{} },
		func() resource.Resource { return &machine{} },
	}
}

// EphemeralResources implements provider.ProviderWithEphemeralResources.
func (parley) EphemeralResources(context.Context) []func() ephemeral.EphemeralResource {
	return []func() ephemeral.EphemeralResource{func() ephemeral.EphemeralResource { return &ephemeralToken{} }}
}

// DataSources implements provider.Provider.
func (parley) DataSources(context.Context) []func() datasource.DataSource {
	return []func() datasource.DataSource{
		func() datasource.DataSource { return &regions{} },
		func() datasource.DataSource { return &cells{} },
		func() datasource.DataSource { return &workspaces{} },
		func() datasource.DataSource { return &rebalancePlan{} },
		func() datasource.DataSource { return &health{} },
		func() datasource.DataSource { return &nodes{} },
	}
}
