// Package provider is Terraform's provider for Parley: one resource for each object of the control
// plane's API, named as there. It starts no process; modules do.
package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/ephemeral"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// Source is the provider's name in configurations. No registry has the host, so that no stranger's
// provider is ever installed under the name.
const Source = "parley.internal/parley/parley"

type parley struct{}

// New is the provider.
//
//nolint:ireturn // the framework asks for it
func New() provider.Provider { return parley{} }

// Metadata implements provider.Provider.
func (parley) Metadata(_ context.Context, _ provider.MetadataRequest, r *provider.MetadataResponse) {
	r.TypeName = "parley"
}

// config is the provider's block.
type config struct {
	Control types.List   `tfsdk:"control"`
	Token   types.String `tfsdk:"token"`
	CAFile  types.String `tfsdk:"ca_file"`
	DevFile types.String `tfsdk:"dev_file"`
}

// Schema implements provider.Provider.
func (parley) Schema(_ context.Context, _ provider.SchemaRequest, r *provider.SchemaResponse) {
	r.Schema = schema.Schema{
		MarkdownDescription: "Looks after regions, cells and workspaces of Parley by the control plane's API.",
		Attributes: map[string]schema.Attribute{
			"control": schema.ListAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: "URLs of the control plane's nodes, `https://host:port`. The first that answers is taken. Default: `PARLEY_CONTROL`, separated by commas.",
			},
			"token": schema.StringAttribute{
				Optional: true, Sensitive: true,
				MarkdownDescription: "An operator token with the scopes `read`, `place` and `move`; operator tokens take one with `all`. `@FILE` reads it from a file. Default: `PARLEY_TOKEN`.",
			},
			"ca_file": schema.StringAttribute{
				Optional:            true,
				MarkdownDescription: "File of the authority that signed the nodes' certificates. Default: `PARLEY_CA`, then the system's authorities.",
			},
			"dev_file": schema.StringAttribute{
				Optional:            true,
				MarkdownDescription: "The `dev.json` of a `parley dev`: it has all three. Default: `PARLEY_DEV`.",
			},
		},
	}
}

// Configure implements provider.Provider. What is not known before something is applied is no fault
// yet: there is nothing to read then.
func (parley) Configure(ctx context.Context, q provider.ConfigureRequest, r *provider.ConfigureResponse) {
	var c config
	r.Diagnostics.Append(q.Config.Get(ctx, &c)...)
	if r.Diagnostics.HasError() || c.Control.IsUnknown() || c.Token.IsUnknown() || c.CAFile.IsUnknown() || c.DevFile.IsUnknown() {
		return
	}
	var urls []string
	r.Diagnostics.Append(c.Control.ElementsAs(ctx, &urls, false)...)
	cfg, err := resolveConfig(settings{urls, c.Token.ValueString(), c.CAFile.ValueString(), c.DevFile.ValueString()})
	if err != nil {
		addError(&r.Diagnostics, "The control plane can't be asked", err)
		return
	}
	control, err := newControlClient(cfg)
	if err != nil {
		addError(&r.Diagnostics, "The control plane can't be asked", err)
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
	}
}
