package cluster

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
)

// upgradeRun is one run of `parley upgrade`.
type upgradeRun struct {
	request              *controlv1.StartUpgradeRequest
	minHealthy, deadline time.Duration
	dryRun, noWait       bool
	confirm              *cmdutil.Confirmation
}

func upgradeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "upgrade", Short: "Restart the machines one at a time with the installed version", Args: cmdutil.RejectUnknownCommand,
		Long: "Roll out the version that you have installed on the machines. An older version rolls the cluster back.\n\n" +
			"The cluster must be healthy and backed up, and able to lose each machine. The leader restarts the machines with a\n" +
			"control node, then cells, replicas and edges, and stops at the first one that is not healthy afterwards. It continues\n" +
			"if this command is interrupted; run the command again to follow it.\n\n" +
			"A version that changes storage formats cannot be rolled back, and so needs a confirmation.\n\n" +
			"Exits with code 1 if the upgrade fails or is cancelled, 4 if it cannot start, and 5 if no control node responds.",
		Example: `  # Show the versions, the order and anything that prevents the upgrade
  parley upgrade --dry-run

  # Try one machine, and then upgrade the others
  parley upgrade --only main-3
  parley upgrade`,
	}
	r := &controlv1.StartUpgradeRequest{}
	u := &upgradeRun{request: r, confirm: cmdutil.AddConfirmFlag(cmd)}
	f := cmd.Flags()
	f.BoolVar(&u.dryRun, "dry-run", false, "show the plan and run its checks, without restarting anything")
	f.BoolVar(&u.noWait, "no-wait", false, "return once the upgrade has started")
	f.StringVar(&r.Version, "to", "", "fail unless this version is installed")
	f.StringSliceVar(&r.Only, "only", nil, "restart only these machines")
	f.StringSliceVar(&r.Exclude, "exclude", nil, "leave these machines as they are")
	f.DurationVar(&u.minHealthy, "min-healthy-time", 10*time.Second, "how long a machine must stay healthy before the next one restarts")
	f.DurationVar(&u.deadline, "healthy-deadline", 10*time.Minute, "how long a machine and its standbys may take to become healthy")
	f.BoolVar(&r.AllowDowntime, "allow-downtime", false, "restart a machine although the cluster cannot serve all users without it")
	f.BoolVar(&r.AllowUnhealthy, "allow-unhealthy", false, "tolerate the problems that parley status reports now")
	f.BoolVar(&r.AllowNoBackup, "allow-no-backup", false, "start although continuous backup is off or not current")
	cmd.RunE = cmdutil.WithControl(u.run)
	cmd.AddCommand(upgradeStatus(), upgradeCancel())
	return cmd
}

func (u *upgradeRun) run(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
	if u.minHealthy < time.Millisecond || u.deadline <= u.minHealthy {
		return cmdutil.Usagef("--min-healthy-time must be at least 1ms, and less than --healthy-deadline")
	}
	u.request.MinHealthyTimeUs, u.request.HealthyDeadlineUs = u.minHealthy.Microseconds(), u.deadline.Microseconds()
	latest, err := getUpgrade(cmd, c, false)
	if err != nil {
		return err
	}
	out := &controlv1.StartUpgradeResponse{Upgrade: latest.GetUpgrade(), Version: latest.GetUpgrade().GetVersion()}
	if out.GetUpgrade().GetState() == upgradeRunning && !u.dryRun && cmp.Or(u.request.GetVersion(), out.GetVersion()) == out.GetVersion() {
		printNotice(cmd, "an upgrade to %s is already running, with the options that %s has set", out.GetVersion(), out.GetUpgrade().GetActor())
	} else {
		out, err = u.start(cmd, c)
	}
	if err == nil && out.GetUpgrade() != nil && !u.noWait {
		out.Upgrade, err = followUpgrade(cmd, c, out.GetUpgrade())
	}
	if out == nil {
		return err
	}
	return cmp.Or(cmdutil.Show(cmd, out), err)
}

