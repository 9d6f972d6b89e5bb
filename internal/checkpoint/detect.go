package checkpoint

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"parley/internal/problem"
)

// CompareStores checks that neither store is behind the other, and deletes the checkpoints of old
// runs. A run calls it once, before it serves.
func (w *Writer) CompareStores(ctx context.Context) error {
	// Other processes may be writing, so each store is compared with an earlier read of the other.
	earlierLog, err := w.cfg.Log.Checkpoints(ctx)
	if err != nil {
		return err
	}
	directory, err := w.cfg.Directory.Checkpoints(ctx)
	if err != nil {
		return err
	}
	log, err := w.cfg.Log.Checkpoints(ctx)
	if err != nil {
		return err
	}
	runs := runsOf(directory, log)
	for _, run := range slices.Backward(runs) {
		if err := w.require(ctx, log, log[run], directory[run+logSeenOffset], "the message log is older than the directory"); err != nil {
			return err
		}
	}
	var behind int32 // the run with the latest checkpoint that the directory lacks
	for _, run := range runs {
		if earlierLog[run] > max(directory[run], earlierLog[behind]) {
			behind = run
		}
	}
	if err := w.requireInDirectory(ctx, directory, directory[behind], earlierLog[behind], 0, "the directory is older than the message log"); err != nil {
		return err
	}
	if old := runs[:max(0, len(runs)-maxRuns)]; len(old) > 0 {
		if err := w.deleteRuns(ctx, old, lastOf(directory, log, old[len(old)-1])); err != nil {
			w.cfg.Logger.Warn("failed to delete old checkpoints; the next start will retry", "err", err)
		}
	}
	return nil
}

// runsOf returns the runs that have checkpoints, sorted by their latest one.
func runsOf(directory, log map[int32]int64) []int32 {
	runs := map[int32]bool{}
	for _, stored := range []map[int32]int64{directory, log} {
		for key := range stored {
			runs[key-key%keysPerRun] = true
		}
	}
	delete(runs, 0)
	return slices.SortedFunc(maps.Keys(runs), func(a, b int32) int { return cmp.Compare(lastOf(directory, log, a), lastOf(directory, log, b)) })
}

func lastOf(directory, log map[int32]int64, run int32) int64 {
	return max(directory[run], log[run], log[run+logOnlyOffset])
}

func (w *Writer) deleteRuns(ctx context.Context, runs []int32, floor int64) error {
	var keys []int32
	for _, run := range runs {
		keys = append(keys, run, run+logOnlyOffset, run+logSeenOffset)
	}
	if err := w.cfg.Directory.RaiseCheckpoints(ctx, map[int32]int64{FloorKey: floor}); err != nil {
		return err
	}
	if err := w.deleteCounts(ctx, runs); err != nil {
		return err
	}
	if err := w.cfg.Log.DeleteCheckpoints(ctx, keys); err != nil {
		return err
	}
	return w.cfg.Directory.DeleteCheckpoints(ctx, keys)
}

// Verify checks that the stores have the checkpoints that a witness has seen.
func (w *Writer) Verify(ctx context.Context, witness string, seen []Checkpoint) error {
	var log map[int32]int64
	for _, c := range seen {
		var err error
		if c.Run == w.run {
			err = w.verifyOwn(ctx, witness, c.Seq)
		} else if log == nil {
			log, err = w.cfg.Log.Checkpoints(ctx)
		}
		if err == nil && c.Run != w.run {
			err = w.require(ctx, log, lastOf(nil, log, c.Run), c.Seq, witness+" has seen a checkpoint that the message log lacks")
		}
		if err != nil {
			return err
		}
	}
	return w.Err()
}

// verifyOwn cannot ask the stores, because a resumed process has overwritten its checkpoints.
func (w *Writer) verifyOwn(ctx context.Context, witness string, seq int64) error {
	w.mu.Lock()
	state := w.witness(witness)
	known, from := follows(state.sent, seq), state.sent[0]
	if known {
		state.confirm(seq)
	}
	w.mu.Unlock()
	switch {
	case known:
		return nil
	case w.cfg.Engines == 2: // the stores may be intact; the next run compares them with the witness
		w.cfg.Logger.Warn("this process has resumed from a snapshot; reopening its stores", "witness", witness)
		w.stop()
		return ErrReopen
	default:
		return w.declare(ctx, finding{missing: seq, from: from, evidence: witness + " has seen a checkpoint that this process does not remember"})
	}
}

// Declare records a rollback for which the caller has other evidence.
func (w *Writer) Declare(ctx context.Context, evidence string) error {
	return w.declare(ctx, finding{missing: w.allocate(), evidence: evidence})
}

// require declares a rollback if a store has an older checkpoint than it must.
func (w *Writer) require(ctx context.Context, stored map[int32]int64, have, want int64, evidence string) error {
	if have >= want {
		return w.Err()
	}
	return w.declare(ctx, finding{missing: want, from: latestBefore(stored, want), evidence: evidence})
}

// finding describes a missing checkpoint.
type finding struct {
	missing, from int64
	directoryOnly bool // the evidence says nothing against the log
	evidence      string
}

// declare durably records that a checkpoint is missing and ends the run, unless it may be missing.
func (w *Writer) declare(ctx context.Context, f finding) error {
	stored, err := w.cfg.Directory.Checkpoints(ctx, FloorKey, rollbackKey)
	switch {
	case err != nil:
		return err
	case stored[rollbackKey] != w.rollback: // it has been recorded already
	case f.missing <= stored[FloorKey]:
		return w.Err()
	case w.cfg.Intact != nil && !w.cfg.Intact(ctx):
		return problem.New(problem.Unavailable, "the cell's directory or message log is unavailable or was wiped")
	case w.cfg.MayDeclare != nil && !w.cfg.MayDeclare(ctx):
		w.cfg.Logger.Warn("the cell's stores lack what a copy of them has", "evidence", f.evidence, "missing", time.UnixMicro(f.missing).UTC())
	default:
		values := map[int32]int64{rollbackKey: max(f.missing, time.Now().UnixMicro()), fromKey: f.from}
		if f.directoryOnly {
			values[directoryOnlyKey] = values[rollbackKey]
		}
		if err := w.cfg.Directory.RaiseCheckpoints(ctx, values); err != nil {
			return err
		}
		w.cfg.Logger.Error("the cell's stores were rolled back to an earlier state", "evidence", f.evidence, "missing", time.UnixMicro(f.missing).UTC())
	}
	w.stop()
	return ErrReopen
}
