package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"parley/controlplane/state"
	"parley/internal/collect"
	"parley/internal/transport/pathmtu"
	"parley/internal/wire/cellapi"
)

const (
	// downAfter is how long a node must respond to none of its callers.
	downAfter = 2500 * time.Millisecond
	// blockedAfter replaces downAfter for a node that is known to run, and so may be restarting a role or be flapping.
	blockedAfter = 10 * time.Second
	// activeFor is how long after a wait a node may be evacuated. Of several that were slow, one is the last to recover.
	activeFor = 3 * time.Second
	// startupGrace is how long a process may be slow after its start.
	startupGrace = 10 * time.Second
)

// Judge returns the verdict on each node, and warnings about what it blames on none. previous has the last verdicts.
//
// A node is slow if its own report explains a slow path, or if most of its paths are slow while its peers' other paths are
// not. A path counts against both of its ends, so a sick observer accuses only itself, and a single bad path nobody.
func Judge(o Observations, previous map[string]Verdict) (verdicts map[string]Verdict, warnings []string) {
	j := &judge{nodes: map[string]Node{}, paths: map[string][]Path{}, previous: previous, verdicts: map[string]Verdict{}}
	for _, n := range o.Nodes {
		j.nodes[n.Name] = n
	}
	j.addPaths(j.markFeltLoss(j.withoutIsolatedLeader(o)))
	j.each(o.Nodes, j.unavailable)
	j.forgetOutages()
	j.each(o.Nodes, j.explained)
	maps.Copy(j.verdicts, j.accused(o.Nodes))
	verdicts = make(map[string]Verdict, len(o.Nodes))
	for _, n := range o.Nodes {
		v := j.verdicts[n.Name]
		if v.State = cmp.Or(v.State, state.Healthy); v.State == state.Healthy {
			v = withErrors(n, v)
		}
		v.Suspect = ownScore(n) >= clearScore || j.hasUnexplainedWaits(n)
		verdicts[n.Name] = v
	}
	return verdicts, j.pathWarnings(o.Nodes)
}

type judge struct {
	nodes    map[string]Node
	paths    map[string][]Path // by either end
	previous map[string]Verdict
	verdicts map[string]Verdict // a node that is listed explains the paths to it
}

// each applies a step to the nodes without a verdict. It records the results together, so that their order does not matter.
func (j *judge) each(nodes []Node, step func(Node) (Verdict, bool)) {
	found := map[string]Verdict{}
	for _, n := range nodes {
		if _, judged := j.verdicts[n.Name]; !judged {
			if v, ok := step(n); ok {
				found[n.Name] = v
			}
		}
	}
	maps.Copy(j.verdicts, found)
}

// forgetOutages keeps the outage of a node that has returned from counting as a cut-off path.
func (j *judge) forgetOutages() {
	for _, paths := range j.paths {
		for i, p := range paths {
			if j.nodes[p.From].RecentlyDown || j.nodes[p.To].RecentlyDown {
				paths[i].Failing = 0
			}
		}
	}
}

func (j *judge) addPaths(paths []Path) {
	for _, p := range paths {
		if j.paths[p.From] = append(j.paths[p.From], p); p.To != p.From {
			j.paths[p.To] = append(j.paths[p.To], p)
		}
	}
}

func (p Path) peerOf(name string) string {
	if p.From == name {
		return p.To
	}
	return p.From
}

// withoutIsolatedLeader blames a leader that reaches several machines over TCP and none over UDP, and drops its paths. It
// gets no other node's report, so it would otherwise find all of them down.
func (j *judge) withoutIsolatedLeader(o Observations) []Path {
	running, leader := map[string]bool{}, ""
	for _, p := range o.Paths {
		switch {
		case p.From == p.To:
		case !j.nodes[p.From].Leader || p.Failing < cutOffAfter:
			return o.Paths
		case j.nodes[p.To].Responding >= blockedAfter:
			running[p.To], leader = true, p.From
		}
	}
	if len(running) < 2 {
		return o.Paths
	}
	evidence := fmt.Sprintf("it reaches %s over TCP but not over UDP; %s", list(slices.Sorted(maps.Keys(running))), pathmtu.Advice)
	j.verdicts[leader] = Verdict{
		State: state.Degraded, Cause: Network, Slow: true, Active: true, Isolated: true, Evidence: []string{evidence},
	}
	return nil
}

