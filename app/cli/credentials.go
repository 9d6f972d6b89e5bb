package cli

import (
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/listing"
)

func tokenCommand() *cobra.Command {
	list := &cobra.Command{Use: "list", Short: "List the operator tokens", Args: exactArgs(), RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		rows, err := listing.All(func(p *controlv1.Page) ([]*controlv1.OperatorToken, string, error) {
			r, err := c.ListOperatorTokens(cmd.Context(), connect.NewRequest(&controlv1.ListOperatorTokensRequest{Page: p}))
			if err != nil {
				return nil, "", err
			}
			return r.Msg.GetTokens(), r.Msg.GetNextPageToken(), nil
		})
		if err != nil {
			return err
		}
		t := table{head: []string{"ID", "NAME", "SCOPES", "CREATED", "ENDS", "LAST USED"}}
		for _, row := range rows {
			t.add(row.GetId(), row.GetName(), orDash(strings.Join(row.GetScopes(), ",")), formatTime(row.GetCreatedUs()), formatTime(row.GetEndsUs()), formatTime(row.GetUsedUs()))
		}
		return show(cmd, &controlv1.ListOperatorTokensResponse{Tokens: rows}, t)
	})}
	create := &cobra.Command{
		Use: "create NAME", Short: "Make an operator token; its secret is shown once", Args: exactArgs("NAME"),
		Long: "create makes a token for a person or a program. Its scopes say what it is good for:\n\n" +
			"  read   look at everything but secrets\n  place  regions, cells and workspaces\n  move   moves and drains\n" +
			"  issue  tokens of people and tools, which open their workspaces\n  all    these, and operator tokens, signing keys, snapshots",
	}
	scopes := create.Flags().StringSlice("scope", nil, "what it is good for, comma-separated: read, place, move, issue, all (default: all of them but all)")
	ttl := create.Flags().Duration("for", 365*24*time.Hour, "how long it is good (0 = until it is revoked)")
	m := addMutation(create)
	create.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.CreateOperatorToken(cmd.Context(), connect.NewRequest(&controlv1.CreateOperatorTokenRequest{Name: args[0], Scopes: *scopes, EndsUs: expiryMicros(*ttl), Mutation: m}))
		if err != nil {
			return err
		}
		printChange(cmd, r.Msg.GetDone(), "operator token "+r.Msg.GetOperatorToken().GetId()+" created")
		return show(cmd, r.Msg, table{rows: [][]string{{r.Msg.GetSecret()}}})
	})
	revoke := &cobra.Command{Use: "revoke ID", Short: "Revoke an operator token", Args: exactArgs("ID")}
	rm := addMutation(revoke)
	revoke.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.RevokeOperatorToken(cmd.Context(), connect.NewRequest(&controlv1.RevokeOperatorTokenRequest{Id: args[0], Mutation: rm}))
		if err != nil {
			return err
		}
		printChange(cmd, r.Msg.GetDone(), "operator token "+args[0]+" revoked")
		return show(cmd, r.Msg, table{})
	})
	return group("token", "Operator tokens", list, create, revoke)
}

// expiryMicros is when a life that begins now is over; 0 = never.
func expiryMicros(ttl time.Duration) int64 {
	if ttl == 0 {
		return 0
	}
	return time.Now().Add(ttl).UnixMicro()
}

func keyCommand() *cobra.Command {
	list := &cobra.Command{Use: "list", Short: "List the signing keys", Args: exactArgs(), RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		r, err := c.ListSigningKeys(cmd.Context(), connect.NewRequest(&controlv1.ListSigningKeysRequest{}))
		if err != nil {
			return err
		}
		t := table{head: []string{"ID", "SIGNS FROM", "UNTIL", "STATE"}}
		for _, k := range r.Msg.GetKeys() {
			state := "its tokens count"
			if k.GetSigns() {
				state = "signs new tokens"
			}
			t.add(k.GetId(), formatTime(k.GetNotBeforeUs()), formatTime(k.GetNotAfterUs()), state)
		}
		return show(cmd, r.Msg, t)
	})}
	drop := &cobra.Command{
		Use: "drop ID", Short: "Drop a signing key: all tokens that it has signed end within seconds", Args: exactArgs("ID"),
		Long: "drop is for a key that somebody may have stolen. Everybody whose token it has signed is signed out, at every edge. If it signs now, a new key takes its place.",
	}
	m := addMutation(drop)
	drop.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.DropSigningKey(cmd.Context(), connect.NewRequest(&controlv1.DropSigningKeyRequest{Id: args[0], Mutation: m}))
		if err != nil {
			return err
		}
		printChange(cmd, r.Msg.GetDone(), "signing key "+args[0]+" dropped: its tokens end")
		return show(cmd, r.Msg, table{})
	})
	return group("key", "Signing keys of people's tokens", list, drop)
}
