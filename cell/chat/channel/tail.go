package channel

import (
	"maps"
	"slices"
	"time"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/topology"
)

// entryBytes is the overhead of an entry in addition to its text: two structs and its map entries.
const entryBytes = 512

// entry is a confirmed change in memory, with its client event if that has been encoded.
type entry struct {
	change.Change
	payload []byte
	erased  int // bytes removed by redaction; still counted, so that the size of an entry is constant
}

func (e *entry) bytes() int {
	return entryBytes + e.erased + e.ContentBytes() + len(e.payload) + 32*(len(e.Subjects)+len(e.Mentions))
}

// keyID is an idempotency key, scoped to its author.
type keyID struct {
	author topology.UserID
	key    string
}

// thread summarizes a thread that has replies in the tail.
type thread struct {
	count  topology.Seq // seq of the last reply, which equals the count because seqs have no gaps
	lastTS int64
	last   topology.Rev
}

// tail holds a channel's confirmed changes until they are in the history store. Invariants:
//   - entries holds the revs in [from, head.Rev] without gaps.
//   - from <= applied+1, so older changes are in the history store, unless it lost its latest
//     writes.
//   - keys and threads index exactly the changes in entries.
//   - Entries are immutable, so a view may share them. Redaction replaces the whole slice.
//   - recent locates the revs directly before from.
//   - Neither entries nor recent has the text of a deleted or expired message, or text that an edit replaced.
type tail struct {
	head    Head
	from    topology.Rev
	entries []entry
	recent  recentIndex
	applied topology.Rev
	keys    map[keyID]topology.Rev
	threads map[topology.Seq]thread
	past    pastKeys
	states  map[topology.MessageID]*cachedState
	bytes   int  // total size of entries
	deleted bool // the head is the channel's deletion

	trimSuspended int // number of requests that need all entries to stay in memory
}

func headAt(m history.Checkpoint) Head {
	return Head{Rev: m.Applied, Seq: m.Seq, TS: m.TS, Deleted: m.Deleted, Expired: m.Expired}
}

func newTail(m history.Checkpoint) *tail {
	return &tail{
		head: headAt(m), from: m.Applied + 1,
		applied: m.Applied,
		keys:    map[keyID]topology.Rev{}, threads: map[topology.Seq]thread{},
		past: newPastKeys(m),
	}
}

// grow makes room for es, which will be added next. An empty tail takes over their memory. Otherwise it
// avoids repeated reallocation when a move or an import adds thousands.
func (t *tail) grow(es []entry) {
	if n := len(es); len(t.entries) == 0 {
		t.entries = es[:0:n]
	} else if n >= bulkThreshold && cap(t.entries)-len(t.entries) < n {
		t.entries = append(make([]entry, 0, 2*len(t.entries)+n), t.entries...)
	}
}

// add appends the next confirmed change.
func (t *tail) add(e entry) {
	t.entries = append(t.entries, e)
	t.head = Head{Rev: e.Rev, Seq: e.HeadSeq, TS: e.TS, Deleted: t.head.Deleted, Expired: t.head.Expired}
	if e.Kind == change.Expired {
		t.head.Expired = e.Bound(t.head.Expired)
		t.dropIdleStates()
	}
	if e.Kind == change.Deleted || history.Erases(&e.Change) {
		t.recent = nil
	}
	if history.DeletesTopLevel(&e.Change) {
		t.head.Deleted++
	}
	if history.AffectsTarget(&e.Change) {
		t.updateStates(&t.entries[len(t.entries)-1].Change)
	}
	t.bytes += e.bytes()
	t.deleted = e.Kind == change.Deleted
	if e.ClientMsgID != "" {
		t.keys[keyID{e.Author, e.ClientMsgID}] = e.Rev
	}
	if e.Kind == change.Reply {
		t.threads[rootSeq(e.Root)] = thread{count: e.Seq, lastTS: e.TS, last: e.Rev}
	}
}

// memory returns the approximate memory usage of the tail and its caches.
func (t *tail) memory() int {
	n := t.bytes + t.past.bytes + 8*len(t.recent)
	for _, s := range t.states {
		n += s.bytes()
	}
	return n
}

// at returns the entry for rev, or nil if it is not in memory.
func (t *tail) at(rev topology.Rev) *entry {
	if rev < t.from || rev > t.head.Rev {
		return nil
	}
	return &t.entries[rev-t.from]
}

// rangeBytes returns the approximate memory usage of the entries in (above, to].
func (t *tail) rangeBytes(above, to topology.Rev) int64 {
	n := 0
	for rev := max(above+1, t.from); rev <= to && rev <= t.head.Rev; rev++ {
		n += t.at(rev).bytes()
	}
	return int64(n)
}

