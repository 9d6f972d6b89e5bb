package pebbledb

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"sync"

	"parley/cell/change"
	"parley/cell/store/readstate"
	"parley/internal/problem"
	"parley/internal/topology"
)

// readStateStore implements readstate.Store. Read positions are synced; mentions are derived data
// and are not.
type readStateStore struct {
	db        *DB
	positions *positionCache

	recordsMu sync.Mutex // held from reading records until their merged values are visible
}

var _ readstate.Store = (*readStateStore)(nil)

// ReadState returns the database's read state store.
//
//nolint:ireturn // the concrete type is unexported
func (d *DB) ReadState() readstate.Store { return d.readState }

func userPrefix(prefix byte, u readstate.User) []byte {
	return appendName(appendPlace([]byte{prefix}, u.Place), u.ID)
}

func checkUser(u readstate.User, ch topology.ChannelID) error {
	if l := len(u.ID); l == 0 || l > maxNameLen {
		return problem.Field("user", "must have 1 to %d bytes, not %d", maxNameLen, l)
	}
	return checkRef(topology.ChannelRef{Place: u.Place, Channel: ch})
}

// revSeparator separates the message ID from the optional rev in an encoded read position. Older
// releases, which have no rev, read it as part of the message ID.
const revSeparator = "\x00"

func encodeReadPosition(m readstate.Position) []byte {
	b := binary.AppendUvarint(nil, m.Version)
	b = binary.AppendUvarint(b, uint64(m.Seq))
	b = append(b, m.Message...)
	if m.Rev == 0 {
		return b
	}
	return binary.AppendUvarint(append(b, revSeparator...), uint64(m.Rev))
}

func decodeReadPosition(v []byte) (readstate.Position, error) {
	f := decoder{rest: v}
	m := readstate.Position{Version: f.uvarint(), Seq: topology.Seq(f.uvarint())}
	message, rev, hasRev := bytes.Cut(f.rest, []byte(revSeparator))
	m.Message = topology.MessageID(message)
	if hasRev {
		f.rest = rev
		m.Rev = topology.Rev(f.uvarint())
	}
	return m, f.err("read state")
}

// Marks implements readstate.Store.
func (s *readStateStore) Marks(ctx context.Context, u readstate.User) (map[topology.ChannelID]readstate.Position, error) {
	if err := s.db.begin(ctx); err != nil {
		return nil, err
	}
	defer s.db.end()
	prefix := userPrefix(prefixRead, u)
	out := make(map[topology.ChannelID]readstate.Position)
	err := s.db.scan(prefix, keyEnd(prefix), func(k, v []byte) (bool, error) {
		name, _, ok := cutName(k[len(prefix):])
		if !ok {
			return false, (&decoder{bad: true}).err("read state")
		}
		m, err := decodeReadPosition(v)
		out[topology.ChannelID(name)] = m
		return true, err
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// MarksOf implements readstate.Store.
func (s *readStateStore) MarksOf(ctx context.Context, us []readstate.User) (_ []map[topology.ChannelID]readstate.Position, err error) {
	out := make([]map[topology.ChannelID]readstate.Position, len(us))
	for i, u := range us {
		if out[i], err = s.Marks(ctx, u); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func mentionPrefix(u readstate.User, ch topology.ChannelID) []byte {
	return appendName(userPrefix(prefixMention, u), ch)
}

// AddMentions implements readstate.Store. It does not sync, because the caller commits its event
// log position afterwards, which also makes the mentions durable.
func (s *readStateStore) AddMentions(ctx context.Context, ms []readstate.Mention) error {
	if err := s.db.begin(ctx); err != nil {
		return err
	}
	defer s.db.end()
	b := s.db.pebble.NewBatch()
	for _, m := range ms {
		if err := checkUser(m.User, m.Channel); err != nil {
			return errors.Join(err, b.Close())
		}
		key := appendUint64(appendUint64(mentionPrefix(m.User, m.Channel), m.Seq), m.StoredRev())
		if err := b.Set(key, []byte(m.Author), nil); err != nil {
			return errors.Join(err, b.Close())
		}
	}
	return s.db.commit(b, false)
}

// Mentions implements readstate.Store.
func (s *readStateStore) Mentions(ctx context.Context, u readstate.User, from map[topology.ChannelID]readstate.From) (map[topology.ChannelID]uint64, error) {
	listed, err := s.ListMentions(ctx, u, from)
	return readstate.CountMentions(listed), err
}

// ListMentions implements readstate.Store.
func (s *readStateStore) ListMentions(ctx context.Context, u readstate.User, from map[topology.ChannelID]readstate.From) (_ map[topology.ChannelID][]readstate.MentionAt, err error) {
	if err := s.db.begin(ctx); err != nil {
		return nil, err
	}
	defer s.db.end()
	it, err := s.db.newIter(prefixBounds(appendPlace([]byte{prefixMention}, u.Place))) // opening one costs more than a seek
	if err != nil {
		return nil, s.db.readError(err)
	}
	defer func() { err = errors.Join(err, s.db.readError(it.Close())) }()
	out := map[topology.ChannelID][]readstate.MentionAt{}
	for ch, at := range from {
		seen := make(map[topology.Rev]readstate.MentionAt) // keyed by rev, so that each change counts once
		for _, target := range []topology.UserID{u.ID, change.MentionAll} {
			if err := collectMentions(it, mentionPrefix(readstate.User{Place: u.Place, ID: target}, ch), u.ID, at, seen); err != nil {
				return nil, s.db.readError(err)
			}
		}
		for _, m := range seen {
			out[ch] = append(out[ch], m)
		}
	}
	return out, nil
}

// collectMentions adds the unread mentions under a mentionPrefix to seen.
func collectMentions(it iterator, prefix []byte, reader topology.UserID, from readstate.From, seen map[topology.Rev]readstate.MentionAt) error {
	first := appendUint64(appendUint64(prefix, from.Seq), (from.Rev|readstate.ReplyBit)+1) // at from.Seq, only replies can be unread
	for ok := it.SeekGE(first); ok && bytes.HasPrefix(it.Key(), prefix) && len(seen) < readstate.MentionsMax; ok = it.Next() {
		author, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		k := it.Key()
		seq := topology.Seq(binary.BigEndian.Uint64(k[len(k)-16:]))
		rev := topology.Rev(binary.BigEndian.Uint64(k[len(k)-8:]))
		if from.Counts(seq, rev) && topology.UserID(author) != reader {
			seen[rev&^readstate.ReplyBit] = readstate.StoredMention(seq, rev)
		}
	}
	return it.Error()
}
