package controlplane

import (
	"cmp"
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"parley/internal/problem"
)

// voterCandidate is the control node of a machine.
type voterCandidate struct {
	id, region             string
	voter, leader, witness bool
	// available means that it can start voting now or, for a voter, that it has not been down for long.
	available bool
}

// voterCandidates returns the machines that are Raft members. The caller must hold changingMembers.
func (n *Node) voterCandidates(survey machineSurvey, lost func(name string) bool) (out []voterCandidate) {
	members := n.members()
	for _, m := range survey {
		if member, ok := members.find(m.Control); ok && !m.Joining() {
			out = append(out, voterCandidate{
				id: m.Control, region: m.Region, voter: member.voter, leader: m.Control == n.cfg.ID, witness: m.Witness,
				available: member.voter && !lost(m.Name) || !m.Stopping && n.hasCaughtUp(member, m.status),
			})
		}
	}
	return out
}

// chooseVoters returns the IDs of one, three or five voters, spread over the regions. Two machines get
// one voter, because with two the loss of either machine would stop the control plane.
func chooseVoters(all []voterCandidate) []string {
	three, threeMost := spreadVoters(all, 3)
	switch five, fiveMost := spreadVoters(all, 5); {
	case five != nil && (fiveMost <= 2 || threeMost > 1): // five must not depend on a region unless three do too
		return five
	case three != nil:
		return three
	case len(all) == 0:
		return nil
	}
	return []string{slices.MinFunc(all, func(a, b voterCandidate) int {
		return cmp.Or(prefer(a.available, b.available), prefer(!a.witness, !b.witness), prefer(a.leader, b.leader), prefer(a.voter, b.voter))
	}).id}
}

// spreadVoters picks n voters, and returns the most that are in one region. It returns nil if there are
// too few candidates.
func spreadVoters(all []voterCandidate, n int) (ids []string, most int) {
	rest := slices.DeleteFunc(slices.Clone(all), func(c voterCandidate) bool { return !c.available && !c.voter })
	if len(rest) < n {
		return nil, 0
	}
	inRegion := map[string]int{}
	for range n {
		best := slices.MinFunc(rest, func(a, b voterCandidate) int {
			return cmp.Or(prefer(a.available, b.available), cmp.Compare(inRegion[a.region], inRegion[b.region]),
				prefer(a.witness, b.witness), prefer(a.leader, b.leader), prefer(a.voter, b.voter))
		})
		inRegion[best.region]++
		ids, most = append(ids, best.id), max(most, inRegion[best.region])
		rest = slices.DeleteFunc(rest, func(c voterCandidate) bool { return c.id == best.id })
	}
	slices.Sort(ids)
	return ids, most
}

// prefer orders true before false.
func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	default:
		return 1
	}
}

// setVoters promotes the wanted nodes, and then demotes the other machines as far as the quorum allows.
// If this node must stop voting, it transfers leadership and returns an Unavailable error. The caller
// must hold changingMembers.
func (n *Node) setVoters(ctx context.Context, want []string) error {
	if len(want) == 0 {
		return nil
	}
	for _, m := range n.members() {
		if !m.voter && slices.Contains(want, m.ID) {
			if err := n.promote(m); err != nil {
				return err
			}
		}
	}
	for _, m := range n.unwantedVoters(ctx, want) {
		if err := n.demote(ctx, m.ID); err != nil {
			return err
		}
	}
	if slices.Contains(want, n.cfg.ID) || n.machineOf(n.cfg.ID).Name == "" {
		return nil
	}
	if err := n.transferToHealthyVoter(ctx, n.members().voters().without(n.cfg.ID)); err != nil {
		return err
	}
	return problem.New(problem.Unavailable, "node %s was the leader and has handed over; try again", n.cfg.ID)
}

// unwantedVoters returns the other machines that must stop voting. Those that are down come first, because
// the quorum needs the others until then.
func (n *Node) unwantedVoters(ctx context.Context, want []string) (out memberList) {
	all := slices.DeleteFunc(n.members().voters().without(n.cfg.ID), func(m member) bool { return slices.Contains(want, m.ID) || n.machineOf(m.ID).Name == "" })
	for i, s := range n.memberStatuses(ctx, all) {
		if n.canVote(s) {
			out = append(out, all[i])
		} else {
			out = slices.Insert(out, 0, all[i])
		}
	}
	return out
}

func (n *Node) demote(ctx context.Context, id string) error {
	if err := n.checkQuorumWithout(ctx, n.members(), id); err != nil {
		return err
	}
	if _, _, err := n.recordMembers(callerInfo{actor: "node " + n.cfg.ID}, "raft.demote_peer", id, n.cluster()); err != nil {
		return err
	}
	if err := n.await(n.raft.DemoteVoter(raft.ServerID(id), 0, proposeTimeout)); err != nil {
		return raftError(err)
	}
	n.log.Info("demoted a node to non-voter", "peer", id)
	return nil
}
