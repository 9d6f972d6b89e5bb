package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/wire/cellapi"
)

const (
	noStandby = "none"

	standbyUsage         = "keep a synchronous standby in this cell, in the best cell (auto), or nowhere (none)"
	allowQuorumLossUsage = "allow a standby in another region even if losing the primary's region would lose the control plane's quorum"

	// defaultStandbyWait is how long `workspace update` waits for a standby to be seeded.
	defaultStandbyWait = 30 * time.Minute
)

// wantsStandby reports whether the workspace's policy asks for a standby.
func wantsStandby(w *controlv1.Workspace) bool {
	return w.GetStandbyPolicy() != "" && w.GetStandbyPolicy() != noStandby
}

func printWarnings(cmd *cobra.Command, warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", cmdutil.WithProgramName(cmd, w))
	}
}

// waitStandby shows the progress of a workspace's standby until it is ready, and returns the
// workspace. It keeps polling through a control plane outage, because seeding resumes afterwards.
func waitStandby(cmd *cobra.Command, c controlv1connect.ControlServiceClient, w *controlv1.Workspace, timeout time.Duration) (*controlv1.Workspace, error) {
	if !wantsStandby(w) || timeout <= 0 {
		return w, nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
	defer cancel()
	bar, phase := cmdutil.NewProgress(cmd.ErrOrStderr(), "changes copied:", 0), ""
	defer bar.Stop()
	for w.GetStandby().GetStatus() != string(cellapi.StandbyReady) {
		s := w.GetStandby()
		bar.Set(s.GetChangesCopied(), s.GetChangesCopied()+s.GetChangesBehind())
		if now := standbyPhase(w); now != phase {
			phase = now
			bar.SetPhase(phase)
		}
		if sleep.For(ctx, pollInterval) != nil {
			return nil, problem.New(problem.Unavailable, "the standby of workspace %s is not ready after %s (%s); "+
				"the control plane keeps trying, check it with: parley workspace show %s",
				w.GetSlug(), timeout, cmp.Or(standbyError(w), phase), w.GetSlug())
		}
		r, err := c.GetWorkspace(ctx, &controlv1.GetWorkspaceRequest{Workspace: w.GetId()})
		switch {
		case connect.CodeOf(err) == connect.CodeNotFound:
			return nil, err
		case err != nil:
		case !wantsStandby(r.GetWorkspace()):
			return nil, problem.New(problem.Conflict, "the standby of workspace %s was removed before it became ready", w.GetSlug())
		default:
			w = r.GetWorkspace()
		}
	}
	bar.Stop()
	fmt.Fprintf(cmd.ErrOrStderr(), "the standby of workspace %s in cell %s is ready\n", w.GetSlug(), w.GetStandby().GetCell())
	return w, nil
}

// standbyPhase returns the status of a workspace's standby, and tells seeding from other reasons
// for being degraded.
func standbyPhase(w *controlv1.Workspace) string {
	switch s := w.GetStandby(); {
	case s == nil && wantsStandby(w):
		return "unplaced"
	case s == nil:
		return noStandby
	case s.GetReplacesCell() != "":
		return "replacing " + s.GetReplacesCell()
	case s.GetStatus() == string(cellapi.StandbyDegraded) && !s.GetSeeded() && s.GetError() == "":
		return "seeding"
	default:
		return s.GetStatus()
	}
}

// standbyError returns, on one line, what keeps a workspace's standby from becoming ready.
func standbyError(w *controlv1.Workspace) string {
	return strings.Join(strings.Fields(cmp.Or(w.GetStandby().GetError(), w.GetUnplacedReason())), " ")
}

// addStandbyColumns extends a table of workspaces, unless none of them has ever had a standby or
// been restored.
func addStandbyColumns(t *cmdutil.Table, rows []*controlv1.Workspace) {
	if !slices.ContainsFunc(rows, func(w *controlv1.Workspace) bool { return wantsStandby(w) || w.GetTimeline() > 0 }) {
		return
	}
	t.Head = append(t.Head, "STANDBY", "STATUS", "LAG", "TIMELINE", "RETAINED IN")
	for i, w := range rows {
		s, status := w.GetStandby(), standbyPhase(w)
		if total := s.GetChangesCopied() + s.GetChangesBehind(); status == "seeding" && total > 0 {
			status += fmt.Sprintf(" %d%%", 100*s.GetChangesCopied()/total)
		}
		var retained []string
		for _, r := range w.GetRetainedCopies() {
			retained = append(retained, r.GetCell())
		}
		t.Rows[i] = append(t.Rows[i], cmdutil.OrDash(s.GetCell()), status, formatLag(s.GetLagUs()), strconv.FormatUint(w.GetTimeline(), 10), cmdutil.OrDash(strings.Join(retained, ",")))
	}
}

// standbyTables returns the details of one workspace's standby and retained copies.
func standbyTables(w *controlv1.Workspace) []cmdutil.Table {
	standby := cmdutil.Table{Head: []string{"STANDBY POLICY", "REGION", "NOT READY SINCE", "SEEDED", "COMPLETE UNTIL", "COPIED MB", "CHANGES BEHIND", "ERROR"}}
	if s := w.GetStandby(); wantsStandby(w) {
		standby.Add(w.GetStandbyPolicy(), cmdutil.OrDash(s.GetRegion()), cmdutil.FormatTime(s.GetNotReadySinceUs()), strconv.FormatBool(s.GetSeeded()), cmdutil.FormatTime(s.GetCompleteUntilUs()),
			fmt.Sprintf("%.1f",
				float64(s.GetBytesCopied())/1e6), strconv.FormatInt(s.GetChangesBehind(), 10), cmdutil.OrDash(standbyError(w)))
	}
	retained := cmdutil.Table{Head: []string{"RETAINED COPY IN", "SINCE"}}
	for _, r := range w.GetRetainedCopies() {
		retained.Add(r.GetCell(), cmdutil.FormatTime(r.GetSinceUs()))
	}
	return nonEmpty(standby, retained)
}

// addCellStandbyColumns extends a table of cells, unless none of them takes part in replication.
func addCellStandbyColumns(t *cmdutil.Table, rows []*controlv1.Cell) {
	if !slices.ContainsFunc(rows, func(c *controlv1.Cell) bool { return len(c.GetPartners()) > 0 || c.GetRetainedCopies() > 0 }) {
		return
	}
	t.Head = append(t.Head, "STANDBYS", "RESERVED CONNECTIONS", "RETAINED COPIES")
	for i, c := range rows {
		t.Rows[i] = append(t.Rows[i], strconv.FormatInt(c.GetStandbys(), 10), strconv.FormatInt(c.GetReservedConnections(), 10), strconv.FormatInt(c.GetRetainedCopies(), 10))
	}
}

func partnerTable(c *controlv1.Cell) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"PARTNER", "STANDBYS THERE", "STANDBYS HERE", "LAG", "FAILING FOR"}}
	for _, p := range c.GetPartners() {
		t.Add(p.GetCell(), strconv.FormatInt(p.GetStandbysThere(), 10), strconv.FormatInt(p.GetStandbysHere(), 10), formatLag(p.GetLagUs()), formatLag(p.GetFailingUs()))
	}
	return t
}

