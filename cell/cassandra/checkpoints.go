package cassandra

import (
	"context"
	"slices"

	"github.com/gocql/gocql"

	"parley/internal/checkpoint"
	"parley/internal/problem"
)

var _ checkpoint.Store = (*logStore)(nil)

// checkpointPartition returns the partition of the fence table that has a row for each checkpoint. Like
// that of the store ID, it belongs to no cell.
func (l *logStore) checkpointPartition() string { return l.db.cell + "/checkpoint" }

// Checkpoints implements checkpoint.Store.
func (l *logStore) Checkpoints(ctx context.Context, keys ...int32) (map[int32]int64, error) {
	if err := l.db.begin(ctx); err != nil {
		return nil, err
	}
	defer l.db.end()
	cql, args := fenceRead, []any{l.checkpointPartition()}
	if len(keys) > 0 {
		cql, args = fenceSome, append(args, keys)
	}
	rows := l.db.get(ctx, cql, args...).Consistency(gocql.Quorum).Iter()
	out := map[int32]int64{}
	var key int32
	var seq int64
	for rows.Scan(&key, &seq, nil) {
		out[key] = seq
	}
	return out, readError(rows.Close())
}

// RaiseCheckpoints implements checkpoint.Store. The value is the write's timestamp, so a delayed write
// cannot lower it.
func (l *logStore) RaiseCheckpoints(ctx context.Context, values map[int32]int64) error {
	if err := l.db.begin(ctx); err != nil {
		return err
	}
	defer l.db.end()
	b := l.db.session.NewBatch(gocql.UnloggedBatch).WithContext(ctx) // atomic, because it has one partition
	b.SetConsistency(gocql.Quorum)
	for key, seq := range values {
		b.Query(`INSERT INTO fence (cell, shard, tok) VALUES (?, ?, ?) USING TIMESTAMP ?`, l.checkpointPartition(), key, seq, seq)
	}
	if err := l.db.session.ExecuteBatch(b); err != nil {
		return problem.Wrap(err, problem.Unavailable, "Cassandra: cannot write a checkpoint")
	}
	return nil
}

// DeleteCheckpoints implements checkpoint.Store.
func (l *logStore) DeleteCheckpoints(ctx context.Context, keys []int32) error {
	if err := l.db.begin(ctx); err != nil {
		return err
	}
	defer l.db.end()
	for part := range slices.Chunk(keys, maxShardsInQuery) {
		err := l.db.session.Query(`DELETE FROM fence WHERE cell = ? AND shard IN ?`, l.checkpointPartition(), part).
			WithContext(ctx).Consistency(gocql.Quorum).Exec()
		if err != nil {
			return problem.Wrap(err, problem.Unavailable, "Cassandra: cannot delete checkpoints")
		}
	}
	return nil
}
