package health

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"parley/controlplane/state"
)

const (
	// confirmAfter is how long a verdict must last before the node counts as down, or is evacuated. By then, the reports of
	// a stall that has hit all nodes have arrived.
	confirmAfter = 600 * time.Millisecond
	// An evacuated node returns when it has been healthy for firstHold, which doubles with each recurrence up to maxHold.
	firstHold, maxHold = time.Minute, time.Hour
	// yieldAfter is how long an evacuated node must not have been slow before a slow one can take its place.
	yieldAfter = 30 * time.Second
)

// Status is a node with its verdict.
type Status struct {
	Node
	Verdict
	Since time.Time // when it entered its state; zero if it has always been healthy
	// NotEvacuated is why a degraded node is not evacuated.
	NotEvacuated string
	// Returns is when an evacuated node returns if it stays healthy; zero while it is not.
	Returns time.Time
}

// Report is the result of one round.
type Report struct {
	Nodes    []Status // sorted by name
	Warnings []string
	// Changes makes the recorded state match the verdicts, and begins and ends evacuations.
	Changes []state.HealthChange
}

// Tracker follows the verdicts during one leader's term.
type Tracker struct {
	began, judged time.Time
	verdicts      map[string]Verdict
	since         map[string]time.Time
	// These hold the last time at which a node was not healthy, slow, active and down.
	unhealthy, slow, active, down map[string]time.Time
	silent                        map[string]time.Time // since when a node has been down, confirmed or not
}

// NewTracker returns a Tracker that continues from the recorded verdicts.
func NewTracker(recorded state.Health, now time.Time) *Tracker {
	t := &Tracker{
		began: now, judged: now, verdicts: map[string]Verdict{}, since: map[string]time.Time{},
		unhealthy: map[string]time.Time{}, slow: map[string]time.Time{}, active: map[string]time.Time{},
		down: map[string]time.Time{}, silent: map[string]time.Time{},
	}
	for name, v := range recorded.Verdicts {
		t.verdicts[name] = Verdict{State: v.State, Cause: v.Cause, Slow: v.Slow, Evidence: []string{"the previous leader found it so"}}
		t.since[name] = time.UnixMicro(v.Since)
	}
	return t
}

// Round judges the nodes and decides on evacuations.
func (t *Tracker) Round(o Observations, recorded state.Health, now time.Time) Report {
	o.Nodes = t.markRecentlyDown(o.Nodes, now)
	verdicts, warnings := Judge(o, t.stillSupported(now))
	r, since := Report{Warnings: warnings}, map[string]time.Time{}
	for _, n := range o.Nodes {
		was := t.verdicts[n.Name]
		was.State = cmp.Or(was.State, state.Healthy)
		v := t.confirm(n.Name, was, verdicts[n.Name], now)
		if verdicts[n.Name], since[n.Name] = v, t.since[n.Name]; v.State != was.State {
			since[n.Name] = now
		}
		r.Nodes = append(r.Nodes, Status{Node: n, Verdict: v, Since: since[n.Name]})
	}
	if t.isNew(now) { // it may not know all nodes yet
		t.keepMissing(verdicts, since)
	}
	t.verdicts, t.since = verdicts, since
	for _, last := range []map[string]time.Time{t.unhealthy, t.slow, t.active, t.down, t.silent} {
		maps.DeleteFunc(last, func(_ string, at time.Time) bool { return now.Sub(at) > maxHold })
	}
	r.Changes = t.verdictChanges(r, recorded)
	t.decide(&r, recorded, now)
	return r
}

// markRecentlyDown returns a copy of nodes with RecentlyDown set.
func (t *Tracker) markRecentlyDown(nodes []Node, now time.Time) []Node {
	stalled := now.Sub(t.judged) >= downAfter // so that the leader's calls look like an outage of all others
	t.judged, nodes = now, slices.Clone(nodes)
	for i, n := range nodes {
		if stalled {
			t.down[n.Name] = now
		}
		nodes[i].RecentlyDown = now.Sub(t.down[n.Name]) < cutOffAfter
	}
	return nodes
}

// stillSupported returns the last verdicts, without those of slowness whose cause has not shown for recoveredAfter.
func (t *Tracker) stillSupported(now time.Time) map[string]Verdict {
	supported := maps.Clone(t.verdicts)
	maps.DeleteFunc(supported, func(name string, v Verdict) bool {
		return v.Slow && now.Sub(cmp.Or(t.active[name], t.began)) >= recoveredAfter
	})
	return supported
}

// confirm returns the verdict that applies to a node now, which is the last one while a change is unconfirmed.
func (t *Tracker) confirm(name string, was, v Verdict, now time.Time) Verdict {
	if v.State == state.Down {
		t.down[name], t.silent[name] = now, cmp.Or(t.silent[name], now)
	} else {
		delete(t.silent, name)
	}
	unconfirmed := v.State == state.Down && was.State != state.Down && now.Sub(t.silent[name]) < confirmAfter
	if awaitsReports := was.State == state.Degraded && v.State == state.Healthy && t.isNew(now); unconfirmed || awaitsReports {
		v = was
	}
	if v.State != state.Healthy {
		t.unhealthy[name] = now
	}
	if v.Slow {
		t.slow[name] = now
	}
	if v.Active {
		t.active[name] = now
	}
	return v
}

// isNew reports whether the leader may still lack reports.
func (t *Tracker) isNew(now time.Time) bool { return now.Sub(t.began) < cutOffAfter }

func (t *Tracker) keepMissing(verdicts map[string]Verdict, since map[string]time.Time) {
	for name, v := range t.verdicts {
		if _, ok := verdicts[name]; !ok {
			verdicts[name], since[name] = v, t.since[name]
		}
	}
}

