package worker

import (
	"slices"
	"sync"

	"parley/cell/change"
	"parley/cell/eventlog"
	"parley/internal/topology"
)

// lane is a way into the index: one for what people have just said, one for what is many
// at once, an import's messages or those of an outage. Nobody's post waits behind a year
// of others.
type lane int

const (
	liveLane lane = iota
	bulkLane
	numLanes
)

// liveSpanMax is how many changes of one channel people may make before they are looked for.
const liveSpanMax = 500

// span is revs of a channel that are to be indexed.
type span struct {
	ch          topology.ChannelRef
	first, last topology.Rev
	shard       topology.Shard
	after       eventlog.Position // all of its events are behind it
}

func (s *span) size() int { return int(s.last - s.first + 1) } //nolint:gosec // far below 2^63

// backlog is what the event log told of and the index lacks: a few numbers for each
// channel, however long the index is away.
type backlog struct {
	mu     sync.Mutex
	open   [numLanes]map[topology.ChannelRef]*span // those that wait in a lane: they may still grow
	queues [numLanes][]*span
	// pending are all of a partition, those that are being indexed too.
	pending [topology.Shards]map[*span]struct{}
	wake    [numLanes]chan struct{}
}

func newBacklog() *backlog {
	b := &backlog{}
	for l := range numLanes {
		b.open[l], b.wake[l] = map[topology.ChannelRef]*span{}, make(chan struct{}, 1)
	}
	for p := range b.pending {
		b.pending[p] = map[*span]struct{}{}
	}
	return b
}

// enqueue notes the messages among events that stand behind a position.
func (b *backlog) enqueue(p topology.Shard, after eventlog.Position, events []eventlog.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range events {
		if e := &events[i]; e.Kind == change.Message || e.Kind == change.Reply {
			b.add(liveLane, span{ch: e.Channel, first: e.Rev, last: e.Rev, shard: p, after: after})
		}
	}
}

// add lets a span wait, with what waits of its channel already. The lock is held.
func (b *backlog) add(l lane, s span) {
	had := b.open[l][s.ch]
	if had != nil && had.shard == s.shard {
		had.first, had.last, had.after = min(had.first, s.first), max(had.last, s.last), min(had.after, s.after)
		return
	}
	b.open[l][s.ch] = &s
	b.pending[s.shard][&s] = struct{}{}
	b.queues[l] = append(b.queues[l], &s)
	b.notify(l)
}

func (b *backlog) notify(l lane) {
	select {
	case b.wake[l] <- struct{}{}:
	default:
	}
}

// next gives spans of a lane to index, with so many changes in all, at most; none if
// nothing waits. more says that something still does.
func (b *backlog) next(l lane, limit int) (out []*span, size int, more bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.queues[l]) > 0 && size < limit {
		s := b.queues[l][0]
		if l == liveLane && s.size() > liveSpanMax {
			b.pop(l, s)
			b.demoteLocked(s)
			continue
		}
		if left := limit - size; s.size() > left {
			s = b.split(s, left)
		} else {
			b.pop(l, s)
		}
		out, size = append(out, s), size+s.size()
	}
	if more = len(b.queues[l]) > 0; more {
		b.notify(l)
	}
	return out, size, more
}

// split takes the first changes off a span.
func (b *backlog) split(s *span, n int) *span {
	piece := *s
	piece.last = s.first + topology.Rev(n) - 1 //nolint:gosec // it is positive
	s.first = piece.last + 1
	b.pending[s.shard][&piece] = struct{}{}
	return &piece
}

func (b *backlog) pop(l lane, s *span) {
	b.queues[l] = b.queues[l][1:]
	if b.open[l][s.ch] == s {
		delete(b.open[l], s.ch)
	}
}

// demote moves a span that next gave to the lane of what is old.
func (b *backlog) demote(s *span) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.demoteLocked(s)
}

func (b *backlog) demoteLocked(s *span) {
	delete(b.pending[s.shard], s)
	b.add(bulkLane, *s)
}

// requeue puts back what next gave, to be the first of its lane.
func (b *backlog) requeue(l lane, spans []*span) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queues[l] = slices.Concat(spans, b.queues[l])
	b.notify(l)
}

// complete forgets what next gave.
func (b *backlog) complete(spans []*span) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range spans {
		delete(b.pending[s.shard], s)
	}
}

// processedUpTo is how far a partition is done that was read up to a position.
func (b *backlog) processedUpTo(p topology.Shard, at eventlog.Position) eventlog.Position {
	b.mu.Lock()
	defer b.mu.Unlock()
	for s := range b.pending[p] {
		at = min(at, s.after)
	}
	return at
}
