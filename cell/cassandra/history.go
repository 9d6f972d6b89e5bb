package cassandra

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"sync"

	"github.com/gocql/gocql"

	"parley/cell/history"
	"parley/internal/topology"
)

const (
	checkpointRead       = `SELECT applied, emitted FROM mark WHERE workspace = ? AND generation = ? AND channel = ?`
	checkpointSetApplied = `UPDATE mark USING TIMESTAMP ? SET applied = ? WHERE workspace = ? AND generation = ? AND channel = ?`
	checkpointSetEmitted = `UPDATE mark USING TIMESTAMP ? SET emitted = ? WHERE workspace = ? AND generation = ? AND channel = ?`
	checkpointSetBoth    = `UPDATE mark USING TIMESTAMP ? SET applied = ?, emitted = ? WHERE workspace = ? AND generation = ? AND channel = ?`
)

// maxCachedCheckpoints bounds the channels whose marks are remembered, but for those that wait to
// be written: some 15 MiB.
const maxCachedCheckpoints = 1 << 16

// maxCheckpointLag changes of a channel are derived before its mark is written without being
// asked for: the next owner reads all that the mark lacks into memory.
const maxCheckpointLag = 512

// historyStore keeps derived rows (history.Store). Each has the rev that it is
// from as its write time, so that rows of one rev are the same whoever derived
// them, a later rev's replaces an earlier's, and all may be written again. That
// is what makes owners that overlap harmless, without any lock.
//
// Invariants:
//  1. A mark is written after all rows up to it are at quorum, so a mark that is
//     read is one whose rows are there (clauses 1, 2). What lies above it is written
//     again, with the same bytes and times, by who goes on from there.
//  2. Nothing is counted: a thread's last reply has its number, and replies are
//     numbered without gaps.
//  3. A channel's message rows become visible in the order of their buckets, and in
//     a bucket at once up to batchBytesMax; pages are read in an order that shows
//     no gap (see page).
//  4. How far rows are is remembered, and written by SetEmitted: with each batch of
//     a quiet channel it would be every fourth write of a post.
type historyStore struct {
	db      *DB
	batcher *writeBatcher

	mu    sync.Mutex
	cache map[topology.ChannelRef]progress
}

// progress is how far this process knows a channel's rows to be at quorum.
type progress struct {
	history.Mark // without Emitted

	persisted topology.Rev // up to where the stored mark says so, at least
}

func newHistory(d *DB) *historyStore {
	return &historyStore{db: d, batcher: &writeBatcher{write: d.put, limit: historyConcurrency}, cache: make(map[topology.ChannelRef]progress)}
}

// Apply implements history.Store.
func (h *historyStore) Apply(ctx context.Context, batches []history.Batch) error {
	byChannel := make(map[topology.ChannelRef][]history.Batch, len(batches))
	var order []topology.ChannelRef
	for _, b := range batches {
		if err := checkRef(b.Channel); err != nil {
			return err
		}
		if len(byChannel[b.Channel]) == 0 {
			order = append(order, b.Channel)
		}
		byChannel[b.Channel] = append(byChannel[b.Channel], b)
	}
	if err := h.db.begin(ctx); err != nil {
		return err
	}
	defer h.db.end()
	if len(order) == 0 {
		return nil
	}
	return runConcurrently(len(order), func(i int) error {
		for _, b := range byChannel[order[i]] {
			if err := h.apply(ctx, b); err != nil {
				return err
			}
		}
		return nil
	})
}

// apply writes what is new of one batch.
func (h *historyStore) apply(ctx context.Context, b history.Batch) error {
	if len(b.Changes) == 0 {
		return nil
	}
	was, err := h.startCheckpoint(ctx, b)
	if err != nil {
		return err
	}
	changes, mark, err := was.Next(b.Changes)
	if err != nil || len(changes) == 0 {
		return err
	}
	d := derivation{db: h.db, ch: b.Channel}
	for i := range changes {
		if err := d.add(&changes[i]); err != nil {
			return err
		}
	}
	parts := d.writeGroups()
	if err := runConcurrently(len(parts), func(i int) error { return writeInOrder(ctx, h.batcher.put, parts[i]) }); err != nil {
		return err
	}
	h.recordProgress(b.Channel, mark, 0)
	if p := h.progress(b.Channel); p.Applied-p.persisted >= maxCheckpointLag {
		if err := h.saveCheckpoint(ctx, b.Channel, p, 0); err != nil {
			return unknownOutcome(err) // rows are written
		}
	}
	return nil
}

// startCheckpoint is up to where a batch is applied already. What is remembered may be lower
// than the mark, which costs writing some rows again; a batch that would leave a
// gap behind it is held against the mark itself.
func (h *historyStore) startCheckpoint(ctx context.Context, b history.Batch) (history.Mark, error) {
	if p := h.progress(b.Channel); p.Applied > 0 && b.Changes[0].Rev <= p.Applied+1 {
		return p.Mark, nil
	}
	return h.checkpoint(ctx, b.Channel)
}

