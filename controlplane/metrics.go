package controlplane

import (
	"errors"
	"strconv"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"parley/controlplane/state"
	"parley/internal/pauses"
	"parley/migration"
)

// metrics are a node's.
type metrics struct {
	proposals *prometheus.HistogramVec // seconds, by outcome
	moves     *prometheus.CounterVec   // that this node carried out, by outcome
	pauses    prometheus.Histogram     // seconds
}

func newMetrics() *metrics {
	m := &metrics{
		proposals: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "parley_control_proposal_seconds", Help: "From a change's proposal to its answer, by outcome.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 14),
		}, []string{"outcome"}),
		moves: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "parley_control_moves_total", Help: "Moves of workspaces that this node has carried out, by outcome: moved or stayed.",
		}, []string{"outcome"}),
		pauses: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "parley_control_move_pause_seconds", Help: "For how long nobody was answered in a workspace that moved.",
			Buckets: prometheus.ExponentialBuckets(0.005, 2, 12),
		}),
	}
	for _, outcome := range []migration.Phase{migration.Moved, migration.Stayed} {
		m.moves.WithLabelValues(string(outcome)) // else the first would be no increase
	}
	return m
}

// register adds the metrics, once Raft runs.
func (n *Node) register(r *prometheus.Registry) error {
	if r == nil {
		return nil
	}
	gauge := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "parley_control_" + name, Help: help}, value)
	}
	stat := func(name string) func() float64 {
		return func() float64 {
			v, err := strconv.ParseFloat(n.raft.Stats()[name], 64)
			if err != nil {
				return 0
			}
			return v
		}
	}
	var errs []error
	for _, c := range []prometheus.Collector{
		n.metrics.proposals, n.metrics.moves, n.metrics.pauses,
		gauge("moves", "Moves of workspaces that are under way.", n.activeMoves),
		gauge("is_leader", "1 on the leader.", func() float64 { return boolToFloat(n.raft.State() == raft.Leader) }),
		gauge("disk_stalls", "1 while a write to the Raft log takes too long.", func() float64 { return boolToFloat(n.stall.active()) }),
		gauge("term", "Raft's term.", func() float64 { return float64(n.raft.CurrentTerm()) }),
		gauge("commit_index", "The last entry that is committed.", func() float64 { return float64(n.raft.CommitIndex()) }),
		gauge("applied_index", "The last entry that the state has.", func() float64 { return float64(n.raft.AppliedIndex()) }),
		gauge("snapshot_index", "The last entry that a snapshot has.", stat("last_snapshot_index")),
		gauge("fsm_pending", "Entries that wait to be applied.", stat("fsm_pending")),
		newLeaderCollector(n), pauses.NewCollector(n.deps.Now, n.movePauses),
	} {
		errs = append(errs, r.Register(c))
	}
	return errors.Join(errs...)
}

// activeMoves counts the moves that are not over.
func (n *Node) activeMoves() (count float64) {
	n.fsm.read(func(s *state.State) {
		for _, m := range s.Moves {
			count += boolToFloat(!m.Over())
		}
	})
	return count
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
