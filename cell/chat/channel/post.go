package channel

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"parley/cell/change"
	"parley/cell/change/mention"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// Post commits a message if this server owns the shard.
func (s *Server) Post(ctx context.Context, p Post) (change.Change, error) {
	s.deps.Pacer.Begin()
	p.Trace = p.Trace.Child("channel server")
	c, err := withReadmission(func() (change.Change, error) { return s.post(ctx, p) })
	p.Trace.End(err)
	s.countError(err)
	return c, err
}

// countError counts a failed request by error kind.
func (s *Server) countError(err error) {
	if err != nil {
		s.metrics.refused.WithLabelValues(string(problem.KindOf(err))).Inc()
	}
}

func (s *Server) post(ctx context.Context, p Post) (change.Change, error) {
	op, err := s.preparePost(ctx, p)
	if err != nil {
		return change.Change{}, err
	}
	defer op.channel.sh.release(op.channel)
	if op.isDuplicate {
		return op.checkDuplicate(*op.lookup.change)
	}
	q := newRequest(op.channel, op.shutCount, 1, p.bytes(), op.stage)
	if p.Trace != nil {
		q.trace = &commitTrace{span: p.Trace, began: time.Now()}
	}
	res, err := op.channel.sh.submit(ctx, q)
	return res.change, err
}

func (p *Post) bytes() int { return len(p.Text) + len(p.Rich) + change.FilesBytes(p.Files) }

// preparePost runs the checks and reads that precede a post's commit. The caller must release the result.
func (s *Server) preparePost(ctx context.Context, p Post) (*postOp, error) {
	if err := checkPost(p); err != nil {
		return nil, err
	}
	sh, err := s.ownedShard(p.Channel)
	if err != nil {
		return nil, err
	}
	op := &postOp{Post: p, removals: sh.members.removals.Load(), shutCount: s.admission.shutCount.Load(), key: keyID{p.Author, p.Key}}
	if op.info, err = s.admit(ctx, sh, p); err != nil {
		return nil, err
	}
	if err := s.checkLag(p.Channel.Workspace); err != nil {
		return nil, err
	}
	if op.mentions, err = sh.resolveMentions(ctx, p, op.info.Direct); err != nil {
		return nil, err
	}
	if op.info.refusal == nil && !op.info.Direct {
		op.mentions, op.info.refusal = permitMentions(ctx, s.dir, p.Channel.Place, p.Author, op.mentions)
	}
	if op.info.NotesToSelf && mention.IsScheduled(p.Key) {
		op.mentions = []topology.UserID{p.Author} // see mention.RemindsAuthor
	}
	if op.channel, err = sh.acquire(ctx, p.Channel); err != nil {
		return nil, err
	}
	if err := op.readChannel(ctx); err != nil {
		op.release()
		return nil, err
	}
	return op, nil
}

// readChannel looks up the post's key and its thread, and charges the workspace's quota for a new post.
func (op *postOp) readChannel(ctx context.Context) (err error) {
	c, s := op.channel, op.channel.sh.s
	if op.lookup, err = c.lookupKey(ctx, op.key, s.now()); err != nil {
		return err
	}
	if err := op.checkEdited(ctx); err != nil {
		return err
	}
	if op.isDuplicate = op.lookup.change != nil && !lacksBroadcastCopy(op.lookup.change, c.head()); op.isDuplicate {
		return nil
	}
	if err := s.quotas.consume(op.Channel.Workspace, time.Now()); err != nil || op.Root == "" {
		return err
	}
	if op.root, err = c.findRoot(ctx, op.Root, op.info.Number); err == nil && op.root.gone {
		return problem.Field("thread_root", "the message and its thread have expired; post a new message instead")
	}
	return err
}

