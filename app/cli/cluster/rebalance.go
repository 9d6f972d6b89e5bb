package cluster

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/migration/convoy"
)

func rebalanceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rebalance", Short: "Balance load across the cells of each region", Args: cmdutil.ExactArgs(),
		Long: "Print a plan that evens out the load within each region by moving workspaces and standbys. Nothing\n" +
			"changes until you pass the plan's ID to --apply, which runs exactly that plan. Plans expire after one\n" +
			"hour. The control plane also rebalances by itself; see `parley policy set --help`.\n\n" +
			"Cells are compared by stored bytes, and by the median of their connections, posts, searches and\n" +
			"deliveries over the last minute. A relative load of 1 is the region's mean, weighted by capacity if\n" +
			"every cell declares one.\n\n" +
			"A workspace that its cell has throttled for 20 of the last 30 seconds moves first, if it competes\n" +
			"with other workspaces and another cell of the region is clearly less busy. Once throttling has\n" +
			"recurred for 45 seconds, 10 of the last 30 are enough.",
		Example: `  # Plan up to five moves
  parley rebalance --max-moves 5

  # Apply the plan, using the ID that the first command printed
  parley rebalance --apply PLAN_ID`,
	}
	batch := &batchFlags{}
	f := cmd.Flags()
	plan := f.String("apply", "", "ID of the plan to apply")
	maxMoves := f.Int32("max-moves", 0, "maximum number of moves to plan, 1 to 1000 (default 20)")
	batch.register(f)
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		if err := batch.validate(); err != nil {
			return err
		}
		r, err := c.PlanRebalance(cmd.Context(), &controlv1.PlanRebalanceRequest{Id: *plan, MovesMax: *maxMoves})
		if err != nil {
			return err
		}
		if *plan != "" {
			return applyPlan(cmd, c, r, batch.Pace)
		}
		if r.GetId() == "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "no moves planned: load is balanced, or the busiest workspaces cannot be moved")
			return cmdutil.Show(cmd, r,
				append([]cmdutil.Table{relativeLoadTable(r.GetCells())}, nonEmpty(skippedMoveTable(r.GetSkipped()))...)...)
		}
		err = cmdutil.Show(cmd, r, nonEmpty(
			planTable(r), standbyMoveTable(r.GetStandbyMoves()), relativeLoadTable(r.GetCells()), skippedMoveTable(r.GetSkipped()))...)
		fmt.Fprintf(cmd.ErrOrStderr(), "to apply this plan, run: %s rebalance --apply %s\n", cmdutil.ProgramName(cmd), r.GetId())
		return err
	})
	return cmd
}

// applyPlan runs the moves of a rebalance plan.
func applyPlan(cmd *cobra.Command, c controlv1connect.ControlServiceClient, p *controlv1.PlanRebalanceResponse, pace convoy.Pace) error {
	replan := func(ctx context.Context) (*convoy.Plan, error) { return convoy.Rebalance(ctx, c, p, pace) }
	v, err := replan(cmd.Context())
	if err != nil {
		return err
	}
	if v.Len() == 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "plan already applied: all workspaces and standbys are in their target cells")
	}
	if err := runBatch(cmd.Context(), cmd, v, replan, "plan was not fully applied", "parley rebalance --apply "+p.GetId()); err != nil {
		return err
	}
	for _, m := range v.StandbyMoves {
		fmt.Fprintf(cmd.ErrOrStderr(), "moved the standby of workspace %s from cell %s to cell %s\n", m.GetSlug(), m.GetFrom(), m.GetTo())
	}
	return nil
}

func planTable(p *controlv1.PlanRebalanceResponse) cmdutil.Table {
	t := cmdutil.Table{Head: []string{
		"WORKSPACE", "FROM", "TO", "CONNECTIONS", "POSTS/S", "SEARCHES/S", "DELIVERIES/S", "MB", "PAUSE", "REASON",
	}}
	for _, m := range p.GetMoves() {
		size, pause := "-", "-"
		if f := m.GetForecast(); f != nil {
			size = fmt.Sprintf("%.1f", float64(f.GetBytes())/1e6)
			if f.GetPauseUs() > 0 {
				pause = roundEstimate(f.GetPauseUs()).String()
			}
		}
		t.Add(m.GetSlug(), m.GetFrom(), m.GetTo(), strconv.FormatInt(m.GetConnections(), 10), fmt.Sprintf("%.1f", m.GetPostsPerS()), fmt.Sprintf("%.1f", m.GetSearchesPerS()), fmt.Sprintf("%.1f", m.GetDeliveriesPerS()), size, pause, m.GetWhy())
	}
	return t
}

func standbyMoveTable(all []*controlv1.PlannedMove) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"STANDBY OF", "FROM", "TO", "POSTS/S", "MB", "REASON"}}
	for _, m := range all {
		t.Add(m.GetSlug(), m.GetFrom(), m.GetTo(), fmt.Sprintf("%.1f", m.GetPostsPerS()),
			fmt.Sprintf("%.1f", megabytes(m.GetBytesStored())), m.GetWhy())
	}
	return t
}

func skippedMoveTable(all []*controlv1.SkippedMove) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"THROTTLED WORKSPACE", "CELL", "WHY IT IS NOT MOVED"}}
	for _, m := range all {
		t.Add(m.GetSlug(), m.GetCell(), m.GetWhy())
	}
	return t
}

func relativeLoadTable(cells []*controlv1.CellHeat) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"CELL", "RELATIVE LOAD", "AFTER REBALANCE"}}
	for _, c := range cells {
		t.Add(c.GetCell(), fmt.Sprintf("%.2f", c.GetBefore()), fmt.Sprintf("%.2f", c.GetAfter()))
	}
	return t
}
