package msglog

import (
	"context"
	"sync"

	"parley/cell/change"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Part is what a commit adds to one shard.
type Part struct {
	Hold    *Hold
	Batches []Batch
}

// Commit is Log.Commit for one shard.
func (h *Hold) Commit(ctx context.Context, batches []Batch) error {
	return h.log.Commit(ctx, []Part{{h, batches}})[0]
}

// Commit stores changes and returns, for each part, nil when they are kept for good:
// stored, and the hold still the shard's owner afterwards. Nothing of them may leave before
// that. A hold is named once. The channels must have been recovered under it, their changes
// follow on each head, and one Commit or Recover at a time may be under way for a
// channel. Parts share one write if the store is a Joiner; else they come one after the other.
//
// Errors: kind Fenced: a newer owner exists, and the changes are its to keep or
// not. Kinds Invalid, TooLarge, Full and Unsupported: nothing was done, and the
// hold is as before. Kind NotOwner: the hold was lost before; nothing was done.
// Any other, kind Unknown: the outcome is unknown and the hold is lost.
func (l *Log) Commit(ctx context.Context, parts []Part) []error {
	errs := make([]error, len(parts))
	entries := make([]Entry, 0, len(parts))
	partIndex := make([]int, 0, len(parts)) // the part of each entry
	for i, p := range parts {
		if len(p.Batches) == 0 {
			continue
		}
		time, err := p.Hold.beginBatches(p.Batches)
		if err != nil {
			errs[i] = err
			continue
		}
		entries = append(entries, Entry{Shard: p.Hold.shard, Token: p.Hold.token, Writes: encode(p.Batches, time)})
		partIndex = append(partIndex, i)
	}
	first := l.tryMultiShardWrite(ctx, entries)
	for k, e := range entries {
		p := parts[partIndex[k]]
		errs[partIndex[k]] = first.finish(ctx, p.Hold, k, e)
		p.Hold.endBatches(p.Batches)
	}
	return errs
}

// multiShardAttempt is the first attempt at a write that parts of several shards share.
type multiShardAttempt struct {
	errs   []error // of each entry; nil: there was no such attempt
	fences func() ([]Fence, error)
}

// tryMultiShardWrite writes the entries at once, if there are several and the store can do that.
func (l *Log) tryMultiShardWrite(ctx context.Context, entries []Entry) multiShardAttempt {
	store, ok := l.store.(Joiner)
	if !ok || len(entries) < 2 {
		return multiShardAttempt{}
	}
	errs := store.AppendAll(ctx, entries)
	// The read begins after all of them were written: it confirms each.
	return multiShardAttempt{errs: errs, fences: sync.OnceValues(func() ([]Fence, error) { return l.Fences(ctx) })}
}

// finish makes the write of one entry, if the first attempt has not, and checks the fence.
func (j multiShardAttempt) finish(ctx context.Context, h *Hold, k int, e Entry) error {
	tries := 0
	write := func() error {
		if tries++; tries == 1 && j.errs != nil {
			return j.errs[k]
		}
		return h.log.store.Append(ctx, e.Shard, e.Token, e.Writes)
	}
	check := func(ctx context.Context) error {
		if tries == 1 && j.errs != nil {
			if fences, err := j.fences(); err == nil {
				return h.matchFence(fences)
			}
		}
		return h.checkFence(ctx)
	}
	if h.log.opts.noCommitCheck || failpoint.Mutant(failpoint.NoFenceRead) {
		check = nil
	}
	return h.write(ctx, check, write)
}

// beginBatches checks batches and enters their channels; leaveAll ends it.
func (h *Hold) beginBatches(batches []Batch) (time uint64, err error) {
	for i := range batches {
		if err := h.checkBatch(&batches[i]); err != nil {
			return 0, err
		}
	}
	return h.beginWrite(channelsOf(batches)...)
}

func (h *Hold) endBatches(batches []Batch) { h.endWrite(channelsOf(batches)...) }

func channelsOf(batches []Batch) []topology.ChannelRef {
	chs := make([]topology.ChannelRef, len(batches))
	for i := range batches {
		chs[i] = batches[i].Channel
	}
	return chs
}

func (h *Hold) checkBatch(b *Batch) error {
	if err := h.checkShard(b.Channel); err != nil {
		return err
	}
	if len(b.Changes) == 0 || b.Changes[0].Rev == 0 {
		return problem.New(problem.Invalid, "a batch for channel %s begins with no rev", b.Channel.Channel)
	}
	for i := range b.Changes {
		c := &b.Changes[i]
		if want := b.Changes[0].Rev + topology.Rev(i); c.Rev != want {
			return problem.New(problem.Invalid, "channel %s: rev %d where rev %d was due", b.Channel.Channel, c.Rev, want)
		}
		if err := c.Check(); err != nil {
			return err
		}
	}
	return nil
}

// encode makes the rows of a commit. All have one time: they are one write.
func encode(batches []Batch, time uint64) []Write {
	writes := make([]Write, len(batches))
	for i, b := range batches {
		rows := make([]Row, len(b.Changes))
		for k := range b.Changes {
			c := &b.Changes[k]
			rows[k] = Row{Rev: c.Rev, Time: time, Blob: c.Append(make([]byte, 0, estimateSize(c)))}
		}
		writes[i] = Write{Channel: b.Channel, Rows: rows}
	}
	return writes
}

// estimateSize is about what a change takes encoded: ids of 27 bytes, and numbers.
func estimateSize(c *change.Change) int {
	return 128 + len(c.Text) + len(c.ClientMsgID) + 28*(len(c.Mentions)+len(c.Subjects))
}

// contiguousPrefix is the part of rows that follows on from without a gap.
func contiguousPrefix(rows []Row, from topology.Rev) []Row {
	for i, r := range rows {
		if r.Rev != from+topology.Rev(i) {
			return rows[:i]
		}
	}
	return rows
}

func decode(rows []Row) ([]change.Change, error) {
	changes := make([]change.Change, len(rows))
	for i, r := range rows {
		c, err := change.Decode(r.Blob)
		if err != nil {
			return nil, err
		}
		if c.Rev != r.Rev {
			return nil, problem.New(problem.Internal, "the log's row at rev %d holds the change of rev %d", r.Rev, c.Rev)
		}
		changes[i] = c
	}
	return changes, nil
}
