package api

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/controlplane/upgrade"
	"parley/internal/collect"
	controlv1 "parley/internal/gen/parley/control/v1"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/problem"
	"parley/internal/sleep"
)

const (
	upgradeInterval = 500 * time.Millisecond
	// upgradeRestartLease covers a handover and a start. The machine releases its restart lock once it has started, as it does
	// after a restart for new settings.
	upgradeRestartLease = 3 * time.Minute
	upgradeActor        = "control plane"
)

// upgradeProgress is what the RPCs share with RunUpgrades.
type upgradeProgress struct {
	mu   sync.Mutex // held while the record is written
	wait atomic.Pointer[upgradeWait]
}

// upgradeWait is what the step that began at since is waiting for.
type upgradeWait struct {
	since  int64
	reason string
}

// RunUpgrades takes the steps of a running upgrade, while this node is the leader. It polls, because a change of a shared
// value wakes no watcher.
func (a *Server) RunUpgrades(ctx context.Context) {
	var watch upgrade.Watch
	elected, since := a.n.Deps.Now(), int64(0)
	for sleep.For(ctx, upgradeInterval) == nil {
		var u state.Upgrade
		if a.n.FSM.Read(func(s *state.State) { u = s.Upgrade() }); !u.Running() {
			continue
		}
		if u.Since != since {
			watch, since = upgrade.Watch{}, u.Since
		}
		reason, err := a.advanceUpgrade(ctx, u, &watch)
		if err != nil {
			reason = problem.Show(err)
		}
		a.upgrading.wait.Store(&upgradeWait{u.Since, reason})
		// A new leader first gets the time to see that the machine is healthy.
		now, deadline := a.n.Deps.Now(), time.Duration(u.HealthyDeadline)*time.Microsecond
		overdue := now.Sub(time.UnixMicro(u.Since)) > deadline && now.Sub(elected).Microseconds() > 2*u.MinHealthyTime
		if reason != "" && overdue && ctx.Err() == nil {
			_ = a.endUpgrade(u, fmt.Sprintf("after %s, %s", deadline, reason)) // the next round tries again
		}
	}
}

// advanceUpgrade takes the next step. It returns what the upgrade waits for, or "" if it has changed the record.
func (a *Server) advanceUpgrade(ctx context.Context, u state.Upgrade, watch *upgrade.Watch) (reason string, err error) {
	if u.Current.Machine == "" {
		return a.beginNextRestart(ctx, u)
	}
	found := a.upgradeMachines(u.Current.Machine)
	if len(found) == 0 {
		return "", a.endUpgrade(u, u.Current.Machine+" was removed during its restart")
	}
	m := found[0]
	process := a.processOf(ctx, m)
	step, reason := watch.Next(u, process, a.isOutOfService(m.Name), a.n.Deps.Now())
	switch step {
	case upgrade.Wait:
	case upgrade.Request:
		return a.requestRestart(ctx, u, m, reason)
	case upgrade.RecordProcess:
		u.Current.NewProcess = process.GetId()
		return "", a.storeUpgrade(u)
	case upgrade.CheckCluster:
		if _, reason, err = a.checkSettled(ctx, u); reason == "" && err == nil {
			u.Done, u.Current, u.Since = append(u.Done, m.Name), state.UpgradeRestart{}, a.n.Deps.Now().UnixMicro()
			err = a.storeUpgrade(u)
		}
	case upgrade.Fail:
		return "", a.endUpgrade(u, reason)
	}
	return reason, err
}

// beginNextRestart chooses the next machine, once the cluster can do without it and no other one restarts for new settings.
func (a *Server) beginNextRestart(ctx context.Context, u state.Upgrade) (reason string, err error) {
	pending := upgrade.Order(a.upgradeMachines(u.Pending...), a.upgradeLayout(), u.Rollback)
	if len(pending) == 0 {
		u.Pending = nil
		return "", a.endUpgrade(u, "")
	}
	m := pending[0]
	health, reason, err := a.checkSettled(ctx, u)
	if reason != "" || err != nil {
		return reason, err
	}
	process := a.processOf(ctx, m)
	if process == nil {
		return m.Name + " does not respond", nil
	}
	u.Pending = collect.Map(pending[1:], func(m state.Machine) string { return m.Name })
	u.Since = a.n.Deps.Now().UnixMicro()
	if process.GetVersion() == u.Version { // it has restarted for another reason, and only has to prove healthy
		u.Current = state.UpgradeRestart{Machine: m.Name, NewProcess: process.GetId()}
		return "", a.storeUpgrade(u)
	}
	if reason = upgrade.WhyNeeded(health, m.Name); reason != "" && !u.AllowDowntime {
		return reason, nil
	}
	u.Current = state.UpgradeRestart{Machine: m.Name, OldProcess: process.GetId()}
	if err = a.storeUpgrade(u, restartLockFor(m)); problem.Is(err, problem.Precond) {
		return "another machine is restarting", nil
	}
	return "", err
}

