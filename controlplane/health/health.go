// Package health decides whether each machine is healthy, degraded or down, from what its callers have observed, and
// which one to evacuate. It performs no I/O and reads no clock. See docs/adr/0042-verdicts.md.
package health

import (
	"time"

	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
)

// Causes of a verdict.
const (
	Disk      = "disk"
	CPU       = "cpu"
	Network   = "network"
	Engine    = "engine"
	FileStore = "file_store"
)

// Node is a machine, or a process that belongs to none, with what is known about it apart from its paths.
type Node struct {
	Name, Region, Zone  string
	Cell, Edge, Control string // the IDs of its roles
	Leader              bool
	Stopping            bool
	// RecentlyDown means that it was down until a moment ago, so some reports may still show its outage. The Tracker sets it.
	RecentlyDown bool

	Report *cellapi.ProcessReport // the latest; nil if there is none
	// Heard means that it has given a recent sign of life, other than over TCP.
	Heard bool
	// Silent is how long an edge without a gateway of its own has not reported, although it should.
	Silent time.Duration
	// Responding or Unresponsive is how long its control node or agent has responded over TCP, or has not.
	Responding, Unresponsive time.Duration

	Lost        string // why it refuses to serve from its store
	EngineError string
}

// IsDrained reports whether a drain or an evacuation takes the node out of service.
func (n *Node) IsDrained(recorded state.Health) bool {
	return n.hasDrain(recorded, func(state.Drain) bool { return true })
}

// IsEdgeDrained is like IsDrained for the node's edge, which can also be drained alone.
func (n *Node) IsEdgeDrained(recorded state.Health) bool {
	d, alone := recorded.Drains[state.DrainTarget{Kind: state.DrainEdge, Target: n.Edge}.String()]
	return n.Edge != "" && (alone && d.Ended == 0 || n.IsDrained(recorded))
}

// InMaintenance reports whether an operator has drained the node, or the edge that is its only role.
func (n *Node) InMaintenance(recorded state.Health) bool {
	if n.Cell == "" && n.Control == "" && n.IsEdgeDrained(recorded) && !n.IsDrained(recorded) {
		return true
	}
	return n.hasDrain(recorded, state.Drain.Planned)
}

func (n *Node) hasDrain(recorded state.Health, match func(state.Drain) bool) bool {
	for _, d := range recorded.Drains {
		if d.Ended == 0 && d.Covers(n.Name, n.Region, n.Zone) && match(d) {
			return true
		}
	}
	return false
}

// zoneID returns the node's zone with its region, or "" if it has none.
func (n *Node) zoneID() string {
	if n.Zone == "" {
		return ""
	}
	return n.Region + "/" + n.Zone
}

// Path is what one node has observed of its calls to another, or to its own gateway.
type Path struct {
	From, To string
	Slow     cellapi.Slowness
	Failing  time.Duration

	Loss, ReturnLoss float64
	Lossy            cellapi.Slowness
	Posts            cellapi.Posts
	felt             bool // users feel its loss
}

// PathOf returns the path between two nodes from a report.
func PathOf(from, to string, r cellapi.PathReport) Path {
	return Path{From: from, To: to, Slow: r.Slow, Failing: r.Failing, Loss: r.Loss, ReturnLoss: r.ReturnLoss, Lossy: r.Lossy, Posts: r.Posts}
}

// Observations is the input of a verdict.
type Observations struct {
	Nodes []Node // sorted by name
	Paths []Path
}

// Verdict is the health of a node.
type Verdict struct {
	State, Cause string
	Evidence     []string
	// Slow means that it is degraded because its callers wait, and not because of errors.
	Slow bool
	// Active means that they have waited just now, and that the evidence reaches the higher threshold. A verdict outlasts that.
	Active bool
	// Overloaded means that its callers wait because of its own work, which would follow it to any other machine.
	Overloaded bool
	// Isolated means that it is the leader, and cannot collect the reports of the others.
	Isolated bool
	// Suspect means that it looks slow, whether or not the evidence suffices for a verdict.
	Suspect bool
}

// CanTakeOver reports whether a node may receive the work of another.
func (v Verdict) CanTakeOver() bool { return v.State == state.Healthy && !v.Overloaded }

// A path or a node is slow once it has kept callers waiting for shortLimit of the short window, or longLimit of the long
// one. It has recovered when it has not done so for recoveredAfter.
const (
	shortLimit, longLimit = 3 * time.Second, 9 * time.Second
	recoveredAfter        = 15 * time.Second
)

// Thresholds of a score. A score between them neither accuses nor clears a node, so that reports of slightly different
// ages do not single one out. A node that is slow stays so while its score reaches the lower one.
const slowScore, clearScore = 1, 0.5

// score returns waits as a multiple of their limit.
func score(s cellapi.Slowness) float64 {
	if s.Ago >= recoveredAfter {
		return 0
	}
	return max(s.Short.Seconds()/shortLimit.Seconds(), s.Long.Seconds()/longLimit.Seconds())
}

// cutOffAfter is how long a path must have no response to count as slow, although that is only one stall.
const cutOffAfter = 5 * time.Second

func (p Path) score() float64 {
	if p.felt {
		return max(p.waitScore(), p.lossScore())
	}
	return p.waitScore()
}

func (p Path) waitScore() float64 {
	if p.Failing >= cutOffAfter {
		return max(score(p.Slow), slowScore)
	}
	return score(p.Slow)
}

// isSlowNow reports whether a path is slow, and has shown that within activeFor.
func (p Path) isSlowNow() bool {
	return p.Slow.Ago < activeFor && p.waitScore() >= slowScore || p.felt && p.Lossy.Ago < activeFor && p.lossScore() >= slowScore
}

// UsersWait reports whether the waits of a workspace's users are lasting, and not those of a single failover.
func UsersWait(s cellapi.Slowness) bool {
	return s.Short >= cellapi.ShortWindow/2 && s.Ago < 2*time.Second
}
