package leader

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"parley/controlplane/failover"
	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/token"
	"parley/internal/checkpoint"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

// runStandbys delivers assignments and detects failed cells while this node is the leader. It has its
// own connections, so that its polls do not queue behind move commands.
func (l *Leader) runStandbys(ctx context.Context) {
	cells, closeCells := l.newCellOrders()
	defer closeCells()
	d := failover.NewDriver(&standbyEnv{Leader: l, MoveOrders: cells}, failover.Config{
		After: l.n.Config.FailoverAfter, Manual: l.n.Config.ManualFailover,
		Adaptive: l.n.Config.Machine != nil && l.n.Config.FailoverAfter == 0, Scrubs: true,
		FailedOver: func(workspaces int) { l.n.CountFailovers(node.FailoverAutomatic, workspaces) },
	}, l.n.Log)
	l.standbys.Store(d)
	defer l.standbys.Store(nil)
	d.Run(ctx)
}

// StandbyProgress returns the live state of a workspace's standby. It is empty once the standby is
// ready, and on a follower. The caller must not hold the state's lock.
func (l *Leader) StandbyProgress(workspace string) failover.Progress {
	if d := l.standbys.Load(); d != nil {
		return d.Progress(workspace)
	}
	return failover.Progress{}
}

// CellHealth returns the health and replication lag of the cells that have a standby relationship.
func (l *Leader) CellHealth() map[string]failover.Health {
	if d := l.standbys.Load(); d != nil {
		return d.Health()
	}
	return nil
}

// awaitedComparisons returns the former copies that must be compared with their primary, by workspace.
func (l *Leader) awaitedComparisons() map[string][]failover.Action {
	if d := l.standbys.Load(); d != nil {
		return d.Comparisons()
	}
	return nil
}

// InspectStandbys asks the standbys of the given workspaces for their current state.
func (l *Leader) InspectStandbys(ctx context.Context, workspaces []string) (map[string]cellapi.AssignmentState, error) {
	d := l.standbys.Load()
	if d == nil {
		return nil, errLeaderStarting()
	}
	return d.Inspect(ctx, workspaces)
}

// CheckStandbySupport returns an error unless a cell responds and all of its gateways support standbys.
func (l *Leader) CheckStandbySupport(ctx context.Context, cell string) error {
	orders, err := l.cellOrders()
	if err != nil {
		return err
	}
	return orders.CheckSupport(ctx, cell)
}

func (l *Leader) cellOrders() (*MoveOrders, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.orders == nil {
		return nil, errLeaderStarting()
	}
	return l.orders, nil
}

// StandbyEntryType returns the entry that gives w a standby in a cell. It keeps a ready standby until then, unless
// the primary has not reported to this leader.
func (l *Leader) StandbyEntryType(w state.Workspace, cell string) state.Type {
	var r state.Replication
	l.n.FSM.Read(func(s *state.State) { r = s.Replication[w.ID] })
	if _, former := r.FormerIn(cell); former {
		return state.NameStandby
	}
	if b := r.Standby; b.Ready() && cell != "" && cell != b.Cell && l.CellHealth()[w.Cell].Report.Repairs {
		return state.ChangeStandby
	}
	return state.SetStandby
}

// ConcurrentIfBusy returns the state.Concurrent variant of t if one of the workspaces is being moved or restored and all
// nodes support that, and otherwise t.
func (l *Leader) ConcurrentIfBusy(ctx context.Context, t state.Type, workspaces ...string) state.Type {
	busy := false
	l.n.FSM.Read(func(s *state.State) {
		busy = slices.ContainsFunc(workspaces, func(id string) bool {
			w := s.Workspaces[id]
			return w.State == state.WorkspaceActive && !s.CanAttach(w)
		})
	})
	if busy && l.n.CheckEntrySupport(ctx, state.Concurrent(t)) == nil {
		return state.Concurrent(t)
	}
	return t
}

func errLeaderStarting() error {
	return problem.New(problem.Unavailable, "this node is not the leader, or has only just been elected; try again")
}

