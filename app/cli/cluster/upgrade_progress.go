package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
	"parley/internal/sleep"
)

const (
	upgradeRunning  = "running"
	upgradeFinished = "finished"
	upgradeFailed   = "failed"

	upgradePollInterval = 500 * time.Millisecond
	// upgradeOutageTimeout covers the restart of the only control node that the command knows.
	upgradeOutageTimeout = 2 * time.Minute
)

// followUpgrade prints the progress of an upgrade until it has ended, and returns its last state.
func followUpgrade(cmd *cobra.Command, c controlv1connect.ControlServiceClient, u *controlv1.Upgrade) (*controlv1.Upgrade, error) {
	var shown *controlv1.Upgrade
	for responded := time.Now(); ; {
		printUpgradeProgress(cmd, shown, u)
		if shown = u; u.GetState() == upgradeFinished {
			printNotice(cmd, "%d machine(s) now run %s", len(u.GetDone()), u.GetVersion())
			return u, nil
		} else if u.GetState() != upgradeRunning {
			return u, upgradeResult(u)
		}
		if err := sleep.For(cmd.Context(), upgradePollInterval); err != nil {
			printNotice(cmd, "the cluster continues; to stop it, run: parley upgrade cancel")
			return u, err
		}
		switch r, err := c.GetUpgrade(cmd.Context(), &controlv1.GetUpgradeRequest{}); {
		case err == nil && r.GetUpgrade().GetBeganUs() != u.GetBeganUs():
			return u, cmdutil.UnhealthyError("another upgrade has replaced this one; see: parley upgrade status")
		case err == nil:
			u, responded = r.GetUpgrade(), time.Now()
		case time.Since(responded) > upgradeOutageTimeout:
			return u, problem.New(problem.Unavailable, "cannot follow the upgrade: %s\nRun `parley upgrade status` on another machine, "+
				"and check the log of the one that was restarted last. If the upgrade has failed: %s", cmdutil.FormatError(err), u.GetRollbackAdvice())
		}
	}
}

// printUpgradeProgress prints a line for each change, so that the output also suits a log.
func printUpgradeProgress(cmd *cobra.Command, was, u *controlv1.Upgrade) {
	done, total := u.GetDone(), machinesIn(u)
	for i := len(was.GetDone()); i < len(done); i++ {
		printNotice(cmd, "[%d/%d] %s runs %s and is healthy", i+1, total, done[i], u.GetVersion())
	}
	if u.GetState() != upgradeRunning {
		return
	}
	if u.GetCurrent() != "" && u.GetCurrent() != was.GetCurrent() {
		printNotice(cmd, "[%d/%d] restarting %s", len(done)+1, total, u.GetCurrent())
	}
	if u.GetReason() != "" && u.GetReason() != was.GetReason() {
		printNotice(cmd, "      waiting: %s", u.GetReason())
	}
}

func machinesIn(u *controlv1.Upgrade) int {
	n := len(u.GetDone()) + len(u.GetPending())
	if u.GetCurrent() != "" {
		n++
	}
	return n
}

// upgradeResult returns the error for an upgrade that has failed or was cancelled.
func upgradeResult(u *controlv1.Upgrade) error {
	outcome := "was cancelled"
	if u.GetReason() != "" {
		outcome = "has failed: " + u.GetReason()
	}
	return cmdutil.UnhealthyError(fmt.Sprintf("the upgrade to %s %s\n  %d of %d machine(s) are done; to continue, run `parley upgrade` again\n  %s",
		u.GetVersion(), outcome, len(u.GetDone()), machinesIn(u), u.GetRollbackAdvice()))
}

// printNotice prints a line to standard error.
func printNotice(cmd *cobra.Command, format string, args ...any) {
	fmt.Fprintln(cmd.ErrOrStderr(), cmdutil.Printable(cmdutil.WithProgramName(cmd, fmt.Sprintf(format, args...))))
}

func versionTable(machines []*controlv1.MachineVersions) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"MACHINE", "ROLES", "RUNNING", "INSTALLED", "ACTION"}}
	for _, m := range machines {
		roles := strings.Join(m.GetRoles(), ",")
		if roles == "" {
			roles = "witness"
		}
		t.Add(m.GetName(), roles, cmdutil.OrDash(m.GetRunning()), cmdutil.OrDash(m.GetInstalled()), m.GetAction())
	}
	return t
}

func upgradeTable(u *controlv1.Upgrade) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"UPGRADE TO", "STATE", "DONE", "AT MACHINE", "BEGAN", "ENDED", "BY"}}
	if u != nil {
		t.Add(u.GetVersion(), u.GetState(), strconv.Itoa(len(u.GetDone()))+" of "+strconv.Itoa(machinesIn(u)), cmdutil.OrDash(u.GetCurrent()),
			cmdutil.FormatTime(u.GetBeganUs()), cmdutil.FormatTime(u.GetEndedUs()), u.GetActor())
	}
	return t
}
