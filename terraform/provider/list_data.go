package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// regions is the data source parley_regions.
type regions struct{ baseDataSource }

type regionRow struct {
	ID            string   `tfsdk:"id"`
	EtcdEndpoints []string `tfsdk:"etcd_endpoints"`
}

// Metadata implements datasource.DataSource.
func (*regions) Metadata(_ context.Context, _ datasource.MetadataRequest, r *datasource.MetadataResponse) {
	r.TypeName = "parley_regions"
}

// Schema implements datasource.DataSource.
func (*regions) Schema(_ context.Context, _ datasource.SchemaRequest, r *datasource.SchemaResponse) {
	r.Schema = schema.Schema{
		MarkdownDescription: "All regions.",
		Attributes: map[string]schema.Attribute{"regions": listAttribute("The regions, by id.", map[string]schema.Attribute{
			"id":             schema.StringAttribute{Computed: true, MarkdownDescription: "Its name."},
			"etcd_endpoints": schema.ListAttribute{Computed: true, ElementType: types.StringType, MarkdownDescription: "`host:port` of its etcd members."},
		})},
	}
}

// Read implements datasource.DataSource.
func (s *regions) Read(ctx context.Context, _ datasource.ReadRequest, r *datasource.ReadResponse) {
	if !configured(s.control, &r.Diagnostics) {
		return
	}
	all, err := s.control.listRegions(ctx)
	if err != nil {
		addError(&r.Diagnostics, "Regions can't be read", err)
		return
	}
	out := struct {
		Regions []regionRow `tfsdk:"regions"`
	}{[]regionRow{}}
	for _, row := range all {
		out.Regions = append(out.Regions, regionRow{row.GetId(), row.GetEtcdEndpoints()})
	}
	r.Diagnostics.Append(r.State.Set(ctx, out)...)
}

func listAttribute(description string, attrs map[string]schema.Attribute) schema.ListNestedAttribute {
	return schema.ListNestedAttribute{Computed: true, MarkdownDescription: description, NestedObject: schema.NestedAttributeObject{Attributes: attrs}}
}

// cells is the data source parley_cells.
type cells struct{ baseDataSource }

type cellsModel struct {
	Region types.String `tfsdk:"region"`
	Cells  []cellRow    `tfsdk:"cells"`
}

type cellRow struct {
	ID             string            `tfsdk:"id"`
	Region         string            `tfsdk:"region"`
	State          string            `tfsdk:"state"`
	Workspaces     int64             `tfsdk:"workspaces"`
	Capacity       capacityRow       `tfsdk:"capacity"`
	Labels         map[string]string `tfsdk:"labels"`
	Protected      bool              `tfsdk:"protected"`
	Reports        bool              `tfsdk:"reports"`
	Connections    int64             `tfsdk:"connections"`
	PostsPerS      float64           `tfsdk:"posts_per_s"`
	DeliveriesPerS float64           `tfsdk:"deliveries_per_s"`
	SearchesPerS   float64           `tfsdk:"searches_per_s"`
	BytesStored    int64             `tfsdk:"bytes_stored"`
}

type capacityRow struct {
	Workspaces  int64   `tfsdk:"workspaces"`
	Connections int64   `tfsdk:"connections"`
	PostsPerS   float64 `tfsdk:"posts_per_s"`
}

// Metadata implements datasource.DataSource.
func (*cells) Metadata(_ context.Context, _ datasource.MetadataRequest, r *datasource.MetadataResponse) {
	r.TypeName = "parley_cells"
}

