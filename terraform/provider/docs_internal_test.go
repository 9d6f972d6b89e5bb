package provider

import (
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/ephemeral"
	"github.com/hashicorp/terraform-plugin-framework/resource"
)

// The generated pages in docs must contain every schema description.
func TestDocs_ContainEverySchemaDescription(t *testing.T) {
	says := map[string][]string{} // by page
	note := func(kind, name string, texts ...string) {
		page := kind + "/" + strings.TrimPrefix(name, "parley_") + ".md"
		says[page] = append(says[page], texts...)
	}
	for _, create := range (parley{}).Resources(t.Context()) {
		var name resource.MetadataResponse
		var is resource.SchemaResponse
		create().Metadata(t.Context(), resource.MetadataRequest{}, &name)
		create().Schema(t.Context(), resource.SchemaRequest{}, &is)
		note("resources", name.TypeName, is.Schema.MarkdownDescription)
		for _, a := range is.Schema.Attributes {
			note("resources", name.TypeName, a.GetMarkdownDescription())
		}
	}
	for _, create := range (parley{}).DataSources(t.Context()) {
		var name datasource.MetadataResponse
		var is datasource.SchemaResponse
		create().Metadata(t.Context(), datasource.MetadataRequest{}, &name)
		create().Schema(t.Context(), datasource.SchemaRequest{}, &is)
		note("data-sources", name.TypeName, is.Schema.MarkdownDescription)
		for _, a := range is.Schema.Attributes {
			note("data-sources", name.TypeName, a.GetMarkdownDescription())
		}
	}
	for _, create := range (parley{}).EphemeralResources(t.Context()) {
		var name ephemeral.MetadataResponse
		var is ephemeral.SchemaResponse
		create().Metadata(t.Context(), ephemeral.MetadataRequest{}, &name)
		create().Schema(t.Context(), ephemeral.SchemaRequest{}, &is)
		note("ephemeral-resources", name.TypeName, is.Schema.MarkdownDescription)
		for _, a := range is.Schema.Attributes {
			note("ephemeral-resources", name.TypeName, a.GetMarkdownDescription())
		}
	}
	for page, texts := range says {
		b, err := os.ReadFile("../docs/" + page)
		if err != nil {
			t.Errorf("%v: run make terraform-docs", err)
			continue
		}
		for _, text := range texts {
			if !strings.Contains(string(b), text) {
				t.Errorf("docs/%s does not contain %q: run make terraform-docs", page, text)
			}
		}
	}
}
