package controlplane

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync"

	"connectrpc.com/connect"
	"github.com/hashicorp/raft"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
)

// Values of Peer.health.
const (
	healthOK          = "well"
	healthNoLeader    = "apart"
	healthBehind      = "behind"
	healthStalled     = "stalled"
	healthFull        = "full"
	healthUnreachable = "silent"
)

// maxHealthyLag is the number of entries that a healthy node may lag by. Under load, a node briefly
// lags by a few hundred.
const maxHealthyLag = 1000

// nodeStatus is the status that a node reports to its peers.
type nodeStatus struct {
	Health    string `json:"health"`
	Since     int64  `json:"since_us"` // start time of the node
	Applied   uint64 `json:"applied_index"`
	Committed uint64 `json:"commit_index"`

	// Only the leader has these.
	Unheard   map[string]int64  `json:"unheard_us,omitempty"` // last contact with each unreachable node
	Published map[string]uint64 `json:"published,omitempty"`
}

const (
	pathPeer     = "/peerz" // serves nodeStatus to peers
	peerBytesMax = 1 << 20
	healthLegacy = healthOK // assumed for an older build that responds but lacks the endpoint
)

func (n *Node) status() nodeStatus {
	_, leader := n.raft.LeaderWithID()
	c := nodeStatus{Health: healthOK, Since: n.startedAt.UnixMicro(), Applied: n.raft.AppliedIndex(), Committed: n.raft.CommitIndex()}
	switch {
	case n.stall.active():
		c.Health = healthStalled
	case leader == "":
		c.Health = healthNoLeader
	case n.checkDiskSpace() != nil:
		c.Health = healthFull
	}
	if n.raft.State() == raft.Leader {
		c.Unheard, c.Published = n.contacts.all(), n.lead.publishedIndexes()
	}
	return c
}

func (a *api) handlePeerStatus(w http.ResponseWriter, r *http.Request) {
	if !fromControlNode(r) {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(a.n.status()) // the peer may have disconnected
}

// fetchPeerStatus requests the status of another node.
func (a *api) fetchPeerStatus(ctx context.Context, url string) nodeStatus {
	unreachable := nodeStatus{Health: healthUnreachable}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url+pathPeer, nil)
	if err != nil {
		return unreachable
	}
	res, err := a.n.peerHTTP.RoundTrip(r)
	if err != nil {
		return unreachable
	}
	defer func() { _ = res.Body.Close() }() // a close error is harmless after reading
	if res.StatusCode != http.StatusOK {
		return nodeStatus{Health: healthLegacy}
	}
	var c nodeStatus
	if json.NewDecoder(io.LimitReader(res.Body, peerBytesMax)).Decode(&c) != nil {
		return unreachable
	}
	return c
}

// ListPeers implements ControlService.
func (a *api) ListPeers(ctx context.Context, _ *connect.Request[controlv1.ListPeersRequest]) (*connect.Response[controlv1.ListPeersResponse], error) {
	f := a.n.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "cannot read the Raft configuration")
	}
	servers := f.Configuration().Servers
	statuses := make([]nodeStatus, len(servers))
	var all sync.WaitGroup
	for i, s := range servers {
		if string(s.ID) == a.n.cfg.ID {
			statuses[i] = a.n.status()
			continue
		}
		p, _ := a.n.cfg.peer(string(s.ID)) // a node missing from the config has no URL and is reported as unreachable
		all.Go(func() { statuses[i] = a.fetchPeerStatus(ctx, p.APIURL) })
	}
	all.Wait()
	_, leader := a.n.raft.LeaderWithID()
	out := &controlv1.ListPeersResponse{}
	var committed uint64
	lastContact := map[string]int64{}
	for i, c := range statuses {
		committed = max(committed, c.Committed)
		if servers[i].ID == leader {
			out.Published = c.Published
			if c.Unheard != nil {
				lastContact = c.Unheard
			}
		}
	}
	for i, s := range servers {
		p, _ := a.n.cfg.peer(string(s.ID))
		peer := &controlv1.Peer{
			Id: string(s.ID), Address: string(s.Address), ApiUrl: p.APIURL, Leader: s.ID == leader, Voter: s.Suffrage == raft.Voter,
			Health: statuses[i].Health, SinceUs: statuses[i].Since, AppliedIndex: statuses[i].Applied,
		}
		if peer.GetAppliedIndex() > 0 {
			peer.Behind = committed - min(committed, peer.GetAppliedIndex())
		}
		if peer.GetHealth() == healthOK && peer.GetBehind() > maxHealthyLag {
			peer.Health = healthBehind
		}
		if peer.GetHealth() == healthUnreachable {
			peer.SinceUs = lastContact[string(s.ID)]
		}
		out.Peers = append(out.Peers, peer)
	}
	return connect.NewResponse(out), nil
}

// contactTracker records the leader's last contact with each follower whose heartbeats are failing.
type contactTracker struct {
	mu    sync.Mutex
	since map[string]int64 // µs
}

// watch observes Raft's heartbeats. It does its work in the observer's filter, which rejects every
// observation, so no goroutine has to drain a channel.
func (u *contactTracker) watch(r *raft.Raft) {
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		u.mu.Lock()
		defer u.mu.Unlock()
		switch seen := o.Data.(type) {
		case raft.FailedHeartbeatObservation:
			if u.since == nil {
				u.since = map[string]int64{}
			}
			u.since[string(seen.PeerID)] = seen.LastContact.UnixMicro()
		case raft.ResumedHeartbeatObservation:
			delete(u.since, string(seen.PeerID))
		case raft.RaftState: // new term: unreachable followers may have recovered since
			clear(u.since)
		}
		return false
	}))
}

func (u *contactTracker) all() map[string]int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	out := make(map[string]int64, len(u.since))
	for id, at := range u.since {
		if at > 0 { // skip followers that were never reached
			out[id] = at
		}
	}
	return out
}
