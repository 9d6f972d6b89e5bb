package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/migration/convoy"
)

// drainHelp ends the help of each drain command. It takes the name of the command group.
const drainHelp = "\n\nThe cluster carries out the drain even if the command is interrupted or the leader changes, and retries\n" +
	"failed moves. The command exits with code 4 if the drain stays stuck. Undo it with `parley %s undrain`."

func zoneCommand() *cobra.Command {
	drain := &cobra.Command{
		Use: "drain ZONE", Short: "Take a zone out of service in seconds, while users stay connected", Args: cmdutil.ExactArgs("ZONE"),
		Long: "Swap the zone's primaries with their standbys, move the leadership, and make its edges fail their\n" +
			"readiness check and send their clients elsewhere. Then replace its standbys. A workspace fails over\n" +
			"instead if its machine is too slow for a swap or does not respond. Nothing acknowledged is lost.\n\n" +
			"ZONE is a name, or REGION/ZONE if several regions have that name." + fmt.Sprintf(drainHelp, "zone"),
		Example: "  parley zone drain eu-west-1a --dry-run\n  parley zone drain eu-west-1a --reason maintenance",
	}
	d := addDrainFlags(drain)
	drain.Flags().BoolVar(&d.allowLoss, allowProtectionLossFlag, false, allowProtectionLossUsage)
	drain.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		return d.start(cmd, c, "zone", args[0])
	})
	undo := undrain("ZONE", "a zone", "parley zone undrain eu-west-1a", func(r *controlv1.UndrainRequest, name string) { r.Zone = name })
	return cmdutil.Group("zone", "Drain an availability zone, or return it to service", drain, undo)
}

// EdgeCommands returns the subcommands of `parley edge` that use the control API.
func EdgeCommands() []*cobra.Command {
	drain := &cobra.Command{
		Use: "drain EDGE", Short: "Take an edge out of service without stopping it", Args: cmdutil.ExactArgs("EDGE"),
		Long: "Make an edge fail its readiness check, and ask its clients and bots to reconnect elsewhere. It closes no\n" +
			"connection. `parley status` lists the edges. Undo it with `parley edge undrain`.",
		Example: "  parley edge drain eu-edge-1",
	}
	d := addDrainFlags(drain)
	drain.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		return d.start(cmd, c, "edge", args[0])
	})
	undo := undrain("EDGE", "an edge", "parley edge undrain eu-edge-1", func(r *controlv1.UndrainRequest, name string) { r.Edge = name })
	undo.Short, undo.Long = "Return an edge to service", ""
	return []*cobra.Command{drain, undo}
}

func cellDrain() *cobra.Command {
	cmd := &cobra.Command{
		Use: "drain CELL", Short: "Move all workspaces out of a cell while users stay connected", Args: cmdutil.ExactArgs("CELL"),
		Long: "Cordon a cell and move each of its workspaces to the best cell in the workspace's home region.\n" +
			"Several moves run concurrently, and workspaces with the most connected users move last. If a\n" +
			"workspace cannot be placed elsewhere, the command reports why and changes nothing. The drain then\n" +
			"replaces the standbys in the cell, and waits until each new one is ready." + fmt.Sprintf(drainHelp, "cell"),
		Example: `  # Preview the moves
  parley cell drain eu-1 --dry-run

  # Move two workspaces at a time, pausing writes for at most 1 s each
  parley cell drain eu-1 --concurrency 2 --max-pause 1s`,
	}
	d := addDrainFlags(cmd).withMoves(cmd, "move all workspaces to this region and make it their home region")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		return d.planAndStart(cmd, c, convoy.Drain{Cell: args[0]}, "out of cell "+args[0])
	})
	return cmd
}

func regionDrain() *cobra.Command {
	cmd := &cobra.Command{
		Use: "drain REGION", Short: "Move all workspaces out of a region while users stay connected", Args: cmdutil.ExactArgs("REGION"),
		Long: "Cordon all cells in a region and move their workspaces, those with the most connected users last.\n" +
			"Each workspace moves to the region with the most free capacity that its data residency allows, which\n" +
			"becomes its home region. If a workspace cannot be placed elsewhere, or the other regions lack\n" +
			"capacity, the command reports why and changes nothing. The region's edges stay in service." + fmt.Sprintf(drainHelp, "region"),
		Example: `  # Preview the moves
  parley region drain eu --dry-run

  # Move all workspaces to region us
  parley region drain eu --to-region us`,
	}
	d := addDrainFlags(cmd).withMoves(cmd, "move all workspaces to this region")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		return d.planAndStart(cmd, c, convoy.Drain{Region: args[0]}, "out of region "+args[0])
	})
	return cmd
}

