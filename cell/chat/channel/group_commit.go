package channel

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"parley/cell/change"
	"parley/cell/store/msglog"
	"parley/cell/store/router"
	"parley/internal/admission/fairqueue"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/server/tracing"
	"parley/internal/topology"
)

// request is a pending write to one channel.
type request struct {
	channel *openChannel
	weight  int // number of changes, counted against Config.BatchMax
	bytes   int // size of the text, counted against batchBytes
	// stage adds the request's changes to the draft. It returns the result and whether that result
	// is valid only after the draft commits. On error it must leave the draft unchanged. Calls for
	// the same channel are serialized.
	stage func(ctx context.Context, d *draft) (res result, needsCommit bool, err error)

	shutCount    uint64       // admissionCache.shutCount at admission
	state        atomic.Int32 // reqQueued, reqClaimed or reqCanceled
	allowDeleted bool         // stage even if the channel is deleted, because this may be a retry of the deletion
	waits        bool         // the workspace waits for a standby
	urgent       bool         // see Copied.Urgent
	done         chan int     // respond sends index, and never blocks; the requests of a postGroup share it
	index        int
	result       result       // the caller may read it after receiving index
	trace        *commitTrace // nil if the request is not traced
}

// commitTrace records spans for the stages of a traced post.
type commitTrace struct {
	span  *tracing.Span
	began time.Time // when the request was queued
}

func (t *commitTrace) record(commit, committed time.Time) {
	t.span.Past("wait for a turn", t.began, commit)
	t.span.Past("store", commit, committed)
	t.span.Past("publish", committed, time.Now())
}

func (r *request) sizeClass() int {
	if r.weight >= bulkThreshold {
		return classBulk
	}
	return classSmall
}

const (
	reqQueued int32 = iota
	reqClaimed
	reqCanceled
)

// result is the outcome of a request.
type result struct {
	change change.Change
	count  uint64
	err    error
}

// newRequest returns a request for c. shutCount is the value of admissionCache.shutCount before the
// request was admitted.
func newRequest(c *openChannel, shutCount uint64, weight, bytes int, stage func(context.Context, *draft) (result, bool, error)) *request {
	return &request{channel: c, shutCount: shutCount, weight: weight, bytes: bytes, stage: stage, done: make(chan int, 1)}
}

// respond ends a claimed request.
func (r *request) respond(res result) {
	r.result = res
	r.done <- r.index
}

func (r *request) fail(err error) {
	if r.state.CompareAndSwap(reqQueued, reqClaimed) {
		r.respond(result{err: err})
	}
}

// finish sends the result of a staged request, or err if its draft failed.
func (r *request) finish(err error, began, ended time.Time) {
	if r.trace != nil && !began.IsZero() {
		r.trace.record(began, ended)
	}
	if err != nil {
		r.result = result{err: err}
	}
	r.respond(r.result)
}

// submit queues a request of an open workspace for group commit and waits for its result.
func (sh *shard) submit(ctx context.Context, r *request) (result, error) {
	if err := sh.queue(ctx, r); err != nil {
		return result{}, err
	}
	defer r.end()
	return r.wait(ctx)
}

// queue is submit without the wait. Unless it fails, the caller must call r.end.
func (sh *shard) queue(ctx context.Context, r *request) error {
	if err := sh.s.checkStandby(ctx, r); err != nil {
		return err
	}
	if r.waits {
		if err := sh.s.parking.admit(r.channel.ref.Place, &sh.s.cfg); err != nil {
			return err
		}
	}
	err := sh.enqueue(r)
	if err != nil {
		r.end()
	}
	return err
}

// end records that the caller no longer waits for the request.
func (r *request) end() {
	if r.waits {
		r.channel.sh.s.parking.endRequest(r.channel.ref.Place)
	}
}

func (sh *shard) enqueue(r *request) error {
	sh.mu.Lock()
	r.channel.refs++ // held until the commit finishes, because the caller may return earlier
	sh.mu.Unlock()
	err := sh.pipeline.enqueue(r)
	if err != nil {
		sh.release(r.channel)
	}
	return err
}

func (r *request) wait(ctx context.Context) (result, error) {
	select {
	case <-r.done:
		return r.result, r.result.err
	case <-ctx.Done():
		return result{}, r.abandon(ctx)
	}
}