// standbyVerdictTable shows the placement verdicts for a standby.
func standbyVerdictTable(currentCell string, vs []*controlv1.Verdict) cmdutil.Table {
	t := verdictTable(currentCell, vs)
	t.Head[0] = "STANDBY CELL"
	return t
}

// formatLag formats a duration in microseconds, or "-" for 0.
func formatLag(us int64) string {
	switch d := time.Duration(us) * time.Microsecond; {
	case d <= 0:
		return "-"
	case d < time.Second:
		return max(d.Round(100*time.Microsecond), 100*time.Microsecond).String()
	default:
		return d.Round(time.Second).String()
	}
}

// protectionTables returns the counts of protected workspaces and the first unprotected ones.
func protectionTables(p *controlv1.Protection) []cmdutil.Table {
	total := int(p.GetNotReady() + p.GetWithoutStandby())
	counts := cmdutil.Table{Head: []string{"STANDBY READY", "NOT READY", "NO STANDBY", "RETAINED COPIES"}}
	if total+int(p.GetReady()) > 0 {
		counts.Add(strconv.Itoa(int(p.GetReady())), strconv.Itoa(int(p.GetNotReady())), strconv.Itoa(int(p.GetWithoutStandby())), strconv.Itoa(int(p.GetRetainedCopies())))
	}
	names := cmdutil.Table{Head: []string{"UNPROTECTED WORKSPACE", "CELL", "STANDBY", "STATUS", "SINCE"}}
	for _, w := range p.GetUnprotected()[:min(len(p.GetUnprotected()), cmdutil.StatusRowsMax)] {
		names.Add(w.GetSlug(), w.GetCell(), cmdutil.OrDash(w.GetStandbyCell()), w.GetStatus(), cmdutil.FormatTime(w.GetSinceUs()))
	}
	if more := total - len(names.Rows); more > 0 {
		names.Add(fmt.Sprintf("and %d more", more))
	}
	return []cmdutil.Table{counts, names}
}

func workspaceDiscardCopy() *cobra.Command {
	cmd := &cobra.Command{
		Use: "discard-copy WORKSPACE", Short: "Delete the copy that a cell retains after a forced failover or a restore", Args: cmdutil.ExactArgs("WORKSPACE"),
		Long: "After a forced failover or a restore, the former primary keeps its copy of the workspace, because it\n" +
			"may have the only record of some messages. Until you discard the copy, a cell that the workspace has\n" +
			"left cannot hold it or its standby. Save the messages first with `parley workspace export-lost`.",
		Example: "  parley workspace discard-copy acme --cell eu-1",
	}
	req, confirm := &controlv1.DiscardCopyRequest{Mutation: cmdutil.AddMutation(cmd)}, cmdutil.AddConfirmFlag(cmd)
	cmd.Flags().StringVar(&req.Cell, "cell", "", "the cell that retains the copy (required)")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		if req.Workspace = args[0]; req.GetCell() == "" {
			return cmdutil.Usagef("--cell is required; `parley workspace show %s` lists the retained copies", args[0])
		}
		if !req.GetMutation().GetDryRun() && !confirm.Yes {
			if err := confirmDiscard(cmd, c, req, confirm); err != nil {
				return err
			}
		}
		r, err := c.DiscardCopy(cmd.Context(), req)
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), fmt.Sprintf("the copy of workspace %s in cell %s is discarded; the cell deletes it as soon as it is reachable", args[0], req.GetCell()))
		return cmdutil.Show(cmd, r, cmdutil.Table{})
	})
	return cmd
}

func confirmDiscard(cmd *cobra.Command, c controlv1connect.ControlServiceClient, req *controlv1.DiscardCopyRequest, confirm *cmdutil.Confirmation) error {
	if err := confirm.CheckInteractive(cmd); err != nil {
		return err
	}
	r, err := c.DiscardCopy(cmd.Context(), &controlv1.DiscardCopyRequest{
		Workspace: req.GetWorkspace(), Cell: req.GetCell(), Mutation: &controlv1.Mutation{DryRun: true},
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "cell %s has retained a copy of workspace %s since %s; it may have messages that exist nowhere else\n",
		req.GetCell(), req.GetWorkspace(), cmdutil.FormatTime(r.GetCopy().GetSinceUs()))
	return confirm.Confirm(cmd, req.GetCell())
}
