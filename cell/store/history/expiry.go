package history

import (
	"cmp"
	"container/heap"
	"context"
	"slices"
	"strings"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Retention erases the text of a channel's oldest posts but keeps their rows, so that seqs have no
// gaps in a store. Readers hide the rows up to Checkpoint.Expired. See ADR 28.

// Expire reduces m to the tombstone of an expired message whose first replies have expired too.
func (m *Message) Expire(replies uint64) {
	deletions := slices.DeleteFunc(slices.Clone(m.Amendments), func(a Amendment) bool { return !strings.HasPrefix(a.Name, partDeletedReply) })
	*m = Message{Change: m.WithoutText(), ReplyCount: m.ReplyCount, LastReplyTS: m.LastReplyTS, ExpiredReplies: replies, DeletedReplies: replies}
	m.Amend(deletions)
}

// ThreadStarts holds the oldest unexpired reply of each thread whose root has expired, by root.
type ThreadStarts map[topology.Seq]change.ThreadStart

// Add records a reply if it is the oldest one so far that remains under the bound.
func (ts ThreadStarts) Add(bound change.Bound, t change.ThreadStart) {
	if old, ok := ts[t.Root]; t.Rev > bound.Rev && t.Root <= bound.Seq && (!ok || t.Rev < old.Rev) {
		ts[t.Root] = t
	}
}

// ReadThreadStarts returns the threads that remain under a current or earlier bound. Its cost grows
// with their number.
func ReadThreadStarts(ctx context.Context, s Store, ch topology.ChannelRef, bound change.Bound) (ThreadStarts, error) {
	return readThreadStarts(ctx, s, ch, bound, ^topology.Rev(0))
}

// readThreadStarts may omit the threads that start after the rev upTo.
func readThreadStarts(ctx context.Context, s Store, ch topology.ChannelRef, bound change.Bound, upTo topology.Rev) (ThreadStarts, error) {
	const pageSize = 1000
	ts := ThreadStarts{}
	for after := bound.Rev; bound.Seq > 0 && after < upTo; {
		es, err := s.Index(ctx, ch, ThreadIndex, uint64(after), pageSize)
		if err != nil {
			return nil, err
		}
		for _, e := range es {
			after = topology.Rev(e.Number)
			ts.Add(bound, change.ThreadStart{Rev: after, Root: e.Root, Seq: e.Seq})
		}
		if len(es) < pageSize {
			break
		}
	}
	return ts, nil
}

// ExpiryQuery selects the posts for PlanExpiry.
type ExpiryQuery struct {
	From   change.Bound // the channel's current bound
	Before int64        // select posts with a lower timestamp, in µs
	UpTo   topology.Rev // the store must have all changes up to this rev; later posts are not selected
	Limit  int          // approximate limit on the number of posts and edits
}

// ExpiryPlan describes the next Expired change of a channel.
type ExpiryPlan struct {
	// Change has no Target if nothing is due. Its Count excludes deleted messages and the top-level
	// copies of broadcast replies.
	Change change.Change
	More   bool // more posts are due
	// Ended holds, by root, the reply count of each thread that expires completely, including those
	// without replies. If one has gained a reply after UpTo, the caller must add it to the change.
	Ended map[topology.Seq]topology.Seq
	// LateCopies lists the selected replies whose late broadcast is neither deleted nor selected.
	LateCopies []topology.MessageID
}

// PlanExpiry finds a channel's oldest posts that are due to expire. If there are none, it makes at
// most three reads.
func PlanExpiry(ctx context.Context, s Store, ch topology.ChannelRef, q ExpiryQuery) (ExpiryPlan, error) {
	it, err := newPostIterator(ctx, s, ch, q.From, q.UpTo)
	if err != nil {
		return ExpiryPlan{}, err
	}
	p := ExpiryPlan{Change: change.Change{Kind: change.Expired}}
	for cost := 0; ; {
		m, err := it.peek(ctx)
		if err != nil {
			return ExpiryPlan{}, err
		}
		if m == nil {
			break
		}
		// A broadcast reply and its copy expire together.
		completesBroadcast := m.Target != nil && p.Change.Target != nil && m.Target.ID == p.Change.Target.ID
		if !completesBroadcast && (m.TS >= q.Before || cost >= q.Limit) {
			p.More = m.TS < q.Before
			break
		}
		p.add(m)
		cost += 1 + len(m.EditRevs())
		if err := it.advance(ctx); err != nil {
			return ExpiryPlan{}, err
		}
	}
	p.Change.Expiry, p.Ended = &change.Expiry{From: q.From, Threads: it.threadStarts()}, it.ended
	return p, nil
}

// add selects the post m.
func (p *ExpiryPlan) add(m *Message) {
	p.Change.Target = m.AsTarget()
	switch {
	case m.IsDeleted():
	case m.Target != nil:
		p.LateCopies = slices.DeleteFunc(p.LateCopies, func(id topology.MessageID) bool { return id == m.Target.ID })
	default:
		if p.Change.Count++; m.LateCopySeq != 0 {
			p.LateCopies = append(p.LateCopies, m.ID)
		}
	}
}

// ExpiredBy returns the tombstones of the posts that the Expired change c removes, in rev order. All
// changes before c must have been applied to s; the result does not depend on later ones.
func ExpiredBy(ctx context.Context, s Store, ch topology.ChannelRef, c *change.Change) ([]Message, error) {
	var ms []Message
	err := eachExpired(ctx, s, ch, c, func(m Message) {
		m.Expire(0)
		ms = append(ms, m)
	})
	return ms, err
}

// eachExpired calls visit with the stored state of each post that c removes.
func eachExpired(ctx context.Context, s Store, ch topology.ChannelRef, c *change.Change, visit func(Message)) error {
	if c.Target == nil || c.Expiry == nil {
		return problem.New(problem.Internal, "rev %d expires messages but has no bound", c.Rev)
	}
	it, err := newPostIterator(ctx, s, ch, c.Expiry.From, c.Target.Rev)
	for err == nil {
		var m *Message
		if m, err = it.peek(ctx); err != nil {
			break
		}
		if m == nil {
			return problem.New(problem.NotFound, "the history store does not have rev %d, which rev %d expires", c.Target.Rev, c.Rev)
		}
		if visit(*m); m.Rev == c.Target.Rev {
			return nil
		}
		err = it.advance(ctx)
	}
	return err
}

// maxPostPage is the largest page that a postIterator reads. Its first pages are smaller.
const maxPostPage = 64

// postIterator merges a channel's top-level messages and replies after a bound, in rev order.
type postIterator struct {
	store Store
	ch    topology.ChannelRef
	upTo  topology.Rev
	lists postHeap
	ended map[topology.Seq]topology.Seq // see ExpiryPlan.Ended
}

// postList holds the remaining top-level messages, or the remaining replies of one thread.
type postList struct {
	root     topology.Seq // 0 for the top-level messages
	after    topology.Seq // seq of the last post that was consumed
	rev      topology.Rev // rev of the next post, which may not be loaded yet
	page     []Message
	pageSize int
	complete bool // the list ends with page
	touched  bool // the iterator has passed the root or a reply
}

func newPostIterator(ctx context.Context, s Store, ch topology.ChannelRef, from change.Bound, upTo topology.Rev) (*postIterator, error) {
	starts, err := readThreadStarts(ctx, s, ch, from, upTo)
	if err != nil {
		return nil, err
	}
	it := &postIterator{store: s, ch: ch, upTo: upTo, ended: map[topology.Seq]topology.Seq{}}
	for _, t := range starts {
		heap.Push(&it.lists, &postList{root: t.Root, after: t.Seq - 1, rev: t.Rev})
	}
	return it, it.add(ctx, &postList{after: from.Seq})
}

// peek returns the next post, or nil at the end.
func (it *postIterator) peek(ctx context.Context) (*Message, error) {
	if len(it.lists) == 0 || it.lists[0].rev > it.upTo {
		return nil, nil
	}
	l := it.lists[0]
	if err := it.load(ctx, l); err != nil {
		return nil, err
	}
	if len(l.page) == 0 {
		return nil, problem.New(problem.NotFound, "the history store does not have the reply at rev %d", l.rev)
	}
	return &l.page[0], nil
}

// advance consumes the post that peek returned.
func (it *postIterator) advance(ctx context.Context) error {
	l, _ := heap.Pop(&it.lists).(*postList)
	m := &l.page[0]
	l.page, l.after, l.touched = l.page[1:], m.Seq, true
	if l.root == 0 {
		if err := it.add(ctx, &postList{root: m.Seq, complete: m.ReplyCount == 0, touched: true}); err != nil {
			return err
		}
	}
	return it.add(ctx, l)
}

// add puts a list on the heap unless it has ended.
func (it *postIterator) add(ctx context.Context, l *postList) error {
	if err := it.load(ctx, l); err != nil {
		return err
	}
	if len(l.page) > 0 {
		l.rev = l.page[0].Rev
		heap.Push(&it.lists, l)
	} else if l.root != 0 {
		it.ended[l.root] = l.after
	}
	return nil
}

// load reads the next page of a list if its current page is used up.
func (it *postIterator) load(ctx context.Context, l *postList) (err error) {
	if len(l.page) > 0 || l.complete {
		return nil
	}
	l.pageSize = min(8*l.pageSize+2, maxPostPage)
	if l.root == 0 {
		l.page, err = it.store.Page(ctx, it.ch, PageQuery{Forward: true, After: l.after, Limit: l.pageSize})
	} else {
		l.page, err = it.store.Thread(ctx, it.ch, l.root, l.after, l.pageSize)
	}
	l.complete = len(l.page) < l.pageSize
	return err
}

// threadStarts returns the next reply of each thread that the iterator has entered but not finished.
func (it *postIterator) threadStarts() (ts []change.ThreadStart) {
	for _, l := range it.lists {
		if l.root != 0 && l.touched {
			ts = append(ts, change.ThreadStart{Rev: l.rev, Root: l.root, Seq: l.after + 1})
		}
	}
	slices.SortFunc(ts, func(a, b change.ThreadStart) int { return cmp.Compare(a.Rev, b.Rev) })
	return ts
}

// postHeap is a min-heap of lists, ordered by the rev of their next post.
type postHeap []*postList

func (h *postHeap) Len() int           { return len(*h) }
func (h *postHeap) Less(i, j int) bool { return (*h)[i].rev < (*h)[j].rev }
func (h *postHeap) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *postHeap) Push(l any)         { *h = append(*h, l.(*postList)) } //nolint:forcetypeassert // only lists are pushed
func (h *postHeap) Pop() any {
	last := len(*h) - 1
	l := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return l
}