// abandon cancels a queued request whose context is done, and returns the error for its caller.
func (r *request) abandon(ctx context.Context) error {
	if !r.state.CompareAndSwap(reqQueued, reqCanceled) {
		return problem.Wrap(ctx.Err(), problem.Unknown, "the request timed out and may have been applied; retry with the same key")
	}
	if sh := r.channel.sh; r.waits && sh.pipeline.withdraw(r) {
		sh.release(r.channel)
	}
	return errQueueTimeout(ctx)
}

func errQueueTimeout(ctx context.Context) error {
	return problem.Wrap(ctx.Err(), problem.Unavailable, "the request timed out in the commit queue; try again")
}

// draft holds the uncommitted changes that one commit adds to one channel. It is discarded if the
// commit fails.
type draft struct {
	channel      *openChannel
	err          error // set if the commit failed
	now          time.Time
	head         Head         // the head including the draft's changes
	from         topology.Rev // the first rev in memory when the draft began
	baseRev      topology.Rev // the confirmed head when the draft began
	entries      []entry
	keys         map[keyID]int // index in entries, of all but the first, which most drafts have alone
	threads      map[topology.Seq]topology.Seq
	states       map[topology.MessageID]*messageState // the messages that the draft amends
	publishAfter topology.Rev                         // changes up to this rev were imported or copied and are not published
	deleted      bool                                 // the channel's last change is its deletion
	waits        bool                                 // the changes need the standby's confirmation
	urgent       bool                                 // one of its requests is urgent
	changes      []change.Change                      // entries as written to the log; set by batch
	parked       *parkedDraft                         // set once a draft that waits is committed
}

func newDraft(c *openChannel, now time.Time) *draft {
	c.mu.Lock()
	defer c.mu.Unlock()
	return &draft{channel: c, now: now, head: c.tail.head, baseRev: c.tail.head.Rev, from: c.tail.from, deleted: c.tail.deleted}
}

// add assigns a change its rev, seq, timestamp and ID, and appends it to the draft. A ts of 0 means
// now. For a reply, root is the seq of the thread root and reply is the seq within the thread.
func (d *draft) add(c change.Change, ts int64, number uint64, root, reply topology.Seq) change.Change {
	if ts == 0 {
		ts = max(d.now.UnixMicro(), d.head.TS+1)
	}
	d.head.Rev++
	d.head.TS = ts
	c.Rev, c.TS, c.Confirmed = d.head.Rev, ts, d.baseRev
	d.deleted = c.Kind == change.Deleted
	switch c.Kind { //nolint:exhaustive // other kinds have no seq or ID
	case change.Message:
		d.head.Seq++
		c.Seq = d.head.Seq
		c.ID = change.NewID(ts/1000, number, c.Seq, 0)
	case change.Reply:
		c.Seq = reply
		c.ID = change.NewID(ts/1000, number, 0, c.Rev)
		if d.threads == nil {
			d.threads = map[topology.Seq]topology.Seq{}
		}
		d.threads[root] = reply
	case change.Expired:
		d.head.Expired = c.Bound(d.head.Expired)
	}
	c.HeadSeq = d.head.Seq
	if c.ClientMsgID != "" && len(d.entries) > 0 {
		if d.keys == nil {
			d.keys = map[keyID]int{}
		}
		d.keys[keyID{c.Author, c.ClientMsgID}] = len(d.entries)
	}
	d.entries = append(d.entries, entry{Change: c})
	return c
}

// groupCommit stages the requests' changes and commits them together. It publishes and acknowledges
// them only after the commit. Drafts that wait for a standby are parked instead. It returns the
// requests whose channels are not parked.
func (cp *commitPipeline) groupCommit(batch []*request) []*request {
	now := cp.s.now()
	drafts := make([]*draft, 0, len(batch))
	waiting := make([]*request, 0, len(batch))
	for _, r := range batch {
		if !r.state.CompareAndSwap(reqQueued, reqClaimed) {
			continue
		}
		if r.channel.draft == nil {
			r.channel.draft = newDraft(r.channel, now)
			drafts = append(drafts, r.channel.draft)
		}
		if r.prepare() {
			waiting = append(waiting, r)
		}
	}
	began, ended := cp.commit(drafts)
	for _, r := range waiting {
		if d := r.channel.draft; d.parked != nil {
			d.parked.requests = append(d.parked.requests, r)
		} else {
			r.finish(d.err, began, ended)
		}
	}
	return cp.endDrafts(drafts, batch)
}

