package background

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Pacer slows background work while the process is busy; see pace.Pacer.Do.
type Pacer interface {
	Do(ctx context.Context, work func() error) error
}

// Registry holds the jobs of one process. A nil Registry neither paces nor lists them.
type Registry struct {
	// Manual, if set before the first job starts, receives the step of each job. The jobs then run only when a test
	// calls their steps.
	Manual func(name string, step func(context.Context) error)

	pacer Pacer

	lastSuccess, lastError, failures *prometheus.Desc

	mu      sync.Mutex
	runners map[string]*Runner
}

// NewRegistry returns an empty Registry.
func NewRegistry(p Pacer) *Registry {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("parley_job_"+name, help, []string{"name"}, nil) // Prometheus sets the label "job"
	}
	return &Registry{
		pacer:       p,
		lastSuccess: desc("last_success_timestamp_seconds", "Time at which a background job last succeeded in this process, or 0."),
		lastError:   desc("last_error_timestamp_seconds", "Time at which a background job last failed in this process, or 0."),
		failures:    desc("consecutive_failures", "Failures of a background job since it last succeeded or another process took it over."),
		runners:     map[string]*Runner{},
	}
}

// Pace runs one batch of a job's work, and then pauses if the process is busy.
func (g *Registry) Pace(ctx context.Context, work func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if g == nil {
		return work()
	}
	return g.pacer.Do(ctx, work)
}

func (g *Registry) add(r *Runner) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.runners[r.cfg.Name] = r
}

// States returns the states of the jobs that have started, sorted by name.
func (g *Registry) States() (states []State) {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(g.runners)) {
		states = append(states, g.runners[name].State())
	}
	return states
}

// Describe implements prometheus.Collector.
func (g *Registry) Describe(to chan<- *prometheus.Desc) {
	to <- g.lastSuccess
	to <- g.lastError
	to <- g.failures
}

// Collect implements prometheus.Collector.
func (g *Registry) Collect(to chan<- prometheus.Metric) {
	seconds := func(t time.Time) float64 { return float64(max(t.Unix(), 0)) }
	for _, s := range g.States() {
		to <- prometheus.MustNewConstMetric(g.lastSuccess, prometheus.GaugeValue, seconds(s.LastSuccess), s.Name)
		to <- prometheus.MustNewConstMetric(g.lastError, prometheus.GaugeValue, seconds(s.LastErrorAt), s.Name)
		to <- prometheus.MustNewConstMetric(g.failures, prometheus.GaugeValue, float64(s.Failures), s.Name)
	}
}
