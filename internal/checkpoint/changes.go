package checkpoint

import (
	"context"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// Counts holds the number of directory transactions with which one run has changed each workspace, by ChangeKey.
type Counts = map[int32]int64

// countingKey is in the log's Counts of every run that counts its changes. Earlier releases do not.
const countingKey int32 = 0

// ChangeKey returns a workspace's key in Counts. It is stored and must not be changed. If two workspaces share a key, a
// loss in one counts for both.
func ChangeKey(ws topology.WorkspaceID) int32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(ws)) // cannot fail
	return max(int32(h.Sum32()>>1), countingKey+1)
}

// CountStore is a database that holds Counts.
type CountStore interface {
	// ChangeCounts returns a run's counts with the given keys, or all of them if none is given.
	ChangeCounts(ctx context.Context, run int32, keys ...int32) (Counts, error)
	// DeleteChangeCounts deletes the counts of a run that has ended.
	DeleteChangeCounts(ctx context.Context, run int32) error
}

// CountLog is a message log that keeps a copy of the directory's counts.
type CountLog interface {
	CountStore
	// RaiseChangeCounts durably sets each count that has no higher value.
	RaiseChangeCounts(ctx context.Context, run int32, counts Counts) error
}

// CountDirectory is a directory that increments a count in the transaction of each change.
type CountDirectory interface {
	CountStore
	// ResumeAfterRollback prepares to serve on after a rollback that lost no counted change. It returns false if
	// the control plane must handle the rollback nevertheless.
	ResumeAfterRollback(ctx context.Context) (bool, error)
}

// Changes configures the counting of changes (C4), for a directory that can be rolled back alone.
type Changes struct {
	Directory CountDirectory
	Log       CountLog
	// Witnessed returns the latest checkpoints that a witness has seen.
	Witnessed func(context.Context) ([]Checkpoint, error)
}

// maxCheckpointAge limits how long after its latest checkpoint a run acknowledges a change.
const maxCheckpointAge = time.Minute

// RunID returns the number under which the directory must count this run's changes.
func (w *Writer) RunID() int32 { return w.run }

// CheckCounts refuses a transaction that would reuse a count, because its commit would hide a lost change. The next Tick
// declares the rollback.
func (w *Writer) CheckCounts(counts Counts) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key, n := range counts {
		if n <= w.counts[key] {
			w.unverified[key] = w.counts[key]
			return problem.New(problem.Unavailable, "the directory database has lost a recent change to the workspace; try again")
		}
	}
	return nil
}

// RecordCounts copies the counts of a committed transaction to the log. Concurrent calls share one write, and the next
// Tick retries one that failed.
func (w *Writer) RecordCounts(ctx context.Context, counts Counts) error {
	w.mu.Lock()
	for key, n := range counts {
		n = max(n, w.counts[key])
		w.counts[key], w.unrecorded[key], w.unverified[key] = n, n, n
	}
	stale := time.Since(time.UnixMicro(w.latest)) > maxCheckpointAge
	w.mu.Unlock()
	if stale { // compareCounts finds runs by their checkpoints
		if err := w.logOnly.do(ctx, w.writeLogOnly); err != nil {
			return err
		}
	}
	return w.flushCounts(ctx)
}

func (w *Writer) flushCounts(ctx context.Context) error {
	if w.cfg.Changes == nil {
		return nil
	}
	return w.recording.do(ctx, func(ctx context.Context) error {
		counts := w.cloneCounts(w.unrecorded)
		if len(counts) == 0 {
			return nil
		}
		err := w.cfg.Changes.Log.RaiseChangeCounts(ctx, w.run, counts)
		if err == nil {
			w.removeCounts(w.unrecorded, counts)
		}
		return err
	})
}

// verifyCounts checks that the directory has changes that were committed before its latest checkpoint. It also checks the
// last ones that it has verified before, because that checkpoint may have replaced a lost one. from is the previous checkpoint.
func (w *Writer) verifyCounts(ctx context.Context, recent Counts, from int64) error {
	counts := Counts{}
	maps.Copy(counts, w.verified)
	if maps.Copy(counts, recent); len(counts) == 0 {
		return nil
	}
	stored, err := w.cfg.Changes.Directory.ChangeCounts(ctx, w.run, slices.Collect(maps.Keys(counts))...)
	if err != nil {
		return err
	}
	for key, n := range counts {
		if stored[key] < n {
			return w.declare(ctx, finding{missing: w.allocate(), from: from, directoryOnly: true, evidence: "the directory lacks a change that this process committed"})
		}
	}
	if w.removeCounts(w.unverified, recent); len(recent) > 0 {
		w.verified = recent
	}
	return nil
}

func (w *Writer) cloneCounts(counts Counts) Counts {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(counts)
}

// removeCounts removes the pending counts that have not risen above those in done.
func (w *Writer) removeCounts(pending, done Counts) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(pending, func(key int32, n int64) bool { return n <= done[key] })
}

func (w *Writer) deleteCounts(ctx context.Context, runs []int32) error {
	if w.cfg.Changes == nil {
		return nil
	}
	for _, run := range runs {
		for _, store := range []CountStore{w.cfg.Changes.Log, w.cfg.Changes.Directory} {
			if err := store.DeleteChangeCounts(ctx, run); err != nil {
				return err
			}
		}
	}
	return nil
}
