package workspace

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/textfile"
	"parley/internal/wire/chat"
)

func inviteCommands() []*cobra.Command {
	invite := cmdutil.Group("invite", "Invite users to a workspace", inviteCreate(), inviteAll(), inviteList(), inviteResend(),
		inviteRevoke())
	invite.Example = "  parley invite create --workspace acme --reusable"
	return []*cobra.Command{invite, signInPolicyCommand(), permissionsCommand()}
}

func inviteCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create [EMAIL...]", Short: "Invite email addresses, or create an invitation link",
		Long: "Create a single-use invitation for each address, or one link if there is no address. If the cell has a mail\n" +
			"server, it sends the invitations. The links are printed either way, and cannot be shown again.\n\n" +
			"An invitation for the address of an imported user claims that user's account, which keeps its role.",
		Example: `  # Create one link for the whole company
  parley invite create --workspace acme --reusable

  # Invite two admins by email
  parley invite create ann@example.com bob@example.com --workspace acme --role admin

  # Invite the addresses in a file as guests of one channel
  parley invite create --workspace acme --file partners.txt --role guest --channel launch`,
	}
	role := cmd.Flags().String("role", string(chat.RoleMember), "role of the invited users: owner, admin, member or guest")
	channels := cmd.Flags().StringSlice("channel", nil, "comma-separated channels that the users join; required for guests")
	reusable := cmd.Flags().Bool("reusable", false, "let any number of users join with the link until it expires")
	ttl := cmd.Flags().Duration("ttl", chat.InvitationLife, "time until the invitation expires, at most 720h")
	file := cmd.Flags().String("file", "", "text or CSV file with more addresses, or - for standard input")
	workspace := addWorkspaceFlag(cmd)
	cmd.RunE = withAdminClient(workspace, func(cmd *cobra.Command, c *client.Client, args []string) error {
		r := chat.InvitationRequest{Role: chat.Role(strings.ToLower(*role)), Reusable: *reusable, TTLSeconds: int64(ttl.Seconds())}
		switch {
		case *ttl < time.Second || *ttl > chat.InvitationLifeMax:
			return cmdutil.Usagef("--ttl: must be between 1s and %s", chat.InvitationLifeMax)
		case !r.Role.Valid():
			return cmdutil.Usagef("--role: must be owner, admin, member or guest")
		case r.Role == chat.RoleGuest && len(*channels) == 0:
			return cmdutil.Usagef("--channel: is required for a guest")
		}
		listed, err := readAddressFile(cmd, *file)
		if err != nil {
			return err
		}
		// An empty argument, as from an unset shell variable, must not result in a link for anyone.
		if r.Emails = strings.Trim(strings.Join(args, " ")+"\n"+listed, " \n"); strings.TrimSpace(r.Emails) == "" && (len(args) > 0 || *file != "") {
			return cmdutil.Usagef("the list of addresses is empty; omit it to create a link")
		}
		for _, name := range *channels {
			ch, err := findChannel(cmd.Context(), c, name)
			if err != nil {
				return problem.Wrap(err, problem.KindOf(err), "--channel %s: %s", name, problem.Show(err))
			}
			r.ChannelIDs = append(r.ChannelIDs, ch.ID)
		}
		created, err := c.CreateInvitations(cmd.Context(), r)
		if err != nil {
			return err
		}
		noteClaims(cmd, created.Invitations...)
		return showCreatedInvitations(cmd, c, created)
	})
	return cmd
}

// noteClaims names the invitations that claim an existing account.
func noteClaims(cmd *cobra.Command, invitations ...chat.Invitation) {
	for i := range invitations {
		if v := &invitations[i]; v.UserID != "" {
			cmdutil.Printf(cmd.ErrOrStderr(), "%s claims the existing account %s, which keeps the role %s\n", v.Email, v.UserID, v.Role)
		}
	}
}

func readAddressFile(cmd *cobra.Command, name string) (string, error) {
	var b []byte
	var err error
	switch name {
	case "":
	case "-":
		b, err = io.ReadAll(cmd.InOrStdin())
	default:
		b, err = os.ReadFile(name)
	}
	if err != nil {
		return "", cmdutil.Usagef("--file: %v", err)
	}
	if b, err = textfile.Decode(b); err != nil {
		return "", cmdutil.Usagef("--file: %s: %v", name, err)
	}
	return string(b), nil
}

