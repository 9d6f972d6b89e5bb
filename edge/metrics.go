package edge

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/pauses"
	"parley/internal/problem"
)

// metrics count what an operator asks about. Only pauses have a label with a tenant, and only
// for those that had one lately.
type metrics struct {
	sockets    prometheus.Gauge
	links      prometheus.Gauge
	delivered  prometheus.Counter
	slow       prometheus.Counter
	reattached prometheus.Counter
	repaired   prometheus.Counter
	requests   *prometheus.CounterVec
	retries    prometheus.Counter
	detached   prometheus.Gauge
	refused    *prometheus.CounterVec
	signIns    *prometheus.CounterVec
	pauses     *pauseTracker
}

func newMetrics(r prometheus.Registerer) *metrics {
	name := func(n, help string) prometheus.Opts {
		return prometheus.Opts{Namespace: "parley", Subsystem: "edge", Name: n, Help: help}
	}
	counter := func(n, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts(name(n, help)))
	}
	gauge := func(n, help string) prometheus.Gauge { return prometheus.NewGauge(prometheus.GaugeOpts(name(n, help))) }
	m := &metrics{
		sockets:    gauge("sockets", "Open client sockets."),
		links:      gauge("links", "Links to gateways that are up."),
		delivered:  counter("delivered_total", "Events put into sockets' queues."),
		slow:       counter("slow_total", "Sockets closed because they were too slow."),
		reattached: counter("rehomed_total", "Sessions opened at another gateway or link."),
		repaired:   counter("repaired_total", "Sessions resumed because of a gap on a link."),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts(name("requests_total", "Client HTTP requests by status.")),
			[]string{"code"}),
		retries:  counter("retries_total", "Requests sent to another gateway or epoch."),
		detached: gauge("homeless_sockets", "Open client sockets that have waited for a gateway for a second or more."),
		refused: prometheus.NewCounterVec(prometheus.CounterOpts(name("refused_total", "What clients sent on sockets and got an error for, by its kind.")),
			[]string{"kind"}),
		signIns: prometheus.NewCounterVec(prometheus.CounterOpts(name("sign_ins_asked_total", "Cookies and keys of browsers that cells were asked about, by outcome.")),
			[]string{"outcome"}),
		pauses: newPauseTracker(),
	}
	for _, k := range []problem.Kind{problem.Unavailable, problem.Unknown, problem.Internal, problem.Full} {
		m.refused.WithLabelValues(string(k)) // those that alerts look at: else the first would be no increase
	}
	if r != nil {
		for _, c := range []prometheus.Collector{
			m.sockets, m.links, m.delivered, m.slow, m.reattached, m.repaired, m.requests, m.retries, m.detached, m.refused, m.signIns,
			pauses.NewCollector(time.Now, m.pauses.list),
		} {
			_ = r.Register(c) // a second edge in the process counts unseen
		}
	}
	return m
}
