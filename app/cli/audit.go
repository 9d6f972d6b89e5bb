package cli

import (
	"fmt"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

func auditCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "audit", Short: "Who did what, when, from where; newest first", Args: exactArgs(),
		Long: "audit lists what was changed through the control plane. All filters that are given have to fit:\n\n" +
			"  parley audit --on acme --since 24h             what was done to workspace acme within a day\n" +
			"  parley audit --by ann --action workspace       what ann did to workspaces\n" +
			"  parley audit --id A01M…                        the call that an error, or a node's log, names\n\n" +
			"Where there is more, it says how to see that.",
	}
	f := cmd.Flags()
	q := &controlv1.ListAuditRequest{Page: &controlv1.Page{}}
	f.Int32Var(&q.Page.Size, "limit", 50, "how many records, 1 to 1,000")
	f.StringVar(&q.Page.Token, "cursor", "", "go on where the page before ended, as it said")
	f.StringVar(&q.Actor, "by", "", "by this operator token's name")
	f.StringVar(&q.Action, "action", "", "this action, or all that begin so, like workspace")
	f.StringVar(&q.Object, "on", "", "on this region, cell or workspace (id or slug), or any part of an object")
	f.StringVar(&q.Id, "id", "", "the change, or the request, of this id")
	since := f.String("since", "", "from then on: 24h ago, 2026-12-24, 2026-12-24 03:30, or 2026-12-24T03:30:00Z")
	until := f.String("until", "", "until before then, said as --since")
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) (err error) {
		now := time.Now()
		if q.FromUs, err = parsePastTime("since", *since, now); err != nil {
			return err
		}
		if q.UntilUs, err = parsePastTime("until", *until, now); err != nil {
			return err
		}
		r, err := c.ListAudit(cmd.Context(), connect.NewRequest(q))
		if err != nil {
			return err
		}
		t := table{head: []string{"WHEN", "WHO", "FROM", "ACTION", "OBJECT", "ID"}}
		for _, e := range r.Msg.GetEntries() {
			t.add(formatTime(e.GetAtUs()), e.GetActor(), e.GetFrom(), e.GetAction(), e.GetObject(), e.GetId())
		}
		if next := r.Msg.GetNextPageToken(); next != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "there is more: --cursor", next)
		}
		return show(cmd, r.Msg, t)
	})
	return cmd
}
