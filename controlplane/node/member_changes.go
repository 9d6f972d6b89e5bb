package node

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"parley/controlplane/state"
	"parley/internal/auth/pki"
	"parley/internal/problem"
)

// CandidateStatus returns the status of the node that p describes, after verifying that its config
// agrees with p.
func (n *Node) CandidateStatus(ctx context.Context, p Peer) (Status, error) {
	s := n.fetchPeerStatus(ctx, p.APIURL)
	own := Config{ID: s.ID, Peers: s.Peers}.Self()
	switch {
	case s.revoked: // a renewed file takes a while to reach the node
		return s, problem.New(problem.Unavailable, "the certificate of node %s was revoked; give it a new one", p.ID)
	case s.Health == HealthUnreachable:
		return s, problem.New(problem.Unavailable, "no control node responds at %s; start node %s with a control certificate from this cluster's CA", p.APIURL, p.ID)
	case s.ID != p.ID:
		return s, problem.Field("id", "the node at %s has the ID %s, not %s", p.APIURL, s.ID, p.ID)
	case own.RaftAddr != p.RaftAddr:
		return s, problem.Field("address", "node %s lists itself in peers at %s, not at %s", p.ID, own.RaftAddr, p.RaftAddr)
	case strings.TrimSuffix(own.APIURL, "/") != strings.TrimSuffix(p.APIURL, "/"):
		return s, problem.Field("api_url", "node %s lists itself in peers at %s, not at %s", p.ID, own.APIURL, p.APIURL)
	}
	return s, nil
}

// A separate control node keeps its certificate and the signing keys after its removal, so the cluster revokes the one and replaces
// the others. It can do that only once Raft no longer needs the node's vote. A shared value records the removal beforehand, so that
// any leader finishes it.

const removalsPrefix = "removals/"

// PeerRemoval is the record of a separate control node that is being removed.
type PeerRemoval struct {
	ID string `json:"id"`
	// Certificate is the name to revoke. It is empty if the nodes share a certificate, as those of the Helm chart do.
	Certificate string    `json:"certificate,omitempty"`
	At          time.Time `json:"at"`
}

// PlanRemoval returns the record for the removal of a member.
func (n *Node) PlanRemoval(ctx context.Context, members MemberList, id string) PeerRemoval {
	names := n.CertificateNames(members, n.MemberStatuses(ctx, members))
	r := PeerRemoval{ID: id, Certificate: names[slices.Index(members.IDs(), id)], At: n.Deps.Now()}
	for i, m := range members {
		if m.ID != id && names[i] == r.Certificate {
			r.Certificate = ""
		}
	}
	return r
}

// CertificateNames returns the name in each member's certificate. A member that does not report it is taken to have its ID,
// or this node's certificate if that is not named after this node either.
func (n *Node) CertificateNames(members MemberList, statuses []Status) []string {
	shared := n.Deps.Identity.Identity().Name
	if shared == n.Config.ID {
		shared = ""
	}
	names := make([]string, len(members))
	for i, m := range members {
		if names[i] = cmp.Or(shared, m.ID); statuses[i].ID == m.ID && statuses[i].CertName != "" {
			names[i] = statuses[i].CertName
		}
	}
	return names
}

// RemoveMember carries out a plan of PlanRemoval. The caller must hold n.ChangingMembers.
func (n *Node) RemoveMember(r PeerRemoval) error {
	value, _ := json.Marshal(r) // plain values cannot fail
	if _, _, err := n.Propose(state.PutShared, CallerInfo{}, []state.SharedChange{{Key: removalsPrefix + r.ID, Value: value}}); err != nil {
		return err
	}
	if err := n.Await(n.Raft.RemoveServer(raft.ServerID(r.ID), 0, ProposeTimeout)); err != nil {
		return RaftError(err)
	}
	if err := n.finishRemovals(); err != nil {
		return problem.Wrap(err, problem.Unknown, "node %s is removed, and the next leader revokes its certificate", r.ID)
	}
	return nil
}

func (n *Node) pendingRemovals() (out []PeerRemoval) {
	n.FSM.Read(func(s *state.State) {
		for key, v := range s.Shared {
			var r PeerRemoval
			if strings.HasPrefix(key, removalsPrefix) && json.Unmarshal(v.Value, &r) == nil {
				out = append(out, r)
			}
		}
	})
	return out
}

// finishRemovals revokes the certificates of the removed nodes and has their keys replaced. It discards the record of a node whose
// removal has failed. The caller must hold n.ChangingMembers, and be the confirmed leader.
func (n *Node) finishRemovals() error {
	for _, r := range n.pendingRemovals() {
		changes := []state.SharedChange{{Key: removalsPrefix + r.ID, Delete: true}}
		if _, member := n.Members().Find(r.ID); !member {
			h := KeyHolder{Machine: r.ID} // without Control, because a new node can take the ID before the keys are replaced
			value, _ := json.Marshal(h)   // plain values cannot fail
			changes = append(changes, state.SharedChange{Key: h.Key(), Value: value})
			if r.Certificate != "" {
				changes = append(changes, state.SharedChange{Key: state.RevokedPrefix + pki.RevokedBefore(r.Certificate, r.At)})
			}
		}
		if _, _, err := n.Propose(state.PutShared, CallerInfo{}, changes); err != nil {
			return err
		}
		n.lead.WakeRotation()
	}
	return nil
}
