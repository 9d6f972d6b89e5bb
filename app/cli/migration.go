package cli

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/listing"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/migration/convoy"
)

func workspaceMove() *cobra.Command {
	cmd := &cobra.Command{
		Use: "move WORKSPACE", Short: "Move a workspace to another cell, while its people go on", Args: exactArgs("WORKSPACE"),
		Long: "move copies a workspace to another cell while it is in use, and then has that cell serve it: sockets stay open, and posts wait for some " +
			"milliseconds. Ctrl-C stops only the watching.\n\nFor a day the old cell keeps its copy; parley migration finalize drops it sooner.\n\n" +
			"With --ahead all is copied ahead, and parley migration switch has the workspace change cells within a second or a few, at a time of your choice. " +
			"--way-back does the same in the other direction once it is moved: parley migration reverse then has to copy only what is new.",
	}
	f := cmd.Flags()
	to := f.String("to", "", "the cell to move to")
	region := f.String("to-region", "", "or the region: its best cell takes the workspace, whose home region it becomes")
	detach := f.Bool("detach", false, "don't wait until it is there")
	throttle := f.String("throttle", "", "copy at most so many bytes a second, like 5MB")
	pause := f.Duration("pause-max", 0, "stay, if people would have to wait for longer than this (default 5s)")
	at := f.String("at", "", "begin at a time: 03:30, 2026-12-24 03:30, or +2h")
	precopy := f.Duration("ahead", 0, "copy all and stay ready for so long, like 2h; parley migration switch has it change cells")
	rollbackWindow := f.Duration("way-back", 0, "then keep the old cell up to date for so long, like 2h, for a quick parley migration reverse")
	m := addMutation(cmd)
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		if *rollbackWindow != 0 && (*precopy != 0 || *detach || m.GetDryRun()) {
			return usage("--way-back: begins when the workspace is there: not with --ahead, --detach or --dry-run")
		}
		if (*to == "") == (*region == "") {
			return usage("--to: name the cell, or with --to-region the region: one of the two")
		}
		q := &controlv1.MoveWorkspaceRequest{Workspace: args[0], ToCell: *to, ToRegion: *region, Mutation: m, PauseMaxUs: pause.Microseconds(), Forecast: m.GetDryRun()}
		if err := applyMoveFlags(q, *throttle, *at, *precopy); err != nil {
			return err
		}
		r, err := c.MoveWorkspace(cmd.Context(), connect.NewRequest(q))
		if err != nil {
			return translateMoveError(err)
		}
		move := r.Msg.GetMigration()
		printChange(cmd, r.Msg.GetDone(), fmt.Sprintf("workspace %s moves from %s to %s%s", move.GetSlug(), move.GetFrom(), move.GetTo(), scheduleSuffix(move)))
		if m.GetDryRun() {
			fmt.Fprintln(cmd.ErrOrStderr(), formatForecast(r.Msg.GetForecast()))
			return show(cmd, r.Msg, verdictTable(move.GetFrom(), r.Msg.GetVerdicts()))
		}
		if *detach {
			return show(cmd, move, migrationTable(move))
		}
		if err := watchMigration(cmd, c, move); err != nil || *rollbackWindow == 0 {
			return err
		}
		return startRollbackWindow(cmd, c, move, *rollbackWindow)
	})
	return cmd
}

// applyMoveFlags reads how fast a move is to copy, when it begins, and how long it copies ahead.
func applyMoveFlags(q *controlv1.MoveWorkspaceRequest, throttle, at string, precopy time.Duration) (err error) {
	if throttle != "" {
		if q.MaxBytesPerS, err = parseRate(throttle); err != nil {
			return err
		}
	}
	if at != "" {
		t, err := parseFutureTime(at, time.Now())
		if err != nil {
			return err
		}
		q.NotBeforeUs = t.UnixMicro()
	}
	if precopy != 0 {
		q.AheadUntilUs = time.Now().Add(precopy).UnixMicro()
	}
	return nil
}

