package cluster

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	"parley/app/internal/status"
	"parley/internal/collect"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

func raftCommand() *cobra.Command {
	peers := &cobra.Command{
		Use: "list-peers", Short: "List control plane nodes and their health", Args: cmdutil.ExactArgs(),
		Long:    "Query the health of every control plane node. Exits with code 1 if any node is unhealthy or is not a voter yet.\n\n" + healthHelp,
		Example: "  parley raft list-peers",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			r, err := c.ListPeers(cmd.Context(), &controlv1.ListPeersRequest{})
			if err != nil {
				return err
			}
			if err := cmdutil.Show(cmd, r, peerTable(r.GetPeers())); err != nil {
				return err
			}
			for _, p := range r.GetPeers() {
				if d := p.GetConfigDifference(); d != "" {
					fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s started with a peers list that %s; update its config before its next start\n", p.GetId(), d)
				}
			}
			return checkPeerHealth(r.GetPeers())
		}),
	}
	transfer := &cobra.Command{
		Use: "transfer-leader", Short: "Transfer Raft leadership to another node", Args: cmdutil.ExactArgs(),
		Example: "  parley raft transfer-leader --to control-2",
	}
	to := transfer.Flags().String("to", "", "ID of the new leader (default: the most up-to-date node)")
	transfer.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		r, err := c.TransferLeader(cmd.Context(), &controlv1.TransferLeaderRequest{To: *to})
		if err != nil {
			return err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "leadership transferred")
		return cmdutil.Show(cmd, r, cmdutil.Table{})
	})
	return cmdutil.Group("raft", "Manage the control plane's Raft cluster", peers, raftAddPeer(), raftRemovePeer(), raftRecover(), transfer,
		raftReconcile(), cmdutil.Group("snapshot", "Save and restore control plane snapshots", snapshotSave(), snapshotRestore()))
}

const healthHelp = "Health values:\n\n" +
	"  well     healthy\n" +
	"  silent   not responding\n" +
	"  apart    responding, but has no contact with a leader\n" +
	"  behind   lagging by more than 1,000 log entries\n" +
	"  stalled  cannot write to its disk\n" +
	"  full     low on disk space\n" +
	"  joining  started with an empty data directory and has not caught up\n" +
	"  foreign  has the data of another cluster"

// peerTable lists the control plane nodes.
func peerTable(peers []*controlv1.Peer) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"NODE", "ADDRESS", "API", "ROLE", "HEALTH", "SINCE", "APPLIED", "LAG"}}
	for _, p := range peers {
		role := "follower"
		if p.GetLeader() {
			role = "leader"
		}
		if !p.GetVoter() {
			role = "non-voter"
		}
		applied, behind := "-", "-"
		if p.GetAppliedIndex() > 0 {
			applied, behind = strconv.FormatUint(p.GetAppliedIndex(), 10), strconv.FormatUint(p.GetBehind(), 10)
		}
		if p.GetHealth() == "silent" && p.GetVoter() {
			role = "-" // the last known role may be stale
		}
		t.Add(p.GetId(), p.GetAddress(), cmdutil.OrDash(p.GetApiUrl()), role, cmdutil.OrDash(p.GetHealth()),
			cmdutil.FormatTime(p.GetSinceUs()), applied, behind)
	}
	if slices.ContainsFunc(peers, func(p *controlv1.Peer) bool { return p.GetSite() != "" }) {
		t.Head = append(t.Head, "SITE")
		for i, p := range peers {
			t.Rows[i] = append(t.Rows[i], cmdutil.OrDash(p.GetSite()))
		}
	}
	return withZones(t, t.Head[len(t.Head)-1], collect.Map(peers, (*controlv1.Peer).GetZone))
}

// checkPeerHealth returns an error if any node is unhealthy or there is no leader.
func checkPeerHealth(peers []*controlv1.Peer) error {
	if text := status.PeerProblem(peers); text != "" {
		return cmdutil.UnhealthyError(text)
	}
	return nil
}
