package channel

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"parley/cell/change"
	"parley/cell/store/eventlog"
	"parley/internal/topology"
)

const (
	// emitChannels and emitEvents limit the channels and events in one round of emitLoop. An event
	// is about 60 bytes.
	emitChannels = 1024
	emitEvents   = 4096
	// emitTimeout limits one append to the event log. The event log may be unavailable for hours.
	// Its backlog stays in the message log, and maxSummaries bounds the memory it uses here.
	emitTimeout = 20 * time.Second
	// maxSummaries limits the event summaries (two bytes each) kept per channel. They avoid
	// rereading recent writes during an import or a short outage. Beyond the limit, changes are
	// read from the log, as after a takeover.
	maxSummaries = 16_384
	// Each shard writes its channel checkpoints once every checkpointTicks beacon intervals. Shards
	// are staggered, and up to checkpointConcurrency writes run concurrently. Checkpointing every
	// post would account for two of its seven writes. After a takeover the new owner replays
	// changes from the checkpoint. That is safe because it produces the same history rows, and
	// consumers deduplicate events by rev.
	checkpointTicks       = 10
	checkpointConcurrency = 16
)

// eventBacklog tracks the revs (done, upTo] of a channel that are in the history store but not yet
// in the event log. It is guarded by shard.mu.
type eventBacklog struct {
	sh         *shard
	ref        topology.ChannelRef
	done, upTo topology.Rev
	queued     bool
	// summaries describes consecutive changes starting at done+1. It may end before upTo.
	summaries []eventSummary
}

// eventSummary holds the fields of an event other than its channel and rev.
type eventSummary struct {
	kind  change.Kind
	plain bool
}

// addSummaries appends summaries for the changes in cs that directly follow the existing ones.
func (e *eventBacklog) addSummaries(cs []change.Change) {
	for i := range cs {
		if next := e.done + topology.Rev(len(e.summaries)) + 1; cs[i].Rev == next && len(e.summaries) < maxSummaries {
			e.summaries = append(e.summaries, summarize(&cs[i]))
		}
	}
}

func summarize(c *change.Change) eventSummary {
	return eventSummary{kind: c.Kind, plain: len(c.Mentions) == 0 && len(c.Subjects) == 0}
}

// scheduleEmit queues the revs (above, upTo] of a channel for emitLoop. cs holds any of those
// changes that the caller has at hand.
func (sh *shard) scheduleEmit(ref topology.ChannelRef, above, upTo topology.Rev, cs []change.Change) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.closed || above >= upTo {
		return
	}
	e := sh.backlogs[ref]
	if e == nil {
		e = &eventBacklog{sh: sh, ref: ref, done: above, upTo: above}
		sh.backlogs[ref] = e
	}
	if above < e.done { // the history store lost its latest writes, including the checkpoint
		sh.unemitted.Add(int64(e.done - above)) //nolint:gosec // far below 2^63
		e.done, e.summaries = above, nil
	}
	if upTo > e.upTo {
		sh.unemitted.Add(int64(upTo - e.upTo)) //nolint:gosec // far below 2^63
		e.upTo = upTo
	}
	e.addSummaries(cs)
	if _, pending := sh.pendingCheckpoints[ref]; !pending {
		sh.pendingCheckpoints[ref] = e.done
	}
	if !e.queued {
		e.queued = true
		sh.pipeline.queueBacklog(e)
	}
}

func (cp *commitPipeline) queueBacklog(e *eventBacklog) {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	cp.emitQueue = append(cp.emitQueue, e)
	notify(cp.wakeEmit)
}

// revRange is a range of a channel's revs that is appended to the event log in one batch.
type revRange struct {
	*eventBacklog

	above, upTo topology.Rev
	known       []eventSummary // covers the whole range, or is empty
}

// eventBatch holds the events of one round. The same batch is retried until it succeeds, so that
// changes are not reread during an outage.
type eventBatch struct {
	ranges  []revRange // sorted by shard
	entries []eventlog.Entry
	events  int
}

