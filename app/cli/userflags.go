package cli

import (
	"os"
	"time"

	"github.com/spf13/cobra"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// userFlags is who somebody says they are: by a token, or by names that a dev.json or the control plane
// knows.
type userFlags struct{ token, workspace, user *string }

const userAuthHelp = "Who you are: --user-token, or --workspace and --user of a dev.json. With an operator token that may issue tokens you can be anybody; the audit log tells."

func addUserFlags(cmd *cobra.Command, workspaceShort, userShort string) userFlags {
	f := cmd.Flags()
	return userFlags{
		token:     f.String("user-token", "", "your token, or @FILE ($PARLEY_USER_TOKEN)"),
		workspace: f.StringP("workspace", workspaceShort, "", "slug or id of the workspace (default: the first of dev.json)"),
		user:      f.StringP("user", userShort, "", "name or id of the user (default: the first)"),
	}
}

// chatTTL is how long somebody can chat whom an operator lets in by name.
const chatTTL = 24 * time.Hour

// resolveToken is the person's token.
func (p userFlags) resolveToken(cmd *cobra.Command, s *session) (string, error) {
	given := *p.token
	if given == "" {
		given = os.Getenv("PARLEY_USER_TOKEN")
	}
	token, err := readSecret(cmd, "user-token", given)
	if err != nil || token != "" {
		return token, err
	}
	token, lookupErr := devToken(s.info, *p.workspace, *p.user)
	if lookupErr == nil || *p.workspace == "" || *p.user == "" || len(s.info.Control) == 0 || s.token == "" {
		return token, lookupErr
	}
	c, err := s.control()
	if err != nil {
		return "", err
	}
	id, err := resolveUserID(cmd, c, *p.workspace, *p.user)
	if err != nil {
		return "", err
	}
	return issueToken(cmd.Context(), c, &controlv1.IssueTokenRequest{
		Workspace: *p.workspace, UserId: id, Role: "member", TtlSeconds: int64(chatTTL.Seconds()), Purpose: s.purpose,
	})
}
