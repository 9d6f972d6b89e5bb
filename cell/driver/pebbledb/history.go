package pebbledb

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// maxUnsavedChanges is the number of applied changes after which pending checkpoints are
	// written. Reapplying that many after a crash takes a few tenths of a second.
	maxUnsavedChanges = 4096
	// maxCachedCheckpoints limits the checkpoints in memory, to about 15 MiB.
	maxCachedCheckpoints = 1 << 16
)

// historyStore implements history.Store. Its writes are not synced: Pebble preserves write order
// across a crash, and lost rows are rebuilt from the log.
//
// Invariants:
//  1. Each Apply is one atomic write. It reads only a channel's checkpoint, and only on first use.
//  2. Checkpoints are cached and written after their rows, so a stored checkpoint is never ahead of
//     them. They are written by SetEmitted, by Close, and in bulk when many changes have
//     accumulated. Writing one per change would account for a third of a post's rows.
//
// Lock order: writeMu, then mu.
type historyStore struct {
	db *DB

	writeMu        sync.Mutex // serializes writes of rows and checkpoints
	staged         []*checkpointState
	unsaved        []*checkpointState // channels whose stored checkpoint is outdated
	unsavedChanges int                // applied changes not covered by stored checkpoints
	reader         history.Reader
	key            []byte
	value          []byte

	mu          sync.Mutex // modifying checkpoints requires both locks; reading requires either
	checkpoints map[topology.ChannelRef]*checkpointState

	hours atomic.Pointer[keyHours]
}

// checkpointState is a channel's cached checkpoint.
type checkpointState struct {
	ch       topology.ChannelRef
	current  history.Checkpoint
	savedRev topology.Rev       // Applied of the stored checkpoint
	next     history.Checkpoint // the checkpoint after the write in progress
	staged   bool
	unsaved  bool
}

var _ history.Store = (*historyStore)(nil)

// History returns the database's history store.
//
//nolint:ireturn // the concrete type is unexported
func (d *DB) History() history.Store { return d.history }

// Apply implements history.Store.
func (h *historyStore) Apply(ctx context.Context, batches []history.Batch) error {
	if err := h.db.begin(ctx); err != nil {
		return err
	}
	defer h.db.end()
	h.writeMu.Lock()
	defer h.writeMu.Unlock()
	b := h.db.pebble.NewBatch()
	flush := h.unsavedChanges >= maxUnsavedChanges || len(h.checkpoints) >= maxCachedCheckpoints
	err := h.stage(b, flush, batches)
	if err == nil && b.Empty() {
		err = b.Close()
	} else if err == nil {
		// The log cannot restore tombstones without changes.
		err = h.db.commit(b, slices.ContainsFunc(batches, hasOnlyTombstones))
	} else {
		_ = b.Close() // discard the uncommitted batch
	}
	h.finishWrite(err == nil, flush)
	return err
}

func hasOnlyTombstones(b history.Batch) bool { return len(b.Changes) == 0 && len(b.Tombstones) > 0 }

// stage adds the writes of one Apply call to b: the unsaved checkpoints if flush is true, and then
// the rows.
func (h *historyStore) stage(b *pebble.Batch, flush bool, batches []history.Batch) error {
	if flush {
		if err := h.stageCheckpoints(b); err != nil {
			return err
		}
	}
	for i := range batches {
		if err := h.stageBatch(b, &batches[i]); err != nil {
			return err
		}
	}
	return nil
}

func (h *historyStore) stageCheckpoints(b *pebble.Batch) error {
	for _, p := range h.unsaved {
		if err := b.Set(refKey(prefixCheckpoint, p.ch), encodeCheckpoint(p.current), nil); err != nil {
			return err
		}
	}
	return nil
}

// stageBatch adds the rows for a batch's unapplied changes to b.
func (h *historyStore) stageBatch(b *pebble.Batch, batch *history.Batch) error {
	p, err := h.loadCheckpoint(batch.Channel)
	if err != nil {
		return err
	}
	if !p.staged {
		p.staged, p.next = true, p.current
		h.staged = append(h.staged, p)
	}
	if hasOnlyTombstones(*batch) && batch.PlannedAt != p.next.Applied {
		return problem.New(problem.Conflict, "cannot erase earlier text: the channel has changed since it was read; read it again")
	}
	changes, next, err := p.next.Next(batch.Changes)
	if err != nil {
		return err
	}
	for i := range changes {
		if err := h.stageChange(b, batch.Channel, &changes[i]); err != nil {
			return err
		}
	}
	for i := range batch.Tombstones {
		if err := h.stagePart(b, batch.Channel, &batch.Tombstones[i]); err != nil {
			return err
		}
		if err := h.db.eraser.stage(b, h.key); err != nil { // the body's key is a prefix of the keys of all parts
			return err
		}
	}
	p.next = next
	return nil
}

func (h *historyStore) stageChange(b *pebble.Batch, ch topology.ChannelRef, c *change.Change) error {
	r, err := h.reader.Read(c)
	if err != nil {
		return err
	}
	for i := range r.Parts {
		if err := h.stagePart(b, ch, &r.Parts[i]); err != nil {
			return err
		}
	}
	for _, u := range r.Index {
		if err := stageIndexUpdate(b, ch, u); err != nil {
			return err
		}
	}
	if r.Key == nil {
		return nil
	}
	return h.stageKey(b, ch, c, r.Key)
}

