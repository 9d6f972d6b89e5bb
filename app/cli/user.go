package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"parley/client"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// userCommand is what a workspace's admins do with its people.
func userCommand() *cobra.Command {
	c := group("user", "People of a workspace", userCreate(), userList(),
		userStatusCommand("deactivate USER", "Let a person in no more: their sockets and tokens end at once", "deactivate", "is deactivated"),
		userStatusCommand("restore USER", "Let a deactivated person in again, with a new token", "restore", "can come in again, with a new token"),
		userSignOut(), userLink())
	c.Long = "These commands need --workspace and an operator token. With an admin's token of the workspace as --token they need neither, and work while the control plane is away. A link alone takes an operator token, since it lets whoever has it in as somebody else."
	return c
}

func userCreate() *cobra.Command {
	cmd := &cobra.Command{Use: "create NAME", Short: "Add a person", Args: exactArgs("NAME")}
	u := chat.NewUser{}
	cmd.Flags().StringVar(&u.DisplayName, "display-name", "", "the name that others see (default: NAME)")
	cmd.Flags().BoolVar(&u.Admin, "admin", false, "the person is an admin")
	channels := cmd.Flags().StringSlice("channel", nil, "channels to put the person in, comma-separated; one that is missing is made, for everybody")
	dry := cmd.Flags().Bool("dry-run", false, "only say what would happen")
	workspace := addWorkspaceFlag(cmd)
	cmd.RunE = withAdminClient(workspace, func(cmd *cobra.Command, c *client.Client, args []string) error {
		u.Name = args[0]
		r, err := c.PutPeople(cmd.Context(), chat.PutUsersRequest{Users: []chat.NewUser{u}, DryRun: *dry})
		if err != nil {
			return err
		}
		if r.Outcomes[0] != chat.UserAdded {
			return problem.New(problem.Conflict, "there is somebody called %q already: %s", u.Name, r.Users[0].ID)
		}
		if *dry {
			fmt.Fprintf(cmd.ErrOrStderr(), "dry run: %s would be in the workspace\n", u.Name)
		} else {
			if err := addToChannels(cmd.Context(), c, r.Users[0].ID, *channels); err != nil {
				return err
			}
			slug, name := cmp.Or(*workspace, "WORKSPACE"), r.Users[0].Name
			fmt.Fprintf(cmd.ErrOrStderr(), "%s is in the workspace\nto let them in, give them a token: %s workspace token %s --user %s\nto talk as them here: %s chat --workspace %s --user %s\n",
				name, programName(cmd), slug, name, programName(cmd), slug, name)
		}
		return showJSON(cmd, r.Users[0], userTable(r.Users[0]))
	})
	return cmd
}

// addToChannels puts somebody into channels, and makes those that are missing.
func addToChannels(ctx context.Context, c *client.Client, u topology.UserID, channels []string) error {
	for _, name := range channels {
		name = strings.TrimPrefix(name, "#")
		ch, err := c.AdminCreateChannel(ctx, chat.AdminChannelRequest{Name: name})
		if problem.Is(err, problem.Conflict) {
			ch, err = c.AdminChannel(ctx, name)
		}
		if err == nil {
			_, err = c.AddMembers(ctx, ch.ID, []topology.UserID{u})
		}
		if err != nil {
			return problem.Wrap(err, problem.KindOf(err), "the person is in the workspace, and not in channel %s: %s", name, formatError(err))
		}
	}
	return nil
}

func userList() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List the people of a workspace", Args: exactArgs()}
	workspace := addWorkspaceFlag(cmd)
	cmd.RunE = withAdminClient(workspace, func(cmd *cobra.Command, c *client.Client, _ []string) error {
		rows := []chat.User{}
		if err := forEachUser(cmd.Context(), c, func(u chat.User) bool { rows = append(rows, u); return true }); err != nil {
			return err
		}
		return showJSON(cmd, map[string]any{"users": rows}, userTable(rows...))
	})
	return cmd
}

func userTable(rows ...chat.User) table {
	t := table{head: []string{"ID", "NAME", "DISPLAY NAME", "ROLE", "STATE"}}
	for _, u := range rows {
		role, state := "member", "active"
		if u.Admin {
			role = "admin"
		}
		if u.Inactive {
			state = "deactivated"
		}
		t.add(string(u.ID), u.Name, orDash(u.DisplayName), role, state)
	}
	return t
}

// userStatusCommand is a command that changes whether somebody may come in.
func userStatusCommand(use, short, action, result string) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: exactArgs("USER")}
	dry := cmd.Flags().Bool("dry-run", false, "only say what would happen")
	workspace := addWorkspaceFlag(cmd)
	cmd.RunE = withAdminClient(workspace, func(cmd *cobra.Command, c *client.Client, args []string) error {
		return setUserStatus(cmd, c, args[0], action, result, *dry)
	})
	return cmd
}

func setUserStatus(cmd *cobra.Command, c *client.Client, name, action, result string, dry bool) error {
	u, err := findUser(cmd.Context(), c, name)
	if err != nil {
		return err
	}
	if dry {
		fmt.Fprintf(cmd.ErrOrStderr(), "dry run: %s %s\n", u.Name, result)
		return showJSON(cmd, u, userTable(u))
	}
	if u, err = c.SetStanding(cmd.Context(), u.ID, action); err != nil {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "%s %s\n", u.Name, result)
	return showJSON(cmd, u, userTable(u))
}

func userSignOut() *cobra.Command {
	cmd := &cobra.Command{
		Use: "sign-out [USER]", Short: "End all tokens and sockets of a person, who can come back with a new token", Args: cobra.MaximumNArgs(1),
		Long: "sign-out ends what a stolen token opens: every token of the person that was made before is refused from now on, and their sockets end.\n\n" +
			"With --tools it ends all tokens of the workspace that name nobody, such as those of imports and scripts.",
	}
	serviceTokens := cmd.Flags().Bool("tools", false, "the tokens that name nobody, and not a person's")
	dry := cmd.Flags().Bool("dry-run", false, "only say what would happen")
	workspace := addWorkspaceFlag(cmd)
	cmd.RunE = withAdminClient(workspace, func(cmd *cobra.Command, c *client.Client, args []string) error {
		switch {
		case *serviceTokens == (len(args) == 1):
			return usage("sign-out: name a person, or say --tools: one of the two")
		case !*serviceTokens:
			return setUserStatus(cmd, c, args[0], "sign_out", "is signed out everywhere", *dry)
		case *dry:
			fmt.Fprintln(cmd.ErrOrStderr(), "dry run: the workspace's tools are signed out")
			return nil
		}
		if err := c.SignOutTools(cmd.Context()); err != nil {
			return err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "the workspace's tools are signed out")
		return showJSON(cmd, map[string]any{"tools_signed_out": true}, table{})
	})
	return cmd
}

// findUser finds a person by id or name.
func findUser(ctx context.Context, c *client.Client, name string) (found chat.User, err error) {
	err = forEachUser(ctx, c, func(u chat.User) (more bool) {
		if string(u.ID) == name || u.Name == name {
			found = u
		}
		return found.ID == ""
	})
	if err == nil && found.ID == "" {
		err = problem.New(problem.NotFound, "there is nobody called %q in the workspace", name)
	}
	return found, err
}