// Schema implements datasource.DataSource.
func (*cells) Schema(_ context.Context, _ datasource.SchemaRequest, r *datasource.SchemaResponse) {
	r.Schema = schema.Schema{
		MarkdownDescription: "Cells with their load.",
		Attributes: map[string]schema.Attribute{
			"region": schema.StringAttribute{Optional: true, MarkdownDescription: "Only those of a region."},
			"cells": listAttribute("The cells, by id.", map[string]schema.Attribute{
				"id":         schema.StringAttribute{Computed: true, MarkdownDescription: "Its name."},
				"region":     schema.StringAttribute{Computed: true, MarkdownDescription: "The region that it is in."},
				"state":      schema.StringAttribute{Computed: true, MarkdownDescription: "`active` or `cordoned`."},
				"workspaces": schema.Int64Attribute{Computed: true, MarkdownDescription: "How many workspaces it has, with those on their way to it."},
				"capacity": schema.SingleNestedAttribute{Computed: true, MarkdownDescription: "What it was built for; 0 is no limit.", Attributes: map[string]schema.Attribute{
					"workspaces":  schema.Int64Attribute{Computed: true, MarkdownDescription: "Workspaces."},
					"connections": schema.Int64Attribute{Computed: true, MarkdownDescription: "People at a time."},
					"posts_per_s": schema.Float64Attribute{Computed: true, MarkdownDescription: "Messages a second."},
				}},
				"labels":           schema.MapAttribute{Computed: true, ElementType: types.StringType, MarkdownDescription: "What operators note about it."},
				"protected":        schema.BoolAttribute{Computed: true, MarkdownDescription: "Whether it can't be deleted."},
				"reports":          schema.BoolAttribute{Computed: true, MarkdownDescription: "Whether it reported lately; if not, its load is 0 here."},
				"connections":      schema.Int64Attribute{Computed: true, MarkdownDescription: "People connected."},
				"posts_per_s":      schema.Float64Attribute{Computed: true, MarkdownDescription: "Messages a second."},
				"deliveries_per_s": schema.Float64Attribute{Computed: true, MarkdownDescription: "Messages a second, times who is told of each."},
				"searches_per_s":   schema.Float64Attribute{Computed: true, MarkdownDescription: "Searches a second."},
				"bytes_stored":     schema.Int64Attribute{Computed: true, MarkdownDescription: "Bytes that it stores; 0 until it has counted them."},
			}),
		},
	}
}

// Read implements datasource.DataSource.
func (s *cells) Read(ctx context.Context, q datasource.ReadRequest, r *datasource.ReadResponse) {
	var m cellsModel
	r.Diagnostics.Append(q.Config.Get(ctx, &m)...)
	if r.Diagnostics.HasError() || !configured(s.control, &r.Diagnostics) {
		return
	}
	all, err := s.control.listCells(ctx)
	if err != nil {
		addError(&r.Diagnostics, "Cells can't be read", err)
		return
	}
	m.Cells = []cellRow{}
	for _, c := range all {
		if matches(m.Region, c.GetRegion()) {
			m.Cells = append(m.Cells, cellRowOf(c))
		}
	}
	r.Diagnostics.Append(r.State.Set(ctx, m)...)
}

func cellRowOf(c *controlv1.Cell) cellRow {
	return cellRow{
		ID: c.GetId(), Region: c.GetRegion(), State: c.GetState(), Workspaces: c.GetWorkspaces(), Labels: orEmpty(c.GetLabels()), Protected: c.GetProtected(),
		Capacity: capacityRow{c.GetCapacity().GetWorkspaces(), c.GetCapacity().GetConnections(), c.GetCapacity().GetPostsPerS()},
		Reports:  c.GetLoad() != nil, Connections: c.GetLoad().GetConnections(), PostsPerS: c.GetLoad().GetPostsPerS(), DeliveriesPerS: c.GetLoad().GetDeliveriesPerS(),
		SearchesPerS: c.GetLoad().GetSearchesPerS(), BytesStored: c.GetLoad().GetBytesStored(),
	}
}

// matches reports whether a filter lets something through.
func matches(filter types.String, value string) bool {
	return filter.IsNull() || filter.ValueString() == value
}

// workspaces is the data source parley_workspaces.
type workspaces struct{ baseDataSource }

