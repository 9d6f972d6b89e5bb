package channel

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"parley/cell/change"
	"parley/cell/eventlog"
	"parley/internal/topology"
)

const (
	// emitChannels and emitEvents bound one round of an emitter: of channels, and of
	// events, which are some 60 bytes each.
	emitChannels = 1024
	emitEvents   = 4096
	// emitTimeout bounds one append. The event log may be away for hours; what is not
	// in it waits in the message log, and costs no memory here but what briefsMax allows.
	emitTimeout = 20 * time.Second
	// maxSummaries bounds the changes of a channel whose events are remembered, two bytes
	// each. Beyond it they are read from the log, as after a takeover: an import or a
	// short outage must not cost a read of all that was just written.
	maxSummaries = 16_384
	// How far a channel's history and events are is marked once in markBeacons beats, some
	// shards in each, markActive channels side by side: with each post it would be two of
	// seven writes. Who takes over in between derives and emits again what is not marked;
	// rows are the same then, and everybody who reads events knows them by their revs.
	checkpointTicks       = 10
	checkpointConcurrency = 16
)

// eventBacklog is what the event log lacks of a channel: the revs above done, up to
// upTo, which history has. Under the shard's lock.
type eventBacklog struct {
	sh         *shard
	ref        topology.ChannelRef
	done, upTo topology.Rev
	queued     bool
	// summaries are of the changes above done, without gaps, as far as they are known.
	summaries []eventSummary
}

// eventSummary is what an event tells of a change beside its place.
type eventSummary struct {
	kind  change.Kind
	plain bool
}

// addSummaries takes changes that follow what is known.
func (e *eventBacklog) addSummaries(cs []change.Change) {
	for i := range cs {
		if next := e.done + topology.Rev(len(e.summaries)) + 1; cs[i].Rev == next && len(e.summaries) < maxSummaries {
			e.summaries = append(e.summaries, summarize(&cs[i]))
		}
	}
}

func summarize(c *change.Change) eventSummary {
	return eventSummary{kind: c.Kind, plain: len(c.Mentions) == 0}
}

