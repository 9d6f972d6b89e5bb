package erasure

import (
	"cmp"
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

const (
	pollInterval, retryDelay = time.Second, 5 * time.Second
	stepTimeout              = 30 * time.Second
)

// Run advances the jobs of the cell's workspaces until ctx is done.
func (s *Service) Run(ctx context.Context, ready func()) error {
	ready()
	for delay := pollInterval; sleep.For(ctx, delay) == nil; {
		began := time.Now()
		switch advanced, err := s.Advance(ctx); {
		case advanced: // jobs run at most half of the time, even if admission control does not throttle them
			delay = min(time.Since(began), pollInterval)
		case err != nil:
			delay = retryDelay
		default:
			delay = pollInterval
		}
	}
	return nil
}

// Advance runs one step in each workspace that has a due job, and reports whether any succeeded. A failure
// in one workspace does not stop the others; it returns the first.
func (s *Service) Advance(ctx context.Context) (advanced bool, first error) {
	listing, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	places, first := s.deps.Directory.PlacesWithSetting(listing, queueName)
	for _, p := range places {
		ran, err := s.advanceWorkspace(ctx, p)
		advanced, first = advanced || ran && err == nil, cmp.Or(first, err)
		if err != nil && ctx.Err() == nil && !problem.Is(err, problem.Moved) && !problem.Is(err, problem.Exhausted) {
			s.metrics.failures.Inc()
			s.deps.Log.Warn("failed to erase a user's data; will retry", "workspace", p.Workspace, "err", err)
		}
	}
	return advanced, first
}

func (s *Service) advanceWorkspace(ctx context.Context, p topology.Place) (ran bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	w, err := s.deps.Directory.Workspace(ctx, p.Workspace)
	if err != nil || w.Place() != p || !w.Open() {
		return false, err
	}
	q, err := load[queue](ctx, s.deps.Directory, p, queueName)
	for u, e := range q { // the random order keeps a failing job from blocking the others
		if restart := e.Timeline != w.Timeline; restart || e.Due <= s.deps.Now().UnixMicro() {
			return s.admitStep(ctx, p, u, restart)
		}
	}
	return false, err
}

// admitStep runs a step as bulk work, so that admission control throttles it before users' requests. Steps
// may run concurrently, so the lease only avoids duplicate work.
func (s *Service) admitStep(ctx context.Context, p topology.Place, u topology.UserID, restart bool) (ran bool, _ error) {
	if s.deps.Process != "" {
		if leased, err := s.deps.Directory.Lease(ctx, "erasure", s.deps.Process, s.deps.Now(), stepTimeout); !leased {
			return false, err
		}
	}
	ticket, err := s.deps.Admission.Admit(ctx, admission.Bulk, admission.Request{Workspace: p.Workspace, User: "erasure", Followup: true})
	if err != nil {
		return false, err
	}
	defer ticket.Done(0)
	return true, s.runStep(ctx, p, u, restart)
}

type metrics struct{ messages, failures prometheus.Counter }

func newMetrics() metrics {
	return metrics{
		messages: prometheus.NewCounter(prometheus.CounterOpts{Name: "parley_erasure_messages_total", Help: "Messages and replies deleted by erasures of users."}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{Name: "parley_erasure_failures_total", Help: "Erasure steps that failed and will be retried."}),
	}
}

// Collectors returns the service's metrics.
func (s *Service) Collectors() []prometheus.Collector {
	return []prometheus.Collector{s.metrics.messages, s.metrics.failures}
}
