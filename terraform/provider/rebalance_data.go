package provider

import (
	"context"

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

	StandbyMoves []moveRow `tfsdk:"standby_moves"`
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
	move := map[string]schema.Attribute{
		"workspace": stringAttr("Workspace ID."), "slug": stringAttr("Short name of the workspace."),
		"from": stringAttr("Source cell."), "to": stringAttr("Target cell."),
		"connections": schema.Int64Attribute{Computed: true, MarkdownDescription: "Number of connections that move with the workspace."},
		"posts_per_s": floatAttr("Messages posted per second in the workspace."), "why": stringAttr("Reason for the move."),
	}
	r.Schema = schema.Schema{
		MarkdownDescription: "Proposes moves of workspaces and standbys that would balance load across the cells of each region. Reading it moves nothing; run `parley rebalance --apply ID` to execute the plan.",
		Attributes: map[string]schema.Attribute{
			"moves_max":     schema.Int64Attribute{Optional: true, Validators: []validator.Int64{int64validator.Between(1, 1000)}, MarkdownDescription: "Maximum number of moves. Default: 20."},
			"id":            stringAttr("Plan ID. Plans with the same moves have the same ID. Empty if there is nothing to move."),
			"moves":         listAttribute("Proposed moves of workspaces, in execution order.", move),
			"standby_moves": listAttribute("Proposed moves of standbys, which follow those of workspaces.", move),
			"cells": listAttribute("Relative load of each cell, where 1 is the mean of its region.", map[string]schema.Attribute{
				"cell": stringAttr("Cell ID."), "before": floatAttr("Current relative load."), "after": floatAttr("Relative load after the moves."),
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
	got, err := s.control.PlanRebalance(ctx, &controlv1.PlanRebalanceRequest{MovesMax: int32(m.MovesMax.ValueInt64())}) //nolint:gosec // the schema validates the range
	if err != nil {
		addError(&r.Diagnostics, "Cannot compute a rebalance plan", err)
		return
	}
	m.ID, m.Moves, m.StandbyMoves, m.Cells = got.GetId(), moveRows(got.GetMoves()), moveRows(got.GetStandbyMoves()), []cellLoadRow{}
	for _, c := range got.GetCells() {
		m.Cells = append(m.Cells, cellLoadRow{c.GetCell(), c.GetBefore(), c.GetAfter()})
	}
	r.Diagnostics.Append(r.State.Set(ctx, m)...)
}

func moveRows(moves []*controlv1.PlannedMove) []moveRow {
	rows := []moveRow{}
	for _, v := range moves {
		rows = append(rows, moveRow{
			v.GetWorkspace(), v.GetSlug(), v.GetFrom(), v.GetTo(), v.GetConnections(), v.GetPostsPerS(), v.GetWhy(),
		})
	}
	return rows
}
