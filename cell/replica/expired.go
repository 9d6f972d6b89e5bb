package replica

import (
	"container/heap"
	"context"
	"slices"
	"sync"
	"time"

	"parley/cell/change"
	"parley/cell/history"
	"parley/cell/msglog"
	"parley/internal/topology"
)

// A log may begin late: Cassandra drops what has become history 30 days ago. For a copy those
// changes are made again from there, where messages and replies are kept as the changes that
// they came as. In the place of each other one goes a change that says nothing.

// maxCachedReaders is how many readers wait to be asked for more: one for each bundle that is fetched,
// and some.
const maxCachedReaders = 16

// historyReaderTTL is how long a reader goes on: it does not know of replies that came after it had read
// a thread. Logs keep those for much longer than that.
const historyReaderTTL = 24 * time.Hour

// readerCache has the readers that went on last, the newest at the end. Whoever begins a channel in the
// middle would read all before it again.
type readerCache struct {
	mu      sync.Mutex
	readers []*historyReader
}

// acquire gives the reader of a channel that can go on at a rev, or a new one.
func (s *readerCache) acquire(h history.Store, ref topology.ChannelRef, from topology.Rev) *historyReader {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers = slices.DeleteFunc(s.readers, func(o *historyReader) bool { return time.Since(o.began) > historyReaderTTL })
	i := slices.IndexFunc(s.readers, func(o *historyReader) bool { return o.ref == ref && o.canResumeAt(from) })
	if i < 0 {
		return &historyReader{history: h, ref: ref, began: time.Now()}
	}
	o := s.readers[i]
	s.readers = slices.Delete(s.readers, i, i+1)
	return o
}

func (s *readerCache) release(o *historyReader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.readers) == maxCachedReaders {
		s.readers = slices.Delete(s.readers, 0, 1)
	}
	s.readers = append(s.readers, o)
}

// historyReader reads the changes of a channel from its history, from the first on.
type historyReader struct {
	history history.Store
	ref     topology.ChannelRef
	began   time.Time
	page    []msglog.Row // given last: not all of it may have had room in an answer

	current change.Change     // the change before the next
	top     []history.Message // next top-level messages, oldest first …
	seq     topology.Seq      // … and the last that was read
	threads threadHeap
}

// canResumeAt reports whether a rev is in the last page or follows on it.
func (o *historyReader) canResumeAt(rev topology.Rev) bool {
	return rev == o.current.Rev+1 || len(o.page) > 0 && rev >= o.page[0].Rev && rev <= o.current.Rev
}

// rows gives changes from a rev on, as a log has them. The caller knows that they were there.
func (o *historyReader) rows(ctx context.Context, from topology.Rev, limit int) ([]msglog.Row, error) {
	if len(o.page) > 0 && from >= o.page[0].Rev && from <= o.current.Rev {
		page := o.page[from-o.page[0].Rev:]
		return page[:min(limit, len(page))], nil
	}
	o.page = nil
	for len(o.page) < limit {
		if err := o.next(ctx); err != nil {
			return nil, err
		}
		if o.current.Rev >= from {
			o.page = append(o.page, msglog.Row{Rev: o.current.Rev, Blob: o.current.Append(nil)})
		}
	}
	return o.page, nil
}

// next goes one change further.
func (o *historyReader) next(ctx context.Context) error {
	if len(o.top) == 0 {
		if err := o.read(ctx); err != nil {
			return err
		}
	}
	rev, seq, ts := o.current.Rev+1, o.current.HeadSeq, o.current.TS
	switch {
	case len(o.top) > 0 && o.top[0].Rev == rev:
		o.current = o.top[0].Change
		o.top = o.top[1:]
	case len(o.threads) > 0 && o.threads[0].next() == rev:
		o.current = o.threads[0].replies[0].Change
		return o.threads.advance(ctx, o)
	default:
		o.current = change.Change{Rev: rev, Kind: change.Forgotten, TS: ts, Confirmed: o.current.Rev, HeadSeq: seq}
	}
	return nil
}

// read reads the next top-level messages, and how their threads begin.
func (o *historyReader) read(ctx context.Context) (err error) {
	o.top, err = o.history.Page(ctx, o.ref, history.PageQuery{Forward: true, After: o.seq, Limit: logPage})
	if err != nil || len(o.top) == 0 {
		return err
	}
	o.seq = o.top[len(o.top)-1].Seq
	var began []*thread
	for i := range o.top {
		if o.top[i].ReplyCount > 0 {
			began = append(began, &thread{root: o.top[i].Seq})
		}
	}
	if err := forEachParallel(ctx, len(began), func(ctx context.Context, i int) error { return began[i].read(ctx, o) }); err != nil {
		return err
	}
	for _, t := range began {
		if len(t.replies) > 0 {
			heap.Push(&o.threads, t)
		}
	}
	return nil
}

// thread is the replies to a message that are still to come.
type thread struct {
	root    topology.Seq
	replies []history.Message
	seq     topology.Seq // of the last that was read
}

func (t *thread) next() topology.Rev { return t.replies[0].Rev }

func (t *thread) read(ctx context.Context, o *historyReader) (err error) {
	t.replies, err = o.history.Thread(ctx, o.ref, t.root, t.seq, logPage)
	if len(t.replies) > 0 {
		t.seq = t.replies[len(t.replies)-1].Seq
	}
	return err
}

// threadHeap are a heap: first the one whose next reply came first.
type threadHeap []*thread

func (ts *threadHeap) Len() int           { return len(*ts) }
func (ts *threadHeap) Less(i, j int) bool { return (*ts)[i].next() < (*ts)[j].next() }
func (ts *threadHeap) Swap(i, j int)      { (*ts)[i], (*ts)[j] = (*ts)[j], (*ts)[i] }
func (ts *threadHeap) Push(t any)         { *ts = append(*ts, t.(*thread)) } //nolint:forcetypeassert // heap's way
func (ts *threadHeap) Pop() any {
	last := len(*ts) - 1
	t := (*ts)[last]
	(*ts)[last] = nil
	*ts = (*ts)[:last]
	return t
}

// advance passes over the first thread's next reply.
func (ts *threadHeap) advance(ctx context.Context, o *historyReader) error {
	t := (*ts)[0]
	if t.replies = t.replies[1:]; len(t.replies) == 0 {
		if err := t.read(ctx, o); err != nil {
			return err
		}
	}
	if len(t.replies) == 0 {
		heap.Pop(ts)
		return nil
	}
	heap.Fix(ts, 0)
	return nil
}
