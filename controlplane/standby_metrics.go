package controlplane

import "github.com/prometheus/client_golang/prometheus"

// Values of the label "kind" of parley_control_failovers_total.
const (
	failoverAutomatic = "automatic"
	failoverManual    = "manual"
	failoverForced    = "forced"
)

func newFailoverCounter() *prometheus.CounterVec {
	c := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "parley_control_failovers_total", Help: "Workspaces that this node failed over as the leader, by kind: automatic, manual, or forced (changes may be lost).",
	}, []string{"kind"})
	for _, kind := range []string{failoverAutomatic, failoverManual, failoverForced} {
		c.WithLabelValues(kind) // start at zero so that the first failover shows as an increase
	}
	return c
}

func (n *Node) countFailovers(kind string, workspaces int) {
	n.metrics.failovers.WithLabelValues(kind).Add(float64(workspaces))
}