type workspacesModel struct {
	HomeRegion types.String   `tfsdk:"home_region"`
	Cell       types.String   `tfsdk:"cell"`
	Workspaces []workspaceRow `tfsdk:"workspaces"`
}

type workspaceRow struct {
	ID           string   `tfsdk:"id"`
	Slug         string   `tfsdk:"slug"`
	Name         string   `tfsdk:"name"`
	HomeRegion   string   `tfsdk:"home_region"`
	Residency    []string `tfsdk:"residency"`
	Pin          string   `tfsdk:"pin"`
	AntiAffinity string   `tfsdk:"anti_affinity"`
	Protected    bool     `tfsdk:"protected"`
	Cell         string   `tfsdk:"cell"`
	State        string   `tfsdk:"state"`
	Connections  int64    `tfsdk:"connections"`
}

// Metadata implements datasource.DataSource.
func (*workspaces) Metadata(_ context.Context, _ datasource.MetadataRequest, r *datasource.MetadataResponse) {
	r.TypeName = "parley_workspaces"
}

// Schema implements datasource.DataSource.
func (*workspaces) Schema(_ context.Context, _ datasource.SchemaRequest, r *datasource.SchemaResponse) {
	stringAttr := func(description string) schema.Attribute {
		return schema.StringAttribute{Computed: true, MarkdownDescription: description}
	}
	r.Schema = schema.Schema{
		MarkdownDescription: "Workspaces and where they are.",
		Attributes: map[string]schema.Attribute{
			"home_region": schema.StringAttribute{Optional: true, MarkdownDescription: "Only those that live in a region."},
			"cell":        schema.StringAttribute{Optional: true, MarkdownDescription: "Only those in a cell."},
			"workspaces": listAttribute("The workspaces, by id.", map[string]schema.Attribute{
				"id": stringAttr("Its id."), "slug": stringAttr("Its short name."), "name": stringAttr("The name that people see."), "home_region": stringAttr("The region that it lives in."),
				"residency": schema.ListAttribute{Computed: true, ElementType: types.StringType, MarkdownDescription: "The regions that its data may be in; none for any."},
				"pin":       stringAttr("The cell that it has to be in, if any."), "anti_affinity": stringAttr("Its group, if any."),
				"protected": schema.BoolAttribute{Computed: true, MarkdownDescription: "Whether it can't be deleted."},
				"cell":      stringAttr("The cell that it is in."), "state": stringAttr("`creating`, `active` or `deleting`."),
				"connections": schema.Int64Attribute{Computed: true, MarkdownDescription: "People connected, of the busiest workspaces of each cell; 0 for the others."},
			}),
		},
	}
}

// Read implements datasource.DataSource.
func (s *workspaces) Read(ctx context.Context, q datasource.ReadRequest, r *datasource.ReadResponse) {
	var m workspacesModel
	r.Diagnostics.Append(q.Config.Get(ctx, &m)...)
	if r.Diagnostics.HasError() || !configured(s.control, &r.Diagnostics) {
		return
	}
	all, err := s.control.listWorkspaces(ctx)
	if err != nil {
		addError(&r.Diagnostics, "Workspaces can't be read", err)
		return
	}
	m.Workspaces = []workspaceRow{}
	for _, w := range all {
		if !matches(m.HomeRegion, w.GetHomeRegion()) || !matches(m.Cell, w.GetCell()) {
			continue
		}
		m.Workspaces = append(m.Workspaces, workspaceRow{
			ID: w.GetId(), Slug: w.GetSlug(), Name: w.GetName(), HomeRegion: w.GetHomeRegion(), Residency: append([]string{}, w.GetResidency()...), Pin: w.GetPin(),
			AntiAffinity: w.GetAntiAffinity(), Protected: w.GetProtected(), Cell: w.GetCell(), State: w.GetState(), Connections: w.GetConnections(),
		})
	}
	r.Diagnostics.Append(r.State.Set(ctx, m)...)
}
