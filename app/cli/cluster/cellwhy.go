package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/ids"
	"parley/internal/operator"
	"parley/internal/problem"
)

func cellWhy() *cobra.Command {
	return &cobra.Command{
		Use: "why CELL", Short: "Explain a cell's load and whether it accepts new workspaces", Args: cmdutil.ExactArgs("CELL"),
		Long: "Show a cell's utilization, its load relative to the other cells in its region (1 is the mean), the\n" +
			"workspaces with the most connections, the copies that `parley rebalance` would move out, and\n" +
			"whether a new workspace could be placed in the cell now.\n\n" +
			"Rebalancing skips workspaces that are pinned, moved within the last hour, or would make the target\n" +
			"cell equally busy. For each throttled workspace that would not move, the output gives the reason.",
		Example: "  parley cell why eu-1",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
			l, err := loadCellReport(cmd.Context(), c, args[0])
			if err != nil {
				return err
			}
			err = cmdutil.ShowJSON(cmd, l.asJSON(), l.tables()...)
			if len(l.moves)+len(l.standbyMoves) == 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s rebalance would not move any workspace out of cell %s\n",
					cmdutil.ProgramName(cmd), args[0])
			}
			if l.placementError != "" {
				fmt.Fprintln(cmd.ErrOrStderr(), "cannot check placement of a new workspace:", l.placementError)
			}
			return err
		}),
	}
}

// maxTopWorkspaces is the number of busiest workspaces shown for a cell.
const maxTopWorkspaces = 10

// cellReport holds the data that `parley cell why` prints.
type cellReport struct {
	cell           *controlv1.Cell
	heat           []*controlv1.CellHeat // relative load of each cell in the region
	busiest        []*controlv1.Workspace
	moves          []*controlv1.PlannedMove // planned moves out of the cell
	standbyMoves   []*controlv1.PlannedMove // likewise
	skipped        []*controlv1.SkippedMove // throttled workspaces that stay in the cell
	verdicts       []*controlv1.Verdict     // placement result for a new workspace, per cell in the region
	placementError string                   // why verdicts could not be fetched
}

func loadCellReport(ctx context.Context, c controlv1connect.ControlServiceClient, id string) (*cellReport, error) {
	found, err := c.GetCell(ctx, &controlv1.GetCellRequest{Id: id})
	if err != nil {
		return nil, err
	}
	l := &cellReport{cell: found.GetCell()}
	cells, err := operator.Cells(ctx, c)
	if err != nil {
		return nil, err
	}
	sameRegion := func(id string) bool {
		return slices.ContainsFunc(cells, func(c *controlv1.Cell) bool { return c.GetId() == id && c.GetRegion() == l.cell.GetRegion() })
	}
	plan, err := c.PlanRebalance(ctx, &controlv1.PlanRebalanceRequest{})
	if err != nil {
		return nil, err
	}
	l.heat = slices.DeleteFunc(plan.GetCells(), func(h *controlv1.CellHeat) bool { return !sameRegion(h.GetCell()) })
	l.moves = slices.DeleteFunc(plan.GetMoves(), func(m *controlv1.PlannedMove) bool { return m.GetFrom() != id })
	l.standbyMoves = slices.DeleteFunc(plan.GetStandbyMoves(), func(m *controlv1.PlannedMove) bool { return m.GetFrom() != id })
	l.skipped = slices.DeleteFunc(plan.GetSkipped(), func(m *controlv1.SkippedMove) bool { return m.GetCell() != id })
	rows, err := operator.Workspaces(ctx, c)
	if err != nil {
		return nil, err
	}
	l.busiest = slices.DeleteFunc(rows, func(w *controlv1.Workspace) bool {
		return w.GetCell() != id || w.GetConnections() == 0 && w.GetDeliveriesPerS() == 0 && w.GetBytesStored() == 0
	})
	slices.SortStableFunc(l.busiest, func(a, b *controlv1.Workspace) int {
		return cmp.Or(cmp.Compare(b.GetConnections(), a.GetConnections()), cmp.Compare(b.GetDeliveriesPerS(), a.GetDeliveriesPerS()), cmp.Compare(b.GetBytesStored(), a.GetBytesStored()))
	})
	l.busiest = l.busiest[:min(len(l.busiest), maxTopWorkspaces)]
	if l.verdicts, err = probePlacement(ctx, c, l.cell.GetRegion()); operator.KindOf(err) == problem.Denied {
		l.placementError, err = cmdutil.FormatError(err), nil
	}
	l.verdicts = slices.DeleteFunc(l.verdicts, func(v *controlv1.Verdict) bool { return !sameRegion(v.GetCell()) })
	return l, err
}

