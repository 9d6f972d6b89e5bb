package authorindex

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"parley/cell/store/history"
	"parley/cell/store/readstate"
	"parley/internal/problem"
	"parley/internal/topology"
)

// A channel owns these records of kind readstate.KindAuthors. The format is stored and must never change.
//
//	Item                       Version           Value
//	stateItem                  timeline and rev  scanned (8 bytes), spilled (1 byte), the newest entries
//	bucket, hash of the value  0                 entries whose user hash is in that bucket
//	firstSpillItem             0                 none
//
// A state is written after the entries that it covers, and is valid on its own. Concurrent updates therefore need no
// lock: whichever state wins the merge, they cause at most duplicate entries. If the store loses its data
// during an update, that state outlives the buckets. The record of the first spill is then missing.
const (
	stateItem, firstSpillItem = "state", "spilled"
	stateHeader               = 9
	// inlineBytesMax limits the entries in the state, which every lookup reads. More are spilled to the buckets.
	inlineBytesMax = 1024
	buckets        = 16
	// scanComplete is the value of state.scanned while no scan of the history is in progress.
	scanComplete topology.Seq = math.MaxUint64
)

// userHash is a 24-bit hash of a user ID. A collision only adds messages to a selection.
type userHash uint32

const hashBytes = 3

func hashOf(u topology.UserID) userHash {
	return userHash(xxhash.Sum64String(string(u)) >> (64 - 8*hashBytes))
}

func (h userHash) bucket() string { return strconv.FormatUint(uint64(h%buckets), buckets) }

// position locates a top-level message, or one of its replies.
type position struct{ root, reply topology.Seq }

func positionOf(thread topology.MessageID, seq topology.Seq) position {
	if at := history.PositionOf(thread, seq); at.Root != 0 {
		return position{root: at.Root, reply: at.Seq}
	}
	return position{root: seq}
}

func comparePositions(a, b position) int {
	return cmp.Or(cmp.Compare(a.root, b.root), cmp.Compare(a.reply, b.reply))
}

// entry states that a message concerns a user.
type entry struct {
	position

	user userHash
}

const entryBytesMax = hashBytes + 2*binary.MaxVarintLen64

func (e entry) appendTo(b []byte) []byte {
	b = append(b, byte(e.user>>16), byte(e.user>>8), byte(e.user)) //nolint:gosec // the three bytes of the hash
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(e.root)), uint64(e.reply))
}

// eachEntry decodes a list of entries.
func eachEntry(b []byte, visit func(entry)) error {
	for len(b) > hashBytes {
		root, n := binary.Uvarint(b[hashBytes:])
		if n <= 0 {
			break
		}
		reply, m := binary.Uvarint(b[hashBytes+n:])
		if m <= 0 {
			break
		}
		visit(entry{position{topology.Seq(root), topology.Seq(reply)}, userHash(b[0])<<16 | userHash(b[1])<<8 | userHash(b[2])})
		b = b[hashBytes+n+m:]
	}
	if len(b) > 0 {
		return problem.New(problem.Internal, "failed to decode a record of the author index")
	}
	return nil
}

// state says how much of a channel is indexed.
type state struct {
	channel  topology.ChannelRef
	timeline topology.Timeline
	rev      topology.Rev // the index has the changes up to this rev that concern the threads up to scanned
	scanned  topology.Seq
	spilled  bool // the buckets have entries
	inline   []byte
}

func (s *state) covers(head topology.Rev) bool { return s.rev >= head && s.scanned == scanComplete }

// revBits is the width of the rev in the version of a state.
const revBits = 40

func (s *state) record(item string, version uint64, value []byte) readstate.Record {
	return readstate.Record{
		User: readstate.Everyone(s.channel.Place), Channel: s.channel.Channel, Kind: readstate.KindAuthors,
		Item: item, Version: version, Value: string(value),
	}
}

