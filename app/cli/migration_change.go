package cli

import (
	"context"
	"fmt"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
)

// migrationMutator is what a command does to a move.
type migrationMutator func(ctx context.Context, cmd *cobra.Command, c controlv1connect.ControlServiceClient, n uint64, m *controlv1.Mutation) error

// migrationChange is a command that changes a move.
func migrationChange(use, short string, do migrationMutator) *cobra.Command {
	m := &controlv1.Mutation{}
	cmd := migrationSubcommand(use, short, func(ctx context.Context, cmd *cobra.Command, c controlv1connect.ControlServiceClient, n uint64) error {
		return do(ctx, cmd, c, n, m)
	})
	cmd.Flags().BoolVar(&m.DryRun, "dry-run", false, "only say what would happen")
	return cmd
}

func migrationCancel() *cobra.Command {
	return migrationChange("cancel NUMBER", "Have the workspace stay where it is", func(ctx context.Context, cmd *cobra.Command, c controlv1connect.ControlServiceClient, n uint64, m *controlv1.Mutation) error {
		r, err := c.CancelMigration(ctx, connect.NewRequest(&controlv1.CancelMigrationRequest{Number: n, Mutation: m}))
		if err != nil {
			return err
		}
		move := r.Msg.GetMigration()
		printChange(cmd, r.Msg.GetDone(), fmt.Sprintf("workspace %s stays in %s", move.GetSlug(), move.GetFrom()))
		return show(cmd, r.Msg, migrationTable(move))
	})
}

func migrationSwitch() *cobra.Command {
	return migrationChange("switch NUMBER", "Have a workspace change cells that was copied with --ahead", func(ctx context.Context, cmd *cobra.Command, c controlv1connect.ControlServiceClient, n uint64, m *controlv1.Mutation) error {
		move, err := getMigration(ctx, c, n)
		if err != nil {
			return err
		}
		if move.GetPhase() != "copying" || move.GetAheadUntilUs() == 0 {
			return problem.New(problem.Conflict, "migration %d is %s: it waits for nobody's word", n, move.GetPhase())
		}
		r, err := c.TuneMigration(ctx, connect.NewRequest(&controlv1.TuneMigrationRequest{Number: n, AheadUntilUs: new(int64), Mutation: m}))
		if err != nil {
			return err
		}
		move = r.Msg.GetMigration()
		printChange(cmd, r.Msg.GetDone(), fmt.Sprintf("workspace %s changes from cell %s to %s", move.GetSlug(), move.GetFrom(), move.GetTo()))
		if m.GetDryRun() {
			return show(cmd, r.Msg, migrationTable(move))
		}
		return watchMigration(cmd, c, move)
	})
}

func migrationFinalize() *cobra.Command {
	return migrationChange("finalize NUMBER", "Have the old cell drop its copy of a moved workspace", func(ctx context.Context, cmd *cobra.Command, c controlv1connect.ControlServiceClient, n uint64, m *controlv1.Mutation) error {
		r, err := c.FinalizeMigration(ctx, connect.NewRequest(&controlv1.FinalizeMigrationRequest{Number: n, Mutation: m}))
		if err != nil {
			return err
		}
		move := r.Msg.GetMigration()
		printChange(cmd, r.Msg.GetDone(), fmt.Sprintf("cell %s drops its copy of workspace %s", move.GetFrom(), move.GetSlug()))
		return show(cmd, r.Msg, migrationTable(move))
	})
}

func migrationTune(use, short, msg string, paused bool) *cobra.Command {
	return migrationChange(use, short, tune(msg, &controlv1.TuneMigrationRequest{Paused: &paused}))
}

// tune changes the pace of a move's copying.
func tune(msg string, change *controlv1.TuneMigrationRequest) migrationMutator {
	return func(ctx context.Context, cmd *cobra.Command, c controlv1connect.ControlServiceClient, n uint64, m *controlv1.Mutation) error {
		change.Number, change.Mutation = n, m
		r, err := c.TuneMigration(ctx, connect.NewRequest(change))
		if err != nil {
			return err
		}
		move := r.Msg.GetMigration()
		printChange(cmd, r.Msg.GetDone(), fmt.Sprintf("workspace %s: %s", move.GetSlug(), msg))
		return show(cmd, r.Msg, migrationTable(move))
	}
}

func migrationThrottle() *cobra.Command {
	cmd := &cobra.Command{
		Use: "throttle NUMBER RATE", Short: "Bound how many bytes a second a move copies", Args: exactArgs("NUMBER", "RATE"),
		Long: "throttle bounds how many bytes a second are copied while people use the old cell: 5MB, 500KB; none ends the bound. " +
			"The last changes, for which people wait, are not held up.",
	}
	m := &controlv1.Mutation{}
	cmd.Flags().BoolVar(&m.DryRun, "dry-run", false, "only say what would happen")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		rate, err := parseRate(args[1])
		if err != nil {
			return err
		}
		what := args[1] + " a second at most"
		if rate == 0 {
			what = "no bound for copying"
		}
		do := tune(what, &controlv1.TuneMigrationRequest{MaxBytesPerS: &rate})
		return migrationSubcommand("", "", func(ctx context.Context, cmd *cobra.Command, c controlv1connect.ControlServiceClient, n uint64) error {
			return do(ctx, cmd, c, n, m)
		}).RunE(cmd, args)
	}
	return cmd
}

func migrationReverse() *cobra.Command {
	return migrationChange("reverse NUMBER", "Move a workspace back to where it was", func(ctx context.Context, cmd *cobra.Command, c controlv1connect.ControlServiceClient, n uint64, m *controlv1.Mutation) error {
		move, err := getMigration(ctx, c, n)
		if err != nil {
			return err
		}
		if move.GetPhase() != "moved" && move.GetPhase() != "finished" {
			return problem.New(problem.Conflict, "migration %d is %s: there is nothing to move back; parley migration cancel %d keeps a workspace where it is", n, move.GetPhase(), n)
		}
		r, err := c.MoveWorkspace(ctx, connect.NewRequest(&controlv1.MoveWorkspaceRequest{Workspace: move.GetWorkspace(), ToCell: move.GetFrom(), Mutation: m}))
		if err != nil {
			return err
		}
		back := r.Msg.GetMigration()
		printChange(cmd, r.Msg.GetDone(), fmt.Sprintf("workspace %s moves back from %s to %s", back.GetSlug(), back.GetFrom(), back.GetTo()))
		if m.GetDryRun() {
			return show(cmd, r.Msg, verdictTable(back.GetFrom(), r.Msg.GetVerdicts()))
		}
		return watchMigration(cmd, c, back)
	})
}
