package node

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"parley/controlplane/state"
	"parley/internal/problem"
)

// This file holds the leader's side of membership changes. Every change holds Node.ChangingMembers.

// maxMembers allows two replacements to join the largest supported cluster.
const maxMembers = 9

// Values of AddPeerResponse.outcome.
const (
	outcomeAdded     = "added"
	outcomeReplaced  = "replaced"
	OutcomeUnchanged = "unchanged"
)

// runMembership records the cluster's identity, finishes removals and promotes non-voters while this node is the
// leader. It runs until ctx is done.
func (n *Node) runMembership(ctx context.Context) {
	for {
		changed, wait := n.FSM.NextChange(), 2*n.Config.Election
		identified := n.Cluster().LogID != ""
		if identified {
			changed = nil
		}
		if n.Raft.State() == raft.Leader && (!identified || len(n.awaitingPromotion())+len(n.pendingRemovals()) > 0) {
			wait = n.Config.Election / 5
			if err := n.maintainMembership(ctx); err != nil && ctx.Err() == nil {
				n.Log.Warn("failed to update the cluster's membership; retrying", "err", err)
				wait = RetryDelay
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-n.memberAdded:
		case <-time.After(wait):
		}
	}
}

func (n *Node) maintainMembership(ctx context.Context) error {
	n.ChangingMembers.Lock()
	defer n.ChangingMembers.Unlock()
	if err := n.Linearizable(); err != nil {
		return err
	}
	if err := n.identifyCluster(ctx); err != nil {
		return err
	}
	if err := n.finishRemovals(); err != nil {
		return err
	}
	for _, m := range n.awaitingPromotion() {
		if !n.hasCaughtUp(m, n.fetchPeerStatus(ctx, m.APIURL)) {
			continue
		}
		if err := n.promote(m); err != nil {
			return err
		}
	}
	return nil
}

// awaitingPromotion returns the non-voters, except those of machines, for which ChooseVoters decides.
func (n *Node) awaitingPromotion() MemberList {
	return slices.DeleteFunc(n.Members(), func(m Member) bool { return m.Voter || n.MachineOf(m.ID).Name != "" || n.WasRemoved(m.ID) })
}

// hasCaughtUp reports whether a member with status s can become a voter. It must have applied the last
// change, which proves that its Raft address works.
func (n *Node) hasCaughtUp(m Member, s Status) bool {
	return s.ID == m.ID && n.canVote(s) && s.Applied >= n.lastMemberChange && s.Applied+MaxHealthyLag >= n.Raft.CommitIndex()
}

func (n *Node) promote(m Member) error {
	if _, _, err := n.RecordMembers(CallerInfo{Actor: "node " + n.Config.ID}, "raft.promote_peer", m.ID, n.Cluster()); err != nil {
		return err
	}
	if err := n.Await(n.Raft.AddVoter(raft.ServerID(m.ID), raft.ServerAddress(m.RaftAddr), 0, ProposeTimeout)); err != nil {
		return RaftError(err)
	}
	n.Log.Info("promoted a node to voter", "peer", m.ID)
	return nil
}

// identifyCluster assigns the cluster's IDs if the state is initialized and has none. It prefers the
// IDs that any node has stored, because the state loses them in a snapshot taken by an older build.
func (n *Node) identifyCluster(ctx context.Context) error {
	var c state.Cluster
	var derived string
	n.FSM.Read(func(s *state.State) { c, derived = s.Cluster, s.DerivedClusterID() })
	if c.LogID != "" || derived == "" {
		return nil
	}
	r, _ := n.Local.get()
	known, members := r.Cluster, n.Members()
	for i, s := range n.MemberStatuses(ctx, members) {
		if r.Cluster.LogID == "" && s.Cluster.LogID != "" {
			known = s.Cluster
		}
		if s.ID == members[i].ID {
			c = withNode(c, s)
		}
	}
	c.ID, c.LogID, c.Replaces = cmp.Or(c.ID, known.ID, derived), cmp.Or(known.LogID, derived), known.Replaces
	if _, _, err := n.RecordMembers(CallerInfo{}, "raft.identify", c.ID, c); err != nil {
		return err
	}
	n.Log.Info("recorded the cluster ID", "cluster", c.ID)
	return nil
}

// withNode returns c with the directory ID and the site of the node with status s.
func withNode(c state.Cluster, s Status) state.Cluster {
	dirs, sites := map[string]string{}, map[string]string{}
	maps.Copy(dirs, c.DirIDs)
	maps.Copy(sites, c.Sites)
	dirs[s.ID], sites[s.ID] = s.DirID, s.Site
	c.DirIDs, c.Sites = dirs, sites
	return c
}

// hasOtherDirectory reports whether the node with status s has a different data directory than the
// one recorded for its ID. It returns false if none is recorded.
func (n *Node) hasOtherDirectory(s Status) bool {
	recorded := n.Cluster().DirIDs[s.ID]
	return recorded != "" && recorded != s.DirID
}

// mayLackEntries reports whether the node with status s may lack entries that the member with its
// ID has acknowledged. Such a node must not inherit the member's vote.
func (n *Node) mayLackEntries(s Status) bool {
	return s.Health == HealthJoining || n.hasOtherDirectory(s)
}

// RecordMembers writes c with the API URLs, directory IDs and sites of the members and of the given
// nodes. The entry is audited if who has an actor.
func (n *Node) RecordMembers(who CallerInfo, action, object string, c state.Cluster, more ...Peer) (audit string, index uint64, err error) {
	dirs, sites := c.DirIDs, c.Sites
	c.APIURLs, c.DirIDs, c.Sites = map[string]string{}, map[string]string{}, map[string]string{}
	for _, p := range append(n.Members().Peers(), more...) {
		c.APIURLs[p.ID] = p.APIURL
		if dir := dirs[p.ID]; dir != "" {
			c.DirIDs[p.ID] = dir
		}
		if site := sites[p.ID]; site != "" {
			c.Sites[p.ID] = site
		}
	}
	return n.Propose(state.Note, who, state.NoteBody{Action: action, Object: object, Cluster: &c})
}

// BeginMemberChange takes Node.ChangingMembers and returns the members, once this node is confirmed
// as the leader of an identified cluster. The caller must unlock, even after an error.
func (n *Node) BeginMemberChange(ctx context.Context, expectedVersion uint64) (MemberList, error) {
	n.ChangingMembers.Lock()
	if err := n.Linearizable(); err != nil {
		return nil, err
	}
	if err := n.identifyCluster(ctx); err != nil {
		return nil, err
	}
	if n.Cluster().LogID == "" {
		return nil, problem.New(problem.Unavailable, "the cluster is not initialized yet; try again")
	}
	members := n.Members()
	if v := members.Version(); expectedVersion != 0 && expectedVersion != v {
		return nil, problem.New(problem.Precond, "the membership version is %d, expected %d: the members have changed; list them again and retry", v, expectedVersion)
	}
	return members, nil
}

// canVote reports whether a node with status s can acknowledge this leader's entries.
func (n *Node) canVote(s Status) bool {
	return slices.Contains([]string{HealthOK, healthFull}, s.Health) && !IsForeign(n.Cluster(), s.Cluster)
}

// CheckQuorumWithout returns an error unless the voters other than id have a working majority.
func (n *Node) CheckQuorumWithout(ctx context.Context, members MemberList, id string) error {
	rest := members.Without(id).Voters()
	if len(rest) == 0 {
		return problem.New(problem.Conflict, "node %s is the only voter; add another node first", id)
	}
	var down []string
	for i, s := range n.MemberStatuses(ctx, rest) {
		if !n.canVote(s) {
			down = append(down, rest[i].ID)
		}
	}
	if up := len(rest) - len(down); up < rest.quorum() {
		return problem.New(problem.Conflict, "the cluster would lose quorum without %s: it would need %d of %d voters, and %d would be available; first repair or remove %s",
			id, rest.quorum(), len(rest), up, strings.Join(down, ", "))
	}
	return nil
}

// PlanAddition checks that the node with status s can become a member at the addresses p, and
// returns the outcome.
func (n *Node) PlanAddition(ctx context.Context, members MemberList, p Peer, s Status) (string, error) {
	old, exists := members.Find(p.ID)
	if exists && old.Peer == p && (s.Health != HealthJoining || !old.Voter) && !IsForeign(n.Cluster(), s.Cluster) {
		return OutcomeUnchanged, nil
	}
	if err := n.checkCandidate(members, p, s); err != nil {
		return "", err
	}
	if err := n.checkRelease(ctx, p); err != nil {
		return "", err
	}
	if !exists || old.RaftAddr != p.RaftAddr {
		conn, err := n.dial(ctx, "tcp", p.RaftAddr)
		if err != nil {
			return "", problem.Wrap(err, problem.Unavailable, "the leader cannot connect to node %s at %s: %v", p.ID, p.RaftAddr, err)
		}
		_ = conn.Close() // nothing was sent
	}
	if !exists {
		return outcomeAdded, nil
	}
	if running := n.fetchPeerStatus(ctx, old.APIURL); running.Health != HealthUnreachable && running.Since != s.Since && cmp.Or(running.ID, p.ID) == p.ID {
		return "", problem.New(problem.Conflict, "another node with ID %s is running at %s; stop it, or give the new node another ID", p.ID, old.APIURL)
	}
	if old.Voter && n.mayLackEntries(s) {
		return outcomeReplaced, n.CheckQuorumWithout(ctx, members, p.ID)
	}
	return outcomeReplaced, nil
}

// checkCandidate returns an error if the node's data or addresses conflict with the cluster.
func (n *Node) checkCandidate(members MemberList, p Peer, s Status) error {
	_, exists := members.Find(p.ID)
	switch c := n.Cluster(); {
	case IsForeign(c, s.Cluster):
		return problem.New(problem.Conflict, "node %s %s; move its data directory aside, and start it again", p.ID, describeForeign(c, s.Cluster))
	case !exists && !s.Empty && s.Cluster.LogID == "":
		return problem.New(problem.Conflict, "node %s has data of an unknown cluster; move its data directory aside, and start it again", p.ID)
	case !exists && len(members) >= maxMembers && n.MachineOf(p.ID).Name == "":
		return problem.New(problem.Conflict, "the cluster already has %d members; remove one first", maxMembers)
	case p.ID == n.Config.ID && s.Since != n.startedAt.UnixMicro():
		return problem.New(problem.Conflict, "the leader has the ID %s; give the new node another ID", p.ID)
	}
	for _, m := range members.Without(p.ID) {
		if m.RaftAddr == p.RaftAddr || m.APIURL == p.APIURL {
			return problem.New(problem.Conflict, "member %s has the same address; first run: parley raft remove-peer %s", m.ID, m.ID)
		}
	}
	return nil
}

// AddMember carries out a plan of PlanAddition.
func (n *Node) AddMember(who CallerInfo, members MemberList, p Peer, s Status) (audit string, index uint64, err error) {
	id := raft.ServerID(p.ID)
	// Revoke the vote before recording the directory. Otherwise, after a failure in between, the retry
	// would look like an address change and keep the vote.
	if _, exists := members.Find(p.ID); exists && n.mayLackEntries(s) {
		if err := n.Await(n.Raft.RemoveServer(id, 0, ProposeTimeout)); err != nil {
			return "", 0, RaftError(err)
		}
	}
	if audit, index, err = n.RecordMembers(who, "raft.add_peer", p.ID+" "+p.RaftAddr, withNode(n.Cluster(), s), p); err != nil {
		return "", 0, err
	}
	f := n.Raft.AddNonvoter(id, raft.ServerAddress(p.RaftAddr), 0, ProposeTimeout) // for a voter, changes only the address
	if err := n.Await(f); err != nil {
		return "", 0, RaftError(err)
	}
	n.lastMemberChange = f.Index()
	select {
	case n.memberAdded <- struct{}{}:
	default: // already signaled
	}
	n.Log.Info("added a node or changed its address", "peer", p.ID, "addr", p.RaftAddr, "by", who.Actor)
	return audit, index, nil
}

// AdmitNode adds an empty node or records the addresses of a member. It reports whether the node is
// a member. A node that was removed or replaced and still has its data stays out.
func (n *Node) AdmitNode(ctx context.Context, who CallerInfo, req JoinRequest) (bool, error) {
	s := req.Node
	p := Config{ID: s.ID, Peers: s.Peers}.Self()
	if err := p.Validate(); err != nil {
		return false, err
	}
	members, err := n.BeginMemberChange(ctx, 0)
	defer n.ChangingMembers.Unlock()
	if err != nil {
		return false, err
	}
	old, exists := members.Find(p.ID)
	if joining := s.Health == HealthJoining; n.WasRemoved(p.ID) || !joining && !exists || joining && req.Manual && (!exists || old.Voter) {
		return false, nil
	}
	// Raft replicates to whichever directory is at the member's addresses, so that one is accepted.
	if !s.Empty && n.hasOtherDirectory(s) && (old.Peer != p || n.fetchPeerStatus(ctx, old.APIURL).DirID != s.DirID) {
		return false, nil
	}
	outcome, err := n.PlanAddition(ctx, members, p, s)
	switch {
	case err != nil:
	case outcome != OutcomeUnchanged:
		_, _, err = n.AddMember(who, members, p, s)
	case !s.HasCluster && s.Applied >= n.Raft.CommitIndex(), n.Cluster().APIURLs[p.ID] == "", n.Cluster().DirIDs[p.ID] != s.DirID,
		n.Cluster().Sites[p.ID] != s.Site:
		_, _, err = n.RecordMembers(CallerInfo{}, "raft.identify", p.ID, withNode(n.Cluster(), s)) // the record is incomplete, or an older build dropped it
	}
	return err == nil, err
}
