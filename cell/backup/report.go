package backup

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

// Report returns the state of the cell's backups, as far as this process knows it. A nil Service
// reports that continuous backup is off.
func (s *Service) Report() cellapi.BackupReport {
	if s == nil {
		return cellapi.BackupReport{}
	}
	out := cellapi.BackupReport{Enabled: true, Destination: s.deps.Location.String(), IntervalUS: s.policy.Interval.Microseconds(), RetentionUS: s.policy.Retention.Microseconds()}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term == nil {
		return out
	}
	out.Active = true
	now := s.deps.Now()
	for id, w := range s.term.workspaces {
		if !served(w.row.Workspace) {
			continue
		}
		state := cellapi.WorkspaceBackup{Workspace: id, LostChunks: w.lostChunks}
		if !w.newest.IsZero() {
			state.NewestUS = w.newest.UnixMicro()
		}
		oldest := earliest(w.changedAt, w.readingAt)
		if now.Sub(s.term.polledAt) > 2*pollIntervalMax { // changes since then have gone unnoticed
			oldest = earliest(oldest, s.term.polledAt)
		}
		if !oldest.IsZero() {
			state.LagUS = max(1, now.Sub(oldest).Microseconds())
		}
		if err := cmp.Or(s.term.pollErr, w.increment.err, w.base.err, w.expiry.err); err != nil {
			state.Error = problem.Show(err)
		}
		out.Workspaces = append(out.Workspaces, state)
	}
	slices.SortFunc(out.Workspaces, func(a, b cellapi.WorkspaceBackup) int { return cmp.Compare(a.Workspace, b.Workspace) })
	return out
}

type metrics struct {
	points   *prometheus.CounterVec
	bytes    prometheus.Counter
	failures prometheus.Counter
}

func newMetrics() metrics {
	m := metrics{
		points:   prometheus.NewCounterVec(prometheus.CounterOpts{Name: "parley_backup_points_total", Help: "Restore points written, by kind (base or increment)."}, []string{"kind"}),
		bytes:    prometheus.NewCounter(prometheus.CounterOpts{Name: "parley_backup_written_bytes_total", Help: "Stored size of the segments of the restore points written."}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{Name: "parley_backup_failures_total", Help: "Failed attempts to write a restore point or to delete expired ones."}),
	}
	m.points.WithLabelValues("base")
	m.points.WithLabelValues("increment")
	return m
}

func (m metrics) count(r Result) {
	kind := "increment"
	if r.Point.Seq == 0 {
		kind = "base"
	}
	m.points.WithLabelValues(kind).Inc()
	m.bytes.Add(float64(r.Totals.Bytes))
}

// Collectors returns the service's metrics. The gauges are 0 in a process that does not hold the lease.
func (s *Service) Collectors() []prometheus.Collector {
	gauge := func(name, help string, fold func(so float64, w cellapi.WorkspaceBackup) float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() (v float64) {
			for _, w := range s.Report().Workspaces {
				v = fold(v, w)
			}
			return v
		})
	}
	count := func(name, help string, match func(cellapi.WorkspaceBackup) bool) prometheus.Collector {
		return gauge(name, help, func(n float64, w cellapi.WorkspaceBackup) float64 {
			if match(w) {
				n++
			}
			return n
		})
	}
	return []prometheus.Collector{
		s.metrics.points, s.metrics.bytes, s.metrics.failures,
		gauge("parley_backup_lag_seconds", "Age of the oldest change that is not in a backup; 0 if there is none.",
			func(lag float64, w cellapi.WorkspaceBackup) float64 { return max(lag, float64(w.LagUS)/1e6) }),
		gauge("parley_backup_lost_chunks", "Chunks of files that the current backups lack, because the cell had lost them.",
			func(n float64, w cellapi.WorkspaceBackup) float64 { return n + float64(w.LostChunks) }),
		count("parley_backup_workspaces", "Workspaces that this process backs up.", func(cellapi.WorkspaceBackup) bool { return true }),
		count("parley_backup_failing_workspaces", "Workspaces whose latest backup attempt failed.", func(w cellapi.WorkspaceBackup) bool { return w.Error != "" }),
		count("parley_backup_pending_workspaces", "Workspaces that have no restore point from this cell yet.", func(w cellapi.WorkspaceBackup) bool { return w.NewestUS == 0 }),
	}
}
