package cli

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

func raftCommand() *cobra.Command {
	peers := &cobra.Command{
		Use: "list-peers", Short: "List the control plane's nodes, and how each is", Args: exactArgs(),
		Long: "list-peers asks every node how it is. Exit code 1 says that one is not well:\n\n" + healthHelp,
		RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			r, err := c.ListPeers(cmd.Context(), connect.NewRequest(&controlv1.ListPeersRequest{}))
			if err != nil {
				return err
			}
			if err := show(cmd, r.Msg, peerTable(r.Msg.GetPeers())); err != nil {
				return err
			}
			return checkPeerHealth(r.Msg.GetPeers())
		}),
	}
	transfer := &cobra.Command{Use: "transfer-leader", Short: "Hand leadership over", Args: exactArgs()}
	to := transfer.Flags().String("to", "", "the node that is to lead (default: whichever is furthest on)")
	transfer.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		r, err := c.TransferLeader(cmd.Context(), connect.NewRequest(&controlv1.TransferLeaderRequest{To: *to}))
		if err != nil {
			return err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "leadership handed over")
		return show(cmd, r.Msg, table{})
	})
	return group("raft", "The control plane's own consensus", peers, transfer, group("snapshot", "Save and restore the state", snapshotSave(), snapshotRestore()))
}

const healthHelp = "  silent   it does not answer\n  apart    it answers, and hears no leader\n  behind   it lacks over 1,000 entries\n" +
	"  stalled  its disk takes no writes\n  full     its disk has little room"

// peerTable is the control plane's nodes. A node of an earlier build can't say how the others are.
func peerTable(peers []*controlv1.Peer) table {
	t := table{head: []string{"NODE", "ADDRESS", "API", "ROLE", "HEALTH", "SINCE", "APPLIED", "BEHIND"}}
	for _, p := range peers {
		role := "follower"
		if p.GetLeader() {
			role = "leader"
		}
		applied, behind := "-", "-"
		if p.GetAppliedIndex() > 0 {
			applied, behind = strconv.FormatUint(p.GetAppliedIndex(), 10), strconv.FormatUint(p.GetBehind(), 10)
		}
		if p.GetHealth() == "silent" {
			role = "-" // what it last was says nothing
		}
		t.add(p.GetId(), p.GetAddress(), orDash(p.GetApiUrl()), role, orDash(p.GetHealth()), formatTime(p.GetSinceUs()), applied, behind)
	}
	return t
}

// unhealthyError is what was looked at, and is not as it should be. It is the failure of nothing else.
type unhealthyError string

// Error implements error.
func (u unhealthyError) Error() string { return string(u) }

// ExitCode is the process's.
func (unhealthyError) ExitCode() int { return ExitFailure }

// checkPeerHealth says which nodes are not well, or nil.
func checkPeerHealth(peers []*controlv1.Peer) error {
	var bad []string
	hasLeader := false
	for _, p := range peers {
		hasLeader = hasLeader || p.GetLeader()
		if h := p.GetHealth(); h != "" && h != "well" {
			text := p.GetId() + " is " + h
			if h == "silent" && p.GetSinceUs() > 0 {
				text += " since " + formatTime(p.GetSinceUs())
			}
			bad = append(bad, text)
		}
	}
	if !hasLeader {
		bad = append(bad, "there is no leader")
	}
	if len(bad) == 0 {
		return nil
	}
	return unhealthyError("the control plane is not well: " + strings.Join(bad, "; "))
}

func statusCommand() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "The control plane, and how each of its nodes is", Args: exactArgs(),
		Long: "status shows the first node that answers, up to which entry each region's etcd has what the control plane decided, and how every node is. " +
			"Exit code 1 says that one is not well, 5 that none answers:\n\n" + healthHelp,
		RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			r, err := c.GetStatus(cmd.Context(), connect.NewRequest(&controlv1.GetStatusRequest{}))
			if err != nil {
				return err
			}
			peers, err := c.ListPeers(cmd.Context(), connect.NewRequest(&controlv1.ListPeersRequest{}))
			if err != nil {
				return err
			}
			status := &statusOutput{GetStatusResponse: r.Msg, peers: peers.Msg.GetPeers()}
			if len(peers.Msg.GetPublished()) > 0 { // a follower does not know it
				r.Msg.Published = peers.Msg.GetPublished()
			}
			var published []string
			for _, region := range slices.Sorted(maps.Keys(r.Msg.GetPublished())) {
				published = append(published, fmt.Sprintf("%s@%d", region, r.Msg.GetPublished()[region]))
			}
			t := table{head: []string{"NODE", "ROLE", "LEADER", "APPLIED", "PUBLISHED"}}
			t.add(r.Msg.GetNode(), r.Msg.GetRole(), orDash(r.Msg.GetLeader()), strconv.FormatUint(r.Msg.GetAppliedIndex(), 10), orDash(strings.Join(published, " ")))
			if err := showJSON(cmd, status, t, peerTable(status.peers)); err != nil {
				return err
			}
			return checkPeerHealth(status.peers)
		}),
	}
}

// statusOutput is a status with the nodes in one JSON object.
type statusOutput struct {
	*controlv1.GetStatusResponse

	peers []*controlv1.Peer
}

// MarshalJSON implements json.Marshaler.
func (s *statusOutput) MarshalJSON() ([]byte, error) {
	return marshalMerged(s.GetStatusResponse, &controlv1.ListPeersResponse{Peers: s.peers})
}
