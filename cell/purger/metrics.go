package purger

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/cell/directory"
)

// metrics are a purger's measurements. Of several processes the one that purges has them.
type metrics struct {
	count  prometheus.Gauge
	oldest prometheus.Gauge
	done   prometheus.Counter
}

func newMetrics() *metrics {
	return &metrics{
		count:  prometheus.NewGauge(prometheus.GaugeOpts{Name: "parley_purge_waiting", Help: "Deleted channels and workspaces that not all stores have forgotten."}),
		oldest: prometheus.NewGauge(prometheus.GaugeOpts{Name: "parley_purge_oldest_seconds", Help: "How long the oldest of them waits."}),
		done:   prometheus.NewCounter(prometheus.CounterOpts{Name: "parley_purge_done_total", Help: "Deleted channels and workspaces that all stores have forgotten."}),
	}
}

func (m *metrics) setPending(all []directory.Purge, now time.Time) {
	m.count.Set(float64(len(all)))
	m.oldest.Set(0)
	if len(all) > 0 {
		m.oldest.Set(now.Sub(all[0].Since).Seconds())
	}
}

// Describe implements prometheus.Collector.
func (g *Purger) Describe(to chan<- *prometheus.Desc) {
	for _, c := range []prometheus.Collector{g.metrics.count, g.metrics.oldest, g.metrics.done} {
		c.Describe(to)
	}
}

// Collect implements prometheus.Collector.
func (g *Purger) Collect(to chan<- prometheus.Metric) {
	for _, c := range []prometheus.Collector{g.metrics.count, g.metrics.oldest, g.metrics.done} {
		c.Collect(to)
	}
}
