package leader

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/problem"
)

const (
	machinePollInterval = 2 * time.Second
	// voterGrace is how long a voter may be down before another machine takes its vote.
	voterGrace = time.Minute
	// scaleInDelay is how long a member of a scaling group stays after a stop signal. It covers a reboot.
	scaleInDelay = 15 * time.Minute
)

// watchMachines logs failed machines, ends abandoned joins and maintains the voters until ctx is done.
func (l *Leader) watchMachines(ctx context.Context) {
	downSince := map[string]time.Time{}
	defer l.n.Metrics.SetMachines(nil)
	for ctx.Err() == nil {
		changed, machines := l.n.FSM.NextChange(), 0
		l.n.FSM.Read(func(s *state.State) { machines = len(s.Machines) })
		var due <-chan time.Time
		if machines > 1 || machines == 1 && len(l.n.Members()) > 1 {
			changed, due = nil, time.After(machinePollInterval)
			survey := l.n.SurveyMachines(ctx)
			l.trackFailures(ctx, survey, downSince)
			l.correctMachineZones(ctx, survey)
			if err := l.maintainMachines(ctx, survey, downSince); err != nil && ctx.Err() == nil && !problem.Is(err, problem.Unavailable) {
				l.n.Log.Warn("failed to update the machines' membership; retrying", "err", err)
			}
		} else {
			l.n.Metrics.SetMachines(nil)
		}
		select {
		case <-changed:
		case <-due:
		case <-ctx.Done():
		}
	}
}

func (l *Leader) trackFailures(ctx context.Context, survey node.MachineSurvey, downSince map[string]time.Time) {
	for _, m := range survey {
		switch _, was := downSince[m.Name]; {
		case ctx.Err() != nil:
		case m.Health() == node.MachineDown && !was:
			downSince[m.Name] = time.Now()
			if !m.Stopping {
				l.n.Log.Warn("a machine does not respond", "machine", m.Name, "address", m.Address)
			}
		case m.Responds() && was:
			delete(downSince, m.Name)
			l.n.Log.Info("a machine responds again", "machine", m.Name)
		}
	}
	if o := l.observed.Load(); o != nil && ctx.Err() == nil {
		o.recordSurvey(survey)
	}
	l.n.Metrics.SetMachines(survey)
}

func (l *Leader) maintainMachines(ctx context.Context, survey node.MachineSurvey, downSince map[string]time.Time) error {
	n := l.n
	for _, m := range survey {
		since, down := downSince[m.Name]
		scaledIn := m.Group != "" && m.Stopping && down && time.Since(since) > scaleInDelay
		if scaledIn || m.Joining() && m.JoinBy < n.Deps.Now().UnixMicro() {
			body := state.RemoveMachineBody{ID: m.Name, Expected: m.Version, MayRejoin: m.Group != ""}
			if _, _, err := n.Propose(state.RemoveMachine, node.CallerInfo{Actor: "control plane"}, body); err != nil {
				return err
			}
		}
	}
	n.ChangingMembers.Lock()
	defer n.ChangingMembers.Unlock()
	for _, m := range n.Members() {
		if n.WasRemoved(m.ID) && m.ID != n.Config.ID {
			if err := n.Await(n.Raft.RemoveServer(raft.ServerID(m.ID), 0, node.ProposeTimeout)); err != nil {
				return node.RaftError(err)
			}
		}
	}
	lost := func(name string) bool { since, down := downSince[name]; return down && time.Since(since) > voterGrace }
	return n.SetVoters(ctx, node.ChooseVoters(n.VoterCandidates(survey, lost)))
}