// probePlacement dry-runs the creation of a workspace in region and returns each cell's verdict.
func probePlacement(ctx context.Context, c controlv1connect.ControlServiceClient, region string) ([]*controlv1.Verdict, error) {
	r, err := c.CreateWorkspace(ctx, &controlv1.CreateWorkspaceRequest{
		Workspace: &controlv1.Workspace{Slug: strings.ToLower(ids.New(ids.Workspace)), HomeRegion: region}, Mutation: &controlv1.Mutation{DryRun: true},
	})
	if err == nil {
		return r.GetVerdicts(), nil
	}
	if operator.KindOf(err) != problem.Conflict {
		return nil, err
	}
	var rejected []*controlv1.Verdict // no cell is eligible; the error has one line per cell
	for line := range strings.Lines(cmdutil.FormatError(err)) {
		if cell, why, ok := strings.Cut(strings.TrimSpace(line), ": no, "); ok {
			rejected = append(rejected, &controlv1.Verdict{Cell: cell, Reasons: strings.Split(why, "; ")})
		}
	}
	return rejected, nil
}

// resourceUsage is a cell's usage of one resource.
type resourceUsage struct {
	name                         string
	now, average, peak, capacity float64
}

func (l *cellReport) resources() []resourceUsage {
	capacity, now, usual, peak := l.cell.GetCapacity(), l.cell.GetLoad(), l.cell.GetUsual(), l.cell.GetPeak()
	here := float64(l.cell.GetWorkspaces())
	return []resourceUsage{
		{"workspaces", here, here, here, float64(capacity.GetWorkspaces())},
		{"connections", float64(now.GetConnections()), float64(usual.GetConnections()), float64(peak.GetConnections()), float64(capacity.GetConnections())},
		{"posts_per_s", now.GetPostsPerS(), usual.GetPostsPerS(), peak.GetPostsPerS(), capacity.GetPostsPerS()},
		{"searches_per_s", now.GetSearchesPerS(), usual.GetSearchesPerS(), peak.GetSearchesPerS(), 0},
		{"deliveries_per_s", now.GetDeliveriesPerS(), usual.GetDeliveriesPerS(), peak.GetDeliveriesPerS(), 0},
		{"MB stored", megabytes(now.GetBytesStored()), megabytes(usual.GetBytesStored()), megabytes(peak.GetBytesStored()), 0},
	}
}

// cmdutil.AsJSON returns the report's control API messages and the utilization of each limited resource.
func (l *cellReport) asJSON() any {
	full := map[string]float64{}
	for _, u := range l.resources() {
		if u.capacity > 0 {
			full[u.name] = u.now / u.capacity
		}
	}
	return map[string]any{
		"cell": cmdutil.Message{Message: l.cell}, "full": full, "cells": cmdutil.Messages(l.heat), "busiest": cmdutil.Messages(l.busiest), "moves": cmdutil.Messages(l.moves), "verdicts": cmdutil.Messages(l.verdicts),
		"skipped": cmdutil.Messages(l.skipped), "standby_moves": cmdutil.Messages(l.standbyMoves),
	}
}

func (l *cellReport) tables() []cmdutil.Table {
	in := cmdutil.Table{Head: []string{"RESOURCE", "CURRENT", "RECENT AVG", "24H PEAK", "CAPACITY", "UTILIZATION"}}
	for _, u := range l.resources() {
		format, capacity, utilization := "%.0f", "no limit", "-"
		if strings.HasSuffix(u.name, "_per_s") || strings.HasPrefix(u.name, "MB") {
			format = "%.1f"
		}
		if u.capacity > 0 {
			capacity, utilization = strconv.FormatFloat(u.capacity, 'f', -1, 64), percent(u.now, u.capacity)
		}
		in.Add(strings.ReplaceAll(u.name, "_per_", "/"), fmt.Sprintf(format, u.now), fmt.Sprintf(format, u.average), fmt.Sprintf(format, u.peak), capacity, utilization)
	}
	out := []cmdutil.Table{cellTable(l.cell), in}
	if len(l.heat) > 0 {
		out = append(out, relativeLoadTable(l.heat))
	}
	if len(l.busiest) > 0 {
		t := cmdutil.Table{Head: []string{"TOP WORKSPACES", "CONNECTIONS", "SHARE", "DELIVERIES/S", "MB STORED"}}
		for _, w := range l.busiest {
			t.Add(w.GetSlug(), strconv.FormatInt(w.GetConnections(), 10), percent(float64(w.GetConnections()), float64(l.cell.GetLoad().GetConnections())),
				fmt.Sprintf("%.1f", w.GetDeliveriesPerS()), fmt.Sprintf("%.1f", megabytes(w.GetBytesStored())))
		}
		out = append(out, t)
	}
	if len(l.moves) > 0 {
		out = append(out, planTable(&controlv1.PlanRebalanceResponse{Moves: l.moves}))
	}
	if len(l.standbyMoves) > 0 {
		out = append(out, standbyMoveTable(l.standbyMoves))
	}
	if len(l.skipped) > 0 {
		out = append(out, skippedMoveTable(l.skipped))
	}
	if len(l.verdicts) > 0 {
		t := verdictTable("", l.verdicts)
		t.Head[1] = "NEW WORKSPACE"
		out = append(out, t)
	}
	return out
}

func megabytes(n int64) float64 { return float64(n) / 1e6 }

// percent formats part/total as a percentage, or "-" if total is not positive.
func percent(part, total float64) string {
	if total <= 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f %%", 100*part/total)
}