// prepare stages the request's changes in its channel's draft and reports whether the request must
// wait for the commit. If not, it sends the result immediately.
func (r *request) prepare() bool {
	d, sh := r.channel.draft, r.channel.sh
	if r.shutCount != sh.s.admission.shutCount.Load() && !failpoint.Mutant(failpoint.OpenDoor) {
		r.respond(result{err: errReadmit})
		return false
	}
	if d.deleted && !r.allowDeleted {
		r.respond(result{err: errChannelDeleted()})
		return false
	}
	d.waits, d.urgent = d.waits || r.waits, d.urgent || r.urgent
	res, needsCommit, err := r.stage(sh.ctx, d)
	if err != nil {
		res, needsCommit = result{err: sh.notOwnerIfClosed(err)}, false
	}
	if !needsCommit {
		r.respond(res)
		return false
	}
	r.result = res
	return true
}

// shardBatch holds the drafts that a commit writes to one shard.
type shardBatch struct {
	sh     *shard
	drafts []*draft
	count  int
}

// groupByShard groups drafts by shard, omitting empty ones.
func groupByShard(drafts []*draft) []shardBatch {
	drafts = slices.DeleteFunc(slices.Clone(drafts), func(d *draft) bool { return len(d.entries) == 0 })
	slices.SortStableFunc(drafts, func(a, b *draft) int { return cmp.Compare(a.channel.sh.id, b.channel.sh.id) })
	var ps []shardBatch
	for first, i := 0, 0; i < len(drafts); i++ {
		if i+1 < len(drafts) && drafts[i+1].channel.sh == drafts[i].channel.sh {
			continue
		}
		p := shardBatch{sh: drafts[i].channel.sh, drafts: drafts[first : i+1]}
		for _, d := range p.drafts {
			p.count += len(d.entries)
		}
		ps = append(ps, p)
		first = i + 1
	}
	return ps
}

// commit writes drafts durably, checks the fences and then makes the changes visible, unless they
// wait for a standby. It returns the start and end times of the store call, or zero times if there
// was nothing to write.
func (cp *commitPipeline) commit(drafts []*draft) (began, ended time.Time) {
	ps := groupByShard(drafts)
	if len(ps) == 0 {
		return began, ended
	}
	commits := make([]msglog.Part, len(ps))
	for i, p := range ps {
		commits[i] = msglog.Part{Hold: p.sh.hold, Batches: make([]msglog.Batch, len(p.drafts))}
		for k, d := range p.drafts {
			commits[i].Batches[k] = d.batch()
		}
	}
	if failpoint.Mutant(failpoint.PublishEarly) {
		cp.publish(ps)
	}
	ctx, cancel := context.WithTimeout(cp.ctx, cp.s.cfg.CommitMax)
	defer cancel()
	if slices.ContainsFunc(drafts, func(d *draft) bool { return d.urgent }) {
		ctx = fairqueue.WithUrgent(ctx)
	}
	began = time.Now()
	errs := cp.s.fences.Commit(ctx, commits)
	ended = time.Now()
	cp.s.metrics.commit.Observe(ended.Sub(began).Seconds())
	injectedErr := failpoint.Hang(failpoint.ChannelShow, string(cp.s.cfg.ID))
	committed := ps[:0]
	for i, p := range ps {
		if err := cmp.Or(errs[i], injectedErr); err != nil {
			p.fail(p.sh.handleCommitError(err))
			continue
		}
		p.sh.recordConfirmed(began)
		cp.s.metrics.batch.Observe(float64(p.count))
		if p.setAsideWaiting(began); p.count > 0 {
			committed = append(committed, p)
		}
	}
	cp.makeVisible(committed)
	return began, ended
}

func (p *shardBatch) fail(err error) {
	for _, d := range p.drafts {
		d.err = err
	}
}

// batch returns the draft's changes as a log batch. It also encodes the client events of those that
// will be published.
func (d *draft) batch() msglog.Batch {
	b := msglog.Batch{Channel: d.channel.ref, Changes: make([]change.Change, len(d.entries))}
	for i := range d.entries {
		if d.entries[i].Rev > d.publishAfter {
			d.entries[i].payload = payloadOf(d.channel.ref.Channel, &d.entries[i].Change)
		}
		b.Changes[i] = d.entries[i].Change
	}
	d.changes = b.Changes
	return b
}

