package workspace

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	"parley/client"
	"parley/internal/bytesize"
	"parley/internal/collect"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func uploadCommand() *cobra.Command {
	return cmdutil.Group("upload", "Manage unfinished uploads, which count against a workspace's storage quota", uploadList(),
		uploadCancel())
}

func uploadList() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List a workspace's unfinished uploads", Args: cmdutil.ExactArgs(), Example: "  parley upload list --workspace acme"}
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
		for batch := range slices.Chunk(all.Uploads, chat.UserIDsMax) {
			uploaders := collect.Map(batch, func(u chat.UnfinishedUpload) topology.UserID { return u.UserID })
			users, err := c.UsersByID(cmd.Context(), uploaders...)
			if err != nil {
				return err
			}
			for _, u := range users {
				names[u.ID] = u.Name
			}
		}
		t := cmdutil.Table{Head: []string{"ID", "USER", "RESERVED", "RECEIVED", "STARTED", "EXPIRES"}}
		for _, u := range all.Uploads {
			t.Add(string(u.ID), cmdutil.OrDash(cmp.Or(names[u.UserID], string(u.UserID))), bytesize.Format(u.ReservedBytes), bytesize.Format(u.ReceivedBytes),
				cmdutil.FormatTime(int64(u.CreatedTS)), cmdutil.FormatTime(int64(u.ExpiresTS)))
		}
		return cmdutil.ShowJSON(cmd, all, t)
	})
	return cmd
}

func uploadCancel() *cobra.Command {
	cmd := &cobra.Command{
		Use: "cancel UPLOAD", Short: "Cancel an unfinished upload and free its quota", Args: cmdutil.ExactArgs("UPLOAD"),
		Example: "  parley upload cancel F01JG0M5ZP8Q3W9XKT2V7RC4BD --workspace acme",
	}
	cmd.RunE = withAdminClient(addWorkspaceFlag(cmd), func(cmd *cobra.Command, c *client.Client, args []string) error {
		if err := c.CancelUpload(cmd.Context(), topology.FileID(args[0])); err != nil {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "canceled upload %s\n", args[0])
		return cmdutil.ShowJSON(cmd, map[string]string{"id": args[0]})
	})
	return cmd
}
