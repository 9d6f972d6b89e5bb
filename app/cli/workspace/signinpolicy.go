package workspace

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	"parley/client"
	"parley/internal/wire/chat"
)

func signInPolicyCommand() *cobra.Command {
	cmd := cmdutil.Group("sign-in-policy", "Require single sign-on or a second factor, or limit the age of sessions", signInPolicyShow(), signInPolicySet())
	cmd.Example = "  parley sign-in-policy show --workspace acme"
	return cmd
}

func signInPolicyTable(p chat.SignInPolicy) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"REQUIRE SSO", "REQUIRE SECOND FACTOR", "MAX SESSION AGE"}}
	age := "none (" + chat.DefaultSSOSessionAge.String() + " with SSO)"
	if p.MaxSessionAge() > 0 {
		age = p.MaxSessionAge().String()
	}
	t.Add(strconv.FormatBool(p.RequireSSO), strconv.FormatBool(p.RequireSecondFactor), age)
	return t
}

func signInPolicyShow() *cobra.Command {
	cmd := &cobra.Command{Use: "show", Short: "Show a workspace's sign-in policy", Args: cmdutil.ExactArgs(), Example: "  parley sign-in-policy show --workspace acme"}
	workspace := addWorkspaceFlag(cmd)
	cmd.RunE = withAdminClient(workspace, func(cmd *cobra.Command, c *client.Client, _ []string) error {
		p, err := c.SignInPolicy(cmd.Context())
		if err != nil {
			return err
		}
		return cmdutil.ShowJSON(cmd, p, signInPolicyTable(p))
	})
	return cmd
}

func signInPolicySet() *cobra.Command {
	cmd := &cobra.Command{
		Use: "set", Short: "Change a workspace's sign-in policy", Args: cmdutil.ExactArgs(),
		Long: "Change the given rules of a workspace's sign-in policy, and end the sessions that do not meet it.",
		Example: `  # Count the sessions that requiring a second factor would end
  parley sign-in-policy set --workspace acme --require-second-factor --dry-run

  # Make users sign in again after a week
  parley sign-in-policy set --workspace acme --max-session-age 168h

  # Allow passwords again while the identity provider is down
  parley sign-in-policy set --workspace acme --require-sso=false`,
	}
	sso := cmd.Flags().Bool("require-sso", false, "allow only owners to sign in with a password")
	second := cmd.Flags().Bool("require-second-factor", false, "require a TOTP code with every password")
	age := cmd.Flags().Duration("max-session-age", 0, "end sessions this long after their sign-in, from 1m to 8760h; 0 for the default")
	dry := cmd.Flags().Bool("dry-run", false, "preview the change without applying it")
	workspace := addWorkspaceFlag(cmd)
	cmd.RunE = withAdminClient(workspace, func(cmd *cobra.Command, c *client.Client, _ []string) error {
		setSSO, setSecond := cmd.Flags().Changed("require-sso"), cmd.Flags().Changed("require-second-factor")
		setAge, seconds := cmd.Flags().Changed("max-session-age"), int64(*age/time.Second)
		switch {
		case !setSSO && !setSecond && !setAge:
			return cmdutil.Usagef("--max-session-age, --require-sso or --require-second-factor is required; " +
				"add =false to lift a requirement")
		case *age != 0 && (seconds < chat.SessionAgeSecondsMin || seconds > chat.SessionAgeSecondsMax):
			return cmdutil.Usagef("--max-session-age must be between 1m and 8760h, or 0 for the default")
		}
		p, err := c.SignInPolicy(cmd.Context())
		if err != nil {
			return err
		}
		if setSSO {
			p.RequireSSO = *sso
		}
		if setSecond {
			p.RequireSecondFactor = *second
		}
		if setAge {
			p.MaxSessionAgeSeconds = &seconds
		}
		result, err := c.SetSignInPolicy(cmd.Context(), p, *dry)
		if err != nil {
			return err
		}
		note := "sign-in policy saved; sessions ended: %d\n"
		if *dry {
			note = "dry run: sessions that would end: %d\n"
		}
		fmt.Fprintf(cmd.ErrOrStderr(), note, result.SessionsEnded)
		return cmdutil.ShowJSON(cmd, result, signInPolicyTable(result.SignInPolicy))
	})
	return cmd
}
