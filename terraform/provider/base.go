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

// baseResource provides every resource with the control plane client and import by ID.
type baseResource struct{ control *controlClient }

// Configure implements resource.ResourceWithConfigure.
func (m *baseResource) Configure(_ context.Context, q resource.ConfigureRequest, _ *resource.ConfigureResponse) {
	m.control, _ = q.ProviderData.(*controlClient) // nil during configuration validation
}

// ImportState implements resource.ResourceWithImportState. The subsequent Read rejects an ID that
// does not exist.
func (*baseResource) ImportState(ctx context.Context, q resource.ImportStateRequest, r *resource.ImportStateResponse) {
	resource.ImportStatePassthroughID(ctx, path.Root("id"), q, r)
}

// configured reports whether the control plane client exists, and adds an error if not. There is no
// client while the provider block depends on values that are unknown until apply.
func (m *baseResource) configured(d *diag.Diagnostics) bool { return configured(m.control, d) }

func configured(c *controlClient, d *diag.Diagnostics) bool {
	if c == nil {
		d.AddError("Provider is not configured yet", "The provider block depends on resources that have not been applied. Apply them first with -target.")
	}
	return c != nil
}

// baseDataSource provides every data source with the control plane client.
type baseDataSource struct{ control *controlClient }

// Configure implements datasource.DataSourceWithConfigure.
func (s *baseDataSource) Configure(_ context.Context, q datasource.ConfigureRequest, _ *datasource.ConfigureResponse) {
	s.control, _ = q.ProviderData.(*controlClient)
}

// baseEphemeral provides every ephemeral resource with the control plane client.
type baseEphemeral struct{ control *controlClient }

// Configure implements ephemeral.EphemeralResourceWithConfigure.
func (p *baseEphemeral) Configure(_ context.Context, q ephemeral.ConfigureRequest, _ *ephemeral.ConfigureResponse) {
	p.control, _ = q.ProviderData.(*controlClient)
}

// withTimeout returns a context with the operation's configured timeout, or with fallback if none
// is set.
func withTimeout(ctx context.Context, d *diag.Diagnostics, lookup func(context.Context, time.Duration) (time.Duration, diag.Diagnostics), fallback time.Duration) (context.Context, context.CancelFunc) {
	timeout, diags := lookup(ctx, fallback)
	d.Append(diags...)
	return context.WithTimeout(ctx, timeout)
}

func timeoutOptions(create, update, remove time.Duration) timeouts.Opts {
	describe := func(d time.Duration) string {
		return fmt.Sprintf("Timeout for the operation, such as `30s` or `2h`. Default: `%s`.", formatDuration(d))
	}
	return timeouts.Opts{
		Create: true, CreateDescription: describe(create), Update: true, UpdateDescription: describe(update), Delete: true, DeleteDescription: describe(remove),
	}
}

// formatDuration formats whole hours and minutes compactly: "2h" instead of "2h0m0s".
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

// toStrings returns the elements of a set or list, or an empty slice if the value is unknown.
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

// byID returns the row with the given ID.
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
