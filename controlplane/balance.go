package controlplane

import (
	"context"
	"fmt"
	"slices"
	"time"

	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/migration"
	"parley/placement"
)

// policyActor is who asks for the moves that the placement policy makes.
const policyActor = "placement policy"

const (
	// A leader looks at its cells so many times before it believes what it sees, and then after each
	// so many: normally that is half a minute, and ten seconds.
	balanceWarmupPolls   = 30
	balanceIntervalPolls = 10
	maxConcurrentMoves   = 2
)

// runBalancer carries out plans by itself, as the placement policy says, while this node leads.
func (a *api) runBalancer(ctx context.Context) {
	interval := a.n.cfg.GatherEvery
	for wait := balanceWarmupPolls * interval; sleep.For(ctx, wait) == nil; wait = balanceIntervalPolls * interval {
		if err := a.balance(ctx); err != nil && ctx.Err() == nil {
			a.n.log.Warn("load is not spread now; trying again", "err", err)
		}
	}
}

// balance begins the next moves of a new plan, if the policy has room for any.
func (a *api) balance(ctx context.Context) error {
	p, now := a.n.policy(), a.n.deps.Now()
	if !p.Automatic || p.Halted != "" || !inWindow(p.Windows, now) {
		return nil
	}
	recent, running, haltReason := a.recentMoves(p, now)
	if haltReason != "" {
		_, _, err := a.n.propose(state.HaltPolicy, callerInfo{actor: policyActor}, state.PolicyBody{Policy: state.Policy{Halted: haltReason}, Expected: p.Version})
		return err
	}
	limit := min(maxConcurrentMoves-running, p.MovesPerHour-recent)
	if limit <= 0 {
		return nil
	}
	for _, m := range a.plan(limit, now).GetMoves() {
		if err := a.startPlannedMove(ctx, m, p); err != nil {
			return err
		}
	}
	return nil
}

func inWindow(windows []string, now time.Time) bool {
	return len(windows) == 0 || slices.ContainsFunc(windows, func(s string) bool {
		w, err := placement.ParseWindow(s)
		return err == nil && w.Open(now)
	})
}

// recentMoves counts the policy's moves of the last hour, and those under way. bad is one that says
// that no other should follow.
func (a *api) recentMoves(p state.Policy, now time.Time) (recent, running int, haltReason string) {
	a.n.fsm.read(func(s *state.State) {
		for n, m := range s.Moves {
			if m.Actor != policyActor {
				continue
			}
			if now.Sub(time.UnixMicro(m.Begun)) < time.Hour {
				recent++
			}
			from, to, paused := m.Pause(now)
			switch {
			case !m.Over():
				running++
			case n < p.Version: // an operator has seen it
			case m.Phase == migration.Stayed:
				haltReason = fmt.Sprintf("workspace %s stayed in cell %s: %s (migration %d)", m.Slug, m.From, m.Why, n)
			case paused && to.Sub(from).Microseconds() > p.PauseMax:
				haltReason = fmt.Sprintf("nobody was answered in workspace %s for %s (migration %d)", m.Slug, to.Sub(from), n)
			}
		}
	})
	return recent, running, haltReason
}

// startPlannedMove begins one move of a plan.
func (a *api) startPlannedMove(ctx context.Context, m *controlv1.PlannedMove, p state.Policy) error {
	pace := migration.Pace{PauseMax: p.PauseMax}
	for _, t := range moveEntryTypes(pace) {
		if err := a.checkEntrySupport(ctx, t); err != nil {
			return err
		}
	}
	_, _, err := a.n.propose(state.BeginMove, callerInfo{actor: policyActor}, state.MoveBody{ID: m.GetWorkspace(), To: m.GetTo(), Actor: policyActor, Pace: pace})
	if problem.Is(err, problem.Conflict) || problem.Is(err, problem.Unavailable) || problem.Is(err, problem.NotFound) { // it has changed since
		return nil
	}
	if err == nil {
		a.n.log.Info("a workspace moves to spread the load", "workspace", m.GetWorkspace(), "from", m.GetFrom(), "to", m.GetTo(), "why", m.GetWhy())
	}
	return err
}