// start prints the plan, and starts it unless this is a dry run. It returns the plan even if that is blocked.
func (u *upgradeRun) start(cmd *cobra.Command, c controlv1connect.ControlServiceClient) (*controlv1.StartUpgradeResponse, error) {
	u.request.Mutation = &controlv1.Mutation{DryRun: true}
	plan, err := c.StartUpgrade(cmd.Context(), u.request)
	if err != nil {
		return nil, err
	}
	if isJSON, _ := cmdutil.AsJSON(cmd); !isJSON { // WithControl has checked --output
		if err := cmdutil.PrintAll(cmd, []cmdutil.Table{versionTable(plan.GetMachines())}); err != nil {
			return nil, err
		}
	}
	printWarnings(cmd, plan.GetWarnings())
	if changes := plan.GetFormatChanges(); len(changes) > 0 {
		printNotice(cmd, "warning: %s changes storage formats (%s), so you cannot go back once a machine has started it",
			plan.GetVersion(), strings.Join(changes, ", "))
	}
	if blockers := plan.GetBlockers(); len(blockers) > 0 {
		return plan, problem.New(problem.Precond, "cannot start the upgrade:\n  %s", strings.Join(blockers, "\n  "))
	}
	started := plan
	if !u.dryRun {
		if err := u.confirmFormatChange(cmd, plan); err != nil {
			return plan, err
		}
		u.request.Mutation, u.request.Version = nil, plan.GetVersion()
		if started, err = c.StartUpgrade(cmd.Context(), u.request); err != nil {
			return plan, err
		}
	}
	switch {
	case started.GetVersion() == "":
		printNotice(cmd, "no machine needs a restart. To upgrade, first install the new version; in a container, replace the image")
	case started.GetRollback():
		cmdutil.PrintChange(cmd, started.GetDone(), "rolling back to "+started.GetVersion())
	default:
		cmdutil.PrintChange(cmd, started.GetDone(), "upgrading to "+started.GetVersion())
	}
	return started, nil
}

func (u *upgradeRun) confirmFormatChange(cmd *cobra.Command, plan *controlv1.StartUpgradeResponse) error {
	switch u.request.AllowFormatChange = len(plan.GetFormatChanges()) > 0; {
	case !u.request.GetAllowFormatChange() || u.confirm.Yes:
		return nil
	case !cmdutil.IsTerminal(cmd.InOrStdin()):
		return cmdutil.Usagef("--yes is required to confirm the change of storage formats when standard input is not a terminal")
	default:
		return cmdutil.PromptFor(cmd.InOrStdin(), cmd.ErrOrStderr(), plan.GetVersion(), "upgrade", "restarted")
	}
}

// getUpgrade explains the error of a leader that lacks the RPC.
func getUpgrade(cmd *cobra.Command, c controlv1connect.ControlServiceClient, machines bool) (*controlv1.GetUpgradeResponse, error) {
	r, err := c.GetUpgrade(cmd.Context(), &controlv1.GetUpgradeRequest{Machines: machines})
	if err == nil || connect.CodeOf(err) != connect.CodeUnimplemented {
		return r, err
	}
	leader := "the leader"
	nodes, _ := listNodes(cmd.Context(), c) // they only improve the message
	for _, n := range nodes.GetNodes() {
		if n.GetLeader() {
			leader = fmt.Sprintf("the leader, %s,", n.GetName())
		}
	}
	return nil, problem.New(problem.Precond, "%s runs a release that cannot restart machines. On each machine in turn, install the "+
		"new one, restart the service, and run `parley node wait`; `parley node list` shows their versions", leader)
}

func upgradeStatus() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the latest upgrade, and each machine's running and installed version", Args: cmdutil.ExactArgs(),
		Long:    "Show the latest upgrade, and each machine's running and installed version. Exits with code 1 if that upgrade has failed.",
		Example: "  parley upgrade status -o json",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			r, err := getUpgrade(cmd, c, true)
			if err != nil {
				return err
			}
			u := r.GetUpgrade()
			if err := cmdutil.Show(cmd, r, nonEmpty(upgradeTable(u), versionTable(r.GetMachines()))...); err != nil {
				return err
			}
			switch {
			case u.GetState() == upgradeFailed:
				return upgradeResult(u)
			case u.GetState() == upgradeRunning && u.GetReason() != "":
				printNotice(cmd, "waiting: %s", u.GetReason())
			}
			return nil
		}),
	}
}

func upgradeCancel() *cobra.Command {
	cmd := &cobra.Command{
		Use: "cancel", Short: "Restart no further machine, or dismiss a failed upgrade", Args: cmdutil.ExactArgs(),
		Long: "Restart no further machine. One that is restarting continues, and none returns to its previous version.\n" +
			"`parley upgrade` resumes. After a failure, this command removes the finding from `parley status`.",
		Example: "  parley upgrade cancel",
	}
	mutation := &controlv1.Mutation{}
	cmd.Flags().BoolVar(&mutation.DryRun, "dry-run", false, "preview the change without applying it")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		r, err := c.CancelUpgrade(cmd.Context(), &controlv1.CancelUpgradeRequest{Mutation: mutation})
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), "cancelled the upgrade to "+r.GetUpgrade().GetVersion())
		printNotice(cmd, "%s", r.GetUpgrade().GetRollbackAdvice())
		return cmdutil.Show(cmd, r, upgradeTable(r.GetUpgrade()))
	})
	return cmd
}
