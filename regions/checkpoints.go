package regions

import (
	"context"
	"encoding/json"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"parley/internal/checkpoint"
	"parley/internal/problem"
	"parley/internal/topology"
)

// checkpointsPrefix is outside the prefix that registries watch, because checkpoints change often and
// concern only their cell. They have no lease: a cell needs them after a restart.
const checkpointsPrefix = "/parley/checkpoints/v1/"

func checkpointsOf(cell topology.CellID, store StoreID) string {
	return checkpointsPrefix + string(cell) + "/" + string(store) + "/"
}

// Checkpoints returns the latest checkpoint that each process has published for a cell's store.
func (r *Registry) Checkpoints(ctx context.Context, cell topology.CellID, store StoreID) ([]checkpoint.Checkpoint, error) {
	if !r.Connected() {
		return nil, problem.New(problem.Unavailable, "the region's etcd is unavailable")
	}
	res, err := r.client.current().Get(ctx, checkpointsOf(cell, store), clientv3.WithPrefix())
	if err != nil {
		return nil, checkpointError(err)
	}
	var out []checkpoint.Checkpoint
	for _, kv := range res.Kvs {
		var c checkpoint.Checkpoint
		if json.Unmarshal(kv.Value, &c) == nil {
			out = append(out, c)
		}
	}
	return out, nil
}

// PutCheckpoint replaces the checkpoint of one process. The caller must have verified the result of
// Checkpoints first.
func (r *Registry) PutCheckpoint(ctx context.Context, cell topology.CellID, store StoreID, process string, c checkpoint.Checkpoint) error {
	value, _ := json.Marshal(c) // cannot fail for this type
	if _, err := r.client.current().Put(ctx, checkpointsOf(cell, store)+process, string(value)); err != nil {
		return checkpointError(err)
	}
	return nil
}

func checkpointError(err error) error {
	if errors.Is(err, rpctypes.ErrPermissionDenied) {
		return problem.Wrap(err, problem.Denied, "the region's etcd denies access to the cell's checkpoints; run parley region guard-etcd again")
	}
	return problem.Wrap(err, problem.Unavailable, "cannot access the cell's checkpoints in the region's etcd: %v", err)
}
