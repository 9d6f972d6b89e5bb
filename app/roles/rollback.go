package roles

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"parley/cell/api"
	"parley/internal/auth/token"
	"parley/internal/checkpoint"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/server/lifecycle"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

const (
	etcdWitness = "etcd"
	// etcdWitnessTimeout limits how long etcd can delay the start or the stop of a process.
	etcdWitnessTimeout = time.Second
	// lostChangesTimeout limits how long the backup destination can delay the handling of a rollback.
	lostChangesTimeout = 20 * time.Second
)

// openCheckpoints begins a run of checkpoints, or reads the rollback that is pending.
func (w *cell) openCheckpoints(ctx context.Context) (err error) {
	if _, ok := w.messages.(checkpoint.Store); !ok {
		return problem.New(problem.Internal, "the message store %T does not support checkpoints", w.messages)
	}
	cfg := w.checkpointConfig()
	if w.checkpoints, w.rollback, err = checkpoint.Open(ctx, cfg); w.checkpoints != nil && cfg.Changes != nil {
		w.directory.CountChanges(w.checkpoints)
	}
	return err
}

func (w *cell) checkpointConfig() checkpoint.Config {
	log, _ := w.messages.(checkpoint.Store) // openCheckpoints has checked the type
	cfg := checkpoint.Config{
		Directory: w.directory, Log: log, StoreID: string(w.storeID), Logger: w.log, MayDeclare: w.MayDeclareRollback, Sole: w.Sole,
		PreviousStart: time.UnixMilli(int64(w.previousRun)), //nolint:gosec // it is a time
		Intact:        func(ctx context.Context) bool { return w.readStoreID(ctx, "") == w.storeID },
	}
	for _, onEngine := range []bool{w.Stores.postgres(), w.Stores.cassandra()} {
		if onEngine || w.shared != nil {
			cfg.Engines++
		}
	}
	if counts, ok := w.messages.(checkpoint.CountLog); ok && w.Stores.postgres() && w.shared == nil {
		cfg.Changes = &checkpoint.Changes{Directory: w.directory, Log: counts, Witnessed: w.witnessedCheckpoints}
	}
	return cfg
}

// witnessedCheckpoints returns the checkpoints in etcd, which has none if it denies access to them.
func (w *cell) witnessedCheckpoints(ctx context.Context) ([]checkpoint.Checkpoint, error) {
	seen, err := w.registry.Checkpoints(ctx, w.ID, w.storeID)
	if problem.Is(err, problem.Denied) {
		return nil, nil
	}
	return seen, err
}

// wireCheckpoints adds the rollback check. It follows the store check, so it sees only the cell's own stores.
func (w *cell) wireCheckpoints() error {
	w.add(lifecycle.Part{Name: "checkpoints", Run: w.runCheckpoints})
	return nil
}

func (w *cell) runCheckpoints(ctx context.Context, ready func()) error {
	limited, cancel := context.WithTimeout(ctx, storeCheckTimeout)
	defer cancel()
	if err := w.checkpoints.CompareStores(limited); err != nil {
		return err
	}
	if w.Recorded != nil { // before an outdated copy publishes a checkpoint, which the original would lack
		if _, err := w.sender.VerifyRecorded(ctx, w.Recorded()); err != nil {
			return err
		}
	}
	warned := false
	publish := func(ctx context.Context) {
		if err := w.publishCheckpoint(ctx); problem.Is(err, problem.Denied) && !warned {
			warned = true
			w.log.Warn("only partner cells can detect a rollback of this cell", "err", err)
		}
	}
	if publish(ctx); w.checkpoints.Err() != nil {
		return w.checkpoints.Err()
	}
	ready()
	if err := w.checkpoints.Run(ctx, publish); err != nil || failpoint.Crashed(ctx) {
		return err
	}
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), etcdWitnessTimeout)
	defer cancel()
	w.checkpoints.Tick(ctx) // covers the changes since the previous one
	publish(ctx)
	return nil
}

