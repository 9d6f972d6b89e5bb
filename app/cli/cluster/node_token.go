package cluster

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
)

func nodeToken() *cobra.Command {
	cmd := &cobra.Command{
		Use: "token", Short: "Print a token with which a machine joins the cluster", Args: cmdutil.ExactArgs(),
		Long: "Print a token for `parley serve --join`. It admits one machine, and gives full access to the cluster\n" +
			"until it is used or has expired, so treat it like a password.\n\n" +
			"A token with --roles or --cell gives only what those need. With --machines it serves a scaling group:\n" +
			"it admits that many machines at a time, and a new one replaces one that is down if all places are taken.",
		Example: "  parley node token\n  parley node token --ttl 24h -o json\n  parley node token --roles edge --region us --machines 10 --ttl 8760h\n" +
			"  parley node token --cell large --machines 3\n  parley node token --zone us-east-1b",
	}
	req := &controlv1.CreateJoinTokenRequest{Mutation: &controlv1.Mutation{}, Scope: &controlv1.JoinScope{}}
	cmd.Flags().StringVar(&req.Scope.Region, "region", "", "admit machines only to this region")
	cmd.Flags().StringVar(&req.Scope.Zone, "zone", "", "give the machines this availability zone, such as us-east-1a")
	cmd.Flags().StringSliceVar(&req.Scope.Roles, "roles", nil, "admit machines only with these roles: some of control, cell and edge")
	cmd.Flags().StringVar(&req.Scope.Cell, "cell", "", "admit machines only as replicas of this cell")
	cmd.Flags().Int32Var(&req.Scope.Machines, "machines", 0, "admit this many edges or replicas at a time, instead of one machine once")
	cmd.Flags().BoolVar(&req.Mutation.DryRun, "dry-run", false, "check that a token can be created, without creating one")
	ttl := cmd.Flags().Duration("ttl", time.Hour, "time until the token expires, 1s to 720h, or to 8760h if its roles exclude control")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		req.TtlSeconds = int64(ttl.Seconds())
		scoped := proto.Size(req.GetScope()) > 0
		if req.GetTtlSeconds() < 1 || *ttl > 720*time.Hour && !scoped {
			return cmdutil.Usagef("--ttl: must be between 1s and 720h")
		}
		if scoped {
			if err := checkScopeSupported(cmd, c, req); err != nil {
				return err
			}
		}
		r, err := c.CreateJoinToken(cmd.Context(), req)
		if err != nil {
			return err
		}
		t := cmdutil.Table{}
		if token := r.GetToken(); token != "" {
			t.Add(token)
		}
		who, given := "one machine", "TOKEN"
		if n := req.GetScope().GetMachines(); n > 0 {
			who, given = fmt.Sprintf("%d machine(s) at a time", n), "@TOKEN_FILE"
		}
		until := cmdutil.FormatTime(r.GetJoinToken().GetExpiresUs())
		cmdutil.PrintChange(cmd, r.GetDone(), who+" can join until "+until+" with: parley serve --data DIR --join "+given+" --advertise IP")
		return cmdutil.Show(cmd, r, t)
	})
	return cmd
}

// checkScopeSupported returns an error if the leader would ignore the scope, and so create a token with full access.
func checkScopeSupported(cmd *cobra.Command, c controlv1connect.ControlServiceClient, req *controlv1.CreateJoinTokenRequest) error {
	trial := &controlv1.CreateJoinTokenRequest{Mutation: &controlv1.Mutation{DryRun: true}, TtlSeconds: req.GetTtlSeconds(), Scope: req.GetScope()}
	r, err := c.CreateJoinToken(cmd.Context(), trial)
	switch scope := r.GetJoinToken().GetScope(); {
	case err != nil:
		return err
	case scope.GetZone() != req.GetScope().GetZone():
		return errUpgradeFirst("give a token a zone")
	case scope == nil:
		return errUpgradeFirst("limit a token")
	default:
		return nil
	}
}

func errUpgradeFirst(what string) error {
	return problem.New(problem.Unsupported, "the running version of Parley cannot %s; upgrade all machines first", what)
}

func nodeTokens() *cobra.Command {
	return &cobra.Command{
		Use: "list-tokens", Short: "List the join tokens, without their secrets",
		Args: cmdutil.ExactArgs(), Example: "  parley node list-tokens",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			r, err := c.ListJoinTokens(cmd.Context(), &controlv1.ListJoinTokensRequest{})
			if err != nil {
				return err
			}
			t := cmdutil.Table{Head: []string{"ID", "CREATED", "EXPIRES", "USED BY", "ROLES", "REGION", "CELL", "MACHINES"}}
			var zones []string
			for _, token := range r.GetJoinTokens() {
				zones = append(zones, token.GetScope().GetZone())
				scope, users := token.GetScope(), cmp.Or(token.GetUsedBy(), strings.Join(token.GetMembers(), ","))
				t.Add(token.GetId(), cmdutil.FormatTime(token.GetCreatedUs()), cmdutil.FormatTime(token.GetExpiresUs()),
					cmdutil.OrDash(users),
					cmdutil.OrDash(strings.Join(scope.GetRoles(), ",")), cmdutil.OrDash(scope.GetRegion()), cmdutil.OrDash(scope.GetCell()),
					strconv.Itoa(max(1, int(scope.GetMachines()))))
				if why := token.GetProblem(); why != "" {
					fmt.Fprintf(cmd.ErrOrStderr(), "warning: no new machine can join with token %s: %s\n", token.GetId(), why)
				}
			}
			return cmdutil.Show(cmd, r, withZones(t, "REGION", zones))
		}),
	}
}

func nodeRevokeToken() *cobra.Command {
	cmd := &cobra.Command{
		Use: "revoke-token ID", Short: "Revoke a join token, and remove the machines of its scaling group that are down", Args: cmdutil.ExactArgs("ID"),
		Example: "  parley node revoke-token J01JD8ZK3V5X7Q2M4N6P8R0T2W",
	}
	req := &controlv1.RevokeJoinTokenRequest{Mutation: &controlv1.Mutation{}}
	cmd.Flags().BoolVar(&req.Mutation.DryRun, "dry-run", false, "check that the token exists, without revoking it")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		req.Id = args[0]
		r, err := c.RevokeJoinToken(cmd.Context(), req)
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), "revoked join token "+req.GetId())
		return cmdutil.Show(cmd, r, cmdutil.Table{})
	})
	return cmd
}
