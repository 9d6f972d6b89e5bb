package consistency

import (
	"context"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/topology"
)

type reaction struct {
	emoji string
	user  topology.UserID
}

// amendedMessage is the effect of the retained log's amendments on one message. It is computed
// independently of package history.
type amendedMessage struct {
	target      *change.Target
	edited      topology.Rev
	text        [16]byte
	editHasText bool // some edit has not been redacted
	deleted     bool
	pinChanged  bool
	pinnedBy    topology.UserID
	reactions   map[reaction]bool // false for a removed reaction

	addedFiles                    []change.File
	removedFiles, removedPreviews []string
}

// lateCopy is a late broadcast of a reply.
type lateCopy struct {
	reply *change.Target
	seq   topology.Seq
}

func (l *logSummary) amend(ch *change.Change) {
	if ch.Target == nil || ch.Target.Rev >= ch.Rev {
		l.report.add(InLog, l.ref.Channel, "rev %d does not refer to an earlier message", ch.Rev)
		return
	}
	a := l.amended[ch.Target.ID]
	if a == nil {
		a = &amendedMessage{target: ch.Target, reactions: map[reaction]bool{}}
		l.amended[ch.Target.ID] = a
	}
	if a.deleted || ch.Target.Rev <= l.expired.Rev {
		l.report.add(InLog, l.ref.Channel, "rev %d changes message %s after its deletion or expiry", ch.Rev, ch.Target.ID)
	}
	switch ch.Kind {
	case change.Edited:
		a.editHasText = a.editHasText || ch.Text != "" || ch.Rich != ""
		if ch.Flags&change.Superseded == 0 {
			a.edited, a.text, a.removedFiles, a.addedFiles = ch.Rev, hashContent(ch), ch.Removed, ch.Files
		}
	case change.PreviewRemoved:
		a.removedPreviews = append(a.removedPreviews, ch.Removed...)
	case change.MessageDeleted:
		if a.editHasText {
			l.report.add(InLog, l.ref.Channel, "an edit of the deleted message %s still has its text", ch.Target.ID)
		}
		*a = amendedMessage{target: a.target, deleted: true, pinChanged: true, text: history.HashBody("", ""), reactions: map[reaction]bool{}}
	case change.Pinned:
		a.pinChanged, a.pinnedBy = true, ch.Author
	case change.Unpinned:
		a.pinChanged, a.pinnedBy = true, ""
	case change.Reacted, change.Unreacted:
		a.reactions[reaction{ch.Emoji, ch.Author}] = ch.Kind == change.Reacted
	default:
		l.report.add(InLog, l.ref.Channel, "rev %d has kind %d, whose effect this check cannot verify", ch.Rev, ch.Kind)
	}
}

// expected returns the digest that history must have for a logged post. It also reports a post whose
// redaction in the log does not match its deletion or expiry.
func (l *logSummary) expected(d digest) digest {
	a := l.amended[d.id]
	deleted := a != nil && a.deleted || d.ts <= l.expired.TS && l.expired.Rev > 0
	if deleted != d.redacted {
		l.report.add(InLog, l.ref.Channel, "message %s is deleted or expired: %t, but its text is erased: %t", d.id, deleted, d.redacted)
		d.redacted = deleted
	}
	if d.amended = a != nil; d.amended && a.edited != 0 {
		d.text, d.files = a.text, hashFiles(change.WithoutFiles(change.WithFiles(l.files[d.id], a.addedFiles), a.removedFiles))
	}
	if deleted {
		d.text, d.files = history.HashBody("", ""), [16]byte{}
	}
	return d
}

