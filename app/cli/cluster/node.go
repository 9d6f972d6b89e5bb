package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	"parley/controlplane/api"
	"parley/internal/auth/machinerole"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/migration/convoy"
)

func nodeCommand() *cobra.Command {
	return cmdutil.Group("node", "Add, list and remove the machines that run parley serve",
		nodeToken(), nodeTokens(), nodeRevokeToken(), nodeList(), nodeWait(), nodeDrain(), nodeUndrain(), nodeRemove(), nodeRecover(), nodeSettings(),
		nodeAddresses(), nodeRotateCA())
}

// listNodes asks the leader or, if there is none, the control node that receives the request.
func listNodes(ctx context.Context, c controlv1connect.ControlServiceClient) (*controlv1.ListNodesResponse, error) {
	const leaderTimeout = 3 * time.Second
	request := &controlv1.ListNodesRequest{}
	limited, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	r, err := c.ListNodes(limited, request)
	if kind := operator.KindOf(err); err != nil && (kind == problem.Unavailable || kind == problem.Unknown || limited.Err() != nil) {
		stale, call := connect.NewClientContext(ctx)
		call.RequestHeader().Set(api.HeaderConsistency, "stale")
		return c.ListNodes(stale, request)
	}
	return r, err
}

func nodeList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the machines, and which of them can be lost", Args: cmdutil.ExactArgs(), Example: "  parley node list\n  parley node list -o json",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			r, err := listNodes(cmd.Context(), c)
			if err != nil {
				return err
			}
			if summary := r.GetFaultTolerance().GetSummary(); summary != "" {
				fmt.Fprintln(cmd.ErrOrStderr(), cmdutil.WithProgramName(cmd, summary))
			}
			explainLosses(cmd.ErrOrStderr(), "zone", operator.LabeledZones(r.GetFaultTolerance()))
			printWarnings(cmd, operator.ZoneWarnings(r.GetFaultTolerance()))
			return cmdutil.Show(cmd, r, nodeTable(r.GetNodes(), r.GetFaultTolerance()))
		}),
	}
}

func nodeTable(nodes []*controlv1.Node, tolerance *controlv1.FaultTolerance) cmdutil.Table {
	t := cmdutil.Table{Head: []string{
		"MACHINE", "REGION", "ADDRESS", "HOST", "HEALTH", "ROLE", "WORKSPACES", "STANDBYS", "CAN BE LOST", "VERSION",
	}}
	var zones []string
	for _, n := range nodes {
		zones = append(zones, n.GetZone())
		role, health, safe := "non-voter", n.GetHealth(), "-"
		switch {
		case n.GetLeader():
			role = "leader"
		case n.GetVoter():
			role = "voter"
		}
		switch jobs := strings.Join(n.GetRoles(), ","); {
		case n.GetWitness():
			role += ", witness"
		case n.GetControlId() == "":
			role = strings.Replace(jobs, machinerole.Cell, strings.TrimSpace("cell "+n.GetCell()), 1)
		case jobs != "" && jobs != string(machinerole.All):
			role += ", " + jobs
		}
		if n.GetCause() != "" {
			health = n.GetVerdict() + " (" + n.GetCause() + ")"
		}
		if n.GetEvacuated() {
			health += ", evacuated"
		}
		if n.GetDrained() {
			health += ", drained"
		}
		for _, d := range tolerance.GetMachines() {
			if d.GetName() == n.GetName() {
				safe = map[bool]string{true: "yes", false: "no"}[d.GetCanBeLost()]
			}
		}
		t.Add(n.GetName(), n.GetRegion(), cmdutil.OrDash(n.GetAddress()), cmdutil.OrDash(n.GetHostname()), health, role,
			strconv.Itoa(int(n.GetWorkspaces())), strconv.Itoa(int(n.GetStandbys())), safe, n.GetBuild())
	}
	return withZones(t, "REGION", zones)
}

