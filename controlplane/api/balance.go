package api

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"parley/controlplane/leader"
	"parley/controlplane/node"
	"parley/controlplane/rebalance"
	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/wire/cellapi"
)

// The delay before a new leader first rebalances, and the interval after that, in multiples of
// GatherEvery: 30 s and 2 s by default.
const (
	balanceWarmupPolls   = 30
	balanceIntervalPolls = 2
)

// RunBalancer rebalances workspaces according to the placement policy while this node is the
// leader.
func (a *Server) RunBalancer(ctx context.Context) {
	for polls := 1; sleep.For(ctx, a.n.Config.GatherEvery) == nil; polls++ {
		if polls >= balanceWarmupPolls && polls%balanceIntervalPolls == 0 {
			a.balance(ctx)
			continue
		}
		loads := a.lead.Loads()
		a.n.FSM.Read(func(s *state.State) { a.rebalancer.Record(s, loads) })
	}
}

// rebalanceView returns the current basis of plans.
func (a *Server) rebalanceView() (view *rebalance.View) {
	c := rebalance.Cluster{Placement: a.lead.PlacementState(leader.LoadOf), Reports: a.lead.Loads(), Now: a.n.Deps.Now()}
	a.lead.AddProtections(c.Placement.Cells)
	a.n.FSM.Read(func(s *state.State) {
		a.rebalancer.Record(s, c.Reports)
		view = a.rebalancer.View(s, c)
	})
	return view
}

// balance cancels the automatic moves that cannot succeed, and starts as many as the policy allows.
func (a *Server) balance(ctx context.Context) {
	view := a.rebalanceView()
	for _, action := range view.Cancel(a.copied) {
		if err := a.proposeAutomatically(action); err != nil {
			a.actionLog(action).Warn("failed to cancel an automatic move; retrying", "err", err)
		} else {
			a.actionLog(action).Warn("canceled an automatic move")
		}
	}
	for _, action := range view.Begin() {
		err := a.checkAutomaticMove(ctx, view.Workspace(action.Workspace), action)
		if err == nil {
			err = a.proposeAutomatically(action)
		}
		if err != nil {
			view.Refused(action)
			a.actionLog(action).Warn("failed to begin an automatic move; planning again", "err", err)
			return // the later steps of the plan assume this one
		}
		a.actionLog(action).Info("began an automatic move")
	}
}

func (a *Server) proposeAutomatically(action rebalance.Action) error {
	_, _, err := a.n.Propose(action.Type, node.CallerInfo{Actor: rebalance.Actor}, action.Body)
	return err
}

func (a *Server) actionLog(action rebalance.Action) *slog.Logger {
	return a.n.Log.With("workspace", action.Workspace, "standby", action.Standby, "from", action.From, "to", action.To, "why", action.Why)
}

// checkAutomaticMove asks the cells what a plan cannot know. Later plans avoid a pair of cells that cannot communicate.
func (a *Server) checkAutomaticMove(ctx context.Context, w state.Workspace, action rebalance.Action) error {
	to := string(action.To)
	if err := a.lead.CachedConnectivity(ctx, to); err != nil {
		return err
	}
	if !action.Standby {
		if standby := a.replication(w.ID).Standby.Cell; standby != "" && standby != to {
			return a.lead.CachedReachability(ctx, to, standby)
		}
		return nil
	}
	if err := cmp.Or(a.lead.CheckStandbySupport(ctx, to), a.lead.CachedReachability(ctx, to, w.Cell)); err != nil {
		return err
	}
	if a.lead.StandbyEntryType(w, to) != action.Type {
		return problem.New(problem.Conflict, "the standby of workspace %s could not stay ready until its replacement is", w.Slug)
	}
	return nil
}

// copied measures a move's progress: the bytes of its first pass, and then how little remains.
func (a *Server) copied(m rebalance.Move) int64 {
	if m.Standby {
		return a.lead.StandbyProgress(m.Workspace).Advanced.UnixMicro()
	}
	c := a.lead.MoveProgress(m.ID).Copy
	if c.Level < cellapi.CopyOnce {
		return c.Bytes
	}
	return math.MaxInt64 - c.Behind - c.Waiting - c.FileBytesBehind
}

// rebalanceFindings describes the cells that stay overloaded because their automatic moves keep failing.
func (a *Server) rebalanceFindings() (findings []string) {
	for _, f := range a.rebalanceView().Failures() {
		subject := "workspace " + f.Slug
		if f.Standby {
			subject = "the standby of " + subject
		}
		findings = append(findings, fmt.Sprintf("automatic moves out of cell %s keep failing: %d in a row, most recently that of %s "+
			"to cell %s (%s); fix that cause, and the control plane retries by itself", f.Cell, f.Moves, subject, f.To, f.Why))
	}
	return findings
}

// rebalanceCollector exports the lasting failures of automatic rebalancing.
type rebalanceCollector struct {
	a        *Server
	failures *prometheus.Desc
}

func newRebalanceCollector(a *Server) rebalanceCollector {
	return rebalanceCollector{a, prometheus.NewDesc("parley_control_rebalance_failing_cells",
		"Number of cells that stay overloaded because automatic moves out of them keep failing. Exported by the leader only.", nil, nil)}
}

// Describe implements prometheus.Collector.
func (c rebalanceCollector) Describe(to chan<- *prometheus.Desc) { to <- c.failures }

// Collect implements prometheus.Collector.
func (c rebalanceCollector) Collect(to chan<- prometheus.Metric) {
	if c.a.n.Raft.State() == raft.Leader {
		to <- prometheus.MustNewConstMetric(c.failures, prometheus.GaugeValue, float64(len(c.a.rebalanceView().Failures())))
	}
}
