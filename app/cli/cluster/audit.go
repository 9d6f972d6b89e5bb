package cluster

import (
	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

func auditCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "audit", Short: "List audit log entries, newest first", Args: cmdutil.ExactArgs(),
		Long: "List the changes made through the control plane, newest first. An entry must match all given\n" +
			"filters. If there are more results, the command prints a cursor for the next page.",
		Example: `  # List the changes to workspace acme in the last day
  parley audit --object acme --since 24h

  # List the workspace changes made by ann
  parley audit --actor ann --action workspace

  # Look up a request ID from an error message or a node's log
  parley audit --id REQUEST_ID`,
	}
	f, log := cmd.Flags(), addLogFlags(cmd, "entries")
	q := &controlv1.ListAuditRequest{Page: &log.page}
	f.StringVar(&q.Actor, "actor", "", "filter by operator token name")
	f.StringVar(&q.Action, "action", "", "filter by action or action prefix, e.g. workspace")
	f.StringVar(&q.Object, "object", "", "filter by region, cell or workspace (ID or slug), or by any part of the object name")
	f.StringVar(&q.Id, "id", "", "filter by audit ID or request ID")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) (err error) {
		if q.FromUs, q.UntilUs, err = log.timeRange(); err != nil {
			return err
		}
		r, err := c.ListAudit(cmd.Context(), q)
		if err != nil {
			return err
		}
		t := cmdutil.Table{Head: []string{"TIME", "ACTOR", "SOURCE", "ACTION", "OBJECT", "ID"}}
		for _, e := range r.GetEntries() {
			t.Add(cmdutil.FormatTime(e.GetAtUs()), e.GetActor(), e.GetFrom(), e.GetAction(), e.GetObject(), e.GetId())
		}
		printNextCursor(cmd, r.GetNextPageToken())
		return cmdutil.Show(cmd, r, t)
	})
	return cmd
}