// withZones adds a column with the zone of each row after the given column, unless no row has a zone.
func withZones(t cmdutil.Table, after string, zones []string) cmdutil.Table {
	if cmp.Or(zones...) == "" {
		return t
	}
	column := slices.Index(t.Head, after) + 1
	t.Head = slices.Insert(t.Head, column, "ZONE")
	for i, zone := range zones {
		t.Rows[i] = slices.Insert(t.Rows[i], column, cmdutil.OrDash(zone))
	}
	return t
}

// printFaultTolerance prints which machine, zone or region can be lost, and why the others cannot.
func printFaultTolerance(cmd *cobra.Command, t *controlv1.FaultTolerance) {
	if t.GetSummary() == "" {
		return
	}
	out := cmd.OutOrStdout()
	fmt.Fprintln(out, cmdutil.WithProgramName(cmd, t.GetSummary()))
	explainLosses(out, "machine", t.GetMachines())
	explainLosses(out, "zone", operator.LabeledZones(t))
	explainLosses(out, "region", t.GetRegions())
	fmt.Fprintln(out)
}

// explainLosses prints why each failure domain of one kind cannot be lost, unless there is only one.
func explainLosses(out io.Writer, kind string, all []*controlv1.FailureDomain) {
	for _, d := range all {
		if !d.GetCanBeLost() && len(all) > 1 {
			cmdutil.Printf(out, "  Without %s %s, %s.\n", kind, d.GetName(), strings.Join(d.GetReasons(), ", and "))
		}
	}
}

func nodeWait() *cobra.Command {
	cmd := &cobra.Command{
		Use: "wait", Short: "Wait until all machines are up and all standbys are ready", Args: cmdutil.ExactArgs(),
		Long: "Wait until all machines are up, the voters are chosen and all standbys are ready. Run it before you\n" +
			"restart the next machine. It exits with code 5 after the timeout.",
		Example: "  parley node wait --timeout 10m",
	}
	timeout := cmd.Flags().Duration("timeout", 30*time.Minute, "how long to wait")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		last := ""
		for deadline := time.Now().Add(*timeout); ; {
			r, err := c.GetHealth(cmd.Context(), &controlv1.GetHealthRequest{})
			var reason string
			switch kind := operator.KindOf(err); {
			case err == nil:
				reason = operator.UnsettledReason(r)
			case kind != problem.Unavailable && kind != problem.Unknown:
				return err
			default:
				reason, _, _ = strings.Cut(cmdutil.FormatError(err), "\n")
			}
			switch {
			case reason == "":
				fmt.Fprintln(cmd.ErrOrStderr(), cmdutil.WithProgramName(cmd, r.GetFaultTolerance().GetSummary()))
				return cmdutil.Show(cmd, &controlv1.ListNodesResponse{Nodes: r.GetNodes(), FaultTolerance: r.GetFaultTolerance()},
					cmdutil.Table{})
			case time.Now().After(deadline):
				return problem.New(problem.Unavailable, "timed out after %s: %s", *timeout, reason)
			case reason != last:
				last = reason
				fmt.Fprintln(cmd.ErrOrStderr(), "waiting:", cmdutil.WithProgramName(cmd, reason))
			}
			if err := sleep.For(cmd.Context(), peerPollInterval); err != nil {
				return err
			}
		}
	})
	return cmd
}

// findNode returns the machine with the given name, address or host name.
func findNode(ctx context.Context, c controlv1connect.ControlServiceClient, ref string) (*controlv1.Node, error) {
	r, err := c.GetNode(ctx, &controlv1.GetNodeRequest{Node: ref})
	if err != nil {
		return nil, err
	}
	return r.GetNode(), nil
}

// hasOwnCell reports whether a machine has a cell with its name. Earlier releases report no roles.
func hasOwnCell(n *controlv1.Node) bool {
	return !n.GetWitness() && n.GetCell() == "" && (len(n.GetRoles()) == 0 || slices.Contains(n.GetRoles(), machinerole.Cell))
}