// checkEdited sets op.edited if the post with the same key has other content because it was edited.
func (op *postOp) checkEdited(ctx context.Context) error {
	first := op.lookup.change
	if first == nil || !first.Kind.IsPost() || op.matchesContent(first) {
		return nil
	}
	v := op.channel.snapshot()
	m, err := op.channel.sh.find(ctx, &v, op.Channel, first.ID)
	op.edited = m.EditedRev != 0 || m.IsDeleted()
	return err
}

func (op *postOp) release() { op.channel.sh.release(op.channel) }

// checkPost runs the validations that do not depend on the channel's state.
func checkPost(p Post) error {
	if err := cmp.Or(checkMessageText(p.Text, p.Files), checkKey(p.Key), checkFiles("file_ids", p.Files), checkRich(p.Rich)); err != nil {
		return err
	}
	if p.Broadcast && p.Root == "" {
		return problem.Field("broadcast", "applies only to a reply; set thread_root")
	}
	return nil
}

// checkMessageText validates the text of a post or an edit, which must be visible unless the message
// has files. Importers filter out blank messages themselves.
func checkMessageText(text string, files []change.File) error {
	if len(files) > 0 {
		return checkCaption("text", text)
	}
	if err := checkText("text", text); err != nil {
		return err
	}
	if markup.IsBlank(text) {
		return problem.Field("text", "must contain visible text, not only whitespace or invisible characters")
	}
	return nil
}

func checkText(field, text string) error {
	if !utf8.ValidString(text) {
		return problem.Field(field, "must be valid UTF-8")
	}
	if text == "" {
		return problem.Field(field, "must have at least one character")
	}
	if n := utf8.RuneCountInString(text); n > chat.TextRunesMax {
		return problem.Field(field, "has more than 40,000 characters; split the message")
	}
	return nil
}

// checkRich limits the size of encoded rich content. The caller of the channel server validates its structure.
func checkRich(rich string) error {
	if len(rich) > chat.RichBytesMax {
		return problem.Field("rich", "has more than %d bytes; split the message", chat.RichBytesMax)
	}
	return nil
}

func checkKey(key string) error {
	if len(key) > chat.ClientMsgIDBytesMax {
		return problem.Field("client_msg_id", "has more than %d bytes", chat.ClientMsgIDBytesMax)
	}
	if !utf8.ValidString(key) {
		return problem.Field("client_msg_id", "must be valid UTF-8")
	}
	for _, c := range key {
		if c < ' ' {
			return problem.Field("client_msg_id", "must not have control characters")
		}
	}
	return nil
}

// postOp holds the state of an in-flight Post request.
type postOp struct {
	Post
	channel     *openChannel
	shutCount   uint64 // see request.shutCount
	isDuplicate bool   // lookup has the complete result of an earlier attempt
	edited      bool   // the message of that attempt was edited or deleted
	info        Info
	removals    uint64 // the shard's member removal count at admission
	mentions    []topology.UserID
	key         keyID
	lookup      keyLookup
	root        threadRoot
}

// keyLookup is the result of looking up an idempotency key. If change is nil, no change up to rev
// asOf has the key.
type keyLookup struct {
	asOf   topology.Rev
	change *change.Change
}

// threadRoot is the top-level message that a reply belongs to. count includes at least its replies
// up to rev asOf.
type threadRoot struct {
	asOf   topology.Rev
	id     topology.MessageID
	seq    topology.Seq
	count  topology.Seq
	author topology.UserID

	bound change.Bound // the channel's retention bound when the root was read
	gone  bool         // the root and all of its replies had expired by then
}

// checkDuplicate returns the original change c for a retried post, or Conflict if the bodies
// differ. A deleted or edited message has lost the content to compare, so it matches any.
func (op *postOp) checkDuplicate(c change.Change) (change.Change, error) {
	if !c.Kind.IsPost() || c.Root != op.Root || !op.edited && !op.matchesContent(&c) {
		return change.Change{}, errKeyReused()
	}
	return c, nil
}

