package pebbledb

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"parley/cell/change"
	"parley/cell/store/readstate"
	"parley/internal/topology"
)

// recordKey returns the key of a record. ch is part of it only if the channel owns the record.
func recordKey(u readstate.User, ch topology.ChannelID, kind readstate.Kind, item string) []byte {
	key := userPrefix(prefixUserRecord, u)
	if u.ID == change.MentionAll {
		key = appendName(userPrefix(prefixChannelRecord, u), ch)
	}
	return append(append(key, byte(kind)), item...)
}

func encodeRecord(r readstate.Record) []byte {
	return append(binary.AppendUvarint(appendName(nil, r.Channel), r.Version), r.Value...)
}

// decodeRecord returns a record's channel, version and value. The other fields are in its key.
func decodeRecord(v []byte) (readstate.Record, error) {
	ch, rest, ok := cutName(v)
	f := decoder{rest: rest, bad: !ok}
	r := readstate.Record{Channel: topology.ChannelID(ch), Version: f.uvarint()}
	r.Value = string(f.rest)
	return r, f.err("read state record")
}

// PutRecords implements readstate.Store. Like mentions, derived records are not synced.
func (s *readStateStore) PutRecords(ctx context.Context, rs []readstate.Record) error {
	if err := s.db.begin(ctx); err != nil {
		return err
	}
	defer s.db.end()
	merged, authored := make(map[string]readstate.Record, len(rs)), false
	for _, r := range rs {
		if err := r.Check(); err != nil {
			return err
		}
		key := string(recordKey(r.User, r.Channel, r.Kind, r.Item))
		merged[key] = r.With(merged[key])
		authored = authored || r.Kind.Authored()
	}
	b := s.db.pebble.NewBatch()
	if err := s.applyRecords(b, merged, authored); err != nil || !authored {
		return err
	}
	return s.db.waitSync(b)
}

// applyRecords merges records into the stored ones. If durable is set and it succeeds, the caller
// must wait for b to be synced. A record that does not change is written again, because the write
// that stored it may not be durable yet.
func (s *readStateStore) applyRecords(b *pebble.Batch, rs map[string]readstate.Record, durable bool) error {
	s.recordsMu.Lock()
	defer s.recordsMu.Unlock()
	for key, r := range rs {
		var stored readstate.Record
		v, err := s.db.get([]byte(key))
		if v != nil {
			stored, err = decodeRecord(v)
		}
		merged := r.With(stored)
		if erasesText(merged) && v != nil && merged.Value != stored.Value {
			err = errors.Join(err, s.db.eraser.stageDrafts(b))
		}
		if err = errors.Join(err, b.Set([]byte(key), encodeRecord(merged), nil)); err != nil {
			return errors.Join(err, b.Close())
		}
	}
	if !durable {
		return s.db.commit(b, false)
	}
	if err := s.db.space.admit(b.Len()); err != nil {
		return errors.Join(err, b.Close())
	}
	return s.db.apply(b)
}

// erasesText reports whether the value that r replaces must be removed from the files.
func erasesText(r readstate.Record) bool {
	return r.Kind == readstate.KindDraft || r.Value == "" && (r.Kind == readstate.KindSidebar || r.Kind == readstate.KindPreference)
}

// Records implements readstate.Store.
func (s *readStateStore) Records(ctx context.Context, qs []readstate.Query) ([][]readstate.Record, error) {
	if err := s.db.begin(ctx); err != nil {
		return nil, err
	}
	defer s.db.end()
	it, err := s.db.newIter(nil)
	if err != nil {
		return nil, s.db.readError(err)
	}
	out := make([][]readstate.Record, len(qs))
	for i, q := range qs {
		if out[i], err = s.queryRecords(it, q.Bounded()); err != nil {
			return nil, errors.Join(err, it.Close())
		}
	}
	return out, s.db.readError(it.Close())
}

func (s *readStateStore) queryRecords(it iterator, q readstate.Query) ([]readstate.Record, error) {
	if q.From >= q.Before {
		return nil, nil
	}
	low := recordKey(q.User, q.Channel, q.Kind, q.From)
	it.SetBounds(low, recordKey(q.User, q.Channel, q.Kind, q.Before))
	var out []readstate.Record
	for ok := it.Last(); ok && len(out) < q.Limit; ok = it.Prev() {
		r, err := decodeRecord(it.Value())
		if err != nil {
			return nil, err
		}
		r.User, r.Kind, r.Item = q.User, q.Kind, string(it.Key()[len(low)-len(q.From):])
		out = append(out, r)
	}
	return out, s.db.readError(it.Error())
}

// deleteUserRecords deletes a user's records in chs, or all of them if chs is empty.
func deleteUserRecords(b *pebble.Batch, it iterator, p topology.Place, u topology.UserID, chs []topology.ChannelID) error {
	prefix := userPrefix(prefixUserRecord, readstate.User{Place: p, ID: u})
	if len(chs) == 0 {
		return deletePrefixIfPresent(b, it, prefix)
	}
	for ok := it.SeekGE(prefix); ok && bytes.HasPrefix(it.Key(), prefix); ok = it.Next() {
		if ch, _, _ := cutName(it.Value()); slices.Contains(chs, topology.ChannelID(ch)) {
			if err := b.Delete(it.Key(), nil); err != nil {
				return err
			}
		}
	}
	return it.Error()
}

// eachUserRecordChannel calls found for each channel that a user's record belongs to.
func (s *readStateStore) eachUserRecordChannel(ctx context.Context, found func(topology.ChannelRef) error) error {
	if err := s.db.begin(ctx); err != nil {
		return err
	}
	refs := map[topology.ChannelRef]struct{}{}
	err := s.db.scan([]byte{prefixUserRecord}, keyEnd([]byte{prefixUserRecord}), func(k, v []byte) (bool, error) {
		user, _, _ := cutRef(k[1:])
		if ch, _, _ := cutName(v); ch != "" {
			refs[topology.ChannelRef{Place: user.Place, Channel: topology.ChannelID(ch)}] = struct{}{}
		}
		return true, ctx.Err()
	})
	s.db.end()
	if err != nil {
		return err
	}
	for ref := range refs {
		if err := found(ref); err != nil {
			return err
		}
	}
	return nil
}
