package provider

import (
	"context"

	"connectrpc.com/connect"
	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// rebalancePlan is the data source parley_rebalance_plan.
type rebalancePlan struct{ baseDataSource }

type rebalanceModel struct {
	MovesMax types.Int64   `tfsdk:"moves_max"`
	ID       string        `tfsdk:"id"`
	Moves    []moveRow     `tfsdk:"moves"`
	Cells    []cellLoadRow `tfsdk:"cells"`
}

type moveRow struct {
	Workspace   string  `tfsdk:"workspace"`
	Slug        string  `tfsdk:"slug"`
	From        string  `tfsdk:"from"`
	To          string  `tfsdk:"to"`
	Connections int64   `tfsdk:"connections"`
	PostsPerS   float64 `tfsdk:"posts_per_s"`
	Why         string  `tfsdk:"why"`
}

type cellLoadRow struct {
	Cell   string  `tfsdk:"cell"`
	Before float64 `tfsdk:"before"`
	After  float64 `tfsdk:"after"`
}

// Metadata implements datasource.DataSource.
func (*rebalancePlan) Metadata(_ context.Context, _ datasource.MetadataRequest, r *datasource.MetadataResponse) {
	r.TypeName = "parley_rebalance_plan"
}

// Schema implements datasource.DataSource.
func (*rebalancePlan) Schema(_ context.Context, _ datasource.SchemaRequest, r *datasource.SchemaResponse) {
	stringAttr := func(description string) schema.Attribute {
		return schema.StringAttribute{Computed: true, MarkdownDescription: description}
	}
	floatAttr := func(description string) schema.Attribute {
		return schema.Float64Attribute{Computed: true, MarkdownDescription: description}
	}
	r.Schema = schema.Schema{
		MarkdownDescription: "Which moves would spread the load of each region over its cells. Nothing moves: `parley rebalance --apply ID` carries it out.",
		Attributes: map[string]schema.Attribute{
			"moves_max": schema.Int64Attribute{Optional: true, Validators: []validator.Int64{int64validator.Between(1, 1000)}, MarkdownDescription: "At most so many moves. Default: 20."},
			"id":        stringAttr("The plan's id: the same moves have the same. Empty if there is nothing to move."),
			"moves": listAttribute("The moves, in their order.", map[string]schema.Attribute{
				"workspace": stringAttr("The workspace's id."), "slug": stringAttr("Its short name."), "from": stringAttr("The cell that it is in."), "to": stringAttr("The cell that it would go to."),
				"connections": schema.Int64Attribute{Computed: true, MarkdownDescription: "People who go with it."},
				"posts_per_s": floatAttr("Messages a second that go with it."), "why": stringAttr("Why."),
			}),
			"cells": listAttribute("How busy each cell is beside the others of its region: 1 is their mean.", map[string]schema.Attribute{
				"cell": stringAttr("The cell."), "before": floatAttr("Now."), "after": floatAttr("After the moves."),
			}),
		},
	}
}

// Read implements datasource.DataSource.
func (s *rebalancePlan) Read(ctx context.Context, q datasource.ReadRequest, r *datasource.ReadResponse) {
	var m rebalanceModel
	r.Diagnostics.Append(q.Config.GetAttribute(ctx, path.Root("moves_max"), &m.MovesMax)...)
	if r.Diagnostics.HasError() || !configured(s.control, &r.Diagnostics) {
		return
	}
	got, err := s.control.PlanRebalance(ctx, connect.NewRequest(&controlv1.PlanRebalanceRequest{MovesMax: int32(m.MovesMax.ValueInt64())})) //nolint:gosec // the schema bounds it
	if err != nil {
		addError(&r.Diagnostics, "No plan can be made", err)
		return
	}
	m.ID, m.Moves, m.Cells = got.Msg.GetId(), []moveRow{}, []cellLoadRow{}
	for _, v := range got.Msg.GetMoves() {
		m.Moves = append(m.Moves, moveRow{v.GetWorkspace(), v.GetSlug(), v.GetFrom(), v.GetTo(), v.GetConnections(), v.GetPostsPerS(), v.GetWhy()})
	}
	for _, c := range got.Msg.GetCells() {
		m.Cells = append(m.Cells, cellLoadRow{c.GetCell(), c.GetBefore(), c.GetAfter()})
	}
	r.Diagnostics.Append(r.State.Set(ctx, m)...)
}
