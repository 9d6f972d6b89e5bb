package checkpoint

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/internal/topology"
)

const (
	// runEndMargin is the time after its last checkpoint by which a run has made its last change. It allows for
	// maxCheckpointAge and for clock skew.
	runEndMargin = 10 * time.Minute
	// maxWitnessLag is how far a witness may be behind the log. An older one may have been restored too.
	maxWitnessLag = 30 * time.Second
	// resumeTimeout limits how long the comparison of counts delays the declaration of a rollback.
	resumeTimeout   = 5 * time.Second
	concurrentReads = 8
)

// Loss tells which workspaces have lost changes in a rollback. The zero value means that any of them may have.
type Loss struct {
	proven bool
	keys   map[int32]bool
}

// Proven reports whether the stores show which workspaces have lost changes.
func (l Loss) Proven() bool { return l.proven }

// Intact reports whether a workspace is known to have all of its acknowledged changes.
func (l Loss) Intact(ws topology.WorkspaceID) bool { return l.proven && !l.keys[ChangeKey(ws)] }

// FindLoss returns the loss of a pending rollback. Call it after all runs have ended.
func FindLoss(ctx context.Context, cfg Config, r Rollback) (Loss, error) {
	if cfg.Changes == nil {
		return Loss{}, nil
	}
	seen, err := cfg.Changes.Witnessed(ctx)
	if err != nil {
		return Loss{}, err
	}
	s, err := readStores(ctx, cfg)
	if err != nil || s.directory[directoryOnlyKey] != r.ID {
		return Loss{}, err
	}
	return s.compareCounts(ctx, cfg.Changes, seen, r.From)
}

// requireInDirectory is like require, but lets the run continue if the directory has lost no change. own is a checkpoint
// that this run has written to the log, or 0.
func (w *Writer) requireInDirectory(ctx context.Context, stored map[int32]int64, have, want, own int64, evidence string) error {
	if have >= want || w.cfg.Changes == nil || w.Err() != nil {
		return w.require(ctx, stored, have, want, evidence)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resumeTimeout+Interval)
	defer cancel()
	resumed, err := w.resume(ctx, want, own)
	if err != nil {
		w.cfg.Logger.Warn("failed to check whether the directory has lost changes", "err", err)
	} else if resumed {
		return w.Err()
	}
	return w.declare(ctx, finding{missing: want, from: latestBefore(stored, want), directoryOnly: true, evidence: evidence})
}

// resume puts the directory's lost checkpoints back if it has all counted changes. It leaves the floor alone, so
// witnesses still reveal a rollback of the log.
func (w *Writer) resume(ctx context.Context, missing, own int64) (resumed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, resumeTimeout)
	defer cancel()
	if floor, err := w.cfg.Directory.Checkpoints(ctx, FloorKey); err != nil || missing <= floor[FloorKey] || w.cfg.Intact != nil && !w.cfg.Intact(ctx) {
		return false, err
	}
	seen := []Checkpoint{{Run: w.run, Seq: own}}
	if own == 0 {
		if seen, err = w.cfg.Changes.Witnessed(ctx); err != nil {
			return false, err
		}
	}
	if err := w.flushCounts(ctx); err != nil {
		return false, err
	}
	s, err := readStores(ctx, w.cfg)
	if err != nil || s.directory[rollbackKey] != w.rollback {
		return false, err
	}
	from := latestBefore(s.directory, missing)
	if loss, err := s.compareCounts(ctx, w.cfg.Changes, seen, from); err != nil || !loss.proven || len(loss.keys) > 0 {
		return false, err
	}
	if ok, err := w.cfg.Changes.Directory.ResumeAfterRollback(ctx); err != nil || !ok {
		return false, err
	}
	if err := w.cfg.Directory.RaiseCheckpoints(ctx, s.missingInDirectory()); err != nil {
		return false, err
	}
	w.cfg.Logger.Warn("the directory database returned to an earlier state, but lost no acknowledged change; the cell keeps serving", "from", time.UnixMicro(from).UTC())
	return true, nil
}

// storedCheckpoints holds the checkpoints of both stores. The directory's were read first.
type storedCheckpoints struct{ directory, log map[int32]int64 }

func readStores(ctx context.Context, cfg Config) (s storedCheckpoints, err error) {
	if s.directory, err = cfg.Directory.Checkpoints(ctx); err == nil {
		s.log, err = cfg.Log.Checkpoints(ctx)
	}
	return s, err
}

func (s storedCheckpoints) missingInDirectory() map[int32]int64 {
	missing := map[int32]int64{}
	for _, run := range runsOf(s.directory, s.log) {
		if s.directory[run] < s.log[run] {
			missing[run] = s.log[run]
		}
	}
	return missing
}

// logIsComplete reports whether a current witness and the directory show that the log was not rolled back, and whether
// it still lists every run since from.
func (s storedCheckpoints) logIsComplete(seen []Checkpoint, from int64) bool {
	floor, runs := s.directory[FloorKey], runsOf(s.directory, s.log)
	var witnessed int64
	for _, c := range seen {
		if c.Seq > max(floor, lastOf(nil, s.log, c.Run)) {
			return false
		}
		witnessed = max(witnessed, c.Seq)
	}
	if witnessed <= floor || len(runs) >= maxRuns && lastOf(s.directory, s.log, runs[0]) > from {
		return false
	}
	return !slices.ContainsFunc(runs, func(run int32) bool {
		return s.directory[run+logSeenOffset] > max(floor, s.log[run]) || s.log[run] > witnessed+maxWitnessLag.Microseconds()
	})
}

// compareCounts finds the changes that a directory has lost since from.
func (s storedCheckpoints) compareCounts(ctx context.Context, c *Changes, seen []Checkpoint, from int64) (Loss, error) {
	if !s.logIsComplete(seen, from) {
		return Loss{}, nil
	}
	loss := Loss{proven: true, keys: map[int32]bool{}}
	var mu sync.Mutex
	var reads errgroup.Group
	reads.SetLimit(concurrentReads)
	for _, run := range runsOf(s.directory, s.log) {
		last := lastOf(s.directory, s.log, run)
		if last <= s.directory[FloorKey] || s.directory[run] >= s.log[run] && last < from-runEndMargin.Microseconds() {
			continue
		}
		reads.Go(func() error {
			keys, counted, err := c.lostKeys(ctx, run)
			mu.Lock()
			defer mu.Unlock()
			loss.proven = loss.proven && counted
			for _, key := range keys {
				loss.keys[key] = true
			}
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return Loss{}, err
	}
	return loss, nil
}

// lostKeys returns the keys of a run's counts that are lower in the directory than in the log. It reads the log first,
// because the run may still be writing.
func (c *Changes) lostKeys(ctx context.Context, run int32) (keys []int32, counted bool, err error) {
	recorded, err := c.Log.ChangeCounts(ctx, run)
	if err != nil {
		return nil, false, err
	}
	stored, err := c.Directory.ChangeCounts(ctx, run)
	for key, n := range recorded {
		if key != countingKey && stored[key] < n {
			keys = append(keys, key)
		}
	}
	return keys, recorded[countingKey] != 0, err
}