func (h *historyStore) progress(ch topology.ChannelRef) progress {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.cache[ch]
}

// recordProgress notes that rows are there up to a mark, and that the stored one says so up
// to kept.
func (h *historyStore) recordProgress(ch topology.ChannelRef, m history.Mark, persisted topology.Rev) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for old, p := range h.cache { // any one makes room of which the store knows all
		if len(h.cache) < maxCachedCheckpoints {
			break
		}
		if p.persisted >= p.Applied {
			delete(h.cache, old)
		}
	}
	p := h.cache[ch]
	if p.persisted = max(p.persisted, persisted); m.Applied > p.Applied {
		p.Mark = history.Mark{Applied: m.Applied, Seq: m.Seq, TS: m.TS}
	}
	h.cache[ch] = p
}

// checkpoint is a channel's mark as this process knows it.
func (h *historyStore) checkpoint(ctx context.Context, ch topology.ChannelRef) (history.Mark, error) {
	m, err := h.loadCheckpoint(ctx, ch)
	if err != nil {
		return m, err
	}
	h.recordProgress(ch, m, m.Applied)
	if p := h.progress(ch); p.Applied > m.Applied {
		m.Applied, m.Seq, m.TS = p.Applied, p.Seq, p.TS
	}
	return m, nil
}

// loadCheckpoint reads a channel's mark; the zero Mark if it has none.
func (h *historyStore) loadCheckpoint(ctx context.Context, ch topology.ChannelRef) (history.Mark, error) {
	var (
		applied []byte
		emitted *int64
		m       history.Mark
	)
	err := h.db.get(ctx, checkpointRead, partition(ch)...).Scan(&applied, &emitted)
	if errors.Is(err, gocql.ErrNotFound) {
		return m, nil
	}
	if err != nil {
		return m, readError(err)
	}
	if emitted != nil {
		m.Emitted = topology.Rev(*emitted) //nolint:gosec // it was a Rev
	}
	if len(applied) == 0 {
		return m, nil
	}
	f := fieldDecoder{buf: applied}
	m.Applied, m.Seq, m.TS = topology.Rev(f.uvarint()), topology.Seq(f.uvarint()), f.varint()
	return m, f.err("mark")
}

// Mark implements history.Store.
func (h *historyStore) Mark(ctx context.Context, ch topology.ChannelRef) (history.Mark, error) {
	if err := checkRef(ch); err != nil {
		return history.Mark{}, err
	}
	if err := h.db.begin(ctx); err != nil {
		return history.Mark{}, err
	}
	defer h.db.end()
	return h.checkpoint(ctx, ch)
}

// SetEmitted implements history.Store. Each column's write time is its number: a lower
// one never counts.
func (h *historyStore) SetEmitted(ctx context.Context, ch topology.ChannelRef, rev topology.Rev) error {
	if err := checkRef(ch); err != nil {
		return err
	}
	if err := h.db.begin(ctx); err != nil {
		return err
	}
	defer h.db.end()
	return h.saveCheckpoint(ctx, ch, h.progress(ch), rev)
}

// saveCheckpoint writes what the stored mark lacks of how far rows are, and, if it is not 0, how
// far events are.
func (h *historyStore) saveCheckpoint(ctx context.Context, ch topology.ChannelRef, p progress, emitted topology.Rev) error {
	var m mutation
	switch applied := p.Applied > p.persisted; {
	case applied && emitted == p.Applied:
		m = mutation{{cql: checkpointSetBoth, args: append([]any{bigint(emitted), appliedValue(p.Mark), bigint(emitted)}, partition(ch)...)}}
	case applied:
		m = mutation{{cql: checkpointSetApplied, args: append([]any{bigint(p.Applied), appliedValue(p.Mark)}, partition(ch)...)}}
		fallthrough
	default:
		if emitted > 0 {
			m = append(m, stmt{cql: checkpointSetEmitted, args: append([]any{bigint(emitted), bigint(emitted)}, partition(ch)...)})
		}
	}
	if len(m) == 0 {
		return nil
	}
	if err := h.batcher.put(ctx, m); err != nil {
		return err
	}
	h.recordProgress(ch, p.Mark, p.Applied)
	return nil
}

func appliedValue(m history.Mark) []byte {
	v := binary.AppendUvarint(nil, uint64(m.Applied))
	v = binary.AppendUvarint(v, uint64(m.Seq))
	return binary.AppendVarint(v, m.TS)
}

// dedupeSlots spread a channel's keys: a hundred thousand posts a day are some
// 2 MB each.
const dedupeSlots = 8

func dedupeSlot(author topology.UserID, key string) int {
	f := fnv.New32a()
	_, _ = f.Write([]byte(author)) // a hash's Write never fails
	_, _ = f.Write([]byte(key))
	return int(f.Sum32() % dedupeSlots)
}
