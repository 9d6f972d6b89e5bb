package leader

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/placement"
)

// standbyCollector exports the leader-only metrics of standbys.
type standbyCollector struct {
	n                              *node.Node
	lead                           *Leader
	workspaces, notReady, retained *prometheus.Desc
	lag, failing, quorum, findings *prometheus.Desc
}

func newStandbyCollector(l *Leader) *standbyCollector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help+" Exported by the leader only.", labels, nil)
	}
	return &standbyCollector{
		n:          l.n,
		lead:       l,
		workspaces: desc("parley_control_standby_workspaces", "Number of workspaces by the status of their standby: none, unplaced, degraded, joining or ready.", "status"),
		notReady:   desc("parley_control_standby_not_ready_seconds", "Longest time that any workspace that should have a standby has been without a ready one."),
		retained:   desc("parley_control_retained_copies", "Number of copies that the cell retains after forced failovers and restores.", "cell"),
		lag:        desc("parley_control_replication_lag_seconds", "Recent time from sending a change or heartbeat to a partner cell until its confirmation.", "cell", "partner"),
		failing:    desc("parley_control_replication_failing_seconds", "How long the cell's heartbeats to a partner cell have been failing; 0 if they succeed.", "cell", "partner"),
		findings:   desc("parley_control_integrity_findings", "Number of damaged cells, and of workspaces with a lost file or with copies that differ."),
		quorum:     desc("parley_control_quorum_at_risk", "1 if the cluster has several regions and losing this one would lose the control plane's quorum.", "region"),
	}
}

// Describe implements prometheus.Collector.
func (v *standbyCollector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{v.workspaces, v.notReady, v.retained, v.lag, v.failing, v.quorum, v.findings} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (v *standbyCollector) Collect(to chan<- prometheus.Metric) {
	if v.n.Raft.State() != raft.Leader {
		return
	}
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	statuses := map[string]int{
		PolicyNone: 0, statusUnplaced: 0, string(cellapi.StandbyDegraded): 0, string(cellapi.StandbyJoining): 0, string(cellapi.StandbyReady): 0,
	}
	var oldest time.Duration
	var retained map[string]int
	var findings int
	var cells []state.Cell
	var regions []state.Region
	now, replaced := v.n.Deps.Now(), v.lead.ReplacedCopies()
	v.n.FSM.Read(func(s *state.State) {
		retained = RetainedByCell(s, replaced)
		cells, regions = state.Sorted(s.Cells, "", len(s.Cells)), state.Sorted(s.Regions, "", len(s.Regions))
		findings = len(findingsOf(s))
		for id, w := range s.Workspaces {
			r := s.Replication[id]
			if w.State != state.WorkspaceDeleting {
				statuses[StandbyStatus(r)]++
			}
			if r.Unready != 0 && !s.StandbyWaived(id) {
				oldest = max(oldest, now.Sub(time.UnixMicro(r.Unready)))
			}
		}
	})
	for status, n := range statuses {
		gauge(v.workspaces, float64(n), status)
	}
	gauge(v.notReady, oldest.Seconds())
	gauge(v.findings, float64(findings))
	health, voters := v.lead.CellHealth(), v.lead.VoterSites()
	for _, c := range cells {
		gauge(v.retained, float64(retained[c.ID]), c.ID)
		for _, p := range health[c.ID].Report.Partners {
			gauge(v.lag, (time.Duration(p.LagUS) * time.Microsecond).Seconds(), c.ID, string(p.Cell))
			gauge(v.failing, (time.Duration(p.FailingUS) * time.Microsecond).Seconds(), c.ID, string(p.Cell))
		}
	}
	for _, r := range regions {
		gauge(v.quorum, node.BoolToFloat(len(regions) > 1 && voters.Losing(topology.RegionID(r.ID)) == placement.QuorumLost), r.ID)
	}
}

// PolicyNone is the API's name for state.StandbyNone.
const PolicyNone = "none"

// statusUnplaced is the status of a workspace that should have a standby but has none.
const statusUnplaced = "unplaced"

// StandbyStatus returns none, unplaced or the status of the standby.
func StandbyStatus(r state.Replication) string {
	if r.Policy.Mode == state.StandbyNone {
		return PolicyNone
	}
	return cmp.Or(string(r.Standby.Status), statusUnplaced)
}

// RetainedByCell counts the copies that each cell retains.
func RetainedByCell(s *state.State, replaced map[string][]cellapi.ReplacedCopy) map[string]int {
	out := map[string]int{}
	for cell, copies := range replaced {
		out[cell] = len(copies)
	}
	for _, r := range s.Replication {
		for _, f := range r.Former {
			if f.Retained {
				out[f.Cell]++
			}
		}
	}
	return out
}