// startRollbackWindow has the cell that a workspace came from keep up with it. What that cell has still is
// compared first, and goes.
func startRollbackWindow(cmd *cobra.Command, c controlv1connect.ControlServiceClient, move *controlv1.Migration, d time.Duration) error {
	ctx := cmd.Context()
	if _, err := c.FinalizeMigration(ctx, connect.NewRequest(&controlv1.FinalizeMigrationRequest{Number: move.GetNumber()})); err != nil {
		return err
	}
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for move.GetPhase() != "finished" {
		select {
		case <-t.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		if now, err := getMigration(ctx, c, move.GetNumber()); err == nil {
			move = now
		}
		if move.GetPhase() == "moved" && move.GetTrouble() != "" {
			return problem.New(problem.Conflict, "cell %s is not kept up to date: %s", move.GetFrom(), move.GetTrouble())
		}
	}
	r, err := c.MoveWorkspace(ctx, connect.NewRequest(&controlv1.MoveWorkspaceRequest{
		Workspace: move.GetWorkspace(), ToCell: move.GetFrom(), AheadUntilUs: time.Now().Add(d).UnixMicro(),
	}))
	if err != nil {
		return problem.New(operator.KindOf(err), "cell %s is not kept up to date: %s", move.GetFrom(), formatError(err))
	}
	back := r.Msg.GetMigration()
	printChange(cmd, r.Msg.GetDone(), fmt.Sprintf("cell %s is kept up to date until %s; to go back: parley migration reverse %d", move.GetFrom(), formatTime(back.GetAheadUntilUs()), move.GetNumber()))
	return nil
}

// scheduleSuffix says when a move does, if that is to come.
func scheduleSuffix(m *controlv1.Migration) string {
	if at := time.UnixMicro(m.GetNotBeforeUs()); at.After(time.Now()) {
		return ", from " + at.Format("2006-01-02 15:04 MST") + " on"
	}
	return ""
}

// translateMoveError names the cause of an answer of an earlier build.
func translateMoveError(err error) error {
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return problem.New(problem.Unsupported, "the control plane's leader runs a build that can't move workspaces: upgrade it first")
	}
	return err
}

func migrationCommand() *cobra.Command {
	get := migrationSubcommand("show NUMBER", "Show a move", func(ctx context.Context, cmd *cobra.Command, c controlv1connect.ControlServiceClient, n uint64) error {
		move, err := getMigration(ctx, c, n)
		if err != nil {
			return err
		}
		return show(cmd, move, migrationTable(move))
	})
	watch := migrationSubcommand("watch NUMBER", "Follow a move until it is over", func(ctx context.Context, cmd *cobra.Command, c controlv1connect.ControlServiceClient, n uint64) error {
		move, err := getMigration(ctx, c, n)
		if err != nil {
			return err
		}
		return watchMigration(cmd, c, move)
	})
	return group("migration", "Moves of workspaces between cells", migrationList(), get, watch, migrationThrottle(),
		migrationTune("pause NUMBER", "Have a move copy nothing for now", "copying pauses", true),
		migrationTune("resume NUMBER", "Have a paused move go on, or one for later begin", "copying goes on", false),
		migrationSwitch(), migrationCancel(), migrationReverse(), migrationFinalize())
}

func migrationList() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List the moves of workspaces, the newest first", Args: exactArgs()}
	of := cmd.Flags().String("workspace", "", "only those of a workspace, by id or slug")
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		rows, err := listing.Migrations(cmd.Context(), c, *of)
		if err != nil {
			return translateMoveError(err)
		}
		return show(cmd, &controlv1.ListMigrationsResponse{Migrations: rows}, migrationTable(rows...))
	})
	return cmd
}