func (op *postOp) matchesContent(c *change.Change) bool {
	return c.Flags&change.Redacted != 0 ||
		c.Text == op.Text && c.Rich == op.Rich && slices.Equal(change.FileIDs(c.Files), change.FileIDs(op.Files))
}

func errKeyReused() error {
	return &problem.Error{
		Kind: problem.Conflict, Field: "client_msg_id",
		Msg: "client_msg_id: already used for a different message; use a new ID for each message",
	}
}

// stage adds the post to the draft, unless it is a duplicate or its author has been removed.
func (op *postOp) stage(ctx context.Context, d *draft) (result, bool, error) {
	if op.Key != "" {
		c, pending, err := d.findByKey(ctx, op.key, op.lookup.asOf)
		if err != nil {
			return result{}, false, err
		}
		if c = cmp.Or(c, op.lookup.change); c != nil {
			first, err := op.checkDuplicate(*c)
			repaired := d.completeBroadcast(&first, op.info.Number)
			return result{change: first}, pending || repaired, err
		}
	}
	if err := d.channel.sh.checkStillMember(op.Channel, op.info, op.Author, op.removals); err != nil {
		return result{}, false, err
	}
	c := change.Change{Kind: change.Message, Author: op.Author, ClientMsgID: op.Key, Text: op.Text, Rich: op.Rich, Mentions: op.mentions, Files: op.Files}
	var n topology.Seq
	if op.Root != "" {
		if op.root.seq <= d.head.Expired.Seq && op.root.bound != d.head.Expired {
			return result{}, false, errReadmit // the whole thread may have expired since
		}
		var err error
		if n, err = d.replyCount(ctx, op.root, op.info.Number); err != nil {
			return result{}, false, err
		}
		c.Kind, c.Root, c.Subjects = change.Reply, op.Root, []topology.UserID{op.root.author}
		n++
	}
	if op.Broadcast {
		c.Flags = change.Broadcast
	}
	c = d.add(c, 0, op.info.Number, op.root.seq, n)
	d.completeBroadcast(&c, op.info.Number)
	return result{change: c}, true, nil
}

// lacksBroadcastCopy reports whether the log ends with the broadcast reply c. That is so while the
// reply is being staged, or if an owner crashed after writing only the first part of a commit.
func lacksBroadcastCopy(c *change.Change, head Head) bool {
	return c.Kind == change.Reply && c.Flags == change.Broadcast && c.Rev == head.Rev
}

// completeBroadcast adds the top-level copy of a broadcast reply if it is due, and reports whether
// it did.
func (d *draft) completeBroadcast(reply *change.Change, number uint64) bool {
	if !lacksBroadcastCopy(reply, d.head) {
		return false
	}
	d.add(broadcastCopy(reply.AsTarget(), reply.Text, reply.Rich, reply.Files), 0, number, 0, 0)
	return true
}

// broadcastCopy returns the message that shows a reply in the channel. It has a key because messages without
// one count as imported.
func broadcastCopy(reply *change.Target, text, rich string, files []change.File) change.Change {
	return change.Change{
		Kind: change.Message, Flags: change.Broadcast, Author: reply.Author, ClientMsgID: "broadcast:" + string(reply.ID),
		Text: text, Rich: rich, Files: files, Target: reply,
	}
}

// findByKey returns the change with idempotency key k, if any. It searches the draft (in which case
// pending is true) and then the tail. It queries the store only if changes after asOf, the rev of
// the caller's lookup, have since been evicted.
func (d *draft) findByKey(ctx context.Context, k keyID, asOf topology.Rev) (c *change.Change, pending bool, err error) {
	if i, ok := d.keys[k]; ok || len(d.entries) > 0 && (keyID{d.entries[0].Author, d.entries[0].ClientMsgID}) == k {
		return &d.entries[i].Change, true, nil
	}
	d.channel.mu.Lock()
	first := d.channel.tail.findByKey(k, d.now)
	covered := d.channel.tail.from <= asOf+1
	d.channel.mu.Unlock()
	if first != nil || covered {
		return first, false, nil
	}
	lookup, err := d.channel.lookupKey(ctx, k, d.now)
	return lookup.change, false, err
}

