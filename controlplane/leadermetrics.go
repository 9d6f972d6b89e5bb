package controlplane

import (
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"parley/controlplane/state"
	"parley/internal/pauses"
	"parley/internal/topology"
	"parley/migration"
)

// movePauses are those of moves. Every node has them from its log, so that none is lost with a leader.
func (n *Node) movePauses(now time.Time) (out []pauses.Pause) {
	n.fsm.read(func(s *state.State) {
		for _, m := range s.Moves {
			if from, to, ok := m.Pause(now); ok && now.Sub(to) < pauses.Window {
				out = append(out, pauses.Pause{Workspace: topology.WorkspaceID(m.Workspace), Cause: pauses.Move, From: from, To: to})
			}
		}
	})
	return out
}

// leaderCollector is what only the leader sees: who has not reported, how long moves take, and how full
// the regions' etcds are.
type leaderCollector struct {
	n                         *Node
	silent, placed, oldest    *prometheus.Desc
	etcdFull, etcdSize, inUse *prometheus.Desc
}

func newLeaderCollector(n *Node) *leaderCollector {
	return &leaderCollector{
		n: n,
		silent: prometheus.NewDesc("parley_control_cell_silent", "1 for a cell that has not reported for half a minute. Only the leader has it.",
			[]string{"cell"}, nil),
		placed: prometheus.NewDesc("parley_control_cell_workspaces", "How many workspaces are placed in a cell. Only the leader has it.", []string{"cell"}, nil),
		oldest: prometheus.NewDesc("parley_control_move_phase_seconds", "How long a move has been in its phase: the one that has been there longest, but for those that an operator has wait. Only the leader has it.",
			[]string{"phase"}, nil),
		etcdFull: prometheus.NewDesc("parley_control_etcd_full", "1 for a region whose etcd has reached its quota: it takes no routes and no registrations. Only the leader has it.",
			[]string{"region"}, nil),
		etcdSize: prometheus.NewDesc("parley_control_etcd_size_bytes", "The file of a region's etcd, as etcd's quota counts it. Only the leader has it.",
			[]string{"region"}, nil),
		inUse: prometheus.NewDesc("parley_control_etcd_used_bytes", "What is in use of that. Only the leader has it.",
			[]string{"region"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (v *leaderCollector) Describe(to chan<- *prometheus.Desc) {
	to <- v.silent
	to <- v.placed
	to <- v.oldest
	to <- v.etcdFull
	to <- v.etcdSize
	to <- v.inUse
}

// Collect implements prometheus.Collector.
func (v *leaderCollector) Collect(to chan<- prometheus.Metric) {
	if v.n.raft.State() != raft.Leader {
		return
	}
	loads, now := v.n.lead.loads(), v.n.deps.Now()
	silent, placed := map[string]bool{}, map[string]int{}
	oldest := map[migration.Phase]time.Duration{migration.Copying: 0, migration.Switching: 0, migration.Committed: 0, migration.Aborted: 0}
	v.n.fsm.read(func(s *state.State) {
		for id := range s.Cells {
			_, ok := loads[topology.CellID(id)]
			silent[id] = !ok
			placed[id], _ = s.PlacedIn(id)
		}
		for _, m := range s.Moves {
			if at, counts := m.Since(now); counts {
				oldest[m.Phase] = max(oldest[m.Phase], now.Sub(at))
			}
		}
	})
	for id, is := range silent {
		to <- prometheus.MustNewConstMetric(v.silent, prometheus.GaugeValue, boolToFloat(is), id)
		to <- prometheus.MustNewConstMetric(v.placed, prometheus.GaugeValue, float64(placed[id]), id)
	}
	for id, c := range v.n.lead.etcdUsage() {
		to <- prometheus.MustNewConstMetric(v.etcdFull, prometheus.GaugeValue, boolToFloat(c.Full), id)
		to <- prometheus.MustNewConstMetric(v.etcdSize, prometheus.GaugeValue, float64(c.Bytes), id)
		to <- prometheus.MustNewConstMetric(v.inUse, prometheus.GaugeValue, float64(c.Used), id)
	}
	for phase, d := range oldest {
		to <- prometheus.MustNewConstMetric(v.oldest, prometheus.GaugeValue, d.Seconds(), string(phase))
	}
}