func (t *Tracker) verdictChanges(r Report, recorded state.Health) (changes []state.HealthChange) {
	for _, n := range r.Nodes {
		if was := recorded.Verdicts[n.Name]; cmp.Or(was.State, state.Healthy) == n.State && was.Cause == n.Cause && was.Slow == n.Slow {
			continue
		}
		c := state.HealthChange{Kind: state.EventVerdict, Target: n.Name, State: n.State, Cause: n.Cause, Slow: n.Slow}
		if n.State != state.Healthy {
			c.Cell, c.Evidence = n.Cell, n.Evidence
		}
		changes = append(changes, c)
	}
	for _, name := range slices.Sorted(maps.Keys(recorded.Verdicts)) {
		if _, exists := t.verdicts[name]; !exists {
			changes = append(changes, state.HealthChange{Kind: state.EventVerdict, Target: name})
		}
	}
	return changes
}

// decide ends the evacuation of the nodes that have recovered, and begins that of one slow node, or of those in one zone.
func (t *Tracker) decide(r *Report, recorded state.Health, now time.Time) {
	current := t.endRecovered(r, recorded, now)
	yields := !slices.ContainsFunc(current, func(e state.Drain) bool { return now.Sub(cmp.Or(t.slow[e.Target], t.began)) < yieldAfter })
	for i := range r.Nodes {
		n := &r.Nodes[i]
		if n.State != state.Degraded || recorded.IsEvacuated(n.Name) {
			continue
		}
		separate := len(current) > 0 && (n.Zone == "" || n.zoneID() != current[0].Zone)
		switch n.NotEvacuated = r.obstacle(*n, recorded); {
		case n.NotEvacuated != "":
		case separate && !yields:
			n.NotEvacuated = "only one machine or zone is evacuated at a time, and that is " + current[0].Target
		case !n.Active:
			n.NotEvacuated = "it shows no fault at the moment"
		case now.Sub(n.Since) >= confirmAfter:
			if separate {
				for _, e := range current {
					r.end(e.Target, "it is no longer slow, and "+n.Name+" is")
				}
				current = nil
			}
			r.Changes = append(r.Changes, state.HealthChange{
				Kind: state.EventEvacuation, Target: n.Name, Zone: n.zoneID(), Cause: n.Cause, Evidence: n.Evidence,
				Cell: n.Cell, Stay: r.keepsWorkspaces(*n),
			})
			current, yields = append(current, state.Drain{Target: n.Name, Zone: n.zoneID()}), false
		}
	}
}

// endRecovered ends the evacuation of the nodes that have been healthy for long enough, and returns the others.
func (t *Tracker) endRecovered(r *Report, recorded state.Health, now time.Time) (current []state.Drain) {
	for _, e := range recorded.Evacuating() {
		hold := min(firstHold<<min(e.Recurrences, 10), maxHold)
		returns := cmp.Or(t.unhealthy[e.Target], t.began).Add(hold)
		if !now.Before(returns) {
			r.end(e.Target, "it has been healthy for "+hold.String())
			continue
		}
		current = append(current, e)
		if i := slices.IndexFunc(r.Nodes, func(n Status) bool { return n.Name == e.Target }); i >= 0 && r.Nodes[i].State == state.Healthy {
			r.Nodes[i].Returns = returns
		}
	}
	return current
}

func (r *Report) end(target, why string) {
	r.Changes = append(r.Changes, state.HealthChange{Kind: state.EventReturn, Target: target, Evidence: []string{why}})
}

// obstacle returns why the evacuation of a degraded node would not help, or "".
func (r *Report) obstacle(n Status, recorded state.Health) string {
	reporting, slow := 0, 0
	for _, o := range r.Nodes {
		if o.Report != nil && o.State != state.Down {
			if reporting++; o.Slow || o.Overloaded || o.Suspect {
				slow++
			}
		}
	}
	sharesRole := func(o Status) bool {
		return n.Cell != "" && o.Cell != "" || n.Edge != "" && o.Edge != "" || n.Control != "" && o.Control != ""
	}
	switch {
	case !n.Slow:
		return "evacuation applies only to slowness"
	case n.hasDrain(recorded, func(d state.Drain) bool { return d.Kind == state.DrainZone }):
		return "its zone is drained"
	case recorded.Pause != nil:
		return "evacuation is paused"
	case !slices.ContainsFunc(r.Nodes, func(o Status) bool { return o.Name != n.Name && sharesRole(o) }):
		return "nothing else can do its work"
	case 2*slow > reporting:
		return "most machines look slow, so nothing is moved"
	case n.Cause == Engine && !r.HasHealthy(func(o Status) bool { return o.Cell == n.Cell && !o.Suspect }):
		return "the engine is slow for its whole cell"
	case !r.HasHealthy(func(o Status) bool { return sharesRole(o) && !o.InMaintenance(recorded) }):
		return "nothing healthy can take over"
	default:
		return ""
	}
}

// HasHealthy reports whether a matching node can take over work.
func (r *Report) HasHealthy(match func(Status) bool) bool {
	return slices.ContainsFunc(r.Nodes, func(o Status) bool { return o.CanTakeOver() && match(o) })
}

// keepsWorkspaces reports whether n's cell has other replicas, or is the only healthy one.
func (r *Report) keepsWorkspaces(n Status) bool {
	isReplica := func(o Status) bool { return o.Cell == n.Cell && o.Name != n.Name && o.State != state.Down }
	return slices.ContainsFunc(r.Nodes, isReplica) || !r.HasHealthy(func(o Status) bool { return o.Cell != "" })
}
