package provider

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/ephemeral"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// baseResource is what all resources have: the control plane, and an id by which they are imported.
type baseResource struct{ control *controlClient }

// Configure implements resource.ResourceWithConfigure.
func (m *baseResource) Configure(_ context.Context, q resource.ConfigureRequest, _ *resource.ConfigureResponse) {
	m.control, _ = q.ProviderData.(*controlClient) // none when only the configuration is looked at
}

// ImportState implements resource.ResourceWithImportState. The read that follows refuses an id that
// does not exist.
func (*baseResource) ImportState(ctx context.Context, q resource.ImportStateRequest, r *resource.ImportStateResponse) {
	resource.ImportStatePassthroughID(ctx, path.Root("id"), q, r)
}

// configured reports whether the control plane can be asked. It can't while the provider's own block
// depends on what is still to be applied.
func (m *baseResource) configured(d *diag.Diagnostics) bool { return configured(m.control, d) }

func configured(c *controlClient, d *diag.Diagnostics) bool {
	if c == nil {
		d.AddError("The control plane is not known yet", "The provider's block depends on resources that are still to be applied: apply those first, with -target.")
	}
	return c != nil
}

// baseDataSource is what all data sources have.
type baseDataSource struct{ control *controlClient }

// Configure implements datasource.DataSourceWithConfigure.
func (s *baseDataSource) Configure(_ context.Context, q datasource.ConfigureRequest, _ *datasource.ConfigureResponse) {
	s.control, _ = q.ProviderData.(*controlClient)
}

// baseEphemeral is what all ephemeral resources have.
type baseEphemeral struct{ control *controlClient }

// Configure implements ephemeral.EphemeralResourceWithConfigure.
func (p *baseEphemeral) Configure(_ context.Context, q ephemeral.ConfigureRequest, _ *ephemeral.ConfigureResponse) {
	p.control, _ = q.ProviderData.(*controlClient)
}

// withTimeout bounds an operation by what the configuration says, or else by normal.
func withTimeout(ctx context.Context, d *diag.Diagnostics, lookup func(context.Context, time.Duration) (time.Duration, diag.Diagnostics), fallback time.Duration) (context.Context, context.CancelFunc) {
	timeout, diags := lookup(ctx, fallback)
	d.Append(diags...)
	return context.WithTimeout(ctx, timeout)
}

func timeoutOptions(create, update, remove time.Duration) timeouts.Opts {
	describe := func(d time.Duration) string {
		return fmt.Sprintf("How long it may take, like `30s` or `2h`. Default: `%s`.", formatDuration(d))
	}
	return timeouts.Opts{
		Create: true, CreateDescription: describe(create), Update: true, UpdateDescription: describe(update), Delete: true, DeleteDescription: describe(remove),
	}
}

// formatDuration is a duration of whole minutes or seconds as people write it.
func formatDuration(d time.Duration) string {
	switch {
	case d%time.Hour == 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d%time.Minute == 0:
		return fmt.Sprintf("%dm", d/time.Minute)
	default:
		return d.String()
	}
}

// toStrings is the strings of a set or list; of one that is not known, none.
func toStrings(ctx context.Context, d *diag.Diagnostics, v interface {
	ElementsAs(ctx context.Context, to any, unhandled bool) diag.Diagnostics
	IsUnknown() bool
},
) []string {
	out := []string{}
	if !v.IsUnknown() {
		d.Append(v.ElementsAs(ctx, &out, false)...)
	}
	return out
}

// byID is the object with an id.
func byID[T interface{ GetId() string }](rows []T, id string) (found T, ok bool) {
	for _, r := range rows {
		if r.GetId() == id {
			return r, true
		}
	}
	return found, false
}

func toSet(ctx context.Context, d *diag.Diagnostics, rows []string) types.Set {
	out, diags := types.SetValueFrom(ctx, types.StringType, append([]string{}, rows...))
	d.Append(diags...)
	return out
}
