package provider

import (
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// A control URL is unknown at plan time if it contains the address of a machine that the same apply
// creates.
func TestConfigure_WaitsForUnknownControlURLs(t *testing.T) {
	var s provider.SchemaResponse
	New().Schema(t.Context(), provider.SchemaRequest{}, &s)
	text := func(v any) tftypes.Value { return tftypes.NewValue(tftypes.String, v) }
	for _, second := range []any{"https://control-2.example:8403", tftypes.UnknownValue} {
		raw := tftypes.NewValue(s.Schema.Type().TerraformType(t.Context()), map[string]tftypes.Value{
			"control": tftypes.NewValue(tftypes.List{ElementType: tftypes.String}, []tftypes.Value{text("https://control-1.example:8403"), text(second)}),
			"token":   text("pot_1"), "ca_file": text(nil), "dev_file": text(nil),
		})
		var r provider.ConfigureResponse
		New().Configure(t.Context(), provider.ConfigureRequest{Config: tfsdk.Config{Raw: raw, Schema: s.Schema}}, &r)
		if configured := r.ResourceData != nil; r.Diagnostics.HasError() || configured != raw.IsFullyKnown() {
			t.Errorf("second URL %v: configured %t, diagnostics %v", second, configured, r.Diagnostics)
		}
	}
}