// unavailable returns the verdict on a node that does not respond, or that is starting or stopping.
func (j *judge) unavailable(n Node) (_ Verdict, ok bool) {
	was := j.previous[n.Name]
	silent, callers := j.silence(n)
	limit := downAfter
	if was.State != state.Down && (was.Slow || n.Responding > 0) {
		limit = blockedAfter
	}
	down := func(cause, evidence string) (Verdict, bool) {
		return Verdict{State: state.Down, Cause: cause, Evidence: []string{evidence}}, true
	}
	switch {
	case n.Lost != "":
		return down(Disk, n.Lost)
	case silent >= limit && n.Stopping:
		return down("", "it was stopped")
	case silent >= blockedAfter && n.Responding >= blockedAfter:
		return down(Network, "it responds over TCP, but exchanges nothing over UDP; if its roles are running, "+pathmtu.Advice)
	case silent >= limit && (n.Responding == 0 || was.State == state.Down):
		return down("", "it does not respond to "+callers)
	case was.State == state.Down && !n.Heard && n.Responding == 0: // a new leader has not waited long enough
		return was, true
	case silent >= downAfter && was.Slow:
		return was, true
	}
	return Verdict{}, silent >= downAfter || n.Stopping || n.Report != nil && n.Report.Uptime < startupGrace
}

// silence returns how long a node has responded to none of its callers, and names them.
func (j *judge) silence(n Node) (_ time.Duration, callers string) {
	inbound := slices.DeleteFunc(slices.Clone(j.paths[n.Name]), func(p Path) bool { return p.To != n.Name })
	if others := slices.DeleteFunc(slices.Clone(inbound), func(p Path) bool { return p.From == n.Name }); len(others) > 0 {
		inbound = others
	}
	switch {
	case len(inbound) > 0:
		var names []string
		for _, p := range inbound {
			names = append(names, p.From)
		}
		shortest := slices.MinFunc(inbound, func(a, b Path) int { return cmp.Compare(a.Failing, b.Failing) })
		return shortest.Failing, list(slices.Compact(slices.Sorted(slices.Values(names))))
	case n.Heard:
		return 0, ""
	case n.Silent >= blockedAfter:
		return n.Silent, "any cell"
	case n.Unresponsive >= blockedAfter: // the only observer may be the one with the fault
		return n.Unresponsive, "the leader"
	default:
		return 0, ""
	}
}

// threshold returns the score at which a node is slow.
func (j *judge) threshold(name string) float64 {
	if j.previous[name].Slow {
		return clearScore
	}
	return slowScore
}

// open returns a node's paths that no verdict on their other end explains.
func (j *judge) open(name string) []Path {
	return slices.DeleteFunc(slices.Clone(j.paths[name]), func(p Path) bool {
		_, judged := j.verdicts[p.peerOf(name)]
		return judged
	})
}

// slowPaths returns those of a node's open paths that reach its threshold.
func (j *judge) slowPaths(name string) []Path {
	return slices.DeleteFunc(j.open(name), func(p Path) bool { return p.score() < j.threshold(name) })
}

// explained returns the verdict on a node whose own stalls account for its slow paths.
func (j *judge) explained(n Node) (_ Verdict, ok bool) {
	slow := slices.DeleteFunc(j.open(n.Name), func(p Path) bool { return score(p.Slow) < j.threshold(n.Name) })
	if ownScore(n) < j.threshold(n.Name) || !accountsFor(n.Report.Starved, slow) && !accountsFor(n.Report.Store, slow) {
		return Verdict{}, false
	}
	return j.slowVerdict(n, slow)
}

// accountsFor reports whether a node's stalls make up two thirds of the recent waits on its path to itself, which has no
// network, or else on its median slow path. The waits of an overloaded process are mostly for its own queues, even if it also
// competes for processors.
func accountsFor(stalls cellapi.Slowness, slow []Path) bool {
	if i := slices.IndexFunc(slow, func(p Path) bool { return p.From == p.To }); i >= 0 {
		slow = slow[i : i+1]
	}
	waited := func(s cellapi.Slowness) time.Duration {
		if 2*stalls.Short < shortLimit { // too little to tell from chance
			return s.Long
		}
		return s.Short
	}
	waits := collect.Map(slow, func(p Path) time.Duration { return waited(p.Slow) })
	slices.Sort(waits)
	return score(stalls) >= clearScore && len(waits) > 0 && 3*waited(stalls) >= 2*waits[(len(waits)-1)/2]
}

// ownScore returns the score of the stalls that a node has measured itself.
func ownScore(n Node) float64 {
	if n.Report == nil {
		return 0
	}
	return max(score(n.Report.Starved), score(n.Report.Store))
}

// hasUnexplainedWaits reports whether most of a node's paths are slow although their other ends have no verdict.
func (j *judge) hasUnexplainedWaits(n Node) bool {
	return 2*len(j.slowPaths(n.Name)) > len(j.open(n.Name))
}

