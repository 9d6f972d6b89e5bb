package node

import (
	"cmp"
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"parley/internal/problem"
)

// VoterCandidate is the control node of a machine.
type VoterCandidate struct {
	id, region, zone       string
	voter, leader, witness bool
	// available means that it can start voting now or, for a voter, that it has not been down for long.
	available bool
}

// VoterCandidates returns the machines that are Raft members. The caller must hold ChangingMembers.
func (n *Node) VoterCandidates(survey MachineSurvey, lost func(name string) bool) (out []VoterCandidate) {
	members := n.Members()
	for _, m := range survey {
		if member, ok := members.Find(m.Control); ok && !m.Joining() {
			out = append(out, VoterCandidate{
				id: m.Control, region: m.Region, zone: m.Zone, voter: member.Voter, leader: m.Control == n.Config.ID, witness: m.Witness,
				available: member.Voter && !lost(m.Name) || !m.Stopping && n.hasCaughtUp(member, m.Status),
			})
		}
	}
	return out
}

// ChooseVoters returns the IDs of one, three or five voters, spread over the regions and then over their zones. Two machines get
// one voter, because with two the loss of either machine would stop the control plane.
func ChooseVoters(all []VoterCandidate) []string {
	three, threeSurvive := spreadVoters(all, 3)
	switch five, fiveSurvive := spreadVoters(all, 5); {
	case five != nil && fiveSurvive >= threeSurvive:
		return five
	case three != nil:
		return three
	case len(all) == 0:
		return nil
	}
	return []string{slices.MinFunc(all, func(a, b VoterCandidate) int {
		return cmp.Or(Prefer(a.available, b.available), Prefer(!a.witness, !b.witness), Prefer(a.leader, b.leader), Prefer(a.voter, b.voter))
	}).id}
}

// failureDomain is the largest kind of loss that a quorum survives, wherever it happens.
type failureDomain int

const (
	oneMachine failureDomain = iota
	oneZone
	oneRegion
)

// spreadVoters picks n voters, or returns nil if there are too few candidates. The machines of a region that have no zone
// count as one zone.
func spreadVoters(all []VoterCandidate, n int) (ids []string, survives failureDomain) {
	rest := slices.DeleteFunc(slices.Clone(all), func(c VoterCandidate) bool { return !c.available && !c.voter })
	if len(rest) < n {
		return nil, oneMachine
	}
	type zone struct{ region, name string }
	inRegion, inZone, survives := map[string]int{}, map[zone]int{}, oneRegion
	for range n {
		best := slices.MinFunc(rest, func(a, b VoterCandidate) int {
			return cmp.Or(Prefer(a.available, b.available), cmp.Compare(inRegion[a.region], inRegion[b.region]),
				cmp.Compare(inZone[zone{a.region, a.zone}], inZone[zone{b.region, b.zone}]),
				Prefer(a.witness, b.witness), Prefer(a.leader, b.leader), Prefer(a.voter, b.voter))
		})
		inRegion[best.region]++
		inZone[zone{best.region, best.zone}]++
		switch ids = append(ids, best.id); {
		case inZone[zone{best.region, best.zone}] > n/2:
			survives = oneMachine
		case inRegion[best.region] > n/2:
			survives = min(survives, oneZone)
		}
		rest = slices.DeleteFunc(rest, func(c VoterCandidate) bool { return c.id == best.id })
	}
	slices.Sort(ids)
	return ids, survives
}

// Prefer orders true before false.
func Prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	default:
		return 1
	}
}

// SetVoters promotes the wanted nodes, and then demotes the other machines as far as the quorum allows.
// If this node must stop voting, it transfers leadership and returns an Unavailable error. The caller
// must hold ChangingMembers.
func (n *Node) SetVoters(ctx context.Context, want []string) error {
	if len(want) == 0 {
		return nil
	}
	for _, m := range n.Members() {
		if !m.Voter && slices.Contains(want, m.ID) {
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
	if slices.Contains(want, n.Config.ID) || n.MachineOf(n.Config.ID).Name == "" {
		return nil
	}
	if err := n.TransferToHealthyVoter(ctx, n.Members().Voters().Without(n.Config.ID)); err != nil {
		return err
	}
	return problem.New(problem.Unavailable, "node %s was the leader and has handed over; try again", n.Config.ID)
}

// unwantedVoters returns the other machines that must stop voting. Those that are down come first, because
// the quorum needs the others until then.
func (n *Node) unwantedVoters(ctx context.Context, want []string) (out MemberList) {
	all := slices.DeleteFunc(n.Members().Voters().Without(n.Config.ID), func(m Member) bool {
		return slices.Contains(want, m.ID) || n.MachineOf(m.ID).Name == ""
	})
	for i, s := range n.MemberStatuses(ctx, all) {
		if n.canVote(s) {
			out = append(out, all[i])
		} else {
			out = slices.Insert(out, 0, all[i])
		}
	}
	return out
}

func (n *Node) demote(ctx context.Context, id string) error {
	if err := n.CheckQuorumWithout(ctx, n.Members(), id); err != nil {
		return err
	}
	if _, _, err := n.RecordMembers(CallerInfo{Actor: "node " + n.Config.ID}, "raft.demote_peer", id, n.Cluster()); err != nil {
		return err
	}
	if err := n.Await(n.Raft.DemoteVoter(raft.ServerID(id), 0, ProposeTimeout)); err != nil {
		return RaftError(err)
	}
	n.Log.Info("demoted a node to non-voter", "peer", id)
	return nil
}
