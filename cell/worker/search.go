package worker

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/cell/change"
	"parley/cell/channel"
	"parley/cell/directory"
	"parley/cell/eventlog"
	"parley/cell/pace"
	"parley/cell/search"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

const (
	// searchBatchDelay is how long a partition waits for more events before it tells of them.
	searchBatchDelay = 200 * time.Millisecond
	searchBatch      = 2_000
	// An index takes a thousand messages for little more than ten, so it gets them the more
	// seldom the more there are: perPost later for each message a second, from putMin to
	// putMax. They have to be found within 2 s at 200 a second, and the index may take most of
	// that to show them.
	flushIntervalStep = 500 * time.Microsecond
	minFlushInterval  = 100 * time.Millisecond
	maxFlushInterval  = 1500 * time.Millisecond
	// liveBatchSize and oldDocs go into the index at once, and only oldDocsBeside while there are
	// people whose posts wait meanwhile: some milliseconds of work.
	liveBatchSize     = 5_000
	bulkBatchSize     = 1_000
	bulkBatchSizeBusy = 200
	// searchReaders channels are read side by side, searchPage changes each at a time.
	searchReaders = 32
	searchPage    = 200
	// searchMaxBackoff is how long after an outage of the index its feed may stand still.
	searchMaxBackoff = 3 * time.Second
	// poisonTries is how often a change that can't be read is tried, with the
	// worker's pauses between, before it is left out.
	poisonTries = 4
	// poisonMax bounds the changes that are remembered as such, privateMax the channels.
	poisonMax  = 1_000
	privateMax = 100_000
)

// Directory tells the indexer of channels.
type Directory interface {
	Channel(ctx context.Context, p topology.Place, ch topology.ChannelID) (directory.Channel, error)
}

// searchIndexer indexes messages for search. What events tell of waits in a backlog, from
// which two lanes feed the index.
type searchIndexer struct {
	changes   Changes
	directory Directory
	index     search.Index
	pacer     *pace.Pacer
	log       *slog.Logger
	backlog   *backlog

	mu      sync.Mutex
	poison  map[changeKey]int // how often it was tried
	private map[topology.ChannelRef]bool
}

// changeKey names a change.
type changeKey struct {
	topology.ChannelRef
	rev topology.Rev
}

// NewSearch makes the consumer group that indexes messages for search. It takes what it can
// get.
func NewSearch(events eventlog.Log, c Changes, d Directory, index search.Index, log *slog.Logger) (*Worker, error) {
	return NewPacedSearch(events, c, d, index, nil, log)
}

// NewPacedSearch is NewSearch with a pacer that lets people's requests go first.
func NewPacedSearch(events eventlog.Log, c Changes, d Directory, index search.Index, pacer *pace.Pacer, log *slog.Logger) (*Worker, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	s := &searchIndexer{
		changes: c, directory: d, index: index, pacer: pacer, log: log, backlog: newBacklog(),
		poison: map[changeKey]int{}, private: map[topology.ChannelRef]bool{},
	}
	return New(Config{Group: "search", Gather: searchBatchDelay, Batch: searchBatch, RetryMax: searchMaxBackoff}, Deps{Events: events, async: s, Log: log})
}

func (s *searchIndexer) enqueue(p topology.Shard, after eventlog.Position, events []eventlog.Event) {
	s.backlog.enqueue(p, after, events)
}

func (s *searchIndexer) processedUpTo(p topology.Shard, at eventlog.Position) eventlog.Position {
	return s.backlog.processedUpTo(p, at)
}

func (s *searchIndexer) run(ctx context.Context, w *Worker) {
	var both sync.WaitGroup
	defer both.Wait()
	for l := range numLanes {
		both.Go(func() { s.runLane(ctx, l, w.newBackoff("indexing messages")) })
	}
}

// runLane indexes what comes in a lane.
func (s *searchIndexer) runLane(ctx context.Context, l lane, p *backoff) {
	var last time.Time // when the index got something
	var gap time.Duration
	for {
		select {
		case <-s.backlog.wake[l]:
		case <-ctx.Done():
			return
		}
		_ = sleep.For(ctx, time.Until(last.Add(gap)))
		spans, size, more := s.backlog.next(l, s.batchSize(l))
		if len(spans) == 0 {
			continue
		}
		err := s.indexSpans(ctx, l, spans)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			p.wait(ctx, err)
			continue
		}
		p.reset()
		now := time.Now()
		if gap = 0; l == liveLane && !more {
			perS := float64(size) / now.Sub(last).Seconds()
			gap = min(max(time.Duration(perS*float64(flushIntervalStep)), minFlushInterval), maxFlushInterval)
		}
		last = now
	}
}

// batchSize is how many messages of a lane go into the index at once.
func (s *searchIndexer) batchSize(l lane) int {
	switch {
	case l == liveLane:
		return liveBatchSize
	case s.pacer.Alone():
		return bulkBatchSize
	default:
		return bulkBatchSizeBusy
	}
}

