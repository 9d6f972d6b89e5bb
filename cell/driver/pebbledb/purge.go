package pebbledb

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"parley/cell/store/purge"
	"parley/internal/problem"
	"parley/internal/topology"
)

var (
	_ purge.Channels = (*logStore)(nil)
	_ purge.Channels = (*historyStore)(nil)
	_ purge.Reading  = (*readStateStore)(nil)
)

// ForgetChannel implements purge.Channels. It needs no fencing token: the shard lock serializes it
// with the owner's writes, and a deleted channel receives no more writes.
func (l *logStore) ForgetChannel(ctx context.Context, ch topology.ChannelRef) error {
	if err := checkRef(ch); err != nil {
		return err
	}
	if err := l.db.begin(ctx); err != nil {
		return err
	}
	defer l.db.end()
	b := l.db.pebble.NewBatch()
	if err := errors.Join(l.db.erasePrefix(b, refKey(prefixLog, ch)), b.Delete(dirtyKey(ch.Shard(), ch), nil)); err != nil {
		return errors.Join(err, b.Close())
	}
	st := &l.shards[ch.Shard()]
	st.mu.Lock()
	delete(st.channels, ch)
	err := l.db.apply(b)
	st.mu.Unlock()
	if err != nil {
		return err
	}
	return l.db.waitSync(b)
}

// EachChannel implements purge.Channels.
func (l *logStore) EachChannel(ctx context.Context, found func(topology.ChannelRef) error) error {
	if err := l.db.eachRef(ctx, prefixLog, cutRef, found); err != nil {
		return err
	}
	return l.db.eachRef(ctx, prefixDirty, func(b []byte) (topology.ChannelRef, []byte, bool) {
		if len(b) < 2 {
			return topology.ChannelRef{}, nil, false
		}
		return cutRef(b[2:]) // skip the shard number
	}, found)
}

// ForgetChannel implements purge.Channels.
func (h *historyStore) ForgetChannel(ctx context.Context, ch topology.ChannelRef) error {
	if err := checkRef(ch); err != nil {
		return err
	}
	if err := h.db.begin(ctx); err != nil {
		return err
	}
	defer h.db.end()
	h.writeMu.Lock()
	defer h.writeMu.Unlock()
	b := h.db.pebble.NewBatch()
	if err := errors.Join(h.dropKeys(b, ch), h.db.erasePrefix(b, refKey(prefixMessage, ch)), h.db.erasePrefix(b, refKey(prefixThread, ch)),
		deletePrefix(b, refKey(prefixIndex, ch)), deletePrefix(b, refKey(prefixCheckpoint, ch))); err != nil {
		return errors.Join(err, b.Close())
	}
	if p := h.checkpoints[ch]; p != nil { // its checkpoint may still be queued for writing
		h.mu.Lock()
		h.unsavedChanges -= int(p.current.Applied - p.savedRev) //nolint:gosec // this amount was added to unsavedChanges earlier
		h.unsaved = slices.DeleteFunc(h.unsaved, func(o *checkpointState) bool { return o == p })
		delete(h.checkpoints, ch)
		h.mu.Unlock()
	}
	return h.db.commit(b, true)
}

// dropKeys deletes a channel's deduplication keys. The timestamp rows of legacy keys remain until
// all legacy keys have expired.
func (h *historyStore) dropKeys(b *pebble.Batch, ch topology.ChannelRef) error {
	hs, err := h.keyHours()
	if err != nil {
		return err
	}
	it, err := h.db.newIter(nil)
	if err != nil {
		return h.db.readError(err)
	}
	for _, hour := range hs.buckets {
		err = errors.Join(err, deletePrefixIfPresent(b, it, appendRef(hourKey(hour), ch)))
	}
	return errors.Join(err, deletePrefixIfPresent(b, it, refKey(prefixDedupe, ch)), h.db.readError(it.Close()))
}

// EachChannel implements purge.Channels.
func (h *historyStore) EachChannel(ctx context.Context, found func(topology.ChannelRef) error) error {
	for _, prefix := range []byte{prefixCheckpoint, prefixMessage, prefixThread, prefixIndex, prefixDedupe} {
		if err := h.db.eachRef(ctx, prefix, cutRef, found); err != nil {
			return err
		}
	}
	return h.db.eachRef(ctx, prefixHourKey, func(b []byte) (topology.ChannelRef, []byte, bool) {
		if len(b) < 4 {
			return topology.ChannelRef{}, nil, false
		}
		return cutRef(b[4:]) // skip the hour
	}, found)
}

