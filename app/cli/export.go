package cli

import (
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/spf13/cobra"

	"parley/client"
	"parley/internal/bytesize"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/slack/exporter"
	"parley/internal/token"
	"parley/internal/wire/chat"
)

func exportCommand() *cobra.Command {
	return group("export", "Export a workspace's data", exportSlackCommand())
}

// exportJob holds the flags of `export slack`.
type exportJob struct {
	workspace *string
	owner     string
	private   bool
}

func exportSlackCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "slack FILE", Short: "Export a workspace as a ZIP file in Slack's format", Args: exactArgs("FILE"),
		Long: "Export a workspace's users and public channels, with their threads, reactions, pins and files, in the\n" +
			"format that `parley import slack` reads. FILE is replaced only once the export is complete; use - for\n" +
			"standard output.\n\n" +
			"Only an owner can add private channels and direct messages: sign in as one with `parley login`, or,\n" +
			"with an operator token, name one with --as. The workspace's audit log records every export.",
		Example: `  # Export the public channels
  parley export slack acme.zip --workspace acme

  # Export everything on behalf of the owner ann
  parley export slack acme.zip --workspace acme --private --as ann`,
	}
	j := &exportJob{workspace: addWorkspaceFlag(cmd)}
	cmd.Flags().BoolVar(&j.private, "private", false, "include private channels and direct messages; requires an owner")
	cmd.Flags().StringVar(&j.owner, "as", "", "name or ID of the owner to act as; requires an operator token")
	cmd.RunE = withAdminClient(j.workspace, j.run)
	return cmd
}

func (j *exportJob) run(cmd *cobra.Command, c *client.Client, args []string) error {
	json, err := asJSON(cmd)
	if err != nil {
		return err
	}
	if json && args[0] == "-" {
		return usage("-o json needs standard output; export to a file instead of -")
	}
	if c, err = j.longLivedClient(cmd, c); err != nil {
		return err
	}
	defer c.Close()
	var totals exporter.Totals
	write := func(out io.Writer) (err error) {
		totals, err = j.export(cmd, c, out)
		return err
	}
	if args[0] == "-" {
		err = write(cmd.OutOrStdout())
	} else if info, statErr := os.Lstat(args[0]); statErr == nil && !info.Mode().IsRegular() {
		err = usage("%s is not a regular file; name a ZIP file, or - for standard output", args[0])
	} else {
		err = writeWholeFile(args[0], write)
	}
	if err != nil {
		return err
	}
	j.printTotals(cmd.ErrOrStderr(), totals)
	return showJSON(cmd, totals)
}

// longLivedClient returns a client whose credential lasts for the whole export. With an operator
// token, c has only a short-lived service token.
func (j *exportJob) longLivedClient(cmd *cobra.Command, c *client.Client) (*client.Client, error) {
	s, err := loadSession(cmd)
	if err != nil {
		return nil, err
	}
	if isWorkspaceToken(s.token) {
		if j.owner != "" {
			return nil, usage("--as requires an operator token")
		}
		return c, nil
	}
	request := &controlv1.IssueTokenRequest{Workspace: *j.workspace, Role: token.RoleAdmin, TtlSeconds: int64(chat.ExportLife.Seconds()), Purpose: s.purpose}
	if j.owner != "" {
		u, err := findUser(cmd.Context(), c, j.owner)
		if err != nil {
			return nil, err
		}
		if !u.Owner || u.Inactive {
			return nil, problem.New(problem.Denied, "user %s is not an active owner of the workspace; `parley user list` shows the roles", u.Name)
		}
		request.UserId = string(u.ID)
	} else if j.private {
		return nil, usage("--private requires a workspace owner; add --as NAME, or sign in as one with `parley login`")
	}
	control, err := s.control()
	if err != nil {
		return nil, err
	}
	issued, err := issueToken(cmd.Context(), control, request)
	if err != nil {
		return nil, err
	}
	edges, err := s.edgeClients(issued, "")
	if err != nil {
		return nil, err
	}
	return edges[0], nil
}

func (j *exportJob) export(cmd *cobra.Command, c *client.Client, out io.Writer) (exporter.Totals, error) {
	source, err := c.StartExport(cmd.Context(), j.private)
	if err != nil {
		return exporter.Totals{}, err
	}
	var p exporter.Progress
	var started atomic.Pointer[progress]
	bar := watchProgress(cmd.ErrOrStderr(), "top-level messages exported", 0, func() int64 {
		if bar := started.Load(); bar != nil {
			bar.total.Store(p.Total.Load())
			if n := p.FileBytes.Load(); n > 0 {
				bar.status.Store(new("files " + bytesize.Format(n)))
			}
		}
		return p.Done.Load()
	})
	started.Store(bar)
	defer bar.stop()
	return exporter.Write(cmd.Context(), out, source.Export, source, &p)
}

func (j *exportJob) printTotals(out io.Writer, t exporter.Totals) {
	fmt.Fprintf(out, "exported %d users, %d channels, %d direct conversations, %d messages and %d files (%s)\n",
		t.Users, t.PublicChannels+t.PrivateChannels, t.Conversations, t.Messages, t.Files, bytesize.Format(t.FileBytes))
	if t.Removed > 0 {
		fmt.Fprintf(out, "%d channels or files were deleted during the export and are missing or incomplete\n", t.Removed)
	}
	if !j.private {
		fmt.Fprintln(out, "private channels and direct messages are not included; an owner can add them with --private")
	}
}