// lookupKey looks up an idempotency key in memory and then, unless the Bloom filters rule it out,
// in the history store.
func (c *openChannel) lookupKey(ctx context.Context, k keyID, now time.Time) (keyLookup, error) {
	if k.key == "" {
		return keyLookup{}, nil
	}
	c.backfillKeys(now)
	c.mu.Lock()
	out := keyLookup{asOf: c.tail.applied, change: c.tail.findByKey(k, now)}
	// The Bloom filters track their coverage by timestamp, which increases from post to post. That
	// does not hold for membership changes, because a resumed import can append older messages
	// after one, so their keys bypass the filters.
	isNew := out.change == nil && !strings.HasPrefix(k.key, memberKeyPrefix) && c.tail.past.isNew(k, now)
	if isNew {
		out.asOf = c.tail.head.Rev
	}
	c.mu.Unlock()
	if out.change != nil || isNew {
		return out, nil
	}
	d, ok, err := c.sh.s.deps.History.Deduped(ctx, c.ref, k.author, k.key, now)
	if err != nil || !ok {
		return out, err
	}
	// Read the change from the log, which retains it far longer than the deduplication window.
	first, err := c.sh.logAt(ctx, c.ref, d.Rev)
	if err != nil {
		return keyLookup{}, err
	}
	out.change = &first
	return out, nil
}

// logAt reads the confirmed change at rev from the log.
func (sh *shard) logAt(ctx context.Context, ref topology.ChannelRef, rev topology.Rev) (change.Change, error) {
	cs, err := sh.hold.Tail(ctx, ref, rev, 1)
	if err != nil {
		return change.Change{}, sh.handleStoreError(err)
	}
	if len(cs) == 0 || cs[0].Rev != rev {
		return change.Change{}, problem.New(problem.Internal, "the channel's log has no rev %d", rev)
	}
	return cs[0], nil
}

// findRoot finds a top-level message of the channel to reply to.
func (c *openChannel) findRoot(ctx context.Context, id topology.MessageID, number uint64) (threadRoot, error) {
	bad := problem.Field("thread_root", "must be the message_id of a top-level message of this channel")
	p, err := change.ParseID(id)
	if err != nil || p.ReplyRev != 0 || p.Number != number {
		return threadRoot{}, bad
	}
	c.mu.Lock()
	v, asOf := c.tail.view(), c.tail.applied
	c.mu.Unlock()
	if p.Seq > v.head.Seq {
		return threadRoot{}, bad
	}
	m, ok := v.message(p.Seq)
	if ok {
		asOf = m.Rev - 1 // all replies have higher revs
	} else if m, err = c.sh.s.deps.History.Get(ctx, c.ref, p.Seq); err != nil {
		if problem.Is(err, problem.NotFound) {
			return threadRoot{}, bad
		}
		return threadRoot{}, err
	}
	if m.ID != id {
		return threadRoot{}, bad
	}
	m = v.withThread(m)
	return threadRoot{asOf: asOf, id: id, seq: p.Seq, count: topology.Seq(m.ReplyCount), author: m.Author, bound: v.head.Expired, gone: v.isGone(&m)}, nil
}

// replyCount returns the number of replies in a thread, including those in the draft.
func (d *draft) replyCount(ctx context.Context, t threadRoot, number uint64) (topology.Seq, error) {
	if n, ok := d.threads[t.seq]; ok {
		return n, nil
	}
	d.channel.mu.Lock()
	th, ok := d.channel.tail.threads[t.seq]
	covered := d.channel.tail.from <= t.asOf+1
	d.channel.mu.Unlock()
	switch {
	case ok:
		return th.count, nil
	case covered:
		return t.count, nil
	}
	reloaded, err := d.channel.findRoot(ctx, t.id, number)
	return reloaded.count, err
}
