// Package scheduler stores scheduled messages and reminders, and posts them when they are due.
//
// An item is a directory row, so it moves and fails over with its workspace. The scheduler claims the
// row, which blocks edits, posts it with an idempotency key, and records the outcome. Any process of the
// cell that serves the workspace repeats an attempt that has no outcome.
package scheduler

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/directory/dnd"
	"parley/cell/store/readstate"
	"parley/internal/admission"
	"parley/internal/topology"
)

// Roster creates direct conversations.
type Roster interface {
	// OpenConversation finds or creates the conversation between u and others.
	OpenConversation(ctx context.Context, p topology.Place, u topology.UserID, others []topology.UserID) (directory.Channel, error)
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Directory *directory.Cache
	Channels  channel.Servers
	Roster    Roster
	ReadState readstate.RecordStore // has the users' languages; if nil, messages are in English
	Admission *admission.Controller // nil admits all work
	PublicURL string                // the default origin of links; may be empty
	Now       func() time.Time
	Log       *slog.Logger
}

// Service manages the scheduled messages and reminders of a cell's workspaces.
type Service struct {
	deps     Deps
	zones    dnd.Evaluator
	delay    prometheus.Histogram
	failures prometheus.Counter
}

// New returns a Service. It sends items only while Run runs.
func New(d Deps) *Service {
	return &Service{
		deps: d,
		delay: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "parley_scheduled_delay_seconds", Help: "Time from when a scheduled message or reminder was due until it was posted.",
			Buckets: []float64{1, 2, 5, 15, 60, 300},
		}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "parley_scheduled_failures_total", Help: "Scheduled messages and reminders that were not sent, usually because the author lost access.",
		}),
	}
}

// Collectors returns the service's metrics.
func (s *Service) Collectors() []prometheus.Collector {
	return []prometheus.Collector{s.delay, s.failures}
}

// zoneOf returns the time zone in a user's profile, or UTC.
func (s *Service) zoneOf(u directory.User) *time.Location {
	zone, err := s.zones.Zone(u.Profile.TimeZone)
	if err != nil { // stored by a cell with a newer time zone database
		return time.UTC
	}
	return zone
}
