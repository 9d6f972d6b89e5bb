package admission

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	all                           []prometheus.Collector
	admitted, shed, limited, cost [numClasses]prometheus.Counter
	waited                        [numClasses]prometheus.Observer
	throttled, delay, storeWait   prometheus.Gauge
}

func newMetrics(c *Controller) *metrics {
	requests := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "parley_admission_requests_total", Help: "Requests by class and outcome: admitted, shed because of overload, or limited by an operator's rate limit.",
	}, []string{"class", "outcome"})
	cost := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "parley_admission_cost_seconds_total", Help: "Estimated processor and store time of admitted requests.",
	}, []string{"class"})
	waited := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "parley_admission_wait_seconds", Help: "Time in the queue of the requests that could not start at once.",
		Buckets: prometheus.ExponentialBuckets(0.001, 4, 8),
	}, []string{"class"})
	m := &metrics{
		throttled: prometheus.NewGauge(prometheus.GaugeOpts{Name: "parley_admission_throttled_workspaces", Help: "Workspaces whose requests are being held back."}),
		delay: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "parley_admission_scheduling_delay_seconds", Help: "How long network input waits for a processor; 0 while the process is mostly idle.",
		}),
		storeWait: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "parley_admission_store_wait_seconds", Help: "Longest current wait of a write in the Cassandra driver's queues; 0 while Cassandra does not respond.",
		}),
	}
	m.all = []prometheus.Collector{requests, cost, waited, m.throttled, m.delay, m.storeWait}
	for class := range numClasses {
		name := class.String()
		m.admitted[class], m.shed[class] = requests.WithLabelValues(name, "admitted"), requests.WithLabelValues(name, "shed")
		m.limited[class], m.cost[class], m.waited[class] = requests.WithLabelValues(name, "limited"), cost.WithLabelValues(name), waited.WithLabelValues(name)
		m.all = append(m.all, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "parley_admission_waiting_slots", Help: "Slots that queued requests are waiting for.", ConstLabels: prometheus.Labels{"class": name},
		}, func() float64 {
			_, waiting := c.queues[class].Load()
			return float64(waiting)
		}))
	}
	return m
}

// Collectors returns the Controller's metrics.
func (c *Controller) Collectors() []prometheus.Collector { return c.metrics.all }
