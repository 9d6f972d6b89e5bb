package directory

import (
	"context"
	"sync"
	"time"

	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// confirmTimeout limits the wait for a standby. The control plane degrades a stalled one sooner.
const confirmTimeout = 10 * time.Second

// Confirmation asks a standby to store a workspace's directory up to a position.
type Confirmation struct {
	Place    topology.Place
	Position Position
	Standby  cellapi.Standby
}

// Confirmer returns nil once the standby has durably stored the position, or once a fresh read
// shows that the workspace is still here and no longer waits. It returns Moved if this cell has
// lost the workspace, and must return when ctx is done.
type Confirmer func(ctx context.Context, c Confirmation) error

// SetConfirmer sets the function that waits for standbys. Without one, transactions of a workspace
// that waits for its standby fail.
func (d *Directory) SetConfirmer(confirm Confirmer) { d.confirmer.Store(&confirm) }

type withoutWaitingKey struct{}

// WithoutWaiting returns a context whose transactions send their changes to the standby without
// waiting for the confirmation. It is for background work that acknowledges nothing to a user and
// that a new primary would repeat, so that one stalled standby does not delay other workspaces.
func WithoutWaiting(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutWaitingKey{}, true)
}

// push asks the standby to confirm a workspace's current position. If that fails, the next
// confirmation or copy pass includes the changes.
func (d *Directory) push(ctx context.Context, ws topology.WorkspaceID) (struct{}, error) {
	row, err := d.replication(ctx, ws)
	if err == nil && row.Waits() {
		err = d.confirm(ctx, row)
	}
	return struct{}{}, err
}

// confirmedPositions holds the latest confirmed position of each workspace that has waited in this
// process.
type confirmedPositions struct {
	mu  sync.RWMutex
	all map[topology.WorkspaceID]confirmedPosition
}

type confirmedPosition struct {
	standby topology.StandbyID
	at      Position
}

func (k *confirmedPositions) covers(c Confirmation) bool {
	k.mu.RLock()
	defer k.mu.RUnlock()
	known := k.all[c.Place.Workspace]
	return known.standby == c.Standby.ID && known.at.Covers(c.Position)
}

func (k *confirmedPositions) add(c Confirmation) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.all == nil {
		k.all = map[topology.WorkspaceID]confirmedPosition{}
	}
	if known := k.all[c.Place.Workspace]; known.standby != c.Standby.ID || !known.at.Covers(c.Position) {
		k.all[c.Place.Workspace] = confirmedPosition{c.Standby.ID, c.Position}
	}
}

// confirm waits until the standby has the row's position.
func (d *Directory) confirm(ctx context.Context, row Replication) error {
	c := Confirmation{Place: row.Place(), Position: row.Position(), Standby: row.Standby}
	if d.confirmed.covers(c) {
		return nil
	}
	confirm := d.confirmer.Load()
	if confirm == nil {
		return problem.New(problem.Unavailable, "this process has no connection to standby cells")
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	err := (*confirm)(ctx, c)
	if err == nil {
		d.confirmed.add(c)
	}
	return err
}

// afterTx enforces D4 for a transaction that ended with err, and returns the caller's result.
func (d *Directory) afterTx(ctx context.Context, tx *txn, err error) error {
	row := tx.locked
	if !row.Waits() || failpoint.Mutant(failpoint.DirectoryAlone) {
		return err
	}
	if ctx.Value(withoutWaitingKey{}) != nil {
		if err == nil {
			return d.pushes.Start(ctx, row.ID)
		}
		return err
	}
	if err == nil {
		d.invalidateSince(ctx, tx.firstChange) // a revocation takes effect even if the standby is stalled
		if err := d.confirm(ctx, row); err != nil {
			// Not Moved, even after a failover: the new primary may have the change.
			return unconfirmed("the workspace's standby did not confirm the change, which may have been applied; check its result or try again", err)
		}
		return nil
	}
	if problem.Is(err, problem.Unavailable) || problem.Is(err, problem.Unknown) || problem.Is(err, problem.Full) {
		return err // it says nothing about the data
	}
	// A rejection such as "the name is taken" reveals an earlier change, which a failover could lose.
	row.Writes = tx.writesBefore
	if waitErr := d.confirmRead(ctx, row); waitErr != nil {
		return waitErr
	}
	return err
}

// confirmRead is like confirm, for a caller that has changed nothing.
func (d *Directory) confirmRead(ctx context.Context, row Replication) error {
	err := d.confirm(ctx, row)
	if err == nil || problem.Is(err, problem.Moved) {
		return err
	}
	return unconfirmed("the workspace's standby has not confirmed a recent change; try again", err)
}

func unconfirmed(msg string, cause error) error {
	return &problem.Error{Kind: problem.Unknown, Msg: msg, RetryAfter: retryAfter, Cause: cause}
}

// AwaitConfirmed returns once the standby has confirmed all directory data that could be read
// before the call. Call it before a response that acknowledges such data. It reads only the cache
// for a workspace without a standby, and sends no request for a position that is known to be
// confirmed. The error is of kind Moved if this cell has lost the workspace.
func (c *Cache) AwaitConfirmed(ctx context.Context, p topology.Place) error {
	w, err := c.Workspace(ctx, p.Workspace)
	if err != nil || w.Assigned == 0 || w.Standby.ID == 0 && w.owned() && w.Place() == p {
		return err
	}
	row, err := c.positionReads.Do(ctx, p.Workspace)
	switch {
	case err != nil:
		return err
	case !row.owned() || row.Place() != p:
		return errNotServed()
	case row.Waits():
		return c.confirmRead(ctx, row)
	default:
		return nil
	}
}
