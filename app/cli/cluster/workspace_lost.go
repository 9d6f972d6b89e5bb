package cluster

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

const lostProgressInterval = 2 * time.Second

func workspaceExportLost() *cobra.Command {
	cmd := &cobra.Command{
		Use: "export-lost WORKSPACE", Short: "Export the messages that a forced failover or a restore has lost", Args: cmdutil.ExactArgs("WORKSPACE"),
		Long: "Write the changes that a workspace's former primaries have and its current primary lacks to a file, one\n" +
			"JSON object per line. A post that its client has sent again is marked with retried_as. The file includes\n" +
			"private channels and direct messages, so the export is recorded in `parley audit`. It changes no copy.",
		Example: "  parley workspace export-lost acme --to acme-lost.jsonl",
	}
	cell := cmd.Flags().String("cell", "", "only cell to read (default: all)")
	to := cmd.Flags().String("to", "", "file to write")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		if *to == "" {
			return cmdutil.Usagef("--to is required")
		}
		if _, err := cmdutil.AsJSON(cmd); err != nil {
			return err
		}
		out := lostExport{File: *to}
		err := cmdutil.WriteWholeFile(*to, func(w io.Writer) error {
			return out.receive(cmd, c, &controlv1.ExportLostChangesRequest{Workspace: args[0], Cell: *cell}, w)
		})
		if err != nil {
			return err
		}
		out.advise(cmd.ErrOrStderr(), args[0])
		return cmdutil.ShowJSON(cmd, out, out.table())
	})
	return cmd
}

// lostExport is the JSON output of `parley workspace export-lost`.
type lostExport struct {
	File            string   `json:"file"`
	Cell            string   `json:"cell"` // the first of Cells
	Cells           []string `json:"cells"`
	RetainedCells   []string `json:"retained_cells,omitempty"`
	AuditID         string   `json:"audit_id"`
	Channels        int64    `json:"channels"`
	Messages        int64    `json:"messages"`
	OtherChanges    int64    `json:"other_changes"`
	RetriedMessages int64    `json:"retried_messages"`
	Warnings        []string `json:"warnings,omitempty"`
}

func (e *lostExport) table() cmdutil.Table {
	t := cmdutil.Table{Head: []string{"CELLS", "CHANNELS COMPARED", "LOST MESSAGES", "RETRIED MESSAGES", "OTHER CHANGES", "FILE"}}
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	t.Add(strings.Join(e.Cells, ", "), number(e.Channels), number(e.Messages), number(e.RetriedMessages), number(e.OtherChanges), e.File)
	return t
}

// advise prints the warnings, and the command that discards each retained copy.
func (e *lostExport) advise(w io.Writer, workspace string) {
	for _, warning := range e.Warnings {
		fmt.Fprintln(w, "warning:", warning)
	}
	for _, cell := range e.RetainedCells {
		fmt.Fprintf(w, "when you no longer need the copy, run: parley workspace discard-copy %s --cell %s\n", workspace, cell)
	}
}

// update takes the totals from a message of the stream.
func (e *lostExport) update(m *controlv1.ExportLostChangesResponse) {
	if !slices.Contains(e.Cells, m.GetCell()) {
		e.Cells = append(e.Cells, m.GetCell())
	}
	e.Cell, e.RetainedCells, e.AuditID, e.Warnings = e.Cells[0], m.GetRetainedCells(), m.GetAuditId(), m.GetWarnings()
	e.Channels, e.Messages, e.RetriedMessages, e.OtherChanges = m.GetChannels(), m.GetMessages(), m.GetRetriedMessages(), m.GetOtherChanges()
}

func (e *lostExport) receive(cmd *cobra.Command, c controlv1connect.ControlServiceClient, r *controlv1.ExportLostChangesRequest, w io.Writer) error {
	stream, err := c.ExportLostChanges(cmd.Context(), r)
	if err != nil {
		return err
	}
	defer func() { _ = stream.Close() }() // stream.Err reports any failure
	reportedAt := time.Now()
	for stream.Receive() {
		m := stream.Msg()
		if _, err := w.Write(m.GetLines()); err != nil {
			return err
		}
		e.update(m)
		if time.Since(reportedAt) >= lostProgressInterval {
			reportedAt = time.Now()
			fmt.Fprintf(cmd.ErrOrStderr(), "%d channels compared, %d lost messages so far\n", e.Channels, e.Messages)
		}
	}
	return stream.Err()
}