func nodeDrain() *cobra.Command {
	cmd := &cobra.Command{
		Use: "drain MACHINE", Short: "Move all workspaces, standbys and clients off a machine while users stay connected",
		Args: cmdutil.ExactArgs("MACHINE"),
		Long: "Move a machine's workspaces and standbys to the other machines, in the same region if possible, and\n" +
			"place no new ones on it. A default standby stays if no other machine can hold it. Its clients, its shards\n" +
			"and the leadership move too, as far as others can take them. It still votes. A restart needs no drain.\n\n" +
			"MACHINE is a name, an address or a host name." + fmt.Sprintf(drainHelp, "node"),
		Example: "  parley node drain main-2 --dry-run\n  parley node drain main-2",
	}
	d := addDrainFlags(cmd).withMoves(cmd, "move all workspaces to this region and make it their home region")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		n, err := findNode(cmd.Context(), c, args[0])
		if err != nil {
			return err
		}
		if !hasOwnCell(n) {
			return d.start(cmd, c, "machine", n.GetName())
		}
		return d.planAndStart(cmd, c, convoy.Drain{Cell: n.GetName(), Machine: true}, "off machine "+n.GetName())
	})
	return cmd
}

func nodeUndrain() *cobra.Command {
	cmd := undrain("MACHINE", "a machine", "parley node undrain main-2", func(r *controlv1.UndrainRequest, name string) { r.Machine = name })
	byName := cmd.RunE
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		n, err := findNode(cmd.Context(), c, args[0])
		if err != nil {
			return err
		}
		return byName(cmd, []string{n.GetName()})
	})
	return cmd
}

func nodeRemove() *cobra.Command {
	cmd := &cobra.Command{
		Use: "remove MACHINE", Short: "Remove a drained or lost machine from the cluster", Args: cmdutil.ExactArgs("MACHINE"),
		Long: "Remove a machine that is drained or lost. Its certificates and its operator token are revoked. If it is\n" +
			"still running, it deletes the cluster's keys and stops. If it has them and cannot, the cluster replaces its CA\n" +
			"and its token signing keys while it serves. The machine can return only with another data directory. The\n" +
			"command changes nothing if the cluster would lose its quorum or the last copy of a workspace.\n\n" +
			"MACHINE is a name, an address or a host name.",
		Example: "  parley node remove main-2 --dry-run\n  parley node remove 10.0.0.2",
	}
	req := &controlv1.RemoveNodeRequest{Mutation: cmdutil.AddMutation(cmd)}
	cmd.Flags().BoolVar(&req.DiscardCopies, "discard-copies", false, "give up the copies that the machine retains after a forced failover")
	ifExists := cmd.Flags().Bool("if-exists", false, "succeed if the machine is not a member")
	timeout := cmd.Flags().Duration("timeout", time.Minute, "how long to wait for a leader")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		req.Node = args[0]
		maybeRemoved := false
		r, err := retryPeerChange(cmd, time.Now().Add(*timeout), req.GetMutation(), func(ctx context.Context) (*controlv1.RemoveNodeResponse, error) {
			r, err := c.RemoveNode(ctx, req)
			maybeRemoved = maybeRemoved || err != nil && operator.KindOf(err) == problem.Unknown
			return r, err
		})
		switch {
		case err == nil:
			cmdutil.PrintChange(cmd, r.GetDone(), "removed machine "+r.GetNode().GetName())
			printVoters(cmd, slices.Sorted(slices.Values(r.GetVoters())), req.GetMutation())
			printWarnings(cmd, r.GetWarnings())
		case operator.KindOf(err) == problem.NotFound && (*ifExists || maybeRemoved):
			fmt.Fprintf(cmd.ErrOrStderr(), "%s is not a member\n", req.GetNode())
		default:
			return err
		}
		return cmdutil.Show(cmd, cmp.Or(r, &controlv1.RemoveNodeResponse{}), cmdutil.Table{})
	})
	return cmd
}