// requestRestart asks a machine to restart, and ends the upgrade if it refuses. A new leader may repeat the request. Storing
// the record again renews the lock, and proves that this node leads and that the upgrade was not cancelled.
func (a *Server) requestRestart(ctx context.Context, u state.Upgrade, m state.Machine, reason string) (string, error) {
	lock := restartLockFor(m)
	if err := a.storeUpgrade(u, lock); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, buildCheckTimeout)
	defer cancel()
	_, err := a.upgradeClient(m).Restart(ctx, &machinev1.RestartRequest{ProcessId: u.Current.OldProcess, Version: u.Version})
	if err == nil || connect.CodeOf(err) != connect.CodeFailedPrecondition { // the next round shows what has happened
		return reason, nil
	}
	lock.Delete = true
	_, _, _ = a.n.Propose(state.PutShared, node.CallerInfo{}, []state.SharedChange{lock}) // otherwise it expires
	u.Current, u.Pending = state.UpgradeRestart{}, append([]string{m.Name}, u.Pending...)
	return "", a.endUpgrade(u, m.Name+" was not restarted: "+rpcMessage(err))
}

func restartLockFor(m state.Machine) state.SharedChange {
	return state.SharedChange{Key: restartLockOf(m), Value: []byte(m.Name), Lease: upgradeRestartLease.Microseconds()}
}

// checkSettled returns the cluster's health, and why it is worse than at the start of u.
func (a *Server) checkSettled(ctx context.Context, u state.Upgrade) (_ *controlv1.GetHealthResponse, reason string, _ error) {
	health, err := a.GetHealth(ctx, &controlv1.GetHealthRequest{})
	return health, upgrade.Unsettled(u, health), err
}

// upgradeMachines returns the records of those machines that are still members.
func (a *Server) upgradeMachines(names ...string) (found []state.Machine) {
	a.n.FSM.Read(func(s *state.State) {
		for _, name := range names {
			if m, ok := s.Machines[name]; ok {
				found = append(found, m)
			} else if len(s.Machines) == 0 {
				found = append(found, a.soleMachine(name))
			}
		}
	})
	return found
}

// processOf returns nil if the machine does not respond.
func (a *Server) processOf(ctx context.Context, m state.Machine) *machinev1.GetProcessResponse {
	ctx, cancel := context.WithTimeout(ctx, node.ProbeTimeout)
	defer cancel()
	process, _ := a.upgradeClient(m).GetProcess(ctx, &machinev1.GetProcessRequest{}) // nil after an error
	return process
}

// isOutOfService reports whether a machine, or its edge, is drained or evacuated.
func (a *Server) isOutOfService(machine string) bool {
	var recorded state.Health
	a.n.FSM.Read(func(s *state.State) { recorded = s.Health })
	for _, n := range a.lead.Verdicts().Nodes {
		if n.Name == machine {
			return n.IsDrained(recorded) || n.IsEdgeDrained(recorded)
		}
	}
	return false
}

// storeUpgrade stores u and the other changes, unless the record was modified since u was read.
func (a *Server) storeUpgrade(u state.Upgrade, others ...state.SharedChange) error {
	a.upgrading.mu.Lock()
	defer a.upgrading.mu.Unlock()
	_, _, err := a.n.Propose(state.PutShared, node.CallerInfo{}, append(others, u.Change()))
	return err
}

// endUpgrade records that u has finished, or has failed for a reason. It does nothing if u was cancelled or has made progress.
func (a *Server) endUpgrade(u state.Upgrade, failure string) error {
	a.upgrading.mu.Lock()
	defer a.upgrading.mu.Unlock()
	latest, err := a.readUpgrade()
	if err != nil || !latest.Running() || latest.Since != u.Since {
		return err
	}
	action, object := "upgrade.finish", u.Version
	u.State, u.Ended, u.Failure, u.Revision = state.UpgradeFinished, a.n.Deps.Now().UnixMicro(), failure, latest.Revision
	if failure != "" {
		u.State, action, object = state.UpgradeFailed, "upgrade.fail", u.Version+": "+failure
		a.n.Log.Error("the upgrade has failed", "version", u.Version, "reason", failure)
	}
	_, err = a.recordUpgrade(node.CallerInfo{Actor: upgradeActor}, action, object, u)
	return err
}
