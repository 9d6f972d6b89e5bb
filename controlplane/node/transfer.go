package node

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"parley/internal/problem"
)

// TransferLeadership makes one of some voters the leader, and returns its ID. It chooses one that responds to a new heartbeat, because
// Raft refuses all writes during a transfer, and one to an unreachable node lasts until its requests time out.
func (n *Node) TransferLeadership(ctx context.Context, voters ...Member) (to string, _ error) {
	limited, cancel := context.WithTimeout(ctx, 2*n.Config.Election)
	defer cancel()
	for round := n.confirmations.begin(); ; {
		i, changed := n.confirmations.firstOf(round, voters)
		if i >= 0 {
			n.transfers.Add(1)
			return voters[i].ID, n.Await(n.Raft.LeadershipTransferToServer(raft.ServerID(voters[i].ID), raft.ServerAddress(voters[i].RaftAddr)))
		}
		select {
		case <-changed:
		case <-limited.Done():
			return "", problem.New(problem.Unavailable, "the next leader does not respond")
		}
	}
}

// firstOf returns the index of the first voter that has accepted a request of a round, or -1.
func (c *confirmations) firstOf(round uint64, voters []Member) (_ int, changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.IndexFunc(voters, func(m Member) bool { return c.accepted[raft.ServerID(m.ID)] >= round }), c.changed
}

// TransferToHealthyVoter transfers leadership to a healthy voter.
func (n *Node) TransferToHealthyVoter(ctx context.Context, voters MemberList) error {
	var healthy []Member
	for i, s := range n.MemberStatuses(ctx, voters) {
		if n.canVote(s) {
			healthy = append(healthy, voters[i])
		}
	}
	if len(healthy) == 0 {
		return problem.New(problem.Precond, "no other voter is healthy; check them with parley raft list-peers")
	}
	if _, err := n.TransferLeadership(ctx, healthy...); err != nil {
		return problem.Wrap(err, problem.Unavailable, "leadership transfer failed: %v; try again", err)
	}
	return nil
}
