package api

import (
	"context"
	"encoding/json"
	"net/http"

	"parley/controlplane/node"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
)

func (a *Server) handlePeerStatus(w http.ResponseWriter, r *http.Request) {
	if !fromControlNode(r) {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(a.n.Status()) // the peer may have disconnected
}

// ListPeers implements ControlService.
func (a *Server) ListPeers(ctx context.Context, _ *controlv1.ListPeersRequest) (*controlv1.ListPeersResponse, error) {
	members, cluster := a.n.Members(), a.n.Cluster()
	statuses := a.n.MemberStatuses(ctx, members)
	_, leader := a.n.Raft.LeaderWithID()
	out := &controlv1.ListPeersResponse{ClusterId: cluster.ID, MembershipVersion: members.Version()}
	var committed uint64
	lastContact := map[string]int64{}
	for i, c := range statuses {
		if node.IsForeign(cluster, c.Cluster) {
			statuses[i] = node.Status{Health: node.HealthForeign, Since: c.Since}
			continue
		}
		if c.ID != "" && c.ID != members[i].ID { // another node has taken over the address
			statuses[i] = node.Status{Health: node.HealthUnreachable}
			continue
		}
		committed = max(committed, c.Committed)
		if members[i].ID == string(leader) {
			out.Published = c.Published
			if c.Unheard != nil {
				lastContact = c.Unheard
			}
		}
	}
	for i, m := range members {
		peer := peerProto(m, statuses[i], committed)
		peer.Leader, peer.Site = m.ID == string(leader), cluster.Sites[m.ID]
		a.n.FSM.Read(func(s *state.State) { peer.Zone = s.ZoneOfControl(m.ID) })
		if peer.Machine = a.n.MachineOf(m.ID).Name; statuses[i].Peers != nil && peer.GetMachine() == "" {
			peer.ConfigDifference = members.Difference(statuses[i].Peers)
		}
		if peer.GetHealth() == node.HealthUnreachable {
			peer.SinceUs = lastContact[m.ID]
		}
		out.Peers = append(out.Peers, peer)
	}
	return out, nil
}

// peerProto describes a member with status s, given the highest commit index of any member.
func peerProto(m node.Member, s node.Status, committed uint64) *controlv1.Peer {
	peer := &controlv1.Peer{Id: m.ID, Address: m.RaftAddr, ApiUrl: m.APIURL, Voter: m.Voter, Health: s.Health, SinceUs: s.Since, AppliedIndex: s.Applied}
	if s.Applied > 0 || s.Health == node.HealthJoining {
		peer.Behind = committed - min(committed, s.Applied)
	}
	if s.Health == node.HealthOK && peer.GetBehind() > node.MaxHealthyLag {
		peer.Health = node.HealthBehind
	}
	return peer
}
