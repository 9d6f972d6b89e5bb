package consistency

import (
	"context"
	"slices"
	"time"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// checkChannel compares one channel's derived data with its log.
func (c *checker) checkChannel(ctx context.Context, ref topology.ChannelRef, m workspaceMentions) error {
	c.report.Channels++
	l := &logSummary{ref: ref, replies: map[topology.Seq][]digest{}, report: &c.report, mentions: m.addChannel(ref.Channel)}
	l.amended = map[topology.MessageID]*amendedMessage{}
	l.files = map[topology.MessageID][]change.File{}
	if err := c.readLog(ctx, l); err != nil {
		return err
	}
	l.mentions.top, l.mentions.head, l.mentions.expired = l.top, l.head, l.expired
	mark, err := c.History.Mark(ctx, ref)
	if err != nil {
		return err
	}
	switch {
	case mark.Applied > l.head:
		c.report.add(InHistory, ref.Channel, "the checkpoint is at rev %d, but the log ends at %d", mark.Applied, l.head)
	case mark.Applied < l.head:
		c.behind[ref] = l.head
	}
	if mark.Emitted > l.head { // lagging behind the log is allowed
		c.report.add(InEvents, ref.Channel, "events are marked as emitted up to rev %d, but the log ends at %d", mark.Emitted, l.head)
	}
	c.checkEventHead(ref, l)
	if err := c.comparePages(ctx, l); err != nil {
		return err
	}
	if err := c.compareThreads(ctx, l); err != nil {
		return err
	}
	if err := c.compareAmendments(ctx, l, mark); err != nil {
		return err
	}
	if err := c.compareLateCopies(ctx, l); err != nil {
		return err
	}
	if err := c.compareExpiry(ctx, l, mark); err != nil {
		return err
	}
	return c.compareIndex(ctx, l)
}

// awaitCheckpoints polls the lagging checkpoints, and reports those that do not catch up within
// Patience.
func (c *checker) awaitCheckpoints(ctx context.Context) error {
	deadline := time.Now().Add(c.Patience)
	for range sleep.Polls(ctx, checkpointPollInterval) {
		late := !time.Now().Before(deadline)
		for ref, head := range c.behind {
			mark, err := c.History.Mark(ctx, ref)
			if err != nil {
				return err
			}
			if mark.Applied < head && !late {
				continue
			}
			if mark.Applied < head {
				c.report.add(InHistory, ref.Channel, "the checkpoint is at rev %d, but the log ends at %d", mark.Applied, head)
			}
			delete(c.behind, ref)
		}
		if len(c.behind) == 0 {
			return nil
		}
	}
	return ctx.Err()
}

const checkpointPollInterval = 500 * time.Millisecond

// digest is a compact fingerprint of a message's body, author, idempotency key, ID and timestamp.
type digest struct {
	body  [16]byte // everything but the text and the files
	text  [16]byte
	files [16]byte
	ts    int64
	id    topology.MessageID

	redacted bool
	isCopy   bool // the top-level copy of a broadcast reply
	amended  bool // the message has an edit, deletion, reaction or pin change
}

func digestOf(ch *change.Change) digest {
	body := history.HashBody(ch.Root, string(ch.Author)+"\x00"+ch.ClientMsgID)
	return digest{
		body: body, text: hashContent(ch), files: hashFiles(ch.Files), ts: ch.TS, id: ch.ID,
		redacted: ch.Flags&change.Redacted != 0, isCopy: ch.Target != nil,
	}
}

func hashFiles(files []change.File) [16]byte {
	if len(files) == 0 {
		return [16]byte{}
	}
	return history.HashBody("", string(change.Change{Files: files}.Append(nil)))
}

// hashContent hashes the text and the rich content of a post or an edit.
func hashContent(ch *change.Change) [16]byte { return history.HashBody("", ch.Text+ch.Rich) }

func storedDigest(m *history.Message) digest {
	d := digestOf(&m.Change)
	d.amended = slices.ContainsFunc(m.CurrentChanges(), func(c change.Change) bool { return c.Kind.Amends() })
	return d
}

// logSummary holds the expected contents of a channel, computed from its log.
type logSummary struct {
	beforeLoss topology.Rev // of the last change before Stores.EventsLost

	ref      topology.ChannelRef
	report   *Report
	first    topology.Rev // oldest retained rev; 0 if the log is empty
	head     topology.Rev
	last     int64        // time of the last change, in µs
	before   topology.Seq // number of top-level messages older than the retained log
	top      []digest     // top[i] is the message with seq before+1+i
	replies  map[topology.Seq][]digest
	mentions *channelMentions
	amended  map[topology.MessageID]*amendedMessage
	files    map[topology.MessageID][]change.File // as posted
	expired  change.Bound                         // from the newest retained expiry

	lateCopies []lateCopy
}

// readLog reads a channel's retained log and checks that revs and seqs have no gaps.
func (c *checker) readLog(ctx context.Context, l *logSummary) error {
	from, err := c.Log.Oldest(ctx, l.ref)
	if err != nil {
		return err
	}
	for ; ; from = l.head + 1 {
		rows, err := c.Log.Tail(ctx, l.ref, from, pageSize)
		if err != nil || len(rows) == 0 {
			return err
		}
		for _, row := range rows {
			ch, err := change.Decode(row.Blob)
			if err != nil {
				l.report.add(InLog, l.ref.Channel, "cannot decode rev %d: %v", row.Rev, err)
				l.head = row.Rev
				continue
			}
			if l.add(row.Rev, &ch); ch.TS < c.EventsLost {
				l.beforeLoss = row.Rev
			}
		}
	}
}

func (l *logSummary) add(rev topology.Rev, ch *change.Change) {
	switch {
	case l.first == 0:
		l.first = rev
		l.before = ch.HeadSeq
		if ch.Kind == change.Message {
			l.before--
		}
		l.mentions.before, l.mentions.first = l.before, rev
	case rev != l.head+1:
		l.report.add(InLog, l.ref.Channel, "gap in the log: rev %d follows rev %d", rev, l.head)
	}
	if ch.Rev != rev {
		l.report.add(InLog, l.ref.Channel, "the row for rev %d contains a change with rev %d", rev, ch.Rev)
	}
	l.head, l.last = rev, ch.TS
	l.report.Changes++
	if ch.Kind.IsPost() && len(ch.Files) > 0 {
		l.files[ch.ID] = ch.Files
	}
	switch ch.Kind {
	case change.Message:
		l.report.Messages++
		if want := l.headSeq() + 1; ch.Seq != want {
			l.report.add(InLog, l.ref.Channel, "rev %d has seq %d, expected %d", rev, ch.Seq, want)
		}
		l.top = append(l.top, digestOf(ch))
		l.mentions.add(ch, ch.Seq)
		if ch.IsLateBroadcast() {
			l.lateCopies = append(l.lateCopies, lateCopy{ch.Target, ch.Seq})
		}
	case change.Reply:
		l.report.Replies++
		root, err := change.ParseID(ch.Root)
		if err != nil {
			l.report.add(InLog, l.ref.Channel, "rev %d replies to %q, which is not a valid message ID", rev, ch.Root)
			return
		}
		l.replies[root.Seq] = append(l.replies[root.Seq], digestOf(ch))
		l.mentions.add(ch, root.Seq)
	case change.Expired:
		l.expire(ch)
	default:
		if ch.Kind.Amends() {
			l.amend(ch)
			l.mentions.amend(ch)
		}
	}
}

func (l *logSummary) headSeq() topology.Seq { return l.before + topology.Seq(len(l.top)) }

// comparePages compares the top-level messages, page by page.
func (c *checker) comparePages(ctx context.Context, l *logSummary) error {
	at := l.before
	for {
		ms, err := c.History.Page(ctx, l.ref, history.PageQuery{Forward: true, After: at, Limit: pageSize})
		if err != nil {
			return err
		}
		if len(ms) == 0 {
			break
		}
		for i := range ms {
			m := &ms[i]
			if m.Seq != at+1 {
				c.report.add(InHistory, l.ref.Channel, "gap in history: seq %d follows seq %d", m.Seq, at)
			}
			at = m.Seq
			l.compare(m)
		}
	}
	if at != l.headSeq() {
		c.report.add(InHistory, l.ref.Channel, "the last message has seq %d, but the log ends at seq %d", at, l.headSeq())
	}
	return nil
}

func (l *logSummary) compare(m *history.Message) {
	if m.Seq <= l.before || m.Seq > l.headSeq() {
		l.report.add(InHistory, l.ref.Channel, "the log has no message with seq %d", m.Seq)
		return
	}
	if storedDigest(m) != l.expected(l.top[m.Seq-l.before-1]) {
		l.report.add(InHistory, l.ref.Channel, "the message with seq %d differs from the log", m.Seq)
	}
	if n := uint64(len(l.replies[m.Seq])); l.before == 0 && m.ReplyCount != n {
		l.report.add(InHistory, l.ref.Channel, "the thread at seq %d has reply count %d, but the log has %d replies", m.Seq, m.ReplyCount, n)
	}
}

// compareThreads compares the replies. Those older than the log are not compared.
func (c *checker) compareThreads(ctx context.Context, l *logSummary) error {
	for root, want := range l.replies {
		id := topology.MessageID("")
		if root > l.before && root <= l.headSeq() {
			id = l.top[root-l.before-1].id
		}
		got, err := c.thread(ctx, l.ref, root)
		if err != nil {
			return err
		}
		if older := len(got) - len(want); older < 0 || (l.before == 0 && older > 0) {
			c.report.add(InHistory, l.ref.Channel, "the thread of %s (seq %d) has %d replies, but the log has %d", id, root, len(got), len(want))
			continue
		}
		for i, older := 0, len(got)-len(want); i < len(want); i++ {
			if got[older+i] != l.expected(want[i]) {
				c.report.add(InHistory, l.ref.Channel, "reply %d in the thread at seq %d differs from the log", older+i+1, root)
			}
		}
	}
	return nil
}

// thread reads a thread, page by page.
func (c *checker) thread(ctx context.Context, ref topology.ChannelRef, root topology.Seq) (all []digest, err error) {
	for after := topology.Seq(0); ; {
		ms, err := c.History.Thread(ctx, ref, root, after, pageSize)
		if err != nil || len(ms) == 0 {
			return all, err
		}
		for i := range ms {
			all = append(all, storedDigest(&ms[i]))
			after = ms[i].Seq
		}
	}
}