// standbyEnv implements failover.World.
type standbyEnv struct {
	*Leader
	*MoveOrders
}

// Read implements failover.World.
func (w *standbyEnv) Read(do func(s *state.State)) (changed <-chan struct{}) {
	changed = w.n.FSM.NextChange()
	w.n.FSM.Read(do)
	return changed
}

// Propose implements failover.World. It audits the entries that change a workspace's protection.
func (w *standbyEnv) Propose(ctx context.Context, t state.Type, body any) error {
	if t == state.SkipEpochs || t == state.RepeatDeletion || t.IsConcurrent() { // 0.3.0 lacks these
		if err := w.n.CheckEntrySupport(ctx, t); err != nil {
			return err
		}
	}
	var who node.CallerInfo
	if t != state.CellTold && t != state.StandbyJoining {
		who.Actor = "control plane"
	}
	_, _, err := w.n.Propose(t, who, body)
	if err == nil && (t == state.CellRolledBack || t == state.StandbyAhead) {
		w.n.Metrics.Rollbacks.Inc()
	}
	return err
}

// Rollbacks implements failover.World.
func (w *standbyEnv) Rollbacks() map[string]checkpoint.Rollback {
	pending := map[string]checkpoint.Rollback{}
	for id, load := range w.Loads() {
		if load.Rollback.ID != 0 {
			pending[string(id)] = load.Rollback
		}
	}
	w.n.FSM.Read(func(s *state.State) { // a report may be older than the entry
		maps.DeleteFunc(pending, func(cell string, r checkpoint.Rollback) bool { return s.Cells[cell].Rollback == r.ID })
	})
	return pending
}

// Inventory implements failover.World.
func (w *standbyEnv) Inventory(ctx context.Context, cell string) ([]cellapi.Holding, error) {
	web, err := w.CellClient()
	if err != nil {
		return nil, err
	}
	_, gateways, _, _ := w.LiveEndpoints()
	return listHoldings(ctx, web, gateways[topology.CellID(cell)], cellapi.PathInventory)
}

// RepeatRevocations implements failover.World.
func (w *standbyEnv) RepeatRevocations(ctx context.Context, cell string) error {
	var revoked token.Revocations
	if err := w.QueryCell(ctx, cell, cellapi.PathRevocations, &revoked); err != nil { // 0.3.0 refuses the request
		w.n.Log.Warn("cannot ask a cell that was rolled back for the revoked operator tokens; check them with parley token list",
			"cell", cell, "err", err)
	}
	return w.repeatRevocations(revoked)
}

// Quarantine implements failover.World.
func (w *standbyEnv) Quarantine(cell string) string {
	return w.Loads()[topology.CellID(cell)].StoreFault
}

// Choose implements failover.World.
func (w *standbyEnv) Choose(workspaces, avoid []string) map[string]string {
	cells, _ := w.chooseStandbys(workspaces, avoid) // the API explains a refusal on demand
	return cells
}

// CopyPosition asks a cell how much of a workspace it has.
func (l *Leader) CopyPosition(ctx context.Context, cell, workspace string) (out cellapi.CopyPosition, _ error) {
	orders, err := l.cellOrders()
	if err != nil {
		return out, err
	}
	err = orders.tryGateways(ctx, cell, orders.gateways(), func(g regions.Gateway) error {
		return orders.call(ctx, g, gatewayCall{
			method: http.MethodGet, path: cellapi.PathPosition + "?" + url.Values{"workspace": {workspace}}.Encode(),
			feature: "listing copies", timeout: ProbeCellTimeout, limit: maxCommandResponseBytes,
		}, &out)
	})
	return out, err
}

// HasFailed reports whether a cell is damaged, or has failed its latest poll.
func (l *Leader) HasFailed(cell string) (failed bool) {
	failed = !l.CellHealth()[cell].Up()
	l.n.FSM.Read(func(s *state.State) { failed = failed || s.ScrubOf(cell).Damage != "" })
	return failed
}
