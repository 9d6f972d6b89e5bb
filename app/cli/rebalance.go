package cli

import (
	"context"
	"fmt"
	"strconv"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/migration/convoy"
)

func rebalanceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rebalance", Short: "Spread the load of each region over its cells", Args: exactArgs(),
		Long: "rebalance shows which workspaces should move so that no cell of a region has much more to do than the others, and changes nothing. " +
			"With --apply it carries out a plan that it has shown within the last hour, and nothing else.\n\n" +
			"Cells are compared by people connected, posts and searches a second, over about the last minute; 1 is the mean of the region, by what the cells were built for if all of them say so.",
	}
	batch := &batchFlags{}
	f := cmd.Flags()
	plan := f.String("apply", "", "carry out this plan")
	maxMoves := f.Int32("moves-max", 0, "plan at most so many moves: 1 to 1000 (default 20)")
	batch.register(f)
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		if err := batch.validate(); err != nil {
			return err
		}
		r, err := c.PlanRebalance(cmd.Context(), connect.NewRequest(&controlv1.PlanRebalanceRequest{Id: *plan, MovesMax: *maxMoves}))
		if err != nil {
			return err
		}
		if *plan != "" {
			return applyPlan(cmd, c, r.Msg, batch.Pace)
		}
		if len(r.Msg.GetMoves()) == 0 {
			fmt.Fprintln(cmd.ErrOrStderr(), "nothing should move: no cell has much more to do than the others, or none of its busiest workspaces may leave")
			return show(cmd, r.Msg, relativeLoadTable(r.Msg.GetCells()))
		}
		err = show(cmd, r.Msg, planTable(r.Msg), relativeLoadTable(r.Msg.GetCells()))
		fmt.Fprintf(cmd.ErrOrStderr(), "to have it done: %s rebalance --apply %s\n", programName(cmd), r.Msg.GetId())
		return err
	})
	return cmd
}

// applyPlan moves what a plan names.
func applyPlan(cmd *cobra.Command, c controlv1connect.ControlServiceClient, p *controlv1.PlanRebalanceResponse, pace convoy.Pace) error {
	replan := func(ctx context.Context) (*convoy.Plan, error) { return convoy.Rebalance(ctx, c, p, pace) }
	v, err := replan(cmd.Context())
	if err != nil {
		return err
	}
	if len(v.Moves) == 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "the plan is carried out: each of its workspaces is where it should be")
	}
	return runBatch(cmd.Context(), cmd, v, replan, "the plan is not carried out to its end", "parley rebalance --apply "+p.GetId())
}

func planTable(p *controlv1.PlanRebalanceResponse) table {
	t := table{head: []string{"WORKSPACE", "FROM", "TO", "CONNECTIONS", "POSTS/S", "SEARCHES/S", "DELIVERIES/S", "MB", "PAUSE", "WHY"}}
	for _, m := range p.GetMoves() {
		size, pause := "-", "-"
		if f := m.GetForecast(); f != nil {
			size = fmt.Sprintf("%.1f", float64(f.GetBytes())/1e6)
			if f.GetPauseUs() > 0 {
				pause = roundEstimate(f.GetPauseUs()).String()
			}
		}
		t.add(m.GetSlug(), m.GetFrom(), m.GetTo(), strconv.FormatInt(m.GetConnections(), 10), fmt.Sprintf("%.1f", m.GetPostsPerS()), fmt.Sprintf("%.1f", m.GetSearchesPerS()), fmt.Sprintf("%.1f", m.GetDeliveriesPerS()), size, pause, m.GetWhy())
	}
	return t
}

func relativeLoadTable(cells []*controlv1.CellHeat) table {
	t := table{head: []string{"CELL", "TIMES THE MEAN", "THEN"}}
	for _, c := range cells {
		t.add(c.GetCell(), fmt.Sprintf("%.2f", c.GetBefore()), fmt.Sprintf("%.2f", c.GetAfter()))
	}
	return t
}
