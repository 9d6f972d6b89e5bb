package leader

import (
	"github.com/prometheus/client_golang/prometheus"

	"parley/controlplane/node"
)

// verdictCollector exports the verdicts, evacuations and drains.
type verdictCollector struct {
	lead                       *Leader
	verdict, evacuated, paused *prometheus.Desc
	drained, left, stuck       *prometheus.Desc
}

func newVerdictCollector(l *Leader) *verdictCollector {
	const byLeader = " Exported by the leader only."
	return &verdictCollector{
		lead: l,
		verdict: prometheus.NewDesc("parley_control_verdict", "1 for the current state and cause of a machine or process."+byLeader,
			[]string{"name", "state", "cause"}, nil),
		evacuated: prometheus.NewDesc("parley_control_evacuated", "1 while the machine or process is evacuated."+byLeader,
			[]string{"name"}, nil),
		paused: prometheus.NewDesc("parley_control_evacuation_paused", "1 while an operator has paused evacuation."+byLeader, nil, nil),
		drained: prometheus.NewDesc("parley_control_drained", "1 while an operator has drained the machine or process."+byLeader,
			[]string{"name"}, nil),
		left: prometheus.NewDesc("parley_control_drain_copies_left", "Primaries and standbys that a drain has yet to move out or back."+byLeader,
			[]string{"kind", "target"}, nil),
		stuck: prometheus.NewDesc("parley_control_drain_stuck", "1 while an operator's drain is unfinished and cannot progress."+byLeader,
			[]string{"kind", "target"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *verdictCollector) Describe(to chan<- *prometheus.Desc) {
	to <- c.verdict
	to <- c.evacuated
	to <- c.paused
	to <- c.drained
	to <- c.left
	to <- c.stuck
}

// Collect implements prometheus.Collector.
func (c *verdictCollector) Collect(to chan<- prometheus.Metric) {
	r := c.lead.verdicts.Load()
	if r == nil {
		return
	}
	recorded := c.lead.recordedHealth()
	to <- prometheus.MustNewConstMetric(c.paused, prometheus.GaugeValue, node.BoolToFloat(recorded.Pause != nil))
	for _, n := range r.Nodes {
		to <- prometheus.MustNewConstMetric(c.verdict, prometheus.GaugeValue, 1, n.Name, n.State, n.Cause)
		to <- prometheus.MustNewConstMetric(c.evacuated, prometheus.GaugeValue, node.BoolToFloat(recorded.IsEvacuated(n.Name)), n.Name)
		to <- prometheus.MustNewConstMetric(c.drained, prometheus.GaugeValue, node.BoolToFloat(n.InMaintenance(recorded)), n.Name)
	}
	for _, d := range recorded.Drains {
		if !d.Planned() {
			continue
		}
		p, _ := c.lead.DrainProgress(nil, d)
		to <- prometheus.MustNewConstMetric(c.left, prometheus.GaugeValue, float64(p.Primaries+p.Standbys), d.Kind, d.Name())
		to <- prometheus.MustNewConstMetric(c.stuck, prometheus.GaugeValue, node.BoolToFloat(p.Stuck()), d.Kind, d.Name())
	}
}
