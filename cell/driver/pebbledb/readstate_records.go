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
	out, err := s.readRecords(it, qs)
	return out, errors.Join(err, s.db.readError(it.Close()))
}

// sweepMin is the number of queries from which Records begins with a sweep.
const sweepMin = 16

// recordRange is a query, its position in a call and its keys.
type recordRange struct {
	query     *readstate.Query
	index     int
	low, high []byte
}

func (s *readStateStore) readRecords(it iterator, qs []readstate.Query) (out [][]readstate.Record, err error) {
	ranges := make([]recordRange, 0, len(qs))
	for i := range qs {
		if q := qs[i].Bounded(); q.From < q.Before {
			low, high := recordKey(q.User, q.Channel, q.Kind, q.From), recordKey(q.User, q.Channel, q.Kind, q.Before)
			ranges = append(ranges, recordRange{&qs[i], i, low, high})
		}
	}
	out = make([][]readstate.Record, len(qs))
	if len(ranges) >= sweepMin {
		if ranges, err = s.sweepRanges(it, ranges, out); err != nil {
			return nil, err
		}
	}
	for _, r := range ranges {
		it.SetBounds(r.low, r.high)
		for ok, limit := it.Last(), r.query.Bounded().Limit; ok && len(out[r.index]) < limit; ok = it.Prev() {
			if err := r.addCurrent(it, out); err != nil {
				return nil, err
			}
		}
		if err := it.Error(); err != nil {
			return nil, s.db.readError(err)
		}
	}
	return out, nil
}

// sweepRanges answers the queries that have no result or select a single item, and returns the others. Most queries of
// a large call are such, and ascending seeks cost a fraction of a backward seek with new bounds.
func (s *readStateStore) sweepRanges(it iterator, ranges []recordRange, out [][]readstate.Record) (rest []recordRange, _ error) {
	slices.SortFunc(ranges, func(a, b recordRange) int { return bytes.Compare(a.low, b.low) })
	it.SetBounds(ranges[0].low, slices.MaxFunc(ranges, func(a, b recordRange) int { return bytes.Compare(a.high, b.high) }).high)
	for _, r := range ranges {
		if !it.SeekGE(r.low) {
			break // no later range has a key either
		}
		switch {
		case bytes.Compare(it.Key(), r.high) >= 0:
		case r.query.IsSingleItem():
			if err := r.addCurrent(it, out); err != nil {
				return nil, err
			}
		default:
			rest = append(rest, r)
		}
	}
	return rest, s.db.readError(it.Error())
}

// addCurrent adds the record at which it is positioned to the range's result.
func (r recordRange) addCurrent(it iterator, out [][]readstate.Record) error {
	record, err := decodeRecord(it.Value())
	record.User, record.Kind, record.Item = r.query.User, r.query.Kind, string(it.Key()[len(r.low)-len(r.query.From):])
	out[r.index] = append(out[r.index], record)
	return err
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
