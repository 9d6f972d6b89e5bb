package cli

import (
	"github.com/spf13/cobra"

	"parley/client"
	"parley/internal/wire/chat"
)

func userEmail() *cobra.Command {
	cmd := &cobra.Command{Use: "email USER", Short: "Show or set a user's email address, which is used for sign-in and notifications", Args: exactArgs("USER")}
	set := cmd.Flags().String("set", "", "new address; an empty value removes the address")
	workspace := addWorkspaceFlag(cmd)
	cmd.RunE = withAdminClient(workspace, func(cmd *cobra.Command, c *client.Client, args []string) error {
		u, err := findUser(cmd.Context(), c, args[0])
		if err != nil {
			return err
		}
		var address string
		if cmd.Flags().Changed("set") {
			address, err = c.SetUserEmail(cmd.Context(), u.ID, *set)
		} else {
			address, err = c.UserEmail(cmd.Context(), u.ID)
		}
		if err != nil {
			return err
		}
		t := table{head: []string{"USER", "EMAIL"}}
		t.add(u.Name, orDash(address))
		return showJSON(cmd, chat.EmailAddress{Email: address}, t)
	})
	return cmd
}