// emitLoop appends an event to the event log for each change in the history store, until the
// pipeline stops. An event log outage blocks nothing else.
func (cp *commitPipeline) emitLoop() {
	var p *eventBatch
	cp.runRounds(cp.wakeEmit, 0, "append to event log", func() func() error {
		if p == nil {
			queue := cp.dequeueBacklogs()
			if queue == nil {
				return nil
			}
			return func() (err error) {
				if p, err = cp.buildEventBatch(queue); err != nil {
					return err
				}
				return cp.send(&p)
			}
		}
		return func() error { return cp.send(&p) }
	})
}

// dequeueBacklogs removes and returns the backlogs for the next round, sorted by shard.
func (cp *commitPipeline) dequeueBacklogs() []*eventBacklog {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	n := min(emitChannels, len(cp.emitQueue))
	queue := cp.emitQueue[:n:n]
	if cp.emitQueue = cp.emitQueue[n:]; len(cp.emitQueue) == 0 {
		cp.emitQueue = nil
	}
	slices.SortStableFunc(queue, func(a, b *eventBacklog) int { return cmp.Compare(a.sh.id, b.sh.id) })
	return queue
}

// requeueBacklogs requeues the backlogs that still have events and removes the empty ones.
func (cp *commitPipeline) requeueBacklogs(queue []*eventBacklog) {
	now := time.Now()
	for _, e := range queue {
		e.sh.mu.Lock()
		switch {
		case e.sh.closed:
		case e.done < e.upTo:
			cp.queueBacklog(e)
		default:
			e.queued = false
			delete(e.sh.backlogs, e.ref)
			e.sh.cleanCandidates[e.ref] = cleanCandidate{upTo: e.done, since: now}
		}
		e.sh.mu.Unlock()
	}
}

// buildEventBatch collects the next events of the given channels. A read error in one channel does
// not block the others.
func (cp *commitPipeline) buildEventBatch(queue []*eventBacklog) (*eventBatch, error) {
	p := &eventBatch{}
	var failed error
	for i, e := range queue {
		if p.events >= emitEvents {
			cp.requeueBacklogs(queue[i:]) // these go in a later round
			break
		}
		if e.sh.ctx.Err() != nil {
			continue // shard lost; the next owner emits these events
		}
		if err := p.add(e); err != nil {
			failed = err
			cp.requeueBacklogs(queue[i : i+1])
		}
	}
	if len(p.ranges) == 0 {
		return nil, failed
	}
	return p, nil
}

// add appends a channel's next events to the batch.
func (p *eventBatch) add(e *eventBacklog) error {
	e.sh.mu.Lock()
	s := revRange{eventBacklog: e, above: e.done, upTo: min(e.upTo, e.done+topology.Rev(emitEvents-p.events))} //nolint:gosec // the batch is not full, so the difference is positive
	if n := min(len(e.summaries), int(s.upTo-s.above)); n > 0 {                                                //nolint:gosec // at most emitEvents
		s.known, s.upTo = e.summaries[:n:n], s.above+topology.Rev(n)
	}
	e.sh.mu.Unlock()
	events, err := e.sh.eventsOf(&s)
	if err != nil {
		return err
	}
	p.ranges = append(p.ranges, s)
	p.events += len(events)
	if n := len(p.entries); n == 0 || p.entries[n-1].Partition != e.sh.id {
		p.entries = append(p.entries, eventlog.Entry{Partition: e.sh.id})
	}
	last := &p.entries[len(p.entries)-1]
	last.Events = append(last.Events, events...)
	return nil
}