// makeVisible exposes confirmed changes to readers and subscribers, and queues them for the next
// beacon and the history store.
func (cp *commitPipeline) makeVisible(ps []shardBatch) {
	for _, p := range ps {
		cp.s.metrics.changes.Add(float64(p.count))
		if tap := cp.s.deps.Tap; tap != nil {
			for _, d := range p.drafts {
				tap(d.channel.ref, p.sh.token, d.changes, false)
			}
		}
	}
	cp.s.activity.record(ps)
	for _, p := range ps {
		for _, d := range p.drafts {
			p.sh.appendToTail(d)
		}
	}
	cp.publish(ps)
	for _, p := range ps {
		p.sh.afterCommit(p.drafts)
	}
}

// appendToTail adds a committed draft to its channel's tail, where readers can see it.
func (sh *shard) appendToTail(d *draft) {
	c := d.channel
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tail.grow(d.entries)
	for _, e := range d.entries {
		c.tail.add(e)
	}
	c.tail.redact(d.baseRev)
	sh.lag.add(c.ref.Workspace, int64(len(d.entries)), c.tail.rangeBytes(d.baseRev, c.tail.head.Rev))
}

// afterCommit records the new heads for the next beacon and queues the channels for deriveLoop.
func (sh *shard) afterCommit(drafts []*draft) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for _, d := range drafts {
		sh.changed[d.channel.ref] = d.head
		sh.trackers.record(d.channel.ref, d.baseRev, d.head.Rev)
		if d.deleted {
			sh.deleted = append(sh.deleted, d.channel)
		}
		sh.scheduleDerive(d.channel)
	}
}

// publish sends the changes to subscribers. Imported changes are not published; subscribers detect
// them from the next beacon or from the rev gap before the next change.
func (cp *commitPipeline) publish(ps []shardBatch) {
	count := 0
	for _, p := range ps {
		for _, d := range p.drafts {
			if d.head.Rev > d.publishAfter {
				count += len(d.entries)
			}
		}
	}
	if count == 0 {
		return
	}
	pubs := make([]router.Publication, 0, min(count, cp.s.cfg.BatchMax))
	for _, p := range ps {
		for _, d := range p.drafts {
			for i := range d.entries {
				if d.entries[i].Rev > d.publishAfter && !failpoint.Drop(failpoint.ChannelPublish, string(cp.s.cfg.ID)) {
					pubs = append(pubs, router.Publication{Topic: d.channel.topic, Event: p.sh.eventOf(d.channel.ref, &d.entries[i])})
				}
			}
		}
	}
	if bus, ok := cp.s.deps.Bus.(router.Joiner); ok {
		bus.PublishAll(pubs)
		return
	}
	for i := range pubs {
		cp.s.deps.Bus.Publish(pubs[i].Topic, pubs[i].Event.Encode())
	}
}

func (sh *shard) eventOf(ref topology.ChannelRef, e *entry) router.Event {
	ev := router.Event{Channel: ref, Token: sh.token, From: e.Rev, To: e.Rev, Payload: e.payload}
	switch e.Kind { //nolint:exhaustive // messages do not affect membership
	case change.Created, change.Joined:
		ev.Joined = e.Subjects
	case change.Left:
		ev.Left = e.Subjects
	case change.Deleted:
		ev.Left = []topology.UserID{change.MentionAll}
	}
	return ev
}

// handleCommitError returns the error to report for a failed commit. Unless the store definitely
// rejected the write, it closes the shard, and the next owner may still recover the changes.
func (sh *shard) handleCommitError(err error) error {
	switch problem.KindOf(err) {
	case problem.Invalid, problem.TooLarge, problem.Full, problem.Unsupported:
		return err
	case problem.NotOwner:
		sh.close("lost")
		return notOwner(sh.id)
	case problem.Fenced:
		sh.s.log.Info("commit was fenced by a new shard owner", "shard", sh.id, "token", sh.token)
	default:
		sh.s.log.Warn("commit outcome unknown; releasing shard", "shard", sh.id, "token", sh.token, "err", err)
	}
	sh.close("commit failed")
	return problem.Wrap(err, problem.Unknown, "the commit could not be confirmed and the message may have been posted; retry with the same key")
}
