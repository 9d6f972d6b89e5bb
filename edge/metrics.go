package edge

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/problem"
	"parley/internal/server/pauses"
)

// metrics holds the edge's Prometheus metrics. Only pause metrics have a workspace label, and only
// for workspaces with a recent pause.
type metrics struct {
	sockets    prometheus.Gauge
	links      prometheus.Gauge
	relayed    prometheus.Gauge
	delivered  prometheus.Counter
	slow       prometheus.Counter
	reattached prometheus.Counter
	repaired   prometheus.Counter
	requests   *prometheus.CounterVec
	retries    prometheus.Counter
	detached   prometheus.Gauge
	transfers  prometheus.Gauge
	refused    *prometheus.CounterVec
	signIns    *prometheus.CounterVec
	pauses     *pauseTracker
	waits      waitTracker

	limited           *prometheus.CounterVec
	retriesDenied     prometheus.Counter
	proxyHeaderErrors prometheus.Counter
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
		links:      gauge("links", "Open links to gateways."),
		relayed:    gauge("relayed_gateways", "Gateways that the edge reaches, or is trying to reach, through another region's edge."),
		delivered:  counter("delivered_total", "Total events queued for delivery to client sockets."),
		slow:       counter("slow_total", "Total sockets closed because the client read too slowly."),
		reattached: counter("rehomed_total", "Total sessions reattached to another gateway or link."),
		repaired:   counter("repaired_total", "Total sessions resumed because of an event gap on a link."),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts(name("requests_total", "Client HTTP requests by status.")),
			[]string{"code"}),
		retries:   counter("retries_total", "Total HTTP requests retried on another gateway or with a newer route."),
		detached:  gauge("homeless_sockets", "Open client sockets that have waited for a gateway for a second or more."),
		transfers: gauge("file_transfers", "Uploads and downloads in progress."),
		refused: prometheus.NewCounterVec(prometheus.CounterOpts(name("refused_total", "Total client WebSocket frames that received an error, by error kind.")),
			[]string{"kind"}),
		signIns: prometheus.NewCounterVec(prometheus.CounterOpts(name("sign_ins_asked_total", "Total session cookie and session key lookups sent to cells, by outcome.")),
			[]string{"outcome"}),
		limited: prometheus.NewCounterVec(prometheus.CounterOpts(name("limited_total", "Total requests, frames and sockets that the edge refused because of one of its limits, by limit.")),
			[]string{"limit"}),
		retriesDenied:     counter("retries_denied_total", "Total HTTP requests that were not retried because their workspace had used up its retry budget."),
		pauses:            newPauseTracker(),
		proxyHeaderErrors: counter("proxy_header_errors_total", "Total load balancer connections closed because their PROXY protocol header was missing or invalid."),
	}
	for _, k := range []problem.Kind{problem.Unavailable, problem.Unknown, problem.Internal, problem.Full} {
		m.refused.WithLabelValues(string(k)) // start the series used by alerts at 0, so the first error shows as an increase
	}
	if r != nil {
		for _, c := range []prometheus.Collector{
			m.sockets, m.links, m.delivered, m.slow, m.reattached, m.repaired, m.requests, m.retries, m.detached, m.transfers, m.refused, m.signIns,
			m.limited, m.retriesDenied, m.relayed, m.proxyHeaderErrors, pauses.NewCollector(time.Now, m.pauses.list),
		} {
			_ = r.Register(c) // a second edge in the same process does not export its metrics
		}
	}
	return m
}
