package standby

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type senderMetrics struct {
	confirmations   *prometheus.CounterVec
	wait            prometheus.Histogram
	requests, bytes prometheus.Counter
}

func newSenderMetrics(to prometheus.Registerer, s *Sender) *senderMetrics {
	with := promauto.With(to)
	with.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "parley_standby_overdue_workspaces", Help: "Workspaces with a change in this process that the standby has not confirmed within 2 s.",
	}, func() float64 { return float64(len(s.overdueOf(s.slow.snapshot()))) })
	m := &senderMetrics{
		confirmations: with.NewCounterVec(prometheus.CounterOpts{
			Name: "parley_standby_confirmations_total", Help: "Waits for a standby, by result: confirmed, released by a new assignment, or failed.",
		}, []string{"result"}),
		wait: with.NewHistogram(prometheus.HistogramOpts{
			Name: "parley_standby_confirmation_seconds", Help: "Time that a committed change waited for its standby.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 2, 15),
		}),
		requests: with.NewCounter(prometheus.CounterOpts{Name: "parley_standby_requests_total", Help: "Batches of changes or read state sent to standbys."}),
		bytes:    with.NewCounter(prometheus.CounterOpts{Name: "parley_standby_sent_bytes_total", Help: "Size of the batches sent to standbys."}),
	}
	for _, result := range []string{"confirmed", "released", "failed"} {
		m.confirmations.WithLabelValues(result)
	}
	return m
}

func (m *senderMetrics) observe(w *wait, result string) {
	if !w.background {
		m.confirmations.WithLabelValues(result).Inc()
		m.wait.Observe(time.Since(w.began).Seconds())
	}
}

type managerMetrics struct {
	passes       *prometheus.CounterVec
	copied       prometheus.Counter
	seeding      prometheus.Gauge
	promotions   prometheus.Counter
	prefetched   prometheus.Counter
	lag, failing *prometheus.GaugeVec
}

func newManagerMetrics(to prometheus.Registerer) *managerMetrics {
	with := promauto.With(to)
	m := &managerMetrics{
		passes: with.NewCounterVec(prometheus.CounterOpts{
			Name: "parley_standby_copy_passes_total", Help: "Copy passes that seed a standby or catch it up, by result: ok or failed.",
		}, []string{"result"}),
		copied:     with.NewCounter(prometheus.CounterOpts{Name: "parley_standby_copied_bytes_total", Help: "Messages, read state and files that copy passes have received."}),
		seeding:    with.NewGauge(prometheus.GaugeOpts{Name: "parley_standby_copying_workspaces", Help: "Standbys whose copy pass is running or queued in this process."}),
		promotions: with.NewCounter(prometheus.CounterOpts{Name: "parley_standby_promotions_total", Help: "Workspaces that this process opened after a failover or a restore."}),
		prefetched: with.NewCounter(prometheus.CounterOpts{
			Name: "parley_standby_prefetched_users_total", Help: "Online users whose data a standby has loaded for their sessions after a failover.",
		}),
		lag: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "parley_standby_lag_seconds", Help: "Moving average of the time until a partner cell confirms a change or heartbeat.",
		}, []string{"partner"}),
		failing: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "parley_standby_heartbeat_failing_seconds", Help: "How long all heartbeats to a partner cell have failed; 0 if the latest one succeeded.",
		}, []string{"partner"}),
	}
	m.passes.WithLabelValues("ok")
	m.passes.WithLabelValues("failed")
	return m
}
