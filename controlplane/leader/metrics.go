package leader

import (
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/migration"
)

// Collectors returns the metrics that only the leader exports.
func (l *Leader) Collectors() []prometheus.Collector {
	return append([]prometheus.Collector{newLeaderCollector(l), newStandbyCollector(l), newVerdictCollector(l)}, l.collectors...)
}

// AddCollector adds to the result of Collectors. Call it before the node runs.
func (l *Leader) AddCollector(c prometheus.Collector) { l.collectors = append(l.collectors, c) }

// leaderCollector exports the leader-only metrics: cells that have stopped reporting, move
// durations and etcd storage usage.
type leaderCollector struct {
	n                         *node.Node
	lead                      *Leader
	silent, placed, oldest    *prometheus.Desc
	etcdFull, etcdSize, inUse *prometheus.Desc
	lost, unserved            *prometheus.Desc
}

func newLeaderCollector(l *Leader) *leaderCollector {
	return &leaderCollector{
		n: l.n, lead: l,
		silent: prometheus.NewDesc("parley_control_cell_silent", "1 if the cell has not reported its load for 30 seconds. Exported by the leader only.",
			[]string{"cell"}, nil),
		placed: prometheus.NewDesc("parley_control_cell_workspaces", "Number of workspaces placed in the cell, without standbys. Exported by the leader only.", []string{"cell"}, nil),
		lost:   prometheus.NewDesc("parley_control_cell_lost", "1 if the cell is running without its data. Exported by the leader only.", []string{"cell"}, nil),
		unserved: prometheus.NewDesc("parley_control_cell_unserved_workspaces", "Number of the cell's active workspaces that it does not serve, checked every 30 seconds. Exported by the leader only.",
			[]string{"cell"}, nil),
		oldest: prometheus.NewDesc("parley_control_move_phase_seconds", "Longest time that any current move has spent in the phase, excluding moves held by an operator. Exported by the leader only.",
			[]string{"phase"}, nil),
		etcdFull: prometheus.NewDesc("parley_control_etcd_full", "1 if the region's etcd has reached its quota and rejects routes and registrations. Exported by the leader only.",
			[]string{"region"}, nil),
		etcdSize: prometheus.NewDesc("parley_control_etcd_size_bytes", "Size of the region's etcd database file, as counted against its quota. Exported by the leader only.",
			[]string{"region"}, nil),
		inUse: prometheus.NewDesc("parley_control_etcd_used_bytes", "Bytes in use in the region's etcd database file. Exported by the leader only.",
			[]string{"region"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (v *leaderCollector) Describe(to chan<- *prometheus.Desc) {
	to <- v.silent
	to <- v.placed
	to <- v.lost
	to <- v.unserved
	to <- v.oldest
	to <- v.etcdFull
	to <- v.etcdSize
	to <- v.inUse
}

// Collect implements prometheus.Collector.
func (v *leaderCollector) Collect(to chan<- prometheus.Metric) {
	if v.n.Raft.State() != raft.Leader {
		return
	}
	loads, now := v.lead.Loads(), v.n.Deps.Now()
	silent, placed := map[string]bool{}, map[string]int{}
	oldest := map[migration.Phase]time.Duration{migration.Copying: 0, migration.Switching: 0, migration.Committed: 0, migration.Aborted: 0}
	var cells []state.Cell
	v.n.FSM.Read(func(s *state.State) {
		standbys := StandbyGroups(s)
		for id, c := range s.Cells {
			cells = append(cells, c)
			_, ok := loads[topology.CellID(id)]
			silent[id] = !ok
			placed[id], _ = s.PlacedIn(id)
			for _, ids := range standbys[id] {
				placed[id] -= len(ids)
			}
		}
		for _, m := range s.Moves {
			if at, counts := m.Since(now); counts {
				oldest[m.Phase] = max(oldest[m.Phase], now.Sub(at))
			}
		}
	})
	for id, is := range silent {
		to <- prometheus.MustNewConstMetric(v.silent, prometheus.GaugeValue, node.BoolToFloat(is), id)
		to <- prometheus.MustNewConstMetric(v.placed, prometheus.GaugeValue, float64(placed[id]), id)
	}
	probes := v.lead.Stores.latest()
	for _, c := range cells {
		health, _, unserved := JudgeCell(c, probes[c.ID], loads)
		to <- prometheus.MustNewConstMetric(v.lost, prometheus.GaugeValue, node.BoolToFloat(health == ConditionLost), c.ID)
		to <- prometheus.MustNewConstMetric(v.unserved, prometheus.GaugeValue, float64(len(unserved)), c.ID)
	}
	for id, c := range v.lead.etcdUsage() {
		to <- prometheus.MustNewConstMetric(v.etcdFull, prometheus.GaugeValue, node.BoolToFloat(c.Full), id)
		to <- prometheus.MustNewConstMetric(v.etcdSize, prometheus.GaugeValue, float64(c.Bytes), id)
		to <- prometheus.MustNewConstMetric(v.inUse, prometheus.GaugeValue, float64(c.Used), id)
	}
	for phase, d := range oldest {
		to <- prometheus.MustNewConstMetric(v.oldest, prometheus.GaugeValue, d.Seconds(), string(phase))
	}
}
