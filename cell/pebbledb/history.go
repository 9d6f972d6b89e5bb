package pebbledb

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"parley/cell/history"
	"parley/internal/topology"
)

const (
	// maxUnsavedChanges changes are derived before the marks are written that lack them: so many are
	// derived again after a crash, in some tenths of a second.
	maxUnsavedChanges = 4096
	// maxCachedCheckpoints bounds the marks in memory: some 15 MiB.
	maxCachedCheckpoints = 1 << 16
)

// historyStore keeps derived rows. Nothing is synced: the database keeps its writes'
// order over a crash, and what is lost is made again from the log.
//
// Invariants:
//  1. A call of Apply is one write. Nothing is read for it but a channel's mark, once.
//  2. Marks live in memory. One is written after its rows, so that a stored mark is never
//     ahead of them: by SetEmitted, by Close, and with others that have waited long. With
//     each change it would be every third row of a post.
//
// Lock order: writing, then mu.
type historyStore struct {
	db *DB

	writeMu        sync.Mutex // held by whoever writes rows or marks, until that is done
	staged         []*checkpointState
	unsaved        []*checkpointState // of which the stored marks lack something
	unsavedChanges int                // changes that stored marks lack
	reader         history.Reader
	key            []byte
	value          []byte

	mu          sync.Mutex // to change known and the marks in it, with writing; to read them, either
	checkpoints map[topology.ChannelRef]*checkpointState

	hours atomic.Pointer[keyHours]
}

// checkpointState is how far a channel is.
type checkpointState struct {
	ch       topology.ChannelRef
	current  history.Mark
	savedRev topology.Rev // the stored mark's Applied
	next     history.Mark // mark after the write under way
	staged   bool
	unsaved  bool
}

var _ history.Store = (*historyStore)(nil)

// History is the database's history.
//
//nolint:ireturn // the driver's type is nobody's business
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
		err = h.db.commit(b, false)
	} else {
		_ = b.Close() // nothing of it was written
	}
	h.finishWrite(err == nil, flush)
	return err
}

// stage puts all that a call writes into b: marks that have waited, then rows.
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

// stageBatch puts what is new of one batch into b.
func (h *historyStore) stageBatch(b *pebble.Batch, batch *history.Batch) error {
	p, err := h.loadCheckpoint(batch.Channel)
	if err != nil {
		return err
	}
	if !p.staged {
		p.staged, p.next = true, p.current
		h.staged = append(h.staged, p)
	}
	changes, next, err := p.next.Next(batch.Changes)
	if err != nil {
		return err
	}
	for i := range changes {
		c := &changes[i]
		r, err := h.reader.Read(c)
		if err != nil {
			return err
		}
		for j := range r.Parts {
			if err := h.stagePart(b, batch.Channel, &r.Parts[j]); err != nil {
				return err
			}
		}
		if r.Key == nil {
			continue
		}
		if err := h.stageKey(b, batch.Channel, c, r.Key); err != nil {
			return err
		}
	}
	p.next = next
	return nil
}

func (h *historyStore) stagePart(b *pebble.Batch, ch topology.ChannelRef, p *history.Part) error {
	value := p.Value
	if p.Root > 0 {
		h.key = appendUint64(appendRef(append(h.key[:0], prefixThread), ch), p.Root)
	} else {
		h.key = appendRef(append(h.key[:0], prefixMessage), ch)
		if p.Name == history.Body { // behind a thread that says nothing: see page.take
			h.value = append(append(h.value[:0], 0, 0), value...)
			value = h.value
		}
	}
	h.key = append(appendUint64(h.key, p.Seq), p.Name...)
	return b.Set(h.key, value, nil)
}

// finishWrite ends a write: what it staged holds now, or never was.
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
		h.unsavedChanges += int(p.next.Applied - p.current.Applied) //nolint:gosec // as many as came in one call
		if p.current = p.next; !p.unsaved {
			p.unsaved = true
			h.unsaved = append(h.unsaved, p)
		}
	}
	h.staged = h.staged[:0]
	if len(h.checkpoints) < maxCachedCheckpoints {
		return
	}
	for ch, p := range h.checkpoints {
		if !p.unsaved {
			delete(h.checkpoints, ch)
		}
	}
}

// loadCheckpoint is how far a channel is. The caller writes.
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

// storedCheckpoint is a channel's mark in the database; the zero Mark if it has none.
func (h *historyStore) storedCheckpoint(ch topology.ChannelRef) (history.Mark, error) {
	v, err := h.db.get(refKey(prefixCheckpoint, ch))
	if err != nil || v == nil {
		return history.Mark{}, err
	}
	f := decoder{rest: v}
	m := history.Mark{Applied: topology.Rev(f.uvarint()), Emitted: topology.Rev(f.uvarint()), Seq: topology.Seq(f.uvarint()), TS: f.varint()}
	return m, f.err("mark")
}

func encodeCheckpoint(m history.Mark) []byte {
	b := make([]byte, 0, 4*binary.MaxVarintLen64)
	b = binary.AppendUvarint(b, uint64(m.Applied))
	b = binary.AppendUvarint(b, uint64(m.Emitted))
	b = binary.AppendUvarint(b, uint64(m.Seq))
	return binary.AppendVarint(b, m.TS)
}

// Mark implements history.Store.
func (h *historyStore) Mark(ctx context.Context, ch topology.ChannelRef) (history.Mark, error) {
	if err := h.db.begin(ctx); err != nil {
		return history.Mark{}, err
	}
	defer h.db.end()
	if err := checkRef(ch); err != nil {
		return history.Mark{}, err
	}
	h.mu.Lock()
	if p := h.checkpoints[ch]; p != nil {
		defer h.mu.Unlock()
		return p.current, nil
	}
	h.mu.Unlock()
	return h.storedCheckpoint(ch) // all of it, since what is not stored is known
}

// SetEmitted implements history.Store. It writes the whole mark: whoever takes the channel
// off the list of those to recover relies on what was applied.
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
	h.unsavedChanges -= int(m.Applied - p.savedRev) //nolint:gosec // it was counted
	p.current, p.savedRev = m, m.Applied
	return nil
}

// close writes the marks that wait.
func (h *historyStore) close() error {
	h.writeMu.Lock()
	defer h.writeMu.Unlock()
	b := h.db.pebble.NewBatch()
	if err := h.stageCheckpoints(b); err != nil || b.Empty() {
		return errors.Join(err, b.Close())
	}
	return h.db.commit(b, false)
}
