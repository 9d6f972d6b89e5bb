package cli

import (
	"fmt"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

func nodeToken() *cobra.Command {
	cmd := &cobra.Command{
		Use: "token", Short: "Print a single-use token with which a machine joins the cluster", Args: exactArgs(),
		Long: "Print a token for `parley serve --join`. It admits one machine, and gives full access to the cluster\n" +
			"until it is used or has expired, so treat it like a password.",
		Example: "  parley node token\n  parley node token --ttl 24h -o json",
	}
	req := &controlv1.CreateJoinTokenRequest{Mutation: &controlv1.Mutation{}}
	cmd.Flags().BoolVar(&req.Mutation.DryRun, "dry-run", false, "check that a token can be created, without creating one")
	ttl := cmd.Flags().Duration("ttl", time.Hour, "time until the token expires, 1s to 720h")
	cmd.RunE = withNodes(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		if req.TtlSeconds = int64(ttl.Seconds()); req.GetTtlSeconds() < 1 || *ttl > 720*time.Hour {
			return usage("--ttl: must be between 1s and 720h")
		}
		r, err := c.CreateJoinToken(cmd.Context(), connect.NewRequest(req))
		if err != nil {
			return err
		}
		t := table{}
		if token := r.Msg.GetToken(); token != "" {
			t.add(token)
		}
		printChange(cmd, r.Msg.GetDone(), fmt.Sprintf("one machine can join until %s with: parley serve --data DIR --join TOKEN --advertise IP", formatTime(r.Msg.GetJoinToken().GetExpiresUs())))
		return show(cmd, r.Msg, t)
	})
	return cmd
}

func nodeTokens() *cobra.Command {
	return &cobra.Command{
		Use: "list-tokens", Short: "List the join tokens, without their secrets", Args: exactArgs(), Example: "  parley node list-tokens",
		RunE: withNodes(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			r, err := c.ListJoinTokens(cmd.Context(), connect.NewRequest(&controlv1.ListJoinTokensRequest{}))
			if err != nil {
				return err
			}
			t := table{head: []string{"ID", "CREATED", "EXPIRES", "USED BY"}}
			for _, token := range r.Msg.GetJoinTokens() {
				t.add(token.GetId(), formatTime(token.GetCreatedUs()), formatTime(token.GetExpiresUs()), orDash(token.GetUsedBy()))
			}
			return show(cmd, r.Msg, t)
		}),
	}
}

func nodeRevokeToken() *cobra.Command {
	cmd := &cobra.Command{
		Use: "revoke-token ID", Short: "Revoke a join token that has not been used", Args: exactArgs("ID"),
		Example: "  parley node revoke-token J01JD8ZK3V5X7Q2M4N6P8R0T2W",
	}
	req := &controlv1.RevokeJoinTokenRequest{Mutation: &controlv1.Mutation{}}
	cmd.Flags().BoolVar(&req.Mutation.DryRun, "dry-run", false, "check that the token exists, without revoking it")
	cmd.RunE = withNodes(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		req.Id = args[0]
		r, err := c.RevokeJoinToken(cmd.Context(), connect.NewRequest(req))
		if err != nil {
			return err
		}
		printChange(cmd, r.Msg.GetDone(), "revoked join token "+req.GetId())
		return show(cmd, r.Msg, table{})
	})
	return cmd
}