// ForgetReading implements purge.Reading.
func (s *readStateStore) ForgetReading(ctx context.Context, p topology.Place, us []topology.UserID, chs []topology.ChannelID) error {
	if err := s.db.begin(ctx); err != nil {
		return err
	}
	defer s.db.end()
	it, err := s.db.newIter(nil)
	if err != nil {
		return s.db.readError(err)
	}
	b := s.db.pebble.NewBatch()
	for _, u := range us {
		err = errors.Join(err, deleteUserRecords(b, it, p, u, chs))
		for _, prefix := range []byte{prefixRead, prefixMention, prefixChannelRecord} {
			user := appendName(appendPlace([]byte{prefix}, p), u)
			if chs == nil {
				err = errors.Join(err, deletePrefixIfPresent(b, it, user))
			}
			for _, ch := range chs {
				err = errors.Join(err, deletePrefixIfPresent(b, it, appendName(bytes.Clone(user), ch)))
			}
		}
	}
	if err = errors.Join(err, s.db.readError(it.Close())); err != nil || b.Empty() {
		return errors.Join(err, b.Close())
	}
	if err := s.db.eraser.stageDrafts(b); err != nil {
		return errors.Join(err, b.Close())
	}
	return s.commitDeletion(b)
}

// EachReading implements purge.Reading.
func (s *readStateStore) EachReading(ctx context.Context, found func(topology.ChannelRef) error) error {
	for _, prefix := range []byte{prefixRead, prefixMention, prefixChannelRecord} {
		err := s.db.eachRef(ctx, prefix, func(b []byte) (topology.ChannelRef, []byte, bool) {
			user, rest, ok := cutRef(b) // the key is workspace, generation, user, channel
			ch, rest, chOK := cutName(rest)
			return topology.ChannelRef{Place: user.Place, Channel: topology.ChannelID(ch)}, rest, ok && chOK
		}, found)
		if err != nil {
			return err
		}
	}
	return s.eachUserRecordChannel(ctx, found)
}

// erasePrefix deletes rows that hold message text and schedules their removal from disk. The copy
// that a move leaves behind may have messages that were deleted since.
func (d *DB) erasePrefix(b *pebble.Batch, prefix []byte) error {
	return errors.Join(deletePrefix(b, prefix), d.eraser.stage(b, prefix))
}

func deletePrefix(b *pebble.Batch, prefix []byte) error {
	return b.DeleteRange(prefix, keyEnd(prefix), nil)
}

// deletePrefixIfPresent calls deletePrefix only if a matching key exists, because range tombstones
// slow down later reads.
func deletePrefixIfPresent(b *pebble.Batch, it iterator, prefix []byte) error {
	if !it.SeekGE(prefix) || !bytes.HasPrefix(it.Key(), prefix) {
		return it.Error()
	}
	return deletePrefix(b, prefix)
}

// refPageSize is the number of channels that eachRef reads before it invokes the callback.
const refPageSize = 500

// eachRef calls found for each channel that occurs in the keys with the given prefix. cut decodes
// the channel from a key without its prefix byte and returns the remainder.
func (d *DB) eachRef(ctx context.Context, prefix byte, cut func([]byte) (topology.ChannelRef, []byte, bool), found func(topology.ChannelRef) error) error {
	for next := []byte{prefix}; next != nil; {
		var refs []topology.ChannelRef
		var err error
		if refs, next, err = d.readRefPage(ctx, prefix, next, cut); err != nil {
			return err
		}
		for _, ref := range refs {
			if err := found(ref); err != nil {
				return err
			}
		}
	}
	return nil
}

// readRefPage returns up to refPageSize channels, seeking from the first key of one channel to that
// of the next. next is the key to resume from, or nil at the end.
func (d *DB) readRefPage(ctx context.Context, prefix byte, from []byte, cut func([]byte) (topology.ChannelRef, []byte, bool)) (refs []topology.ChannelRef, next []byte, err error) {
	if err := d.begin(ctx); err != nil {
		return nil, nil, err
	}
	defer d.end()
	it, err := d.newIter(prefixBounds([]byte{prefix}))
	if err != nil {
		return nil, nil, d.readError(err)
	}
	for ok := it.SeekGE(from); ok; ok = it.SeekGE(next) {
		k := it.Key()
		ref, rest, good := cut(k[1:])
		if !good {
			return nil, nil, errors.Join(problem.New(problem.Internal, "corrupt database: cannot decode a key with prefix %q", prefix), it.Close())
		}
		refs = append(refs, ref)
		next = keyEnd(k[:len(k)-len(rest)])
		if len(refs) == refPageSize {
			return refs, next, d.readError(it.Close())
		}
	}
	return refs, nil, d.readError(errors.Join(it.Error(), it.Close()))
}
