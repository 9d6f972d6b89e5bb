package node

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"parley/controlplane/state"
	"parley/internal/auth/pki"
)

// Values of Peer.health.
const (
	HealthOK          = "well"
	healthNoLeader    = "apart"
	HealthBehind      = "behind"
	healthStalled     = "stalled"
	healthFull        = "full"
	HealthUnreachable = "silent"
	HealthJoining     = "joining"
	HealthForeign     = "foreign"
)

// MaxHealthyLag is the number of entries that a healthy node may lag by. Under load, a node briefly
// lags by a few hundred.
const MaxHealthyLag = 1000

// Status is the status that a node reports to its peers.
type Status struct {
	Health    string `json:"health"`
	Since     int64  `json:"since_us"` // start time of the node
	Applied   uint64 `json:"applied_index"`
	Committed uint64 `json:"commit_index"`

	ID         string        `json:"id,omitempty"`
	Leads      bool          `json:"leads,omitempty"`
	Empty      bool          `json:"empty,omitempty"` // has no Raft state
	DirID      string        `json:"dir_id,omitempty"`
	Site       string        `json:"site,omitempty"`
	Zone       string        `json:"zone,omitempty"`
	Founders   []founder     `json:"founders,omitempty"`
	Cluster    state.Cluster `json:"cluster,omitzero"`      // from the local record
	HasCluster bool          `json:"has_cluster,omitempty"` // the replicated state has the cluster record too
	Peers      []Peer        `json:"peers,omitempty"`       // from the config
	LeaderURL  string        `json:"leader_url,omitempty"`
	Repaired   string        `json:"repaired,omitempty"` // see repairs.Latest
	Rotating   bool          `json:"rotating,omitempty"` // it trusts more than one CA
	LastEntry  LogPosition   `json:"last_entry,omitzero"`
	CertName   string        `json:"cert_name,omitempty"`
	CertIssued time.Time     `json:"cert_issued,omitzero"`

	// Only the leader has these.
	Unheard   map[string]int64  `json:"unheard_us,omitempty"` // last contact with each unreachable node
	Published map[string]uint64 `json:"published,omitempty"`

	Foreign bool `json:"-"` // it is unreachable because its certificate is from another CA
	revoked bool // it is unreachable because its certificate is revoked
	refuses bool // it is unreachable because this node's certificate is revoked
}

// The endpoint for the status of a node, and the size limit of a message between nodes.
const (
	PathPeer     = "/peerz" // serves Status to peers
	PeerBytesMax = 1 << 20
)

// StartedAt returns when Run has started the node.
func (n *Node) StartedAt() time.Time { return n.startedAt }

// Status returns the status that this node reports to its peers.
func (n *Node) Status() Status {
	_, leader := n.Raft.LeaderWithID()
	c := Status{Health: HealthOK, Since: n.startedAt.UnixMicro(), Applied: n.Raft.AppliedIndex(), Committed: n.Raft.CommitIndex()}
	r, p := n.Local.get()
	c.ID, c.Peers, c.Empty, c.DirID, c.Founders = n.Config.ID, n.Config.Peers, p == phaseEmpty, r.DirID, r.Founders
	c.Cluster, c.HasCluster, c.Zone = r.Cluster, n.Cluster().LogID != "", n.Config.Zone
	c.LastEntry, c.Site, c.Rotating = n.LastEntry(), n.Config.Site, len(pki.SplitCertificates(n.Deps.Identity.CAPEM())) > 1
	c.CertName, c.CertIssued = n.Deps.Identity.Identity().Name, n.Deps.Identity.Issued()
	if m := n.Config.Machine; m != nil && m.Repaired != nil {
		c.Repaired = m.Repaired()
	}
	if m, ok := n.Members().Find(string(leader)); ok {
		c.LeaderURL = m.APIURL
	}
	switch {
	case p == phaseEmpty, p == phaseCatchingUp:
		c.Health = HealthJoining
	case n.Stall.Active():
		c.Health = healthStalled
	case leader == "":
		c.Health = healthNoLeader
	case n.CheckDiskSpace() != nil:
		c.Health = healthFull
	}
	if n.Raft.State() == raft.Leader {
		c.Leads, c.Unheard, c.Published = true, n.Contacts.All(), n.lead.PublishedIndexes()
	}
	return c
}

// LogPosition identifies an entry of the Raft log.
type LogPosition struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// newerThan compares the ends of two logs as a Raft election does: by term, then by index.
func (p LogPosition) newerThan(other LogPosition) bool {
	return p.Term > other.Term || p.Term == other.Term && p.Index > other.Index
}

// LastEntry returns the end of the node's log, which may be in a snapshot.
func (n *Node) LastEntry() LogPosition {
	stats := n.Raft.Stats() // Raft has no accessor for the last term
	number := func(key string) uint64 {
		v, _ := strconv.ParseUint(stats[key], 10, 64) // Raft formats these from integers
		return v
	}
	log := LogPosition{Term: number("last_log_term"), Index: number("last_log_index")}
	if snapshot := (LogPosition{Term: number("last_snapshot_term"), Index: number("last_snapshot_index")}); snapshot.Index > log.Index {
		return snapshot
	}
	return log
}

// MemberStatuses requests the status of each member.
func (n *Node) MemberStatuses(ctx context.Context, members MemberList) []Status {
	urls := make([]string, len(members))
	for i, m := range members {
		urls[i] = m.APIURL
		if m.ID == n.Config.ID {
			urls[i] = n.Config.Self().APIURL
		}
	}
	return n.fetchStatuses(ctx, urls)
}

// fetchStatuses requests the status at each URL concurrently.
func (n *Node) fetchStatuses(ctx context.Context, urls []string) []Status {
	statuses := make([]Status, len(urls))
	var all sync.WaitGroup
	for i, url := range urls {
		all.Go(func() { statuses[i] = n.fetchPeerStatus(ctx, url) })
	}
	all.Wait()
	return statuses
}

// fetchPeerStatus requests the status of the node at url.
func (n *Node) fetchPeerStatus(ctx context.Context, url string) Status {
	if n.up.Load() && url == n.Config.Self().APIURL {
		return n.Status()
	}
	unreachable := Status{Health: HealthUnreachable}
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(url, "/")+PathPeer, nil)
	if err != nil {
		return unreachable
	}
	res, err := n.PeerHTTP.RoundTrip(r)
	if err != nil {
		unreachable.Foreign, unreachable.revoked = pki.IsForeign(err), errors.Is(err, pki.ErrRevoked)
		return unreachable
	}
	defer func() { _ = res.Body.Close() }() // a close error is harmless after reading
	if res.StatusCode != http.StatusOK {
		unreachable.refuses = res.StatusCode == http.StatusUnauthorized
		return unreachable
	}
	var c Status
	if json.NewDecoder(io.LimitReader(res.Body, PeerBytesMax)).Decode(&c) != nil {
		return unreachable
	}
	return c
}

// ContactTracker records the leader's last contact with each follower whose heartbeats are failing.
type ContactTracker struct {
	mu    sync.Mutex
	since map[string]int64 // µs
}

// watch observes Raft's heartbeats. It does its work in the observer's filter, which rejects every
// observation, so no goroutine has to drain a channel.
func (u *ContactTracker) watch(r *raft.Raft) {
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
		case raft.PeerObservation:
			delete(u.since, string(seen.Peer.ID))
		case raft.RaftState: // new term: unreachable followers may have recovered since
			clear(u.since)
		}
		return false
	}))
}

// All returns the time of the last contact with each unreachable node, in Unix microseconds.
func (u *ContactTracker) All() map[string]int64 {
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