// indexSpans indexes spans. Those that fail come again, and hold up no others.
func (s *searchIndexer) indexSpans(ctx context.Context, l lane, spans []*span) error {
	ctx, cancel := context.WithTimeout(ctx, handleTimeout)
	defer cancel()
	done, err := s.pacer.Turn(ctx, [numLanes]pace.Kind{pace.Fresh, pace.Old}[l])
	if err != nil {
		s.backlog.requeue(l, spans)
		return err
	}
	defer done()
	var docs []search.Doc
	var read, failed []*span
	for i, r := range s.readAll(ctx, l, spans) {
		switch {
		case r.err != nil:
			err = r.err
			failed = append(failed, spans[i])
		case r.demote:
			s.backlog.demote(spans[i])
		default:
			read, docs = append(read, spans[i]), append(docs, r.docs...)
		}
	}
	if e := s.put(ctx, docs); e != nil {
		s.backlog.requeue(l, append(read, failed...))
		return e
	}
	s.backlog.complete(read)
	if len(failed) > 0 {
		s.backlog.requeue(l, failed)
	}
	return err
}

func (s *searchIndexer) put(ctx context.Context, docs []search.Doc) error {
	if len(docs) == 0 {
		return nil
	}
	err := s.index.Put(ctx, docs)
	if refused, ok := errors.AsType[*search.Refused](err); ok {
		s.log.Warn("the index refuses messages: they will not be found", "message", refused.IDs[0], "count", len(refused.IDs), "err", refused)
		return nil
	}
	return err
}

// spanResult is what was read of a span.
type spanResult struct {
	docs   []search.Doc
	demote bool // it belongs into the other lane
	err    error
}

func (s *searchIndexer) readAll(ctx context.Context, l lane, spans []*span) []spanResult {
	out := make([]spanResult, len(spans))
	var all errgroup.Group
	all.SetLimit(searchReaders)
	for i, sp := range spans {
		all.Go(func() error {
			out[i] = s.readSpan(ctx, l, sp)
			return nil
		})
	}
	_ = all.Wait() // each has its own
	return out
}

func (s *searchIndexer) readSpan(ctx context.Context, l lane, sp *span) spanResult {
	private, importing, err := s.channelInfo(ctx, sp.ch)
	if err != nil || importing && l == liveLane {
		return spanResult{demote: true, err: err}
	}
	docs := make([]search.Doc, 0, sp.size())
	for after := sp.first - 1; after < sp.last; {
		changes, skip, err := s.read(ctx, sp.ch, after, int(min(sp.last-after, searchPage)))
		if err != nil {
			return spanResult{err: err}
		}
		if skip > 0 {
			after = skip
			continue
		}
		for i := range changes {
			if c := &changes[i].Change; c.Rev <= sp.last && (c.Kind == change.Message || c.Kind == change.Reply) {
				docs = append(docs, search.DocOf(sp.ch, c, private))
			}
		}
		after = changes[len(changes)-1].Rev
	}
	return spanResult{docs: docs}
}

// channelInfo tells whether a channel is private, and whether it is being imported: nobody looks
// there yet. Once people may see a channel its row never changes, so that it is asked for
// once. One that is not there any more is treated as private: only its members, whom
// there are none of, would find it.
func (s *searchIndexer) channelInfo(ctx context.Context, ch topology.ChannelRef) (private, importing bool, err error) {
	s.mu.Lock()
	private, known := s.private[ch]
	s.mu.Unlock()
	if known {
		return private, false, nil
	}
	row, err := s.directory.Channel(ctx, ch.Place, ch.Channel)
	switch {
	case problem.Is(err, problem.NotFound):
		return true, false, nil
	case err != nil || row.Importing || row.Deleting:
		return row.Private, row.Importing, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.private) >= privateMax {
		clear(s.private)
	}
	s.private[ch] = row.Private
	return row.Private, false, nil
}

// read reads changes after a rev. skip, if not 0, is a rev up to which nothing can
// be indexed: what the log no longer has, or a change that no try could read.
func (s *searchIndexer) read(ctx context.Context, ch topology.ChannelRef, after topology.Rev, limit int) (_ []channel.Event, skip topology.Rev, err error) {
	changes, err := s.changes.Changes(ctx, ch, after, limit)
	if err != nil && limit > 1 && unreadable(err) { // find out which one it is
		changes, err = s.changes.Changes(ctx, ch, after, 1)
	}
	switch {
	case problem.Is(err, problem.Conflict):
		s.log.Warn("changes are gone from the log, their messages not indexed", "channel", ch.Channel, "rev", after+1)
		return nil, after + topology.Rev(limit), nil //nolint:gosec // it is positive
	case err != nil && unreadable(err) && s.giveUp(changeKey{ch, after + 1}):
		s.log.Warn("a change can't be read, its message not indexed", "channel", ch.Channel, "rev", after+1, "err", err)
		return nil, after + 1, nil
	case err == nil && len(changes) == 0:
		err = problem.New(problem.Unavailable, "the log does not reach rev %d yet", after+1)
	}
	return changes, 0, err
}

// unreadable reports whether an error is about what is read, not about reading.
func unreadable(err error) bool {
	k := problem.KindOf(err)
	return k == problem.Internal || k == problem.Unsupported
}

// giveUp counts a try, and reports whether it was the last.
func (s *searchIndexer) giveUp(at changeKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.poison) >= poisonMax {
		clear(s.poison)
	}
	s.poison[at]++
	return s.poison[at] >= poisonTries
}
