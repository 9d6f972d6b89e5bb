package leader

import (
	"github.com/prometheus/client_golang/prometheus"

	"parley/controlplane/node"
)

// verdictCollector exports the verdicts and evacuations.
type verdictCollector struct {
	lead                       *Leader
	verdict, evacuated, paused *prometheus.Desc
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
	}
}

// Describe implements prometheus.Collector.
func (c *verdictCollector) Describe(to chan<- *prometheus.Desc) {
	to <- c.verdict
	to <- c.evacuated
	to <- c.paused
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
	}
}