// drainFlags holds the flags of the drain commands.
type drainFlags struct {
	batch          batchFlags
	region, reason string
	dry, noWait    bool
	allowLoss      bool
}

const noWaitUsage = "return as soon as the cluster has recorded the change"

func addDrainFlags(cmd *cobra.Command) *drainFlags {
	d := &drainFlags{}
	f := cmd.Flags()
	f.StringVar(&d.reason, "reason", "", "one line that `parley status` shows with the drain")
	f.BoolVar(&d.noWait, "no-wait", false, noWaitUsage)
	f.BoolVar(&d.dry, "dry-run", false, "show what would move, without changing anything")
	return d
}

// withMoves adds the flags of a drain that moves workspaces at a limited pace.
func (d *drainFlags) withMoves(cmd *cobra.Command, toRegionUsage string) *drainFlags {
	f := cmd.Flags()
	f.StringVar(&d.region, "to-region", "", toRegionUsage)
	d.batch.register(f)
	f.Lookup("max-pause").Usage = "abort a move, and retry it later, if its write pause would exceed this duration"
	f.BoolVar(&d.allowLoss, allowProtectionLossFlag, false, allowProtectionLossUsage)
	return d
}

// start starts a drain that needs no plan, and waits for it.
func (d *drainFlags) start(cmd *cobra.Command, c controlv1connect.ControlServiceClient, kind, target string) error {
	r, err := c.StartDrain(cmd.Context(), &controlv1.StartDrainRequest{
		Mutation: &controlv1.Mutation{DryRun: d.dry},
		Drain:    &controlv1.Drain{Kind: kind, Target: target, Reason: d.reason, AllowProtectionLoss: d.allowLoss},
	})
	if err != nil {
		return err
	}
	now := r.GetDrain()
	cmdutil.PrintChange(cmd, r.GetDone(), "draining "+operator.DrainName(now))
	if d.dry || d.noWait {
		printWarnings(cmd, slices.Concat(now.GetBlockers(), now.GetWarnings()))
	} else if now, err = followDrain(cmd, now, func(progress func(*controlv1.Drain)) (*controlv1.Drain, error) {
		return convoy.Await(cmd.Context(), c, now, progress)
	}); err != nil {
		return err
	}
	return cmdutil.Show(cmd, &controlv1.StartDrainResponse{Done: r.GetDone(), Drain: now}, drainTable(now))
}

// planAndStart checks that every workspace can move, starts the drain, and waits for it. source completes "workspaces would be moved".
func (d *drainFlags) planAndStart(cmd *cobra.Command, c controlv1connect.ControlServiceClient, drain convoy.Drain, source string) error {
	if err := d.batch.validate(); err != nil {
		return err
	}
	drain.Client, drain.ToRegion, drain.Pace, drain.AllowProtectionLoss, drain.Reason = c, d.region, d.batch.Pace, d.allowLoss, d.reason
	p, err := drain.Plan(cmd.Context())
	if err != nil {
		return err
	}
	printWarnings(cmd, describeLosses(p.LostProtections))
	what := fmt.Sprintf("%d workspaces", len(p.Moves))
	if drain.Machine {
		what += fmt.Sprintf(" and %d standbys", len(p.Standbys))
	} else if drain.Region != "" {
		source += formatTargetRegions(p)
	}
	if d.dry {
		cmdutil.PrintChange(cmd, nil, what+" would be moved "+source)
		return showBatch(cmd, p.Moves, p.Standbys)
	}
	r, err := p.Start(cmd.Context())
	if err != nil {
		return err
	}
	if cmdutil.PrintChange(cmd, r.GetDone(), "moving "+what+" "+source); d.noWait {
		return showBatch(cmd, p.Moves, p.Standbys)
	}
	if _, err := followDrain(cmd, r.GetDrain(), func(progress func(*controlv1.Drain)) (*controlv1.Drain, error) {
		return p.Await(cmd.Context(), r.GetDrain(), progress)
	}); err != nil {
		return err
	}
	moves, standbys, err := p.Outcome(cmd.Context(), r.GetDrain())
	if err != nil {
		return err
	}
	return showBatch(cmd, moves, standbys)
}