// eventsOf builds the events for s from its summaries or, without them, from the log. When it reads the
// log, it may shorten s.
func (sh *shard) eventsOf(s *revRange) ([]eventlog.Event, error) {
	if len(s.known) > 0 {
		events := make([]eventlog.Event, len(s.known))
		for i, b := range s.known {
			events[i] = b.event(s.ref, s.above+topology.Rev(i)+1)
		}
		return events, nil
	}
	cs, err := sh.hold.Tail(sh.ctx, s.ref, s.above+1, int(min(s.upTo-s.above, logPage)))
	if err != nil {
		return nil, err
	}
	if len(cs) == 0 || cs[0].Rev != s.above+1 {
		// They are older than the log's retention, so no worker waits for them.
		sh.s.log.Warn("skipped events that are past the message log's retention", "shard", sh.id, "channel", s.ref.Channel, "rev", s.above+1)
		return nil, nil
	}
	events := make([]eventlog.Event, 0, len(cs))
	for i := range cs {
		if cs[i].Rev <= s.upTo {
			events = append(events, eventOf(s.ref, &cs[i]))
		}
	}
	s.upTo = min(s.upTo, cs[len(cs)-1].Rev)
	return events, nil
}

func eventOf(ref topology.ChannelRef, c *change.Change) eventlog.Event {
	return summarize(c).event(ref, c.Rev)
}

func (b eventSummary) event(ref topology.ChannelRef, rev topology.Rev) eventlog.Event {
	return eventlog.Event{Channel: ref, Rev: rev, Kind: b.kind, Plain: b.plain}
}

// send appends the batch to the event log and, on success, sets *p to nil.
func (cp *commitPipeline) send(p **eventBatch) error {
	if *p == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(cp.ctx, emitTimeout)
	defer cancel()
	if err := appendAll(ctx, cp.s.deps.Events, (*p).entries); err != nil {
		return err
	}
	queue := make([]*eventBacklog, 0, len((*p).ranges))
	for _, s := range (*p).ranges {
		s.recordSent()
		queue = append(queue, s.eventBacklog)
	}
	cp.requeueBacklogs(queue)
	*p = nil
	return nil
}

func appendAll(ctx context.Context, log eventlog.Log, entries []eventlog.Entry) error {
	if j, ok := log.(eventlog.Joiner); ok && len(entries) > 1 {
		return j.AppendAll(ctx, entries)
	}
	for _, e := range entries {
		if err := log.Append(ctx, e.Partition, e.Events); err != nil {
			return err
		}
	}
	return nil
}

// recordSent records that the range is in the event log.
func (s *revRange) recordSent() {
	sh := s.sh
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.pendingCheckpoints[s.ref] = s.upTo
	if s.done != s.above { // the history checkpoint moved backwards in the meantime
		return
	}
	s.done = s.upTo
	s.summaries = s.summaries[min(len(s.summaries), int(s.upTo-s.above)):] //nolint:gosec // at most emitEvents
	sh.unemitted.Add(-int64(s.upTo - s.above))                             //nolint:gosec // far below 2^63
}

// writeCheckpoints stores the pending channel checkpoints of the shards that are due at this tick.
func (s *Server) writeCheckpoints(ctx context.Context, tick int) {
	slots := make(chan struct{}, checkpointConcurrency)
	var all sync.WaitGroup
	defer all.Wait()
	for i := tick % checkpointTicks; i < len(s.held); i += checkpointTicks {
		sh := s.held[i].Load()
		if sh == nil {
			continue
		}
		for ref, rev := range sh.drainCheckpoints() {
			select {
			case slots <- struct{}{}:
			case <-ctx.Done():
				return
			}
			all.Go(func() {
				defer func() { <-slots }()
				sh.finishCheckpoint(ref, rev, s.deps.History.SetEmitted(ctx, ref, rev))
			})
		}
	}
}

func (sh *shard) drainCheckpoints() map[topology.ChannelRef]topology.Rev {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	pending := sh.pendingCheckpoints
	sh.pendingCheckpoints = map[topology.ChannelRef]topology.Rev{}
	sh.checkpointWrites += len(pending)
	return pending
}

// finishCheckpoint ends the write of a checkpoint. It requeues a failed one, unless a newer one is pending.
func (sh *shard) finishCheckpoint(ref topology.ChannelRef, rev topology.Rev, err error) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.checkpointWrites--
	if _, later := sh.pendingCheckpoints[ref]; err != nil && !later {
		sh.pendingCheckpoints[ref] = rev
	}
}