func (s *state) query() readstate.Query {
	return readstate.Query{User: readstate.Everyone(s.channel.Place), Channel: s.channel.Channel, Kind: readstate.KindAuthors}
}

// load returns the states of channels. It ignores those of an earlier timeline, whose revs may have been reused.
func (x *Index) load(ctx context.Context, p topology.Place, ids []topology.ChannelID) ([]state, error) {
	w, err := x.Directory.Workspace(ctx, p.Workspace)
	if err != nil {
		return nil, err
	}
	states, qs := make([]state, len(ids)), make([]readstate.Query, len(ids))
	for i, id := range ids {
		states[i] = state{channel: topology.ChannelRef{Place: p, Channel: id}, timeline: w.Timeline, scanned: scanComplete}
		qs[i] = states[i].query().WithItem(stateItem)
	}
	found, err := x.Records.Records(ctx, qs)
	for i, rs := range found {
		if len(rs) == 0 || topology.Timeline(rs[0].Version>>revBits) != w.Timeline || len(rs[0].Value) < stateHeader {
			continue
		}
		s, value := &states[i], []byte(rs[0].Value)
		s.rev, s.scanned = topology.Rev(rs[0].Version&(1<<revBits-1)), topology.Seq(binary.BigEndian.Uint64(value))
		s.spilled, s.inline = value[stateHeader-1] != 0, value[stateHeader:]
	}
	return states, err
}

// store adds entries to a channel's index, and then writes s. After an error, s is not usable.
func (x *Index) store(ctx context.Context, s *state, entries []entry) error {
	for _, e := range entries {
		s.inline = e.appendTo(s.inline)
	}
	if len(s.inline) > inlineBytesMax {
		if err := x.spill(ctx, s); err != nil {
			return err
		}
	}
	value := append(binary.BigEndian.AppendUint64(nil, uint64(s.scanned)), 0)
	if s.spilled {
		value[stateHeader-1] = 1
	}
	r := s.record(stateItem, uint64(s.timeline)<<revBits|uint64(s.rev), append(value, s.inline...))
	return x.Records.PutRecords(ctx, []readstate.Record{r})
}

// spill moves the entries of s to the buckets.
func (x *Index) spill(ctx context.Context, s *state) error {
	var rs []readstate.Record
	values := map[string][]byte{}
	flush := func(bucket string) {
		sum := sha256.Sum256(values[bucket])
		rs = append(rs, s.record(bucket+hex.EncodeToString(sum[:12]), 0, values[bucket]))
		delete(values, bucket)
	}
	err := eachEntry(s.inline, func(e entry) {
		bucket := e.user.bucket()
		if values[bucket] = e.appendTo(values[bucket]); len(values[bucket]) > readstate.ValueBytesMax-entryBytesMax {
			flush(bucket)
		}
	})
	if err != nil {
		return err
	}
	for bucket := range values {
		flush(bucket)
	}
	if !s.spilled {
		rs = append(rs, s.record(firstSpillItem, 0, nil))
	}
	s.spilled, s.inline = true, nil
	return x.Records.PutRecords(ctx, rs)
}

// selectFrom returns the messages that a channel's index has for a user, or all if it has lost some.
func (x *Index) selectFrom(ctx context.Context, s *state, user userHash) (out Selection, err error) {
	add := func(e entry) {
		if e.user == user {
			out.positions = append(out.positions, e.position)
		}
	}
	var rs []readstate.Record
	if s.spilled {
		if rs, err = readstate.AllRecords(ctx, x.Records, s.query().WithPrefix(user.bucket())); err != nil {
			return out, err
		}
		if first, err := readstate.AllRecords(ctx, x.Records, s.query().WithItem(firstSpillItem)); err != nil || len(first) == 0 {
			return All(), err
		}
	}
	for _, r := range rs {
		if err := eachEntry([]byte(r.Value), add); err != nil {
			return out, err
		}
	}
	err = eachEntry(s.inline, add)
	slices.SortFunc(out.positions, comparePositions)
	return out, err
}
