package serve

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"sync"
	"time"

	"parley/app/roles"
	controlstate "parley/controlplane/state"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/problem"
	"parley/internal/server/storesfile"
)

// A replica applies a new version of its cell's stores in three steps. It waits until the cell can do without it,
// checks the version against the engines, and restarts with it. If it does not become ready, it restarts with the
// previous version and reports the failure, which stops the rollout.

const (
	replicaFile = "replica.json"
	// storesDir holds the cell's credentials.
	storesDir = "stores"
	// trialTimeout is how long a replica can take to become ready with a new version.
	trialTimeout = 2 * time.Minute
	// storesRetryDelay is the time between attempts with a version that has failed.
	storesRetryDelay    = 15 * time.Second
	beginRestartTimeout = 10 * time.Second
)

// versionedStores is one version of a cell's configuration.
type versionedStores struct {
	Version uint64          `json:"version"`
	Stores  storesfile.File `json:"stores"`
}

// replicaState lets a replica start without the control plane, and continue a rollout after a restart.
type replicaState struct {
	versionedStores // the latest with which it has served

	Next   versionedStores `json:"next,omitzero"`    // checked, but it has not served with it yet
	Trying bool            `json:"trying,omitempty"` // a start with Next has begun

	Failed      uint64    `json:"failed,omitempty"` // version
	Error       string    `json:"error,omitempty"`
	FailedAt    time.Time `json:"failed_at,omitzero"`
	FailedStart bool      `json:"failed_start,omitempty"` // it passed its check, so another attempt would fail too
}

// replica runs a declared cell on this machine.
type replica struct {
	*server
	offered chan struct{} // capacity 1; signals that state.Next is set

	mu      sync.Mutex
	saved   replicaState
	running uint64 // the version that the cell has started with in this run; 0 before that
}

func openReplica(s *server) (*replica, error) {
	r := &replica{server: s, offered: make(chan struct{}, 1)}
	if err := s.readJSON(replicaFile, &r.saved); err != nil || !r.saved.Trying {
		return r, err
	}
	return r, r.failStart(errors.New("the process ended while it was starting; see its log"))
}

func (r *replica) snapshot() replicaState {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.saved
}

func (r *replica) update(change func(*replicaState)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.saved)
	return r.writeJSON(replicaFile, r.saved)
}

// failStart gives up the version that was being tried.
func (r *replica) failStart(cause error) error {
	r.log.Error("the cell cannot start with the new version of its stores", "err", r.summarize(cause))
	return r.update(func(s *replicaState) {
		if s.Version == 0 { // it has no version to return to, so it tries again
			cause = storesfile.MarkOutage(cause)
		}
		s.Failed, s.Error, s.FailedAt, s.FailedStart = s.Next.Version, r.summarize(cause), time.Now(), true
		s.Next, s.Trying = versionedStores{}, false
	})
}

// describe adds the replica's versions to its record.
func (r *replica) describe(m *machinev1.Machine) {
	s := r.snapshot()
	m.StoresVersion, m.FailedStoresVersion, m.StoresError = s.Version, s.Failed, s.Error
}

// configure returns the cell's settings for a stores file.
func (r *replica) configure(f storesfile.File) (roles.Cell, error) {
	return r.replicaCell(r.current(), r.state.Addresses, f, filepath.Join(r.Data, storesDir))
}

// check verifies a configuration from the cluster against the engines.
func (r *replica) check(ctx context.Context, encoded []byte) (f storesfile.File, warnings []string, err error) {
	if err := json.Unmarshal(encoded, &f); err != nil {
		return f, nil, problem.Wrap(err, problem.Internal, "cannot decode the cell's stores: %v", err)
	}
	next, err := r.configure(f)
	if err != nil {
		return f, nil, err
	}
	var running roles.Cell
	if current := r.snapshot().versionedStores; current.Version != 0 && r.checkServing() == nil {
		if running, err = r.configure(current.Stores); err != nil {
			return f, nil, err
		}
	}
	warnings, err = next.CheckChange(ctx, running)
	return f, warnings, err
}

// lock reports whether the leader lets this replica restart with a version now.
func (r *replica) lock(ctx context.Context, version uint64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, beginRestartTimeout)
	defer cancel()
	res, err := r.store.Client.BeginRestart(ctx, &machinev1.BeginRestartRequest{StoresVersion: version})
	if err != nil {
		return false, err
	}
	if wait := res.GetWait(); wait != "" {
		r.log.Debug("waiting to restart", "reason", wait)
	}
	return res.GetWait() == "", nil
}