// describeLosses returns one warning for each loss, because hundreds of workspaces may share it.
func describeLosses(bySlug map[string][]string) (warnings []string) {
	slugs := map[string][]string{}
	for _, slug := range slices.Sorted(maps.Keys(bySlug)) {
		for _, lost := range bySlug[slug] {
			slugs[lost] = append(slugs[lost], slug)
		}
	}
	for _, lost := range slices.Sorted(maps.Keys(slugs)) {
		subject := "workspace " + slugs[lost][0] + " loses "
		if others := len(slugs[lost]) - 1; others > 0 {
			subject = fmt.Sprintf("workspace %s and %d more lose ", slugs[lost][0], others)
		}
		warnings = append(warnings, subject+lost)
	}
	return warnings
}

// formatTargetRegions formats the number of workspaces that move to each region.
func formatTargetRegions(p *convoy.DrainPlan) string {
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

func cellUndrain() *cobra.Command {
	return undrain("CELL", "a cell", "parley cell undrain eu-1", func(r *controlv1.UndrainRequest, name string) { r.Cell = name })
}

func regionUndrain() *cobra.Command {
	return undrain("REGION", "a region", "parley region undrain eu", func(r *controlv1.UndrainRequest, name string) { r.Region = name })
}

// undrain returns the command that undoes one kind of drain. setTarget puts its argument into the request.
func undrain(arg, what, example string, setTarget func(r *controlv1.UndrainRequest, name string)) *cobra.Command {
	cmd := &cobra.Command{
		Use: "undrain " + arg, Short: "Return " + what + " to service, and move its workspaces back", Args: cmdutil.ExactArgs(arg),
		Long: "End the drain of " + what + ", cancel its uncommitted moves, and move the workspaces and standbys back to\n" +
			"where they were, except those that an operator has moved since. The cluster does so even if the command\n" +
			"is interrupted.",
		Example: "  " + example,
	}
	req := &controlv1.UndrainRequest{Mutation: &controlv1.Mutation{}}
	cmd.Flags().BoolVar(&req.Mutation.DryRun, "dry-run", false, "preview the change without applying it")
	cmd.Flags().BoolVar(&req.KeepWorkspaces, "keep", false, "leave the workspaces where they are")
	noWait := cmd.Flags().Bool("no-wait", false, noWaitUsage)
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		setTarget(req, args[0])
		r, err := c.Undrain(cmd.Context(), req)
		if err != nil {
			return err
		}
		text, moves := args[0]+" is in service", r.GetMigrations()
		if d := r.GetDrain(); d.GetPrimaries()+d.GetStandbys() > 0 {
			text += fmt.Sprintf("; %d workspaces and %d standbys return", d.GetPrimaries(), d.GetStandbys())
		}
		if cmdutil.PrintChange(cmd, r.GetDone(), text); r.GetDrain() == nil || *noWait || req.GetMutation().GetDryRun() {
			return showMoves(cmd, moves)
		}
		if _, err := followDrain(cmd, r.GetDrain(), func(progress func(*controlv1.Drain)) (*controlv1.Drain, error) {
			return convoy.Await(cmd.Context(), c, r.GetDrain(), progress)
		}); err != nil {
			return err
		}
		returned, err := convoy.MovesOf(cmd.Context(), c, r.GetDrain())
		if err != nil {
			return err
		}
		return showMoves(cmd, append(moves, returned...))
	})
	return cmd
}

// showBatch is like showMoves, and also shows the standbys that a drain replaces.
func showBatch(cmd *cobra.Command, moves []*controlv1.Migration, standbys []convoy.Replacement) error {
	if len(standbys) == 0 {
		return showMoves(cmd, moves)
	}
	t := cmdutil.Table{Head: []string{"STANDBY OF", "FROM", "TO"}}
	for _, s := range standbys {
		t.Add(s.Slug, s.From, s.To)
	}
	return cmdutil.ShowJSON(cmd, map[string]any{"migrations": cmdutil.Messages(moves), "next_page_token": "", "standbys": standbys}, nonEmpty(migrationTable(moves...), t)...)
}

func showMoves(cmd *cobra.Command, rows []*controlv1.Migration) error {
	table := migrationTable(rows...)
	if len(rows) == 0 { // the command has said what it did instead
		table = cmdutil.Table{}
	}
	return cmdutil.Show(cmd, &controlv1.ListMigrationsResponse{Migrations: rows}, table)
}
