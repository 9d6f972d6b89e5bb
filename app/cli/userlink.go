package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// linkTokenTTL is how long the person's token lasts that a link is made with.
const linkTokenTTL = time.Minute

// linkResult is what `user link` says.
type linkResult struct {
	URL       string          `json:"url"`
	UserID    topology.UserID `json:"user_id"`
	ExpiresTS chat.Timestamp  `json:"expires_ts"`
}

// userLink makes a link as the person for whom it is: the control plane allows and notes that, and a
// workspace's admins can't sign in as others.
func userLink() *cobra.Command {
	cmd := &cobra.Command{
		Use: "link USER", Short: "Make a link that lets a person in with a browser, once", Args: exactArgs("USER"),
		Long: "link prints a link that signs a person in, in the first browser in which it is clicked. Looking at it, as chats and mail programs do for a preview, doesn't use it up. " +
			"`user sign-out` ends links and the sessions that came of them.",
	}
	ttl := cmd.Flags().Duration("ttl", chat.LinkLife, "how long the link waits for its use, at most 720h")
	region := cmd.Flags().String("region", "", "whose edge the link leads to (default: the first)")
	workspace := addWorkspaceFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *ttl < time.Second || *ttl > chat.LinkLifeMax {
			return usage("--ttl: must be 1s to %s", chat.LinkLifeMax)
		}
		s, err := loadSession(cmd)
		if err != nil {
			return err
		}
		if *workspace == "" && len(s.info.Workspaces) == 1 {
			*workspace = s.info.Workspaces[0].Slug
		}
		if *workspace == "" {
			return usage("--workspace: which one?")
		}
		if _, err := s.edgeClients("", *region); err != nil { // before anything is made
			return err
		}
		out, name, err := s.createLink(cmd.Context(), *workspace, args[0], *region, *ttl)
		if err != nil {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "for %s, once, until %s\n", name, out.ExpiresTS.Time().Local().Format(time.DateTime))
		if j, err := asJSON(cmd); err != nil || j {
			return errors.Join(err, showJSON(cmd, out))
		}
		fmt.Fprintln(cmd.OutOrStdout(), out.URL) // alone, so that a script can take it
		return nil
	}
	return cmd
}

// createLink makes a link for a person, and says their name.
func (s *session) createLink(ctx context.Context, workspace, user, region string, ttl time.Duration) (linkResult, string, error) {
	admin, _, err := s.adminClient(ctx, workspace)
	if err != nil {
		return linkResult{}, "", err
	}
	u, err := findUser(ctx, admin, user)
	if err != nil {
		return linkResult{}, "", err
	}
	if u.Inactive {
		return linkResult{}, "", problem.New(problem.Conflict, "%s is deactivated: restore them first", u.Name)
	}
	control, err := s.control()
	if err != nil {
		return linkResult{}, "", err
	}
	token, err := issueToken(ctx, control, &controlv1.IssueTokenRequest{
		Workspace: workspace, UserId: string(u.ID), Role: "member", TtlSeconds: int64(linkTokenTTL.Seconds()), Purpose: s.purpose,
	})
	if err != nil {
		return linkResult{}, "", err
	}
	edges, err := s.edgeClients(token, region)
	if err != nil {
		return linkResult{}, "", err
	}
	made, err := edges[0].Link(ctx, ttl)
	if err != nil {
		return linkResult{}, "", err
	}
	return linkResult{URL: edges[0].LinkAt(made.Link), UserID: u.ID, ExpiresTS: made.ExpiresTS}, cmp.Or(u.DisplayName, u.Name), nil
}
