package roles

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/admission"
	"parley/internal/topology"
)

const (
	// maxLabeledWorkspaces limits the workspaces that have their own series in a process.
	maxLabeledWorkspaces = 20
	// otherWorkspaces is the label value under which all other workspaces are counted.
	otherWorkspaces = "other"
)

// usageMetrics exports the usage of the most costly workspaces. Only the load reporter calls record.
type usageMetrics struct {
	requests, cost, bytes, throttled *prometheus.CounterVec

	labeled map[topology.WorkspaceID]float64 // moving sum of the cost, in seconds
}

func newUsageMetrics(r prometheus.Registerer) *usageMetrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: name, Help: help + ` Only the 20 most costly workspaces have their own series; the rest have workspace="other".`,
		}, append([]string{"workspace"}, labels...))
		r.MustRegister(c)
		return c
	}
	m := &usageMetrics{
		requests:  counter("parley_workspace_requests_total", "Requests by outcome: admitted, shed because of overload, or limited by an operator's rate limit.", "outcome"),
		cost:      counter("parley_workspace_cost_seconds_total", "Estimated processor and store time of admitted requests.", "class"),
		bytes:     counter("parley_workspace_request_bytes_total", "Bytes that admitted requests received and sent."),
		throttled: counter("parley_workspace_throttled_seconds_total", "Time in which overload made requests wait."),
		labeled:   map[topology.WorkspaceID]float64{},
	}
	m.add(otherWorkspaces, admission.Usage{})
	return m
}

// record adds the usage of one period.
func (m *usageMetrics) record(usage map[topology.WorkspaceID]admission.Usage) {
	const decay = 0.95 // per period, so the sum covers about a minute
	for ws, cost := range m.labeled {
		m.labeled[ws] = decay*cost + totalCost(usage[ws])
	}
	for _, ws := range slices.SortedFunc(maps.Keys(usage), func(a, b topology.WorkspaceID) int {
		return cmp.Compare(totalCost(usage[b]), totalCost(usage[a]))
	}) {
		m.add(m.label(ws, totalCost(usage[ws])), usage[ws])
	}
}

// label returns the label value for a workspace. If all are taken, the workspace replaces one that cost
// less in about the last minute than it did in this period. That keeps similar workspaces from
// replacing each other.
func (m *usageMetrics) label(ws topology.WorkspaceID, cost float64) string {
	if _, ok := m.labeled[ws]; ok {
		return string(ws)
	}
	if len(m.labeled) >= maxLabeledWorkspaces {
		const minCost = 0.01 // seconds; occasional requests do not replace a series
		least, leastCost := topology.WorkspaceID(""), cost
		for other, c := range m.labeled {
			if c < leastCost {
				least, leastCost = other, c
			}
		}
		if least == "" || cost < minCost {
			return otherWorkspaces
		}
		delete(m.labeled, least)
		for _, c := range []*prometheus.CounterVec{m.requests, m.cost, m.bytes, m.throttled} {
			c.DeletePartialMatch(prometheus.Labels{"workspace": string(least)})
		}
	}
	m.labeled[ws] = cost
	return string(ws)
}

func (m *usageMetrics) add(label string, u admission.Usage) {
	m.requests.WithLabelValues(label, "admitted").Add(float64(u.Requests))
	m.requests.WithLabelValues(label, "shed").Add(float64(u.Refused - u.Limited))
	m.requests.WithLabelValues(label, "limited").Add(float64(u.Limited))
	m.bytes.WithLabelValues(label).Add(float64(u.Bytes))
	m.throttled.WithLabelValues(label).Add(u.Throttled.Seconds())
	for class, cost := range u.Cost {
		m.cost.WithLabelValues(label, admission.Class(class).String()).Add(cost.Seconds())
	}
}

// totalCost returns the cost of all classes, in seconds.
func totalCost(u admission.Usage) float64 {
	var sum time.Duration
	for _, cost := range u.Cost {
		sum += cost
	}
	return sum.Seconds()
}