// compareAmendments compares the amended messages, including those older than the retained log, and
// the channel's indexes.
func (c *checker) compareAmendments(ctx context.Context, l *logSummary, mark history.Checkpoint) error {
	pins, deleted := map[uint64]bool{}, map[uint64]bool{}
	for id, a := range l.amended {
		m, err := history.GetAt(ctx, c.History, l.ref, history.PositionOf(a.target.Root, a.target.Seq))
		if err != nil && !problem.Is(err, problem.NotFound) {
			return err
		}
		if m.ID != id || !l.matches(a, &m) {
			c.report.add(InHistory, l.ref.Channel, "the edits, deletion, reactions or pin of message %s differ from the log", id)
		}
		if a.pinChanged {
			pins[uint64(a.target.Rev)] = a.pinnedBy != ""
		}
		if a.deleted && a.target.Root == "" {
			deleted[uint64(a.target.Seq)] = true
		}
	}
	storedPins, err := c.readHistoryIndex(ctx, l.ref, history.PinIndex)
	if err != nil {
		return err
	}
	storedDeleted, err := c.readHistoryIndex(ctx, l.ref, history.DeletedIndex)
	if err != nil {
		return err
	}
	if !sameSet(storedPins, pins, l.first <= 1) {
		c.report.add(InHistory, l.ref.Channel, "the index of pinned messages differs from the log")
	}
	if !sameSet(storedDeleted, deleted, l.first <= 1) || mark.Applied == l.head && mark.Deleted != uint64(len(storedDeleted)) {
		c.report.add(InHistory, l.ref.Channel, "the index or count of deleted messages differs from the log")
	}
	return nil
}

// compareLateCopies checks that each reply with a late broadcast refers to it. Otherwise its deletion would miss the copy.
func (c *checker) compareLateCopies(ctx context.Context, l *logSummary) error {
	for _, want := range l.lateCopies {
		m, err := history.GetAt(ctx, c.History, l.ref, history.PositionOf(want.reply.Root, want.reply.Seq))
		if err != nil && !problem.Is(err, problem.NotFound) {
			return err
		}
		if m.LateCopySeq != want.seq {
			c.report.add(InHistory, l.ref.Channel, "reply %s does not refer to its copy with seq %d", want.reply.ID, want.seq)
		}
	}
	return nil
}

// matches reports whether m has the state that results from a and from the channel's expiries.
func (l *logSummary) matches(a *amendedMessage, m *history.Message) bool {
	if a.target.Rev <= l.expired.Rev {
		return m.IsDeleted() && !a.editHasText
	}
	return a.matches(m, a.target.Rev >= l.first)
}

// matches reports whether m has the expected state. Unless the log is complete for the message, m
// may also have older amendments.
func (a *amendedMessage) matches(m *history.Message, complete bool) bool {
	reactions := map[reaction]bool{}
	for _, r := range m.Reactions {
		for _, u := range r.Users {
			reactions[reaction{r.Emoji, u}] = true
		}
	}
	return m.IsDeleted() == a.deleted && sameSet(reactions, a.reactions, complete) &&
		sameSet(collect.Set(m.RemovedPreviews), collect.Set(a.removedPreviews), complete) &&
		(a.edited == 0 || m.EditedRev == a.edited && hashContent(&m.Change) == a.text) &&
		(m.PinnedBy == a.pinnedBy || !a.pinChanged && !complete)
}

// sameSet reports whether the set got has the keys that are true in want and none that are false. If
// complete is true, it must have no others.
func sameSet[K comparable](got, want map[K]bool, complete bool) bool {
	n := 0
	for k, in := range want {
		if got[k] != in {
			return false
		}
		if in {
			n++
		}
	}
	return !complete || n == len(got)
}

func (c *checker) readHistoryIndex(ctx context.Context, ref topology.ChannelRef, index history.Index) (map[uint64]bool, error) {
	set := map[uint64]bool{}
	for after := uint64(0); ; {
		es, err := c.History.Index(ctx, ref, index, after, pageSize)
		for _, e := range es {
			set[e.Number], after = true, e.Number
		}
		if err != nil || len(es) < pageSize {
			return set, err
		}
	}
}