// stagePart adds a part to b and leaves its key in h.key.
func (h *historyStore) stagePart(b *pebble.Batch, ch topology.ChannelRef, p *history.Part) error {
	value := p.Value
	if p.Root > 0 {
		h.key = appendUint64(appendRef(append(h.key[:0], prefixThread), ch), p.Root)
	} else {
		h.key = appendRef(append(h.key[:0], prefixMessage), ch)
		if p.Name == history.Body { // prepend an empty thread summary for the legacy format; see pageBuilder.addRow
			h.value = append(append(h.value[:0], 0, 0), value...)
			value = h.value
		}
	}
	h.key = append(appendUint64(h.key, p.Seq), p.Name...)
	return b.Set(h.key, value, nil)
}

// finishWrite updates the cached checkpoints after a successful write, or discards the staged ones
// after a failed write.
func (h *historyStore) finishWrite(written, flushed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if written && flushed {
		for _, p := range h.unsaved {
			p.savedRev, p.unsaved = p.current.Applied, false
		}
		h.unsaved, h.unsavedChanges = h.unsaved[:0], 0
	}
	for _, p := range h.staged {
		if p.staged = false; !written || p.next == p.current {
			continue
		}
		h.unsavedChanges += int(p.next.Applied - p.current.Applied) //nolint:gosec // at most the number of changes in one call
		if p.current = p.next; !p.unsaved {
			p.unsaved = true
			h.unsaved = append(h.unsaved, p)
		}
	}
	h.staged = h.staged[:0]
	if len(h.checkpoints) < maxCachedCheckpoints {
		return
	}
	maps.DeleteFunc(h.checkpoints, func(_ topology.ChannelRef, p *checkpointState) bool { return !p.unsaved })
}

// loadCheckpoint returns a channel's cached checkpoint, reading it on a miss. The caller must hold
// writeMu.
func (h *historyStore) loadCheckpoint(ch topology.ChannelRef) (*checkpointState, error) {
	if p := h.checkpoints[ch]; p != nil {
		return p, nil
	}
	if err := checkRef(ch); err != nil {
		return nil, err
	}
	m, err := h.storedCheckpoint(ch)
	if err != nil {
		return nil, err
	}
	p := &checkpointState{ch: ch, current: m, savedRev: m.Applied}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.checkpoints == nil {
		h.checkpoints = make(map[topology.ChannelRef]*checkpointState)
	}
	h.checkpoints[ch] = p
	return p, nil
}

// storedCheckpoint reads a channel's checkpoint from the database. It returns the zero value if
// there is none.
func (h *historyStore) storedCheckpoint(ch topology.ChannelRef) (history.Checkpoint, error) {
	v, err := h.db.get(refKey(prefixCheckpoint, ch))
	if err != nil || v == nil {
		return history.Checkpoint{}, err
	}
	f := decoder{rest: v}
	m := history.Checkpoint{Applied: topology.Rev(f.uvarint()), Emitted: topology.Rev(f.uvarint()), Seq: topology.Seq(f.uvarint()), TS: f.varint()}
	if len(f.rest) > 0 { // absent in checkpoints of earlier releases
		m.Deleted = f.uvarint()
	}
	if len(f.rest) > 0 {
		m.Expired = change.Bound{Rev: topology.Rev(f.uvarint()), Seq: topology.Seq(f.uvarint()), TS: f.varint()}
	}
	return m, f.err("checkpoint")
}

func encodeCheckpoint(m history.Checkpoint) []byte {
	b := make([]byte, 0, 4*binary.MaxVarintLen64)
	b = binary.AppendUvarint(b, uint64(m.Applied))
	b = binary.AppendUvarint(b, uint64(m.Emitted))
	b = binary.AppendUvarint(b, uint64(m.Seq))
	return m.Expired.Append(binary.AppendUvarint(binary.AppendVarint(b, m.TS), m.Deleted))
}

// Mark implements history.Store.
func (h *historyStore) Mark(ctx context.Context, ch topology.ChannelRef) (history.Checkpoint, error) {
	if err := h.db.begin(ctx); err != nil {
		return history.Checkpoint{}, err
	}
	defer h.db.end()
	if err := checkRef(ch); err != nil {
		return history.Checkpoint{}, err
	}
	h.mu.Lock()
	if p := h.checkpoints[ch]; p != nil {
		defer h.mu.Unlock()
		return p.current, nil
	}
	h.mu.Unlock()
	return h.storedCheckpoint(ch) // up to date, because unsaved checkpoints are never evicted
}

// SetEmitted implements history.Store. It writes the whole checkpoint, because removing the channel
// from the dirty list relies on the stored Applied.
func (h *historyStore) SetEmitted(ctx context.Context, ch topology.ChannelRef, rev topology.Rev) error {
	if err := h.db.begin(ctx); err != nil {
		return err
	}
	defer h.db.end()
	h.writeMu.Lock()
	defer h.writeMu.Unlock()
	p, err := h.loadCheckpoint(ch)
	if err != nil {
		return err
	}
	m := p.current
	if m.Emitted = max(m.Emitted, rev); m == p.current && p.savedRev == m.Applied {
		return nil
	}
	b := h.db.pebble.NewBatch()
	if err := b.Set(refKey(prefixCheckpoint, ch), encodeCheckpoint(m), nil); err != nil {
		return errors.Join(err, b.Close())
	}
	if err := h.db.commit(b, false); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unsavedChanges -= int(m.Applied - p.savedRev) //nolint:gosec // this amount was added to unsavedChanges earlier
	p.current, p.savedRev = m, m.Applied
	return nil
}

// close writes the unsaved checkpoints.
func (h *historyStore) close() error {
	h.writeMu.Lock()
	defer h.writeMu.Unlock()
	b := h.db.pebble.NewBatch()
	if err := h.stageCheckpoints(b); err != nil || b.Empty() {
		return errors.Join(err, b.Close())
	}
	return h.db.commit(b, false)
}