// wants reports whether the replica should try a version now.
func (s replicaState) wants(version uint64) bool {
	switch version {
	case 0, s.Version, s.Next.Version:
		return false
	case s.Failed:
		return (!s.FailedStart || s.Version == 0) && time.Since(s.FailedAt) > storesRetryDelay
	default:
		return version > s.Version
	}
}

// follow takes the next step toward the version that the cluster wants. It reports whether the replica holds the
// restart lock without restarting, which it must release after it has announced its failure.
func (r *replica) follow(ctx context.Context, version uint64) (locked bool, err error) {
	if s := r.snapshot(); !s.wants(version) || s.Trying {
		return false, nil
	}
	if r.checkServing() == nil { // otherwise the cell loses nothing
		if locked, err = r.lock(ctx, version); !locked {
			return false, err
		}
	}
	value, err := r.store.Get(ctx, controlstate.StoresKey(r.id.Cell, version))
	if err != nil || value == nil {
		return locked, err
	}
	stores, _, cause := r.check(ctx, value.GetValue())
	if cause != nil && ctx.Err() == nil {
		r.log.Error("cannot use the cell's stores; retrying", "version", version, "err", r.summarize(cause))
		return locked, r.update(func(s *replicaState) {
			s.Failed, s.Error, s.FailedAt, s.FailedStart = version, r.summarize(cause), time.Now(), false
		})
	}
	if cause != nil {
		return locked, ctx.Err()
	}
	return false, r.offer(versionedStores{version, stores})
}

// offer makes the cell start with a version, or restart if it is running.
func (r *replica) offer(next versionedStores) error {
	started := false
	if err := r.update(func(s *replicaState) { s.Next, started = next, r.running != 0 }); err != nil {
		return err
	}
	if started {
		r.log.Warn("restarting to apply the cell's new stores", "version", next.Version)
		r.stop(errNewSettings)
	}
	select {
	case r.offered <- struct{}{}:
	default: // a signal is pending
	}
	return nil
}

// await returns the version to start with, once there is one. trial is set if it has not served before.
func (r *replica) await(ctx context.Context) (v versionedStores, trial bool, err error) {
	for {
		err := r.update(func(s *replicaState) {
			v, trial = s.versionedStores, s.Next.Version != 0
			if trial {
				v, s.Trying = s.Next, true
			}
			r.running = v.Version
		})
		if err != nil || v.Version != 0 {
			return v, trial, err
		}
		select {
		case <-r.offered:
		case <-ctx.Done():
			return v, false, ctx.Err()
		}
	}
}

// run runs the cell until ctx is done.
func (r *replica) run(ctx context.Context, ready func()) error {
	v, trial, err := r.await(ctx)
	if err != nil {
		return err
	}
	c, err := r.configure(v.Stores)
	switch {
	case err == nil && trial:
		err = r.try(ctx, ready, c)
	case err == nil:
		return r.runCell(ctx, ready, c)
	}
	switch {
	case !r.snapshot().Trying:
		return err
	case ctx.Err() != nil: // stopped, which says nothing about the version
		return r.update(func(s *replicaState) { s.Trying = false })
	}
	if err := r.failStart(err); err != nil {
		return err
	}
	r.stop(errNewSettings)
	<-ctx.Done()
	return nil
}

// try runs the cell with a new version, and keeps that version once the cell is ready. Otherwise it stops the cell.
func (r *replica) try(ctx context.Context, ready func(), c roles.Cell) error {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	timeout := time.AfterFunc(trialTimeout, func() { abort(problem.New(problem.Unavailable, "it was not ready after %s", trialTimeout)) })
	defer timeout.Stop()
	err := r.runCell(ctx, func() {
		// Without an earlier version, a cell that refuses its stores must run, because it reports the reason.
		if fault := r.monitor.Ready(); fault != nil && r.snapshot().Version != 0 {
			abort(fault)
			return
		}
		if !timeout.Stop() {
			return
		}
		if err := r.commit(); err != nil {
			abort(err)
			return
		}
		ready()
	}, c)
	if cause := context.Cause(ctx); r.snapshot().Trying {
		return cmp.Or(cause, err, errors.New("it stopped while it was starting"))
	}
	return err
}

// commit records that the replica serves with the new version, and deletes the credentials of the others.
func (r *replica) commit() error {
	err := r.update(func(s *replicaState) {
		s.versionedStores, s.Next, s.Trying = s.Next, versionedStores{}, false
		if s.Failed <= s.Version {
			*s = replicaState{versionedStores: s.versionedStores}
		}
	})
	if err := removeOtherCredentials(r.snapshot().Stores, filepath.Join(r.Data, storesDir)); err != nil {
		r.log.Warn("failed to delete credentials that the cell no longer uses", "err", err)
	}
	return err
}