// findByKey returns a copy of the change with idempotency key k if it is in the tail and within the
// deduplication window.
func (t *tail) findByKey(k keyID, now time.Time) *change.Change {
	e := t.at(t.keys[k])
	if e == nil || e.TS <= now.Add(-history.Window).UnixMicro() {
		return nil
	}
	return new(e.Change)
}

// trim moves the applied entries to l.
func (t *tail) trim(l *recentLog, now time.Time) {
	if t.trimSuspended > 0 {
		return
	}
	n := 0
	for ; n < len(t.entries) && t.entries[n].Rev <= t.applied; n++ {
		t.evict(&t.entries[n])
	}
	if n == 0 {
		return
	}
	t.recent = l.add(t.recent, t.entries[:n], now)
	t.from += topology.Rev(n)
	if t.entries = t.entries[n:]; len(t.entries) > 0 {
		return
	}
	t.entries = nil
	if n >= bulkThreshold { // maps do not shrink
		t.keys, t.threads = map[keyID]topology.Rev{}, map[topology.Seq]thread{}
	}
}

func (t *tail) evict(e *entry) {
	t.bytes -= e.bytes()
	if k := (keyID{e.Author, e.ClientMsgID}); k.key != "" {
		t.past.add(k, e.TS)
		if t.keys[k] == e.Rev {
			delete(t.keys, k)
		}
	}
	if e.Kind != change.Reply {
		return
	}
	if root := rootSeq(e.Root); t.threads[root].last == e.Rev {
		delete(t.threads, root)
	}
}

// rootSeq returns the seq encoded in a top-level message ID, or 0 for any other string.
func rootSeq(id topology.MessageID) topology.Seq {
	p, err := change.ParseID(id)
	if err != nil || p.ReplyRev != 0 {
		return 0
	}
	return p.Seq
}

// view is a read snapshot of a channel. It holds the newest changes; older ones are read from the
// history store.
type view struct {
	head    Head
	from    topology.Rev
	entries []entry
	threads map[topology.Seq]thread
}

func (t *tail) view() view {
	v := view{head: t.head, from: t.from, entries: slices.Clip(t.entries)}
	if len(t.threads) > 0 {
		v.threads = maps.Clone(t.threads)
	}
	return v
}

// firstSeq returns the seq of the first top-level message in memory. All earlier messages are in
// the history store.
func (v *view) firstSeq() topology.Seq {
	for i := range v.entries {
		if v.entries[i].Kind == change.Message {
			return v.entries[i].Seq
		}
	}
	return v.head.Seq + 1
}

// messages returns the top-level messages in memory, in ascending order.
func (v *view) messages() []history.Message {
	ms := make([]history.Message, 0, len(v.entries))
	for i := range v.entries {
		if v.entries[i].Kind == change.Message {
			ms = append(ms, v.withThread(history.Message{Change: v.entries[i].Change}))
		}
	}
	return ms
}

// withThread updates a top-level message's reply count and last reply time from memory. The store
// may be ahead of the view, so the higher count wins.
func (v *view) withThread(m history.Message) history.Message {
	if th, ok := v.threads[m.Seq]; ok && uint64(th.count) > m.ReplyCount {
		m.ReplyCount, m.LastReplyTS = uint64(th.count), th.lastTS
	}
	return m
}

// replies returns the in-memory replies to root, in ascending order.
func (v *view) replies(root topology.MessageID) []history.Message {
	if v.threads[rootSeq(root)].count == 0 {
		return nil
	}
	var ms []history.Message
	for i := range v.entries {
		if v.entries[i].Kind == change.Reply && v.entries[i].Root == root {
			ms = append(ms, history.Message{Change: v.entries[i].Change})
		}
	}
	return ms
}

// message finds a top-level message in memory.
func (v *view) message(seq topology.Seq) (history.Message, bool) {
	if seq < v.firstSeq() || seq > v.head.Seq {
		return history.Message{}, false
	}
	// HeadSeq never decreases, so the first entry that reaches seq is the message.
	i, _ := slices.BinarySearchFunc(v.entries, seq, func(e entry, s topology.Seq) int {
		if e.HeadSeq < s {
			return -1
		}
		return 1
	})
	if i == len(v.entries) || v.entries[i].Kind != change.Message {
		return history.Message{}, false
	}
	return v.withThread(history.Message{Change: v.entries[i].Change}), true
}

// overlay applies the amendments in memory to ms, and returns ms.
func (v *view) overlay(ms ...history.Message) []history.Message {
	o := history.Overlay{}
	for i := range v.entries {
		o.Add(&v.entries[i].Change)
	}
	for i := 0; i < len(ms) && len(o) > 0; i++ {
		o.Apply(&ms[i])
	}
	return ms
}