// accused returns the verdicts on the nodes that only their peers find slow.
func (j *judge) accused(nodes []Node) map[string]Verdict {
	suspects := map[string][]string{} // their slow peers
	for _, n := range nodes {
		if _, judged := j.verdicts[n.Name]; !judged && n.Report != nil { // without a report, it may be overloaded
			if slow := j.slowPeers(n); j.independent(n, slow) {
				suspects[n.Name] = slow
			}
		}
	}
	found := map[string]Verdict{}
	for name, slow := range suspects {
		witnesses := slices.DeleteFunc(slices.Clone(slow), func(peer string) bool {
			return suspects[peer] != nil || slices.ContainsFunc(j.open(peer), func(p Path) bool {
				return suspects[p.peerOf(peer)] == nil && p.score() >= clearScore
			})
		})
		if n := j.nodes[name]; j.previous[name].Slow || j.independent(n, witnesses) {
			if v, ok := j.slowVerdict(n, j.slowPaths(name)); ok {
				found[name] = v
			}
		}
	}
	return found
}

// slowPeers returns the peers to which a node has slow paths, if they are most of all its peers and of those in its region.
func (j *judge) slowPeers(n Node) (slow []string) {
	isSlow := map[string]bool{}
	for _, p := range j.open(n.Name) {
		if peer := p.peerOf(n.Name); peer != n.Name {
			isSlow[peer] = isSlow[peer] || p.score() >= j.threshold(n.Name)
		}
	}
	near, nearAndSlow := 0, 0
	for peer, is := range isSlow {
		if is {
			slow = append(slow, peer)
		}
		if j.nodes[peer].Region == n.Region {
			if near++; is {
				nearAndSlow++
			}
		}
	}
	if 2*len(slow) <= len(isSlow) || near > 0 && 2*nearAndSlow <= near {
		return nil
	}
	return slow
}

// independent reports whether peers reach n over at least two routes. All peers in another region share one.
func (j *judge) independent(n Node, peers []string) bool {
	near, regions := 0, map[string]bool{}
	for _, peer := range peers {
		if region := j.nodes[peer].Region; region == n.Region {
			near++
		} else {
			regions[region] = true
		}
	}
	return near+len(regions) >= 2
}

// slowVerdict returns the verdict on a node with slow paths. ok is false if the evidence shows no cause.
func (j *judge) slowVerdict(n Node, slow []Path) (_ Verdict, ok bool) {
	cause, overloaded := j.causeOf(n, slow)
	v := Verdict{State: state.Degraded, Cause: cause, Slow: true}
	v.Active = (cause == Network || cause != "" && ownScore(n) >= slowScore) && slices.ContainsFunc(slow, Path.isSlowNow)
	switch was := j.previous[n.Name]; {
	case was.Slow: // the work that it catches up on between stalls does not change the verdict
		v.Cause = was.Cause
	case overloaded:
		v = Verdict{State: state.Healthy, Overloaded: true}
	case cause == "":
		return Verdict{}, false
	}
	v.Evidence = slices.Concat(ownEvidence(n.Report, v), pathEvidence(slow))
	return v, true
}

// causeOf finds the cause of a node's slow paths in its own report.
func (j *judge) causeOf(n Node, slow []Path) (cause string, overloaded bool) {
	r := n.Report
	lossy := slices.ContainsFunc(slow, func(p Path) bool { return p.loss() >= someLoss })
	slowInMemory := slices.ContainsFunc(j.paths[n.Name], func(p Path) bool { return p.From == p.To && score(p.Slow) >= clearScore })
	// A write also waits while its process cannot run.
	slowStore := accountsFor(r.Store, slow) && r.Store.Short >= r.Busy.Short && 3*r.Store.Short >= 4*r.Starved.Short
	switch {
	case accountsFor(r.Starved, slow) && r.Starved.Short >= r.Busy.Short:
		return CPU, false
	case slowStore && !r.Writing && !r.OnEngines:
		return Disk, false
	case slowStore && r.OnEngines && !lossy:
		return Engine, false
	case slowStore && r.Writing, slowInMemory, score(r.Busy) >= clearScore && (!lossy || r.Busy.Short >= 2*shortLimit):
		return "", true
	case lossy, slices.ContainsFunc(slow, func(p Path) bool { return p.Failing >= cutOffAfter }):
		return Network, false
	default: // on a host with too few processors, a call waits in many small steps that no process notices
		return "", false
	}
}

// withErrors degrades a node whose stores fail.
func withErrors(n Node, v Verdict) Verdict {
	failing := func(cause, evidence string) Verdict {
		return Verdict{State: state.Degraded, Cause: cause, Evidence: []string{evidence}}
	}
	switch r := n.Report; {
	case n.EngineError != "":
		return failing(Engine, n.EngineError)
	case r == nil:
		return v
	case r.StoreError != "" && r.OnEngines:
		return failing(Engine, "its writes fail: "+r.StoreError)
	case r.StoreError != "":
		return failing(Disk, "its writes fail: "+r.StoreError)
	case r.FileStoreError != "":
		return failing(FileStore, "its file store fails: "+r.FileStoreError)
	default:
		return v
	}
}