// scheduleEmit queues events of a channel for the emitter. cs are what is known of their
// changes.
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
	if above < e.done { // history lost its last writes, its mark among them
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

// revRange is some revs of a channel that go into the event log together.
type revRange struct {
	*eventBacklog

	above, upTo topology.Rev
	known       []eventSummary // of all of its changes, or none
}

// eventBatch is one round's events. It is repeated until it is done with, so that an
// outage is spent waiting, not reading the same changes again.
type eventBatch struct {
	ranges  []revRange // by shard
	entries []eventlog.Entry
	events  int
}

// emitLoop is the emitter: it tells the event log of what history has, until the desk's work
// ends. The event log's outage holds up nothing else.
func (cp *commitPipeline) emitLoop() {
	var p *eventBatch
	cp.runRounds(cp.wakeEmit, 0, "events not emitted; trying again", func() func() error {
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

// dequeueBacklogs takes the channels of the next round, by shard.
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

// requeueBacklogs ends the turns of channels. Those that have more to tell of come again.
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

// buildEventBatch reads the next events of some channels. One that can't be read holds up no other.
func (cp *commitPipeline) buildEventBatch(queue []*eventBacklog) (*eventBatch, error) {
	p := &eventBatch{}
	var failed error
	for i, e := range queue {
		if p.events >= emitEvents {
			cp.requeueBacklogs(queue[i:]) // their turn comes
			break
		}
		if e.sh.ctx.Err() != nil {
			continue // the next owner's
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

// add puts a channel's next events in.
func (p *eventBatch) add(e *eventBacklog) error {
	e.sh.mu.Lock()
	s := revRange{eventBacklog: e, above: e.done, upTo: min(e.upTo, e.done+topology.Rev(emitEvents-p.events))} //nolint:gosec // it has room
	if n := min(len(e.summaries), int(s.upTo-s.above)); n > 0 {                                                //nolint:gosec // at most emitEvents
		s.known, s.upTo = e.summaries[:n:n], s.above+topology.Rev(n)
	}
	c := e.sh.channels[e.ref]
	e.sh.mu.Unlock()
	events, err := e.sh.eventsOf(&s, c)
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

// eventsOf makes the events of a spell: of what is known, from memory, or from the
// log, and then maybe fewer at a time.
func (sh *shard) eventsOf(s *revRange, c *openChannel) ([]eventlog.Event, error) {
	if len(s.known) > 0 {
		events := make([]eventlog.Event, len(s.known))
		for i, b := range s.known {
			events[i] = b.event(s.ref, s.above+topology.Rev(i)+1)
		}
		return events, nil
	}
	if c != nil && c.isOpen() {
		if events := c.eventsOf(s); events != nil {
			return events, nil
		}
	}
	cs, err := sh.hold.Tail(sh.ctx, s.ref, s.above+1, int(min(s.upTo-s.above, logPage)))
	if err != nil {
		return nil, err
	}
	if len(cs) == 0 || cs[0].Rev != s.above+1 {
		// They are older than the log's retention, so no worker waits for them.
		sh.s.log.Warn("events are older than the log and were left out", "shard", sh.id, "channel", s.ref.Channel, "rev", s.above+1)
		return nil, nil
	}
	events := make([]eventlog.Event, 0, len(cs))
	for i := range cs {
		if cs[i].Rev <= s.upTo {
			events = append(events, eventOf(s.ref, &cs[i]))
			s.upTo = max(s.above+1, cs[i].Rev)
		}
	}
	return events, nil
}

// eventsOf makes events of what is in memory; nil if some of them are not.
func (c *openChannel) eventsOf(s *revRange) []eventlog.Event {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.above+1 < c.tail.from || s.upTo > c.tail.head.Rev {
		return nil
	}
	events := make([]eventlog.Event, 0, s.upTo-s.above)
	for rev := s.above + 1; rev <= s.upTo; rev++ {
		events = append(events, eventOf(s.ref, &c.tail.at(rev).Change))
	}
	return events
}

func eventOf(ref topology.ChannelRef, c *change.Change) eventlog.Event {
	return summarize(c).event(ref, c.Rev)
}

func (b eventSummary) event(ref topology.ChannelRef, rev topology.Rev) eventlog.Event {
	return eventlog.Event{Channel: ref, Rev: rev, Kind: b.kind, Plain: b.plain}
}

// send appends a parcel; then it is no more.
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

// recordSent notes that the event log has a spell.
func (s *revRange) recordSent() {
	sh := s.sh
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.pendingCheckpoints[s.ref] = s.upTo
	if s.done != s.above { // history fell back meanwhile
		return
	}
	s.done = s.upTo
	s.summaries = s.summaries[min(len(s.summaries), int(s.upTo-s.above)):] //nolint:gosec // at most emitEvents
	sh.unemitted.Add(-int64(s.upTo - s.above))                             //nolint:gosec // far below 2^63
}

// writeCheckpoints marks how far history and events have come since it last did, in the shards whose
// turn it is at a beat.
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
				if err := s.deps.History.SetEmitted(ctx, ref, rev); err != nil {
					sh.requeueCheckpoint(ref, rev)
				}
			})
		}
	}
}

func (sh *shard) drainCheckpoints() map[topology.ChannelRef]topology.Rev {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	pending := sh.pendingCheckpoints
	sh.pendingCheckpoints = map[topology.ChannelRef]topology.Rev{}
	return pending
}

// requeueCheckpoint is for a mark that could not be made; one that has come since counts.
func (sh *shard) requeueCheckpoint(ref topology.ChannelRef, rev topology.Rev) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if _, later := sh.pendingCheckpoints[ref]; !later {
		sh.pendingCheckpoints[ref] = rev
	}
}
