package cluster

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

func eventsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "events", Short: "List verdicts, evacuations and failovers, newest first", Args: cmdutil.ExactArgs(),
		Long: "List when machines became degraded, down or healthy, when they were evacuated and returned, and which\n" +
			"workspaces failed over. Each event has its evidence, its workspaces and the longest wait of their users.\n" +
			"JSON output has the wait of each workspace. The cluster keeps the last 1,000 events.",
		Example: `  # List what happened in the last hour
  parley events --since 1h

  # List the failovers of workspace acme
  parley events --workspace acme --kind failover`,
	}
	f, log := cmd.Flags(), addLogFlags(cmd, "events")
	q := &controlv1.ListEventsRequest{Page: &log.page}
	f.StringVar(&q.Workspace, "workspace", "", "filter by workspace (ID or slug)")
	f.StringVar(&q.Target, "target", "", "filter by machine, cell or edge")
	f.StringVar(&q.Kind, "kind", "", "filter by kind: verdict, evacuation, return, failover, pause, resume, drain or undrain")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) (err error) {
		if q.FromUs, q.UntilUs, err = log.timeRange(); err != nil {
			return err
		}
		r, err := c.ListEvents(cmd.Context(), q)
		if err != nil {
			return err
		}
		t := cmdutil.Table{Head: []string{"TIME", "EVENT", "WORKSPACES", "LONGEST WAIT", "EVIDENCE"}}
		for _, e := range r.GetEvents() {
			workspaces, wait := describeAffected(e, q.GetWorkspace())
			t.Add(cmdutil.FormatTime(e.GetAtUs()), e.GetSummary(), workspaces, wait, cmdutil.OrDash(strings.Join(e.GetEvidence(), "; ")))
		}
		printNextCursor(cmd, r.GetNextPageToken())
		return cmdutil.Show(cmd, r, t)
	})
	return cmd
}

// describeAffected names an event's first workspaces and their longest wait, or only those of the selected workspace.
func describeAffected(e *controlv1.ClusterEvent, selected string) (workspaces, wait string) {
	const maxNamed = 2
	var names []string
	var longest int64
	for _, w := range e.GetWorkspaces() {
		if len(names) < maxNamed && (selected == "" || selected == w.GetId() || selected == w.GetSlug()) {
			names, longest = append(names, cmp.Or(w.GetSlug(), w.GetId())), max(longest, w.GetWaitUs())
		}
	}
	workspaces = cmdutil.OrDash(strings.Join(names, ", "))
	if more := int(e.GetWorkspaceCount()) - len(names); more > 0 {
		workspaces += fmt.Sprintf(" and %d more", more)
	}
	if longest == 0 {
		return workspaces, "-"
	}
	return workspaces, fmt.Sprintf("%.1f s", float64(longest)/1e6)
}
