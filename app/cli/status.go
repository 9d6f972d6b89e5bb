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

func statusCommand() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show control plane status and node health", Args: exactArgs(),
		Long: "Show the status of the first control node that responds, the last Raft index published to each\n" +
			"region's etcd, and the health of every node. Exits with code 1 if any node is unhealthy, and 5 if no\n" +
			"node responds.\n\n" + healthHelp,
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
			if len(peers.Msg.GetPublished()) > 0 { // a follower's status lacks the published indexes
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

// statusOutput combines the status and the peer list in one JSON object.
type statusOutput struct {
	*controlv1.GetStatusResponse

	peers []*controlv1.Peer
}

// MarshalJSON implements json.Marshaler.
func (s *statusOutput) MarshalJSON() ([]byte, error) {
	return marshalMerged(s.GetStatusResponse, &controlv1.ListPeersResponse{Peers: s.peers})
}
