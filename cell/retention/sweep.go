package retention

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"parley/cell/channel"
	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

const (
	// pollInterval is how often Run looks for a new day, a period that another process has changed,
	// and a sweep to retry.
	pollInterval = time.Minute
	// stepTimeout limits one batch of a sweep.
	stepTimeout = time.Minute
	// leaseLength outlasts a step and the time between two renewals.
	leaseLength = 3 * time.Minute
	// After each batch, a sweep sleeps for delayFactor times the batch's duration, up to maxDelay, so
	// that it uses a fraction of one core.
	delayFactor = 4
	maxDelay    = time.Second
)

// errNotLeaseholder stops a sweep in a process that does not hold the retention lease.
var errNotLeaseholder = errors.New("another process holds the retention lease")

// sweepState identifies a completed sweep. Another one is needed only when the state differs.
type sweepState struct {
	day     time.Time
	periods map[topology.ChannelID]string
}

// Run removes expired messages and files until ctx is done. One process of a cell sweeps at a time.
// Every step is idempotent, so the lease only avoids duplicate work.
func (s *Service) Run(ctx context.Context, ready func()) error {
	ready()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if err := s.sweepAll(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, errNotLeaseholder) {
			s.metrics.failures.Inc()
			s.deps.Log.Warn("failed to remove expired messages; will retry", "err", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		case <-s.changed:
		}
	}
}

// sweepAll sweeps the workspaces that are due. A failure in one does not stop the others; it returns
// the first.
func (s *Service) sweepAll(ctx context.Context) (first error) {
	listing, cancel := context.WithTimeout(ctx, stepTimeout)
	places, err := s.deps.Directory.PlacesWithSetting(listing, settingName)
	cancel()
	if err != nil {
		return err
	}
	previous := s.swept
	s.swept = map[topology.Place]sweepState{}
	for _, p := range places {
		state, served, err := s.stateOf(ctx, p)
		if last := previous[p]; served && (!state.day.Equal(last.day) || !maps.Equal(state.periods, last.periods)) {
			err = s.sweep(ctx, p, state.periods)
		}
		switch {
		case stopsSweep(ctx, err) && !problem.Is(err, problem.Moved):
			return err
		case err == nil && served:
			s.swept[p] = state
		case first == nil && !problem.Is(err, problem.Moved): // the owner of the workspace sweeps it after the move
			first = err
		}
	}
	return first
}

// stateOf returns the state that a sweep would reach now, and whether this cell serves the workspace.
func (s *Service) stateOf(ctx context.Context, p topology.Place) (state sweepState, served bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	w, err := s.deps.Directory.Workspace(ctx, p.Workspace)
	if problem.Is(err, problem.NotFound) {
		return state, false, nil
	}
	if err != nil || w.Place() != p || !w.Open() {
		return state, false, err
	}
	state.day = s.deps.Now().Truncate(day)
	state.periods, err = s.deps.Directory.ChannelSettings(ctx, p, settingName)
	return state, err == nil, err
}

// sweep expires each channel of a workspace that has a period. A failure in one channel does not stop
// the others; it returns the first.
func (s *Service) sweep(ctx context.Context, p topology.Place, periods map[topology.ChannelID]string) error {
	var first error
	visit := func(id topology.ChannelID) error {
		err := s.sweepChannel(ctx, topology.ChannelRef{Place: p, Channel: id})
		if stopsSweep(ctx, err) {
			return err
		}
		if first == nil && !problem.Is(err, problem.NotFound) { // a deleted channel is purged instead
			first = err
		}
		return nil
	}
	if periods[""] == "" {
		for _, id := range slices.Sorted(maps.Keys(periods)) {
			if err := visit(id); err != nil {
				return err
			}
		}
		return first
	}
	for id, err := range directory.AllChannelIDs(ctx, s.deps.Directory, p, "") {
		if err == nil {
			err = visit(id)
		}
		if err != nil {
			return err
		}
	}
	return first
}

// stopsSweep reports whether err would also occur in the workspace's other channels.
func stopsSweep(ctx context.Context, err error) bool {
	return err != nil && (ctx.Err() != nil || errors.Is(err, errNotLeaseholder) || problem.Is(err, problem.Moved))
}

func (s *Service) sweepChannel(ctx context.Context, ch topology.ChannelRef) error {
	for {
		began := time.Now()
		more, err := s.expireBatch(ctx, ch)
		if err != nil {
			return err
		}
		if err := sleep.For(ctx, min(delayFactor*time.Since(began), maxDelay)); err != nil || !more {
			return err
		}
	}
}

// expireBatch removes a channel's oldest expired messages and their files, and reports whether more
// remain. It rereads the period, so that an admin can stop a sweep by correcting it.
func (s *Service) expireBatch(ctx context.Context, ch topology.ChannelRef) (more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := s.holdLease(ctx); err != nil {
		return false, err
	}
	period, err := s.Period(ctx, ch.Place, ch.Channel)
	if err != nil {
		return false, err
	}
	before := int64(math.MinInt64) // expires nothing, but reports the channel's bound
	if period.Days > 0 {
		before = cutoff(s.deps.Now(), period.Days)
	}
	done, err := s.deps.Channels.Expire(ctx, channel.Expiration{Channel: ch, Before: before})
	if err != nil || done.Bound.Rev == 0 {
		return false, err
	}
	s.metrics.messages.Add(float64(done.Messages))
	// Files follow the channel's bound rather than the cutoff, so a remaining message never loses its
	// files. The bound is reported again after a crash between the two steps.
	files, _, err := s.deps.Files.Expire(ctx, ch, done.Bound.TS+1, false)
	s.metrics.files.Add(float64(files))
	if err == nil && s.deps.DeletePreviews != nil {
		err = s.deps.DeletePreviews(directory.WithoutWaiting(ctx), ch, done.Bound.TS+1)
	}
	return done.More, err
}

// holdLease acquires the lease or renews it when due. It returns errNotLeaseholder if another process
// holds it.
func (s *Service) holdLease(ctx context.Context) error {
	now := s.deps.Now()
	if s.deps.Process == "" || now.Sub(s.leased) < pollInterval {
		return nil
	}
	acquired, err := s.deps.Directory.Lease(ctx, "retention", s.deps.Process, now, leaseLength)
	if err != nil {
		return err
	}
	if !acquired {
		return errNotLeaseholder
	}
	s.leased = now
	return nil
}