func showCreatedInvitations(cmd *cobra.Command, c *client.Client, created chat.CreatedInvitations) error {
	notes := cmd.ErrOrStderr()
	for _, s := range created.Skipped {
		cmdutil.Printf(notes, "%s was not invited: %s\n", s.Email, cmp.Or(map[string]string{
			chat.SkipMember: "already a member", chat.SkipNeedsOwner: "only an owner can invite an admin",
			chat.SkipDeactivated: "a deactivated account has the address; restore it only for the same person, " +
				"and otherwise first run `parley directory separate USER`",
			chat.SkipInvited:  "another user has already invited the address",
			chat.SkipNotGuest: "the address belongs to an account that is not a guest; first run `parley user role NAME guest`",
		}[s.Reason], s.Reason))
	}
	t := cmdutil.Table{Head: []string{"ID", "EMAIL", "ROLE", "MAIL", "URL"}}
	for i := range created.Invitations {
		v := &created.Invitations[i]
		if v.Token != "" { // a member does not get the link for an address
			v.URL = cmp.Or(v.URL, c.InvitationURL(v.Token))
		}
		t.Add(v.ID, v.Email, string(v.Role), cmdutil.OrDash(v.Mail), v.URL)
	}
	if j, err := cmdutil.AsJSON(cmd); err != nil || j || len(created.Invitations) == 0 {
		return errors.Join(err, cmdutil.ShowJSON(cmd, created))
	}
	first := created.Invitations[0]
	if first.Email == "" {
		cmdutil.Printf(notes, "invitation %s: %s for the role %s, expires at %s\n", first.ID, invitationRecipient(first), first.Role, cmdutil.FormatTime(int64(first.ExpiresTS)))
		fmt.Fprintln(cmd.OutOrStdout(), first.URL) // only the URL goes to standard output, for scripts
		return nil
	}
	if first.Mail == "" {
		fmt.Fprintln(notes, "no mail server is configured; send each user their link")
	}
	return cmdutil.ShowJSON(cmd, created, t)
}

func invitationRecipient(v chat.Invitation) string {
	if v.Reusable {
		return "reusable link"
	}
	return cmp.Or(v.Email, "single-use link")
}

func inviteList() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List the pending invitations of a workspace", Args: cmdutil.ExactArgs(), Example: "  parley invite list --workspace acme --all"}
	all := cmd.Flags().Bool("all", false, "include used, expired and revoked invitations")
	workspace := addWorkspaceFlag(cmd)
	cmd.RunE = withAdminClient(workspace, func(cmd *cobra.Command, c *client.Client, _ []string) error {
		rows, err := c.Invitations(cmd.Context(), *all)
		if err != nil {
			return err
		}
		t := cmdutil.Table{Head: []string{"ID", "FOR", "ROLE", "STATE", "USES", "MAIL", "EXPIRES"}}
		for _, v := range rows {
			t.Add(v.ID, invitationRecipient(v), string(v.Role), v.State, strconv.Itoa(v.Uses), cmdutil.OrDash(v.Mail), cmdutil.FormatTime(int64(v.ExpiresTS)))
		}
		return cmdutil.ShowJSON(cmd, chat.InvitationPage{Invitations: rows}, t)
	})
	return cmd
}

func inviteResend() *cobra.Command {
	cmd := &cobra.Command{
		Use: "resend INVITATION", Short: "Replace an invitation's link and send its email again", Args: cmdutil.ExactArgs("INVITATION"),
		Long:    "Give a pending or expired invitation a new link and expiry. INVITATION is its ID or email address.",
		Example: "  parley invite resend ann@example.com --workspace acme",
	}
	workspace := addWorkspaceFlag(cmd)
	cmd.RunE = withAdminClient(workspace, func(cmd *cobra.Command, c *client.Client, args []string) error {
		v, err := findInvitation(cmd, c, args[0])
		if err == nil {
			v, err = c.ResendInvitation(cmd.Context(), v.ID)
		}
		if err != nil {
			return err
		}
		noteClaims(cmd, v)
		return showCreatedInvitations(cmd, c, chat.CreatedInvitations{Invitations: []chat.Invitation{v}})
	})
	return cmd
}

func inviteRevoke() *cobra.Command {
	cmd := &cobra.Command{
		Use: "revoke INVITATION", Short: "Revoke an invitation", Args: cmdutil.ExactArgs("INVITATION"),
		Long:    "Make an invitation's link stop working. INVITATION is its ID or email address. Users who have already\njoined are not affected.",
		Example: "  parley invite revoke ann@example.com --workspace acme",
	}
	dry := cmd.Flags().Bool("dry-run", false, "preview the change without applying it")
	workspace := addWorkspaceFlag(cmd)
	cmd.RunE = withAdminClient(workspace, func(cmd *cobra.Command, c *client.Client, args []string) error {
		v, err := findInvitation(cmd, c, args[0])
		if err != nil {
			return err
		}
		if *dry {
			cmdutil.Printf(cmd.ErrOrStderr(), "dry run: invitation %s (%s, %s) would be revoked\n", v.ID, invitationRecipient(v), v.State)
			return cmdutil.ShowJSON(cmd, v)
		}
		if err := c.RevokeInvitation(cmd.Context(), v.ID); err != nil {
			return err
		}
		v.State = chat.InvitationRevoked
		cmdutil.Printf(cmd.ErrOrStderr(), "invitation %s (%s) revoked\n", v.ID, invitationRecipient(v))
		return cmdutil.ShowJSON(cmd, v)
	})
	return cmd
}

// findInvitation returns the invitation with an ID, or the newest one for an email address.
func findInvitation(cmd *cobra.Command, c *client.Client, name string) (chat.Invitation, error) {
	rows, err := c.Invitations(cmd.Context(), true)
	if err != nil {
		return chat.Invitation{}, err
	}
	for _, v := range rows {
		if v.ID == name || v.Email != "" && strings.EqualFold(v.Email, name) {
			return v, nil
		}
	}
	return chat.Invitation{}, problem.New(problem.NotFound, "invitation %q not found; `parley invite list --all` shows the IDs", name)
}
