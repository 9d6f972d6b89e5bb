package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	"parley/app/serve"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// openLocal returns a client of the `parley serve` on this machine.
func openLocal(cmd *cobra.Command) (*serve.Local, error) {
	dir, err := localDataDir(cmd)
	if err != nil {
		return nil, err
	}
	return serve.OpenLocal(dir)
}

func localDataDir(cmd *cobra.Command) (string, error) {
	file, err := cmdutil.InfoFile(cmd)
	if err != nil {
		return "", err
	}
	if filepath.Base(file) != serve.OperatorFile {
		return "", cmdutil.Usagef("run this command on a machine of the cluster, with --data set to the directory of `parley serve` (for the packaged service, use sudo)")
	}
	return filepath.Dir(file), nil
}

// machineDataDir is like localDataDir, but also accepts a machine without the control role.
func machineDataDir(cmd *cobra.Command) (string, error) {
	if dir := cmp.Or(cmdutil.Setting(cmd, "data", cmdutil.EnvData), serve.PackagedData); serve.IsAgentDir(dir) {
		return dir, nil
	}
	return localDataDir(cmd)
}

func nodeSettings() *cobra.Command {
	cmd := &cobra.Command{
		Use: "settings", Short: "Show the settings that all machines share", Args: cmdutil.ExactArgs(),
		Long: "Show the URL, mail, file and backup settings of the cluster that differ from their defaults. To change\n" +
			"one, set it in the configuration of any machine and restart that machine; the others follow. --unset\n" +
			"restores a default, for example if the machine on which a setting was made is gone.",
		Example: "  parley node settings\n  parley node settings --unset backup_to,backup_key --dry-run",
	}
	unset := cmd.Flags().StringSlice("unset", nil, "restore the defaults of these settings")
	dryRun := cmd.Flags().Bool("dry-run", false, "show the result without changing anything")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if _, err := cmdutil.AsJSON(cmd); err != nil {
			return err
		}
		local, err := openLocal(cmd)
		if err != nil {
			return err
		}
		defer local.Close()
		values, err := local.Settings(cmd.Context(), *unset, *dryRun)
		if err != nil {
			return err
		}
		t := cmdutil.Table{Head: []string{"SETTING", "VALUE"}}
		for _, key := range slices.Sorted(maps.Keys(values)) {
			t.Add(key, fmt.Sprint(values[key]))
		}
		return cmdutil.ShowJSON(cmd, values, t)
	}
	return cmd
}

const recoveryTimeout = 5 * time.Minute

// recoveryOutput is the JSON output of `node recover`.
type recoveryOutput struct {
	Machine   string            `json:"machine"`
	Lost      []string          `json:"lost"`
	Failovers []cmdutil.Message `json:"failovers"`
	Applied   bool              `json:"applied"`
}

func nodeRecover() *cobra.Command {
	cmd := &cobra.Command{
		Use: "recover", Short: "Continue on this machine after the others are lost", Args: cmdutil.ExactArgs(),
		Long: "Continue on this machine after the cluster has lost its quorum, as it does when the voter of two\n" +
			"machines is lost. Parley must be running here. The command makes this machine the only voter, and\n" +
			"forces the workspaces of the machines that do not respond to fail over.\n\n" +
			"Make sure that those machines are stopped. This machine cannot prove that its standbys have every\n" +
			"change, so each such workspace signs its users out and is locked until an admin has reviewed it.\n" +
			"All operator tokens but the machines' own are revoked, so run the command without $PARLEY_TOKEN.\n" +
			"If the command is interrupted, run it again.",
		Example: "  parley node recover --dry-run\n  parley node recover --yes",
	}
	dryRun := cmd.Flags().Bool("dry-run", false, "show what would happen without changing anything")
	confirmation := cmdutil.AddConfirmFlag(cmd)
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		if !*dryRun && !confirmation.Yes && !cmdutil.IsTerminal(cmd.InOrStdin()) {
			return cmdutil.Usagef("--yes is required when standard input is not a terminal; use --dry-run to preview the recovery")
		}
		local, err := openLocal(cmd)
		if err != nil {
			return err
		}
		defer local.Close()
		hasLeader, err := previewRecovery(cmd, c, local)
		if err != nil {
			return err
		}
		out := &recoveryOutput{Machine: local.Name(), Lost: []string{}, Failovers: []cmdutil.Message{}}
		if *dryRun {
			cmdutil.PrintChange(cmd, nil, "nothing was changed")
			return cmdutil.ShowJSON(cmd, out)
		}
		if !confirmation.Yes {
			err := cmdutil.PromptFor(cmd.InOrStdin(), cmd.ErrOrStderr(), local.Name(), "continue on this machine", "changed")
			if err != nil {
				return err
			}
		}
		if !hasLeader {
			if err := local.Recover(cmd.Context(), false); err != nil {
				return err
			}
		}
		return finishRecovery(cmd, c, out)
	})
	return cmd
}

