package replica

import (
	"context"
	"maps"
	"slices"

	"parley/cell/store/readstate"
	"parley/internal/topology"
)

// Readers wraps a cell's read state store and tracks which read positions and records change in
// workspaces that are being copied. Without it, the final pass would scan all users during the
// write pause, which takes seconds with tens of thousands of users. It sees only the writes that go
// through it, so it works only in single-process cells. The others use readstate.Feeds.
type Readers struct {
	readstate.Store

	// Each kind of reader has its own trackers, because using a token invalidates the earlier ones.
	positions [trackedReaders]*tracker[positionKey]
	records   [trackedReaders]*tracker[readstate.Record]
}

type positionKey = readstate.PositionKey

// NewReaders returns a Readers that wraps s.
func NewReaders(s readstate.Store) *Readers {
	r := &Readers{Store: s}
	for i := range trackedReaders {
		positions, records := maxDirtyPositions, maxDirtyRecords
		if i == remoteBackup {
			positions, records = positions/remoteBackupShare, records/remoteBackupShare
		}
		r.positions[i], r.records[i] = newTracker[positionKey](positions), newTracker[readstate.Record](records)
	}
	return r
}

// Put implements readstate.Store. An update recorded after the final pass is not lost: the gateway
// rechecks that this cell serves the workspace before it responds, and otherwise redirects the
// request to the target cell.
func (r *Readers) Put(ctx context.Context, u readstate.User, ch topology.ChannelID, m readstate.Position) (readstate.Position, error) {
	now, err := r.Store.Put(ctx, u, ch, m)
	for _, t := range r.positions {
		t.markDirty(u.Place, positionKey{User: u.ID, Channel: ch})
	}
	return now, err
}

// PutPositions implements readstate.Batcher, with the same guarantee as Put.
func (r *Readers) PutPositions(ctx context.Context, us []readstate.Update) ([]readstate.Position, error) {
	stored, err := readstate.PutPositions(ctx, r.Store, us)
	for _, t := range r.positions {
		for _, u := range us {
			t.markDirty(u.User.Place, positionKey{User: u.User.ID, Channel: u.Channel})
		}
	}
	return stored, err
}

// PutRecords implements readstate.Store, with the same guarantee as Put.
func (r *Readers) PutRecords(ctx context.Context, rs []readstate.Record) error {
	err := r.Store.PutRecords(ctx, rs)
	for _, record := range rs {
		if err == nil && record.Kind.Authored() {
			for _, t := range r.records {
				t.markDirty(record.User.Place, record)
			}
		}
	}
	return err
}

// sincePromotion is the token of a former primary, which has the read state that its successor had at its promotion.
const sincePromotion = "promotion"

// TrackSincePromotion lets the former primaries of workspaces that are about to open request only what changes.
func (r *Readers) TrackSincePromotion(p topology.Place) {
	if r != nil {
		r.positions[formerPrimary].since(p, "")
		r.records[formerPrimary].since(p, "")
	}
}

// StopTrackingForStandbys frees what a workspace's standbys no longer need once they are ready.
func (r *Readers) StopTrackingForStandbys(p topology.Place) {
	for _, by := range []readerKind{standbyReader, formerPrimary} {
		if r != nil {
			r.positions[by].stop(p)
			r.records[by].stop(p)
		}
	}
}

func changedSince[K comparable](trackers *[trackedReaders]*tracker[K], by readerKind, p topology.Place, token string) (all map[K]struct{}, known bool, next string) {
	all, known, next = trackers[by].since(p, token)
	if by == standbyReader && token == sincePromotion { // afterwards, so that no change falls between the two
		all, known = trackers[formerPrimary].all(p)
	}
	return all, known, next
}

// RecordsSince implements readstate.Feed.
func (r *Readers) RecordsSince(_ context.Context, p topology.Place, token string) (rs []readstate.Record, known bool, next string, err error) {
	rs, known, next = r.recordsSince(moveReader, p, token)
	return rs, known, next, nil
}

func (r *Readers) recordsSince(by readerKind, p topology.Place, token string) (rs []readstate.Record, known bool, next string) {
	if !by.tracked() {
		return nil, false, ""
	}
	changed, known, next := changedSince(&r.records, by, p, token)
	return slices.Collect(maps.Keys(changed)), known, next
}

// Since returns the users whose read positions changed since token was issued, sorted by ID, and
// the next token. known is false if the token is not recognized.
func (r *Readers) Since(p topology.Place, token string) (users []topology.UserID, known bool, next string) {
	users, _, known, next = r.positionsSince(moveReader, p, token)
	return users, known, next
}

// positionsSince is like Since, and also returns which of the users' positions changed.
func (r *Readers) positionsSince(by readerKind, p topology.Place, token string) (users []topology.UserID, changed map[positionKey]struct{}, known bool, next string) {
	if r == nil || !by.tracked() {
		return nil, nil, false, ""
	}
	changed, known, next = changedSince(&r.positions, by, p, token)
	return usersOf(changed), changed, known, next
}

// usersOf returns the users of read positions, sorted by ID.
func usersOf(changed map[positionKey]struct{}) (users []topology.UserID) {
	for key := range changed {
		users = append(users, key.User)
	}
	slices.Sort(users)
	return slices.Compact(users)
}
