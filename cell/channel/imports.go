package channel

import (
	"context"
	"fmt"
	"maps"
	"time"

	"parley/cell/change"
	"parley/cell/pace"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// maxImportSkew is how far an imported timestamp may be ahead of the server's clock. A larger skew
// would give the channel's next posts visibly wrong timestamps.
const maxImportSkew = 5 * time.Minute

// ImportedAt returns the number of messages in a channel that is being imported and whose head is
// rev. The first rev is the channel's creation; every other rev is a message.
func ImportedAt(rev topology.Rev) uint64 {
	if rev == 0 {
		return 0
	}
	return uint64(rev) - 1
}

// Import commits a batch of imported messages if this server owns the shard, and returns the number
// of messages imported so far. Imports are not latency-sensitive, so it waits instead of failing
// while the history store lags.
func (s *Server) Import(ctx context.Context, im Import) (uint64, error) {
	n, err := withReadmission(func() (uint64, error) { return s.importBatch(ctx, im) })
	s.countError(err)
	return n, err
}

func (s *Server) importBatch(ctx context.Context, im Import) (uint64, error) {
	if err := s.checkImport(im); err != nil {
		return 0, err
	}
	sh, err := s.ownedShard(im.Channel)
	if err != nil {
		return 0, err
	}
	shutCount := s.admission.shutCount.Load()
	if err := s.admission.checkOpen(ctx, im.Channel.Place); err != nil {
		return 0, err
	}
	info, err := s.admission.writableInfo(ctx, im.Channel)
	if err != nil {
		return 0, err
	}
	switch {
	case info.Importing && im.AtRev != 0:
		return 0, problem.Field("at_rev", "applies only to a channel that is visible to users; this channel is still being imported, so use from instead")
	case !info.Importing && im.AtRev == 0:
		return 0, problem.New(problem.Conflict, "the channel is not being imported; set at_rev to resume an import into a channel that is visible to users")
	}
	if err := s.waitForHistory(ctx); err != nil {
		return 0, err
	}
	done, err := s.deps.Pacer.Acquire(ctx, pace.Import)
	if err != nil {
		return 0, problem.Wrap(err, problem.Unavailable, "the import timed out while throttled; try again")
	}
	defer done()
	c, err := sh.acquire(ctx, im.Channel)
	if err != nil {
		return 0, err
	}
	defer sh.release(c)
	op := &importOp{Import: im, info: info}
	if err := op.checkResumable(ctx, c); err != nil {
		return 0, err
	}
	if err := op.findRoots(ctx, c); err != nil {
		return 0, err
	}
	bytes := 0
	for i := range im.Messages {
		bytes += len(im.Messages[i].Text)
	}
	res, err := sh.submit(ctx, newRequest(c, shutCount, len(im.Messages), bytes, op.stage))
	return res.count, err
}

// checkImport runs the validations that do not depend on the channel's state.
func (s *Server) checkImport(im Import) error {
	if n := len(im.Messages); n < 1 || n > chat.ImportBatchMax {
		return problem.Field("messages", "must contain 1 to %d messages", chat.ImportBatchMax)
	}
	latest := s.now().Add(maxImportSkew).UnixMicro()
	for i := range im.Messages {
		m := &im.Messages[i]
		field := func(name string) string { return fmt.Sprintf("messages[%d].%s", i, name) }
		if m.Author == "" || len(m.Author) > 64 {
			return problem.Field(field("user_id"), "must be a user ID")
		}
		if m.TS <= 0 || (i > 0 && m.TS <= im.Messages[i-1].TS) {
			return problem.Field(field("ts"), "must be later than the timestamp of the previous message")
		}
		if m.TS > latest {
			return problem.Field(field("ts"), "is more than 5 minutes in the future")
		}
		if err := checkText(field("text"), m.Text); err != nil {
			return err
		}
	}
	return nil
}

// waitForHistory blocks while the history store's lag is over the limit.
func (s *Server) waitForHistory(ctx context.Context) error {
	for {
		lagReduced := s.lagReduced.next()
		err := s.checkLag()
		if err == nil {
			return nil
		}
		select {
		case <-lagReduced:
		case <-ctx.Done():
			return err
		}
	}
}

// importOp holds the state of an in-flight Import request.
type importOp struct {
	Import
	info  Info
	after int64                       // timestamp of the newest message; set only for a visible channel
	roots map[topology.Seq]threadRoot // existing thread roots that the batch replies to
}

// checkResumable checks that an import into a visible channel can resume, which requires that no
// user has posted there. The result is valid as long as the channel's head is AtRev.
func (op *importOp) checkResumable(ctx context.Context, c *openChannel) error {
	if op.AtRev == 0 {
		return nil
	}
	c.mu.Lock()
	head := c.tail.head
	c.mu.Unlock()
	if head.Rev != op.AtRev {
		return errRevMismatch(head.Rev, op.AtRev)
	}
	last, err := Newest(ctx, c.sh.s, c.ref, head.Rev)
	if err != nil {
		return err
	}
	if Posted(&last) {
		return problem.New(problem.Conflict, "cannot resume the import: a user has posted in the channel, and imported messages would appear after that post")
	}
	op.after = last.TS
	return nil
}

func errRevMismatch(got, want topology.Rev) error {
	return &problem.Error{
		Kind: problem.Conflict, Field: "at_rev", Msg: fmt.Sprintf("at_rev: the channel is at rev %d, not %d; fetch the channel again and retry", got, want),
	}
}

// findRoots looks up the thread roots that are already in the channel. Any other root must be in
// the batch.
func (op *importOp) findRoots(ctx context.Context, c *openChannel) error {
	c.mu.Lock()
	v, applied := c.tail.view(), c.tail.applied
	c.mu.Unlock()
	op.roots = map[topology.Seq]threadRoot{}
	for i := range op.Messages {
		seq := op.Messages[i].Root
		if _, ok := op.roots[seq]; ok || seq == 0 || seq > v.head.Seq {
			continue
		}
		asOf := applied
		m, ok := v.message(seq)
		if ok {
			asOf = m.Rev - 1
		} else {
			var err error
			if m, err = c.sh.s.deps.History.Get(ctx, c.ref, seq); err != nil {
				return err
			}
		}
		op.roots[seq] = threadRoot{asOf: asOf, id: m.ID, seq: seq, count: topology.Seq(m.ReplyCount)}
	}
	return nil
}

// stage adds all of the batch's changes to the draft, or none on error.
func (op *importOp) stage(ctx context.Context, d *draft) (result, bool, error) {
	if d.head.Rev == 0 {
		return result{}, false, problem.New(problem.Conflict, "the channel's creation is not in its log yet; try again")
	}
	if op.AtRev != 0 && op.AtRev != d.head.Rev {
		return result{}, false, errRevMismatch(d.head.Rev, op.AtRev)
	}
	if in := ImportedAt(d.head.Rev); op.AtRev == 0 && op.From != in {
		return result{}, false, &problem.Error{
			Kind: problem.Conflict, Field: "from", Msg: fmt.Sprintf("from: %d messages have been imported, not %d; resume from that count", in, op.From),
		}
	}
	// Only messages are ordered by timestamp. The creation and membership changes carry the
	// server's time, whereas the first imported message keeps its original time.
	after := op.after
	if op.AtRev == 0 && d.head.Rev > 1 {
		after = d.head.TS
	}
	if op.Messages[0].TS <= after {
		return result{}, false, problem.Field("messages[0].ts", "must be later than the timestamp of the newest message in the channel")
	}
	trial := *d
	trial.threads, trial.entries = maps.Clone(d.threads), nil
	ids := map[topology.Seq]topology.MessageID{}
	for i := range d.entries {
		if e := &d.entries[i]; e.Kind == change.Message {
			ids[e.Seq] = e.ID
		}
	}
	for i := range op.Messages {
		if err := op.stageMessage(ctx, &trial, ids, i); err != nil {
			return result{}, false, err
		}
	}
	d.head, d.threads, d.publishAfter = trial.head, trial.threads, trial.head.Rev
	d.entries = append(d.entries, trial.entries...)
	return result{count: ImportedAt(d.head.Rev)}, true, nil
}

// stageMessage adds message i of the batch to d.
func (op *importOp) stageMessage(ctx context.Context, d *draft, ids map[topology.Seq]topology.MessageID, i int) error {
	m := &op.Messages[i]
	c := change.Change{Kind: change.Message, Author: m.Author, Text: m.Text}
	var n topology.Seq
	if m.Root != 0 {
		c.Kind = change.Reply
		t, ok := op.roots[m.Root]
		if id, here := ids[m.Root]; here {
			t, ok = threadRoot{asOf: d.baseRev, id: id, seq: m.Root}, true
		}
		if !ok {
			return problem.Field(fmt.Sprintf("messages[%d].root_seq", i), "must refer to an earlier message")
		}
		var err error
		if n, err = d.replyCount(ctx, t, op.info.Number); err != nil {
			return err
		}
		c.Root = t.id
		n++
	}
	done := d.add(c, m.TS, op.info.Number, m.Root, n)
	if done.Kind == change.Message {
		ids[done.Seq] = done.ID
	}
	return nil
}
