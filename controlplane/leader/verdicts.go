package leader

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"parley/controlplane/health"
	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/transport/link"
	"parley/internal/wire/cellapi"
)

const (
	verdictInterval = 250 * time.Millisecond
	// waitsAfter is the age of an event at which its workspaces' waits are recorded. The edges' reports then cover it.
	waitsAfter = cellapi.LongestWindow * 2 / 3
	// leaderBackoff is how long a voter that was degraded does not receive the leadership, so that it cannot circulate.
	leaderBackoff = 5 * time.Minute
)

// runVerdicts probes the gateways, judges the nodes and evacuates a slow one, until ctx is done. The verdicts stay current
// while Raft commits slowly, because a second goroutine records them and acts on them.
func (l *Leader) runVerdicts(ctx context.Context) {
	requests := link.NewRequests(l.n.Deps.Identity.Client(pki.RoleGateway), l.n.Deps.Net)
	defer func() { _ = requests.Close() }() // no requests are in flight
	o := newObservations(requests)
	defer o.paths.Wait()
	l.observed.Store(o)
	defer l.observed.Store(nil)
	defer l.verdicts.Store(nil)
	judged := make(chan struct{}, 1)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() {
		for range sleep.Wakeups(ctx, judged) {
			l.act(ctx, l.Verdicts())
		}
	})
	tracker := health.NewTracker(l.recordedHealth(), time.Now())
	for range sleep.Polls(ctx, verdictInterval) {
		now, recorded := time.Now(), l.recordedHealth()
		set := l.observeNodes(o, now)
		o.paths.Set(ctx, set.targets, o.probe)
		report := tracker.Round(set.input(), recorded, now)
		o.setEvacuated(set.evacuatedRoles(recorded, &report))
		l.verdicts.Store(&report)
		sleep.Wake(judged)
	}
}

func (l *Leader) recordedHealth() (h state.Health) {
	l.n.FSM.Read(func(s *state.State) { h = s.Health })
	return h
}

// Verdicts returns the latest verdicts, which the caller must not modify. There are none on a follower.
func (l *Leader) Verdicts() *health.Report {
	if r := l.verdicts.Load(); r != nil {
		return r
	}
	return &health.Report{}
}

// IsDown reports whether a machine responds to none of its callers.
func (l *Leader) IsDown(machine string) bool {
	return slices.ContainsFunc(l.Verdicts().Nodes, func(n health.Status) bool { return n.Name == machine && n.State == state.Down })
}

// Waits returns the recent waits of the users, by workspace.
func (l *Leader) Waits() map[string]cellapi.Slowness {
	if o := l.observed.Load(); o != nil {
		return o.waits(time.Now())
	}
	return nil
}

// act records a round's changes and takes the next steps of an evacuation. The next round repeats what fails.
func (l *Leader) act(ctx context.Context, r *health.Report) {
	body := state.HealthBody{Changes: r.Changes, Waits: l.dueWaits()}
	if len(body.Changes)+len(body.Waits) > 0 {
		was := l.recordedHealth()
		if _, _, err := l.n.Propose(state.Note, node.CallerInfo{}, state.NoteBody{Action: "health", Health: &body}); err != nil {
			l.n.Log.Debug("failed to record verdicts; retrying", "err", err)
			return
		}
		l.logEvents(was)
	}
	recorded := l.recordedHealth()
	if ctx.Err() != nil || l.handOverLeadership(r, recorded) {
		return
	}
	for _, e := range recorded.Evacuating() {
		p := l.PlanEvacuation(e)
		var steps sync.WaitGroup // Raft commits concurrent entries together
		for _, swap := range p.Swaps {
			steps.Go(func() { l.proposeStep(state.BeginMove, swap) })
		}
		for _, f := range p.Failovers {
			steps.Go(func() {
				if l.proposeStep(state.Failover, f) {
					l.n.CountFailovers(node.FailoverAutomatic, len(f.Workspaces))
				}
			})
		}
		steps.Wait()
	}
}