// previewRecovery prints what a recovery would do. It returns an error if there is nothing to recover.
func previewRecovery(cmd *cobra.Command, c controlv1connect.ControlServiceClient, local *serve.Local) (hasLeader bool, err error) {
	ctx := cmd.Context()
	if hasLeader, err = local.HasLeader(ctx); err != nil {
		return false, err
	}
	nodes, err := listNodes(ctx, c) // without a quorum since its start, the machine does not know them
	if hasLeader && err != nil {
		return true, err
	}
	lost := lostNodes(nodes)
	if !hasLeader {
		if err := local.Recover(ctx, true); err != nil {
			return false, err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "The cluster has no quorum. %s becomes its only voter.\n", local.Name())
	} else if pending, err := isReconciling(ctx, c); err != nil {
		return true, err
	} else if !pending && !slices.ContainsFunc(lost, func(n *controlv1.Node) bool { return n.GetWorkspaces() > 0 }) {
		return true, problem.New(problem.Conflict, "there is nothing to recover: the cluster has a quorum, and no workspace is on a machine that is down. To remove a lost machine, run: parley node remove MACHINE")
	}
	for _, n := range lost {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s at %s does not respond, and has %d workspace(s).\n", n.GetName(), n.GetAddress(), n.GetWorkspaces())
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "Make sure that the lost machines are stopped. Their workspaces fail over by force, which signs all users out\nand locks each workspace until an admin has reviewed it.")
	return hasLeader, nil
}

func lostNodes(r *controlv1.ListNodesResponse) []*controlv1.Node {
	return slices.DeleteFunc(slices.Clone(r.GetNodes()), func(n *controlv1.Node) bool { return n.GetHealth() != "down" })
}

func isReconciling(ctx context.Context, c controlv1connect.ControlServiceClient) (bool, error) {
	r, err := c.Reconcile(ctx, &controlv1.ReconcileRequest{StatusOnly: true})
	if err != nil {
		return false, err
	}
	return r.GetReconciliation() != nil && r.GetReconciliation().GetFinishedUs() == 0, nil
}

// reconcileWithoutLost waits for the restart, and then for the reconciliation without the machines that
// are down. It returns those machines.
func reconcileWithoutLost(cmd *cobra.Command, c controlv1connect.ControlServiceClient) (lost []*controlv1.Node, err error) {
	ctx, cancel := context.WithTimeout(cmd.Context(), recoveryTimeout)
	defer cancel()
	fmt.Fprintln(cmd.ErrOrStderr(), "comparing the records with the cells")
	attempt := func() (done bool, err error) {
		pending, err := isReconciling(ctx, c)
		if err != nil {
			return false, err
		}
		nodes, err := c.ListNodes(ctx, &controlv1.ListNodesRequest{})
		if err != nil {
			return false, err
		}
		request := &controlv1.ReconcileRequest{}
		lost = lostNodes(nodes)
		for _, n := range lost {
			if hasOwnCell(n) {
				request.LostCells = append(request.LostCells, n.GetName())
			}
		}
		if pending && len(request.GetLostCells()) > 0 {
			_, err = c.Reconcile(ctx, request)
		}
		return !pending, err
	}
	for {
		done, err := attempt()
		if kind := operator.KindOf(err); done || err != nil && !slices.Contains([]problem.Kind{problem.Unavailable, problem.Unknown, problem.Precond, problem.Conflict}, kind) {
			return lost, err
		}
		if sleep.For(ctx, peerPollInterval) != nil {
			return nil, problem.New(problem.Unavailable, "the recovery has not finished after %s; check Parley's log and `parley raft reconcile --status`, and run this command again", recoveryTimeout)
		}
	}
}

func finishRecovery(cmd *cobra.Command, c controlv1connect.ControlServiceClient, out *recoveryOutput) error {
	lost, err := reconcileWithoutLost(cmd, c)
	if err != nil {
		return err
	}
	all := &controlv1.FailoverResponse{}
	for _, n := range lost {
		if out.Lost = append(out.Lost, n.GetName()); n.GetWorkspaces() == 0 {
			continue
		}
		r, err := c.Failover(cmd.Context(), &controlv1.FailoverRequest{Cell: n.GetName(), Force: true})
		if err != nil {
			return err
		}
		out.Failovers = append(out.Failovers, cmdutil.Message{Message: r})
		all.Promoted, all.Skipped = append(all.Promoted, r.GetPromoted()...), append(all.Skipped, r.GetSkipped()...)
		all.PromotedCount, all.ForcedCount, all.SkippedCount = all.GetPromotedCount()+r.GetPromotedCount(), all.GetForcedCount()+r.GetForcedCount(), all.GetSkippedCount()+r.GetSkippedCount()
	}
	out.Applied = true
	if err := cmdutil.ShowJSON(cmd, out, failoverTables(all)...); err != nil {
		return err
	}
	if err := waitPromoted(cmd, c, all.GetPromoted(), recoveryTimeout); err != nil {
		return err
	}
	printReviewHint(cmd, all)
	if len(out.Lost) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), cmdutil.WithProgramName(cmd, "a lost machine rejoins when it starts again; otherwise run: parley node remove "+strings.Join(out.Lost, ", parley node remove ")))
	}
	if n := all.GetSkippedCount(); n > 0 {
		return problem.New(problem.Conflict, "%d workspace(s) could not fail over; start their machine, or restore them from a backup", n)
	}
	return nil
}
