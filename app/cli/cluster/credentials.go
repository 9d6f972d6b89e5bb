package cluster

import (
	"strings"
	"time"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
)

func tokenCommand() *cobra.Command {
	list := &cobra.Command{
		Use: "list", Short: "List operator tokens", Args: cmdutil.ExactArgs(),
		Example: "  parley token list",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			rows, err := operator.AllPages(func(p *controlv1.Page) ([]*controlv1.OperatorToken, string, error) {
				r, err := c.ListOperatorTokens(cmd.Context(), &controlv1.ListOperatorTokensRequest{Page: p})
				if err != nil {
					return nil, "", err
				}
				return r.GetTokens(), r.GetNextPageToken(), nil
			})
			if err != nil {
				return err
			}
			t := cmdutil.Table{Head: []string{"ID", "NAME", "SCOPES", "CREATED", "EXPIRES", "LAST USED"}}
			for _, row := range rows {
				t.Add(row.GetId(), row.GetName(), cmdutil.OrDash(strings.Join(row.GetScopes(), ",")), cmdutil.FormatTime(row.GetCreatedUs()), cmdutil.FormatTime(row.GetEndsUs()), cmdutil.FormatTime(row.GetUsedUs()))
			}
			return cmdutil.Show(cmd, &controlv1.ListOperatorTokensResponse{Tokens: rows}, t)
		}),
	}
	create := &cobra.Command{
		Use: "create NAME", Short: "Create an operator token", Args: cmdutil.ExactArgs("NAME"),
		Long: "Create an operator token for a user or a program. The secret is shown only once.\n\n" +
			"Scopes:\n\n" +
			"  read   view the cluster, but no secrets or messages\n" +
			"  place  manage regions, cells and workspaces\n" +
			"  move   manage moves and drains\n" +
			"  issue  create user and service tokens, which can read every message\n" +
			"  chaos  inject and end faults on the machines that allow them\n" +
			"  all    every scope above, plus operator tokens, signing keys and snapshots",
		Example: `  # Create a read-only token that expires in 30 days
  parley token create dashboard --scope read --ttl 720h`,
	}
	scopes := create.Flags().StringSlice("scope", []string{"read"}, "comma-separated scopes: read, place, move, issue, chaos, all")
	ttl := create.Flags().Duration("ttl", 365*24*time.Hour, "time until the token expires (0 = never)")
	m := cmdutil.AddMutation(create)
	create.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.CreateOperatorToken(cmd.Context(), &controlv1.CreateOperatorTokenRequest{Name: args[0], Scopes: *scopes, EndsUs: expiryMicros(*ttl), Mutation: m})
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), describeNewToken(r.GetOperatorToken()))
		return cmdutil.Show(cmd, r, cmdutil.Table{Rows: [][]string{{r.GetSecret()}}})
	})
	revoke := &cobra.Command{
		Use: "revoke ID", Short: "Revoke an operator token and the tokens that it has issued", Args: cmdutil.ExactArgs("ID"),
		Example: `  # Revoke a token by the ID shown in parley token list
  parley token revoke TOKEN_ID`,
	}
	rm := &controlv1.RevokeOperatorTokenRequest{Mutation: cmdutil.AddMutation(revoke)}
	revoke.Flags().BoolVar(&rm.KeepIssued, "keep-issued", false, "leave the user and service tokens that it has issued valid")
	revoke.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		rm.Id = args[0]
		r, err := c.RevokeOperatorToken(cmd.Context(), rm)
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), "operator token "+args[0]+" revoked")
		return cmdutil.Show(cmd, r, cmdutil.Table{})
	})
	return cmdutil.Group("token", "Manage operator tokens", list, create, revoke)
}

func describeNewToken(t *controlv1.OperatorToken) string {
	expiry := "no expiry"
	if t.GetEndsUs() != 0 {
		expiry = "expiry " + cmdutil.FormatTime(t.GetEndsUs())
	}
	return "operator token " + t.GetId() + " with scope " + strings.Join(t.GetScopes(), ",") + " and " + expiry + " created"
}

// expiryMicros returns the Unix time in microseconds ttl from now, or 0 (no expiry) if ttl is 0.
func expiryMicros(ttl time.Duration) int64 {
	if ttl == 0 {
		return 0
	}
	return time.Now().Add(ttl).UnixMicro()
}

func keyCommand() *cobra.Command {
	list := &cobra.Command{
		Use: "list", Short: "List signing keys", Args: cmdutil.ExactArgs(),
		Example: "  parley key list",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			r, err := c.ListSigningKeys(cmd.Context(), &controlv1.ListSigningKeysRequest{})
			if err != nil {
				return err
			}
			t := cmdutil.Table{Head: []string{"ID", "NOT BEFORE", "NOT AFTER", "STATE"}}
			for _, k := range r.GetKeys() {
				state := "verify-only"
				if k.GetSigns() {
					state = "signing"
				}
				t.Add(k.GetId(), cmdutil.FormatTime(k.GetNotBeforeUs()), cmdutil.FormatTime(k.GetNotAfterUs()), state)
			}
			return cmdutil.Show(cmd, r, t)
		}),
	}
	drop := &cobra.Command{
		Use: "drop ID", Short: "Revoke a signing key and all tokens signed with it", Args: cmdutil.ExactArgs("ID"),
		Long: "Revoke a signing key that may be compromised. Within seconds, every edge signs out all users whose\n" +
			"tokens were signed with it. If it is the active signing key, a new key replaces it.",
		Example: `  # Revoke a key by the ID shown in parley key list
  parley key drop KEY_ID`,
	}
	m := cmdutil.AddMutation(drop)
	drop.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.DropSigningKey(cmd.Context(), &controlv1.DropSigningKeyRequest{Id: args[0], Mutation: m})
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), "signing key "+args[0]+" dropped; tokens signed with it are revoked")
		return cmdutil.Show(cmd, r, cmdutil.Table{})
	})
	return cmdutil.Group("key", "Manage token signing keys", list, drop)
}
