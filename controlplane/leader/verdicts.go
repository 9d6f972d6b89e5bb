package leader

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"parley/controlplane/health"
	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/pki"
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

// act records a round's changes and takes the next steps of the drains. The next round repeats what fails.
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
	if ctx.Err() != nil || l.handOverLeadership(ctx, r, recorded) {
		return
	}
	l.swapDrained(ctx, recorded)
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

// handOverLeadership makes a healthy voter the leader if this node is drained or evacuated, or is so cut off that it cannot
// judge the others. It reports whether it has.
func (l *Leader) handOverLeadership(ctx context.Context, r *health.Report, recorded state.Health) bool {
	isSelf := func(n health.Status) bool { return n.Leader }
	i := slices.IndexFunc(r.Nodes, isSelf)
	if i < 0 || !r.Nodes[i].IsDrained(recorded) && (recorded.Pause != nil || !r.Nodes[i].Isolated) {
		return false
	}
	successors := l.Successors()
	if len(successors) == 0 {
		return false
	}
	to, err := l.n.TransferLeadership(ctx, successors...)
	l.n.Log.Info("transferring the leadership away from this slow or drained node", "to", to, "err", err)
	return err == nil
}

// Successors returns the healthy voters that can take over the leadership.
func (l *Leader) Successors() node.MemberList {
	r, recorded := l.Verdicts(), l.recordedHealth()
	return slices.DeleteFunc(l.n.Members().Voters(), func(m node.Member) bool {
		return !r.HasHealthy(func(n health.Status) bool { return n.Control == m.ID && l.mayLead(n, recorded) })
	})
}

func (l *Leader) mayLead(n health.Status, recorded state.Health) bool {
	since := l.n.Deps.Now().Add(-leaderBackoff).UnixMicro()
	wasDegraded := slices.ContainsFunc(recorded.Events, func(e state.Event) bool {
		return e.At > since && e.Target == n.Name && e.State == state.Degraded && e.Cause == health.Network
	})
	return !n.Leader && !n.Stopping && n.Unresponsive == 0 && !n.IsDrained(recorded) && !wasDegraded
}
