package cli

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"parley/client"
	"parley/internal/bytesize"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func uploadCommand() *cobra.Command {
	return group("upload", "Manage unfinished uploads, which count against a workspace's storage quota", uploadList(), uploadCancel())
}

func uploadList() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List a workspace's unfinished uploads", Args: exactArgs(), Example: "  parley upload list --workspace acme"}
	cmd.RunE = withAdminClient(addWorkspaceFlag(cmd), func(cmd *cobra.Command, c *client.Client, _ []string) error {
		const pageSize = 200
		all := chat.UploadPage{Uploads: []chat.UnfinishedUpload{}}
		for after, more := "", true; more; more = after != "" {
			page, err := c.UnfinishedUploads(cmd.Context(), after, pageSize)
			if err != nil {
				return err
			}
			all.Uploads, after = append(all.Uploads, page.Uploads...), page.Next
		}
		names := map[topology.UserID]string{}
		if err := forEachUser(cmd.Context(), c, func(u chat.User) bool { names[u.ID] = u.Name; return true }); err != nil {
			return err
		}
		t := table{head: []string{"ID", "USER", "RESERVED", "RECEIVED", "STARTED", "EXPIRES"}}
		for _, u := range all.Uploads {
			t.add(string(u.ID), orDash(cmp.Or(names[u.UserID], string(u.UserID))), bytesize.Format(u.ReservedBytes), bytesize.Format(u.ReceivedBytes),
				formatTime(int64(u.CreatedTS)), formatTime(int64(u.ExpiresTS)))
		}
		return showJSON(cmd, all, t)
	})
	return cmd
}

func uploadCancel() *cobra.Command {
	cmd := &cobra.Command{
		Use: "cancel UPLOAD", Short: "Cancel an unfinished upload and free its quota", Args: exactArgs("UPLOAD"),
		Example: "  parley upload cancel F01JG0M5ZP8Q3W9XKT2V7RC4BD --workspace acme",
	}
	cmd.RunE = withAdminClient(addWorkspaceFlag(cmd), func(cmd *cobra.Command, c *client.Client, args []string) error {
		if err := c.CancelUpload(cmd.Context(), topology.FileID(args[0])); err != nil {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "canceled upload %s\n", args[0])
		return showJSON(cmd, map[string]string{"id": args[0]})
	})
	return cmd
}