// publishCheckpoint verifies the checkpoints in etcd, and then replaces this process's own.
func (w *cell) publishCheckpoint(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, etcdWitnessTimeout)
	defer cancel()
	seen, err := w.registry.Checkpoints(limited, w.ID, w.storeID)
	if err != nil {
		return err
	}
	ctx, cancel = context.WithTimeout(ctx, storeCheckInterval)
	defer cancel()
	if err := w.checkpoints.Verify(ctx, etcdWitness, seen); err != nil {
		return err
	}
	claim := w.checkpoints.Claim(etcdWitness, "")
	if len(claim.Sent) == 0 || !w.checkpoints.MayPublish() {
		return nil
	}
	return w.registry.PutCheckpoint(limited, w.ID, w.storeID, w.name(), checkpoint.Checkpoint{Run: claim.Run, Seq: claim.Sent[len(claim.Sent)-1]})
}

// rollbackFault returns the fault of a store whose rollback is pending, or nil.
func (w *cell) rollbackFault() *storeFault {
	if w.rollback.ID == 0 {
		return nil
	}
	when := "an earlier time"
	if w.rollback.From != 0 {
		when = time.UnixMicro(w.rollback.From).UTC().Format(time.RFC3339)
	}
	return &storeFault{rollback: w.rollback, reason: "its stores were rolled back to " + when + ", and it serves again once its ready standbys have been promoted"}
}

// lostChanges is what the backup destination knows about the time that a cell has lost.
type lostChanges struct {
	highest, deleted map[topology.WorkspaceID]topology.Epoch
	revoked          token.Revocations
}

// withRollbackRoutes adds the routes with which the control plane handles the cell's rollback.
func (w *cell) withRollbackRoutes(ctx context.Context, handler http.Handler) http.Handler {
	lost := sync.OnceValue(func() lostChanges { return w.readLostChanges(ctx) })
	handler = api.WithInventory(handler, w.cached, func() (highest, deleted map[topology.WorkspaceID]topology.Epoch) {
		return lost().highest, lost().deleted
	})
	return withControlRoute(handler, cellapi.PathRevocations, func(*http.Request) (token.Revocations, error) { return lost().revoked, nil })
}

// readLostChanges reads the backup destination, as far as that is possible in time.
func (w *cell) readLostChanges(ctx context.Context) (lost lostChanges) {
	if w.Backup.To == "" {
		return lost
	}
	ctx, cancel := context.WithTimeout(ctx, lostChangesTimeout)
	defer cancel()
	l, err := w.openBackups(w.Backup.bucket())
	if err == nil {
		defer l.Close()
		var revokedErr, highestErr, deletedErr error
		lost.revoked, revokedErr = l.Revocations(ctx, string(w.storeID))
		lost.highest, highestErr = l.HighestEpochs(ctx)
		lost.deleted, deletedErr = l.Deletions(ctx, w.clusterID(), time.UnixMicro(w.rollback.From))
		err = errors.Join(revokedErr, highestErr, deletedErr)
	}
	if err != nil {
		w.log.Warn("failed to read the backups' epochs, deletions and revoked operator tokens; relying on the control plane's", "err", err)
	}
	return lost
}

// endRollback accepts the pending rollback if the control plane has handled it, and reports whether
// another one or none is pending now.
func (w *cell) endRollback(ctx context.Context) (ended bool) {
	ctx, cancel := context.WithTimeout(ctx, storeCheckTimeout)
	defer cancel()
	var err error
	if slices.ContainsFunc(w.registry.Cells(), func(c regions.Cell) bool { return c.ID == w.ID && c.Rollback == w.rollback.ID }) {
		err = w.acceptRollback(ctx)
	}
	pending, readErr := checkpoint.Pending(ctx, w.directory)
	if err = errors.Join(err, readErr); err != nil {
		w.log.Warn("failed to end the rollback; retrying", "err", err)
	}
	return err == nil && pending != w.rollback
}

func (w *cell) acceptRollback(ctx context.Context) error {
	loss, err := checkpoint.FindLoss(ctx, w.checkpointConfig(), w.rollback)
	if err != nil {
		return err
	}
	if loss.Proven() {
		w.log.Warn("only the directory was rolled back; workspaces that lost no change reopen without a lock")
	}
	return w.directory.AcceptLoss(ctx, w.rollback.ID, loss)
}

// lockedWorkspaces returns the workspaces that a load report lists as locked for review.
func (w *cell) lockedWorkspaces(ctx context.Context) []topology.WorkspaceID {
	const maxReported = 1000
	ids, _ := w.directory.LockedWorkspaces(ctx, maxReported) // the directory reports its own outage
	return ids
}
