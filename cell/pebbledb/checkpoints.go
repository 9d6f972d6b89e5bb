package pebbledb

import (
	"context"
	"encoding/binary"
	"slices"

	"parley/internal/checkpoint"
	"parley/internal/problem"
)

// checkpointPrefix precedes the key of a checkpoint. No row type starts with its first byte.
const checkpointPrefix = "#checkpoint/"

var _ checkpoint.Store = (*logStore)(nil)

func checkpointKey(key int32) []byte {
	return binary.BigEndian.AppendUint32([]byte(checkpointPrefix), uint32(key)) //nolint:gosec // keys are positive
}

// Checkpoints implements checkpoint.Store.
func (l *logStore) Checkpoints(ctx context.Context, keys ...int32) (map[int32]int64, error) {
	if err := l.db.begin(ctx); err != nil {
		return nil, err
	}
	defer l.db.end()
	lower, upper := []byte(checkpointPrefix), keyEnd([]byte(checkpointPrefix))
	if len(keys) > 0 {
		lower, upper = checkpointKey(slices.Min(keys)), keyEnd(checkpointKey(slices.Max(keys)))
	}
	out := map[int32]int64{}
	return out, l.db.scan(lower, upper, func(k, v []byte) (bool, error) {
		seq, n := binary.Varint(v)
		if n <= 0 || len(k) != len(checkpointPrefix)+4 {
			return false, problem.New(problem.Internal, "a checkpoint in the database is corrupt")
		}
		if key := int32(binary.BigEndian.Uint32(k[len(checkpointPrefix):])); len(keys) == 0 || slices.Contains(keys, key) { //nolint:gosec // keys are positive
			out[key] = seq
		}
		return true, nil
	})
}

// RaiseCheckpoints implements checkpoint.Store. Writers of one key must not overlap. Like a commit, it
// fails if the disk is nearly full.
func (l *logStore) RaiseCheckpoints(ctx context.Context, values map[int32]int64) error {
	if err := l.db.space.admit(len(values) * len(checkpointPrefix)); err != nil {
		return err
	}
	if err := l.db.begin(ctx); err != nil {
		return err
	}
	defer l.db.end()
	b := l.db.pebble.NewBatch()
	for key, seq := range values {
		v, err := l.db.get(checkpointKey(key))
		if stored, _ := binary.Varint(v); err == nil && stored < seq {
			err = b.Set(checkpointKey(key), binary.AppendVarint(nil, seq), nil)
		}
		if err != nil {
			return problem.Wrap(err, problem.Internal, "cannot write a checkpoint")
		}
	}
	return l.db.commit(b, true)
}

// DeleteCheckpoints implements checkpoint.Store.
func (l *logStore) DeleteCheckpoints(ctx context.Context, keys []int32) error {
	if err := l.db.begin(ctx); err != nil {
		return err
	}
	defer l.db.end()
	b := l.db.pebble.NewBatch()
	for _, key := range keys {
		if err := b.Delete(checkpointKey(key), nil); err != nil {
			return problem.Wrap(err, problem.Internal, "cannot delete a checkpoint")
		}
	}
	return l.db.commit(b, false)
}