// proposeStep appends a step of an evacuation, and reports whether it applied. The next round plans it again otherwise.
func (l *Leader) proposeStep(t state.Type, body any) bool {
	_, _, err := l.n.Propose(t, node.CallerInfo{Actor: health.Actor}, body)
	if err != nil && !problem.Is(err, problem.Conflict) && !problem.Is(err, problem.Precond) { // those are lost races
		l.n.Log.Warn("failed to append an entry for an evacuation; retrying", "entry", string(t), "err", err)
	}
	return err == nil
}

// PlanEvacuation returns the next steps of an evacuation, and what remains.
func (l *Leader) PlanEvacuation(e state.Evacuation) (p health.Plan) {
	l.n.FSM.Read(func(s *state.State) {
		if !s.Reconciling() {
			p = health.PlanEvacuation(s, e, l.Verdicts(), l.n.Config.ManualFailover, l.n.Deps.Now())
		}
	})
	return p
}

// logEvents logs the verdicts and evacuations that were recorded after was.
func (l *Leader) logEvents(was state.Health) {
	for _, e := range l.recordedHealth().Events {
		if n := len(was.Events); n > 0 && e.ID <= was.Events[n-1].ID {
			continue
		}
		log := l.n.Log.Info
		if e.State == state.Degraded || e.Kind == state.EventEvacuation {
			log = l.n.Log.Warn
		}
		log(health.Summarize(e), "evidence", strings.Join(e.Evidence, "; "))
	}
}

// dueWaits returns the waits of the events that have reached the age waitsAfter.
func (l *Leader) dueWaits() map[uint64]map[string]int64 {
	due := map[uint64]map[string]int64{}
	for _, e := range slices.Backward(l.recordedHealth().Events) {
		if age := l.n.Deps.Now().Sub(time.UnixMicro(e.At)); age > cellapi.LongestWindow {
			break
		} else if age >= waitsAfter && !e.Timed && e.Count > 0 {
			due[e.ID] = l.WaitsOf(e)
		}
	}
	return due
}

// WaitsOf returns the longest wait of each of an event's workspaces in µs: as recorded, or as reported so far.
func (l *Leader) WaitsOf(e state.Event) map[string]int64 {
	if e.Timed || l.n.Deps.Now().Sub(time.UnixMicro(e.At)) > cellapi.LongestWindow {
		return e.Waits
	}
	reported, waits := l.Waits(), map[string]int64{}
	for _, id := range e.Workspaces {
		if longest := reported[id].Longest; longest > 0 {
			waits[id] = longest.Microseconds()
		}
	}
	return waits
}

// handOverLeadership makes a healthy voter the leader if this node is evacuated, or is so cut off that it cannot judge the
// others. It reports whether it has.
func (l *Leader) handOverLeadership(r *health.Report, recorded state.Health) bool {
	isSelf := func(n health.Status) bool { return n.Leader }
	i := slices.IndexFunc(r.Nodes, isSelf)
	if i < 0 || recorded.Pause != nil || !recorded.IsEvacuated(r.Nodes[i].Name) && !r.Nodes[i].Isolated {
		return false
	}
	for _, m := range l.n.Members().Voters() {
		if !r.HasHealthy(func(n health.Status) bool { return n.Control == m.ID && l.mayLead(n, recorded) }) {
			continue
		}
		err := l.n.Await(l.n.Raft.LeadershipTransferToServer(raft.ServerID(m.ID), raft.ServerAddress(m.RaftAddr)))
		l.n.Log.Info("transferring the leadership away from this slow node", "to", m.ID, "err", err)
		return err == nil
	}
	return false
}

func (l *Leader) mayLead(n health.Status, recorded state.Health) bool {
	since := l.n.Deps.Now().Add(-leaderBackoff).UnixMicro()
	wasDegraded := slices.ContainsFunc(recorded.Events, func(e state.Event) bool {
		return e.At > since && e.Target == n.Name && e.State == state.Degraded && e.Cause == health.Network
	})
	return !n.Leader && !n.Stopping && n.Unresponsive == 0 && !recorded.IsEvacuated(n.Name) && !wasDegraded
}
