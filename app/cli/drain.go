package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/migration/convoy"
)

func cellDrain() *cobra.Command {
	cmd := &cobra.Command{
		Use: "drain CELL", Short: "Move all workspaces of a cell away, while their people go on", Args: exactArgs("CELL"),
		Long: "drain keeps new workspaces away from a cell, and moves those that it has to the best cells of their home regions, some at a time, those with most people online last. " +
			"If one of them has no place elsewhere, it says which and why, and changes nothing.\n\n" +
			"After Ctrl-C, or a move that failed or kept people waiting for too long, no other begins; those under way go on. The same command goes on with the rest, " +
			"and parley cell undrain ends it.",
	}
	d := addDrainFlags(cmd, "move them all to this region, which becomes their home")
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		cell := args[0]
		plan, err := d.plan(cmd, c, convoy.Drain{Cell: cell})
		if err != nil {
			return err
		}
		if d.dry {
			printChange(cmd, nil, fmt.Sprintf("%d workspaces would leave cell %s", len(plan.Moves), cell))
			return showMoves(cmd, plan.Moves)
		}
		return d.run(cmd, c, convoy.Drain{Cell: cell}, plan, "cell "+cell, "parley cell drain "+cell)
	})
	return cmd
}

func regionDrain() *cobra.Command {
	cmd := &cobra.Command{
		Use: "drain REGION", Short: "Move all workspaces of a region to other regions, while their people go on", Args: exactArgs("REGION"),
		Long: "drain keeps new workspaces away from all cells of a region, and empties one after the other, those with most people online last. " +
			"Each workspace goes to the region with most room of those where its data may be, which becomes its home. " +
			"If one has no place elsewhere, or the other regions have too little room, it says so and changes nothing.\n\n" +
			"After Ctrl-C, or a move that failed or kept people waiting for too long, no other begins; those under way go on. The same command goes on with the rest, " +
			"and parley region undrain ends it.",
	}
	d := addDrainFlags(cmd, "move them all to this region")
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		region, resumeCmd := args[0], "parley region drain "+args[0]
		if d.region != "" {
			resumeCmd += " --to-region " + d.region
		}
		plan, err := d.plan(cmd, c, convoy.Drain{Region: region})
		if err != nil {
			return err
		}
		if d.dry {
			printChange(cmd, nil, fmt.Sprintf("%d workspaces would leave region %s%s", len(plan.Moves), region, formatTargetRegions(plan)))
			return showMoves(cmd, plan.Moves)
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "%d workspaces leave region %s%s\n", len(plan.Moves), region, formatTargetRegions(plan))
		return d.run(cmd, c, convoy.Drain{Region: region}, plan, "region "+region, resumeCmd)
	})
	return cmd
}

// drainFlags are the flags of a drain.
type drainFlags struct {
	batch  batchFlags
	region string
	dry    bool
}

func addDrainFlags(cmd *cobra.Command, toRegionUsage string) *drainFlags {
	d := &drainFlags{}
	f := cmd.Flags()
	f.StringVar(&d.region, "to-region", "", toRegionUsage)
	d.batch.register(f)
	f.BoolVar(&d.dry, "dry-run", false, "only say where each would go")
	return d
}

func (d *drainFlags) plan(cmd *cobra.Command, c controlv1connect.ControlServiceClient, drain convoy.Drain) (*convoy.Plan, error) {
	if err := d.batch.validate(); err != nil {
		return nil, err
	}
	drain.Client, drain.ToRegion, drain.Pace = c, d.region, d.batch.Pace
	p, err := drain.Plan(cmd.Context())
	return p, translateMoveError(err)
}

// formatTargetRegions says how many workspaces go to each region.
func formatTargetRegions(p *convoy.Plan) string {
	var parts []string
	to := p.Regions()
	for _, region := range slices.Sorted(maps.Keys(to)) {
		parts = append(parts, fmt.Sprintf("%d to %s", to[region], region))
	}
	if len(parts) == 0 {
		return ""
	}
	return ": " + strings.Join(parts, ", ")
}

// run carries a drain out.
func (d *drainFlags) run(cmd *cobra.Command, c controlv1connect.ControlServiceClient, drain convoy.Drain, p *convoy.Plan, source, resumeCmd string) error {
	if err := p.Close(cmd.Context(), changePrinter(cmd)); err != nil {
		return err
	}
	replan := func(context.Context) (*convoy.Plan, error) { return d.plan(cmd, c, drain) }
	return runBatch(cmd.Context(), cmd, p, replan, source+" is not empty", resumeCmd)
}

func cellUndrain() *cobra.Command {
	return undrain("undrain CELL", "Let a cell keep its workspaces, and take new ones again",
		"undrain cancels the moves of workspaces out of a cell that are not decided yet, and lets new workspaces in. Those that are gone stay where they are.",
		func(cell string) convoy.Drain { return convoy.Drain{Cell: cell} })
}

func regionUndrain() *cobra.Command {
	return undrain("undrain REGION", "Let the cells of a region keep their workspaces, and take new ones again",
		"undrain cancels the moves of workspaces out of a region's cells that are not decided yet, and lets new workspaces into all of them. Those that are gone stay where they are.",
		func(region string) convoy.Drain { return convoy.Drain{Region: region} })
}

func undrain(use, short, long string, of func(name string) convoy.Drain) *cobra.Command {
	_, name, _ := strings.Cut(use, " ")
	return &cobra.Command{Use: use, Short: short, Long: long, Args: exactArgs(name), RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		d := of(args[0])
		d.Client = c
		rows, err := d.Undo(cmd.Context(), changePrinter(cmd))
		if err != nil {
			return translateMoveError(err)
		}
		return showMoves(cmd, rows)
	})}
}

func showMoves(cmd *cobra.Command, rows []*controlv1.Migration) error {
	return show(cmd, &controlv1.ListMigrationsResponse{Migrations: rows}, migrationTable(rows...))
}