// migrationSubcommand is a command about one move.
func migrationSubcommand(use, short string, do func(ctx context.Context, cmd *cobra.Command, c controlv1connect.ControlServiceClient, n uint64) error) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Args: exactArgs("NUMBER"), RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		n, err := strconv.ParseUint(args[0], 10, 64)
		if err != nil {
			return usage("NUMBER: %q is none; parley migration list shows them", args[0])
		}
		return translateMoveError(do(cmd.Context(), cmd, c, n))
	})}
}

func getMigration(ctx context.Context, c controlv1connect.ControlServiceClient, n uint64) (*controlv1.Migration, error) {
	r, err := c.GetMigration(ctx, connect.NewRequest(&controlv1.GetMigrationRequest{Number: n}))
	if err != nil {
		return nil, err
	}
	return r.Msg.GetMigration(), nil
}

// watchMigration follows a move until its outcome is known to both cells. An outage of the
// control plane is waited out: the move goes on after it.
func watchMigration(cmd *cobra.Command, c controlv1connect.ControlServiceClient, move *controlv1.Migration) error {
	ctx, stderr := cmd.Context(), cmd.ErrOrStderr()
	bar := newProgress(stderr, "changes copied:", 0)
	defer bar.stop()
	phase := ""
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for {
		bar.set(move.GetChanges(), move.GetChanges()+move.GetBehind())
		if move.GetPhase() != phase {
			phase = move.GetPhase()
			bar.setPhase(phase)
		}
		bar.status.Store(new(moveStatus(move)))
		switch phase {
		case "moved", "finished":
			bar.stop()
			fmt.Fprintf(stderr, "workspace %s is in cell %s; nobody was answered for %s\n", move.GetSlug(), move.GetTo(), convoy.PauseOf(move))
			return show(cmd, move, migrationTable(move))
		case "stayed":
			bar.stop()
			return problem.New(problem.Conflict, "workspace %s stays in cell %s: %s", move.GetSlug(), move.GetFrom(), move.GetWhy())
		}
		if convoy.PhaseOf(move) == "ready" {
			bar.stop()
			fmt.Fprintf(stderr, "workspace %s is copied and stays in cell %s for now; until %s it changes cells with: %s migration switch %d\n",
				move.GetSlug(), move.GetFrom(), formatTime(move.GetAheadUntilUs()), programName(cmd), move.GetNumber())
			return show(cmd, move, migrationTable(move))
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			bar.stop()
			fmt.Fprintf(stderr, "the move goes on by itself: %s migration watch %d\n", programName(cmd), move.GetNumber())
			return ctx.Err()
		}
		if now, err := getMigration(ctx, c, move.GetNumber()); err == nil {
			move = now
		}
	}
}

// moveStatus says what a move is at.
func moveStatus(m *controlv1.Migration) string {
	switch {
	case m.GetPhase() != "copying":
		return m.GetPhase()
	case m.GetPaused():
		return "paused"
	case scheduleSuffix(m) != "":
		return "copying" + scheduleSuffix(m)
	case m.GetChanges() == 0 && m.GetRows() > 0:
		return fmt.Sprintf("copying people and channels: %d", m.GetRows())
	case m.GetTrouble() != "":
		return "copying; " + m.GetTrouble()
	default:
		return "copying"
	}
}

func migrationTable(rows ...*controlv1.Migration) table {
	t := table{head: []string{"NUMBER", "WORKSPACE", "FROM", "TO", "PHASE", "CHANGES", "MB", "BEHIND", "BEGUN", "BY", "TROUBLE"}}
	for _, m := range rows {
		reason := m.GetWhy()
		if reason == "" {
			reason = m.GetTrouble()
		}
		t.add(strconv.FormatUint(m.GetNumber(), 10), m.GetSlug(), m.GetFrom(), m.GetTo(), convoy.PhaseOf(m), strconv.FormatInt(m.GetChanges(), 10),
			fmt.Sprintf("%.1f", float64(m.GetBytes())/1e6), strconv.FormatInt(m.GetBehind(), 10), formatTime(m.GetBegunUs()), m.GetActor(), orDash(reason))
	}
	return t
}
