package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"

	"parley/client"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// deleteOptions is a deletion of a workspace, as it was asked for.
type deleteOptions struct {
	*confirmation

	mutation      *controlv1.Mutation
	cellDestroyed bool
	wait          time.Duration
}

func workspaceDelete() *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete WORKSPACE", Short: "Delete a workspace, by id or slug, with all that was said in it", Args: exactArgs("WORKSPACE"),
		Long: "delete closes a workspace for good: its sockets end, its tokens open nothing, and its cell deletes what it stores of it. " +
			"Its slug is free, and its cell can be deleted, when the cell has answered.\n\n" +
			"If the cell was destroyed and will never answer, --cell-is-gone forgets the workspace at once. Should the cell come back, it is told to delete it then.",
	}
	w := &deleteOptions{mutation: addMutation(cmd), confirmation: addConfirmFlag(cmd)}
	cmd.Flags().BoolVar(&w.cellDestroyed, "cell-is-gone", false, "its cell was destroyed: don't wait for an answer")
	cmd.Flags().DurationVar(&w.wait, "wait", 30*time.Second, "how long to wait until its cell has answered (0 = not at all)")
	cmd.RunE = withControl(w.run)
	return cmd
}

// deleteResult is what became of a workspace, or would.
type deleteResult struct {
	Workspace json.RawMessage `json:"workspace"` // as it was
	AuditID   string          `json:"audit_id"`  // "" for a dry run
	State     string          `json:"state"`     // active, creating, deleting or deleted
	People    *int            `json:"people"`    // null: the cell was not asked, or did not tell
	Channels  *int            `json:"channels"`
}

func (w *deleteOptions) run(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
	ctx, dry := cmd.Context(), w.mutation.GetDryRun()
	if !dry {
		if err := w.checkInteractive(cmd); err != nil {
			return err
		}
	}
	found, err := c.GetWorkspace(ctx, connect.NewRequest(&controlv1.GetWorkspaceRequest{Workspace: args[0]}))
	if err != nil {
		return err
	}
	ws := found.Msg.GetWorkspace()
	out := deleteResult{State: ws.GetState()}
	if out.Workspace, err = (protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}).Marshal(ws); err != nil {
		return err
	}
	if dry || !w.yes {
		out.count(cmd, c, ws)
		fmt.Fprintln(cmd.ErrOrStderr(), out.describe(ws))
	}
	if !dry {
		if err := w.confirm(cmd, ws.GetSlug()); err != nil {
			return err
		}
	}
	r, err := c.DeleteWorkspace(ctx, connect.NewRequest(&controlv1.DeleteWorkspaceRequest{Workspace: ws.GetId(), Mutation: w.mutation, CellIsGone: w.cellDestroyed}))
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return problem.New(problem.Unsupported, "the control plane's leader runs a build that can't delete workspaces: upgrade it first")
	}
	if err != nil {
		return err
	}
	out.AuditID = r.Msg.GetDone().GetAuditId()
	switch {
	case dry:
		printChange(cmd, r.Msg.GetDone(), "workspace "+ws.GetSlug()+" deleted")
	case w.cellDestroyed:
		printChange(cmd, r.Msg.GetDone(), fmt.Sprintf("workspace %s deleted; cell %s was not waited for, and is told if it comes back", ws.GetSlug(), ws.GetCell()))
		out.State = "deleted"
	default:
		printChange(cmd, r.Msg.GetDone(), "workspace "+ws.GetSlug()+" closed")
		out.State = r.Msg.GetWorkspace().GetState()
		if w.wait > 0 {
			if err := waitDeleted(ctx, c, ws, w.wait); err != nil {
				return err
			}
			out.State = "deleted"
			fmt.Fprintf(cmd.ErrOrStderr(), "cell %s has answered: workspace %s is deleted\n", ws.GetCell(), ws.GetSlug())
		}
	}
	return showJSON(cmd, out, table{})
}

// lookupTimeout is how long people are kept waiting for numbers that only inform them.
const lookupTimeout = 5 * time.Second

// count asks the cell how much would go, if it tells soon.
func (o *deleteResult) count(cmd *cobra.Command, c controlv1connect.ControlServiceClient, ws *controlv1.Workspace) {
	if ws.GetState() != "active" {
		return
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), lookupTimeout)
	defer cancel()
	s, err := loadSession(cmd)
	if err != nil || len(s.info.Edges) == 0 {
		return
	}
	admin, err := s.serviceClient(ctx, c, ws.GetId())
	if err != nil {
		return
	}
	defer admin.Close()
	users, channels := 0, 0
	if forEachUser(ctx, admin, func(chat.User) bool { users++; return true }) != nil {
		return
	}
	if forEachChannel(ctx, admin, func(chat.Channel) { channels++ }) == nil {
		o.People, o.Channels = &users, &channels
	}
}

func (o *deleteResult) describe(ws *controlv1.Workspace) string {
	s := fmt.Sprintf("workspace %s (%s) in cell %s, %s", ws.GetSlug(), ws.GetName(), ws.GetCell(), ws.GetState())
	if o.People != nil {
		s += fmt.Sprintf("; people: %d, channels: %d", *o.People, *o.Channels)
	}
	return s
}

// serviceTokenTTL is how long a short command acts as a tool of a workspace's admins.
const serviceTokenTTL = 10 * time.Minute

// serviceClient is a client that does so.
func (s *session) serviceClient(ctx context.Context, c controlv1connect.ControlServiceClient, workspace string) (*client.Client, error) {
	token, err := s.issueServiceToken(ctx, c, workspace, serviceTokenTTL)
	if err != nil {
		return nil, err
	}
	edges, err := s.edgeClients(token, "")
	if err != nil {
		return nil, err
	}
	return edges[0], nil
}

// forEachUser gives the people of a workspace until take has had enough.
func forEachUser(ctx context.Context, c *client.Client, fn func(chat.User) (more bool)) error {
	for after := ""; ; {
		page, err := c.Users(ctx, after, chat.PageMax)
		if err != nil {
			return err
		}
		for _, u := range page.Users {
			if !fn(u) {
				return nil
			}
		}
		if after = page.Next; after == "" {
			return nil
		}
	}
}

func forEachChannel(ctx context.Context, c *client.Client, fn func(chat.Channel)) error {
	for after := ""; ; {
		page, err := c.AllChannels(ctx, after, chat.PageMax)
		if err != nil {
			return err
		}
		for _, ch := range page.Channels {
			fn(ch)
		}
		if after = page.Next; after == "" {
			return nil
		}
	}
}

// waitDeleted waits until a workspace's cell has answered.
func waitDeleted(ctx context.Context, c controlv1connect.ControlServiceClient, ws *controlv1.Workspace, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for {
		_, err := c.GetWorkspace(ctx, connect.NewRequest(&controlv1.GetWorkspaceRequest{Workspace: ws.GetId()}))
		if connect.CodeOf(err) == connect.CodeNotFound {
			return nil
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return problem.New(problem.Unavailable, "workspace %s is closed, but cell %s has not answered within %s; it goes on by itself: parley workspace show %s\n"+
				"If the cell is gone for good: parley workspace delete %s --cell-is-gone", ws.GetSlug(), ws.GetCell(), timeout, ws.GetId(), ws.GetId())
		}
	}
}
