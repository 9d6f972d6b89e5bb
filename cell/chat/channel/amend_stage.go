package channel

import (
	"context"
	"fmt"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// stage adds the amendment to the draft, unless it is a duplicate or would change nothing.
func (op *amendOp) stage(ctx context.Context, d *draft) (result, bool, error) {
	if op.Key != "" {
		c, pending, err := d.findByKey(ctx, op.key, op.lookup.asOf)
		if err != nil {
			return result{}, false, err
		}
		if c != nil {
			res, err := op.checkDuplicate(c)
			return res, pending, err
		}
	}
	if op.copyDue && d.head.Rev != op.message.target.Rev {
		return result{}, false, errReadmit
	}
	member := op.User
	if op.Admin {
		member = ""
	}
	if err := d.channel.sh.checkStillMember(op.Channel, op.info, member, op.removals); err != nil {
		return result{}, false, err
	}
	res := op.stageChanges(ctx, d)
	// A refusal or an unchanged result may rest on earlier changes in the draft, so it waits too.
	return res, len(d.entries) > 0, nil
}

func (op *amendOp) stageChanges(ctx context.Context, d *draft) result {
	if op.message.target.Rev <= d.head.Expired.Rev {
		return result{err: problem.New(problem.NotFound, "the message has expired")}
	}
	m := d.state(op.message)
	if m.deleted && op.Kind != change.MessageDeleted {
		return result{err: problem.New(problem.NotFound, "the message was deleted")}
	}
	if op.concernsContent() && m.copySeq != op.copySeq { // the reply was broadcast after the request looked for its copy
		return result{err: errReadmit}
	}
	if op.Kind == change.Message {
		return op.stageBroadcast(d, m)
	}
	if err := op.checkEdit(m); err != nil {
		return result{err: err}
	}
	needed := op.changes(m)
	if needed {
		if err := op.checkPermissions(d, m); err != nil {
			return result{err: err}
		}
		if err := op.checkConflicts(ctx, d, m); err != nil {
			return result{err: d.channel.sh.notOwnerIfClosed(err)}
		}
	}
	// The change with the key comes last. If a crash cuts the commit short, a retry completes it.
	if op.twin != nil && op.twin.target.Rev > d.head.Expired.Rev {
		if twin := d.state(op.twin); op.changes(twin) {
			op.add(d, twin, "")
		}
	}
	switch {
	case needed:
		return result{change: op.add(d, m, op.key.key)}
	case op.Kind == change.Edited:
		return result{change: change.Change{Rev: m.version}}
	default:
		return result{change: change.Change{Rev: d.head.Rev}}
	}
}

// stageBroadcast adds the top-level copy of the reply m, unless it has one or is itself such a copy.
func (op *amendOp) stageBroadcast(d *draft, m *messageState) result {
	switch {
	case op.twin != nil || m.copyOf != nil:
		return result{change: change.Change{Rev: d.head.Rev}}
	case m.target.Root == "":
		return result{err: problem.Field("message_id", "must be the ID of a reply; a top-level message is already in the channel")}
	}
	c := broadcastCopy(m.target, m.text, m.rich, m.currentFiles())
	c.CopiedVersion = m.version
	c = d.add(c, 0, op.info.Number, 0, 0)
	m.apply(&c)
	for _, id := range m.removedPreviews {
		removal := change.Change{Kind: change.PreviewRemoved, Author: op.User, Target: c.AsTarget(), Removed: []string{id}}
		d.add(removal, 0, op.info.Number, 0, 0)
	}
	return result{change: c}
}

// changes reports whether the request would change m.
func (op *amendOp) changes(m *messageState) bool {
	switch op.Kind {
	case change.Edited:
		return !m.deleted && (op.ImportedTS != 0 || m.text != op.Text || m.rich != op.Rich ||
			!containsAll(m.removedFiles, op.Removals()) || op.attachesNew(m.files))
	case change.PreviewRemoved:
		return !m.deleted && !containsAll(m.removedPreviews, op.Removals())
	case change.Reacted, change.Unreacted:
		set, _ := m.reaction(reactionKey{op.Emoji, op.User})
		return set != (op.Kind == change.Reacted)
	case change.Pinned, change.Unpinned:
		return m.pinned != (op.Kind == change.Pinned)
	default:
		return !m.deleted
	}
}

// checkConflicts returns Conflict for a stale version or an exceeded limit.
func (op *amendOp) checkConflicts(ctx context.Context, d *draft, m *messageState) error {
	_, known := m.reaction(reactionKey{op.Emoji, op.User})
	switch {
	case op.Kind == change.Edited && op.Version != 0 && op.Version != m.version:
		return &problem.Error{
			Kind: problem.Conflict, Field: "version",
			Msg: fmt.Sprintf("version: the message is at version %d, not %d; fetch it again and retry", m.version, op.Version),
		}
	case op.Kind == change.Edited && m.edits >= chat.EditsMax && !op.Erasure:
		return problem.New(problem.Conflict, "the message has reached the limit of %d edits; post a new message", chat.EditsMax)
	case op.attachesNew(m.files) && m.totalFiles()+len(op.Attachments()) > change.RemovedMax:
		return problem.New(problem.Conflict, "the message has reached the limit of %d files, including removed ones; post a new message",
			change.RemovedMax)
	case op.ImportedTS != 0 && len(op.Attachments()) > 0 && len(m.removedFiles) > 0:
		return problem.New(problem.Conflict, "cannot attach a file to a message from which one was removed, because it may be the same")
	case op.Kind == change.Reacted && m.counts[op.Emoji] == 0 && len(m.counts) >= chat.ReactionNamesMax:
		return problem.New(problem.Conflict, "the message has reached the limit of %d different emoji; use one of them", chat.ReactionNamesMax)
	case op.Kind == change.Reacted && !known && m.pairs >= chat.ReactionsMax:
		return problem.New(problem.Conflict, "the message has reached the limit of %d reactions", chat.ReactionsMax)
	case op.Kind == change.PreviewRemoved && len(m.removedPreviews) >= chat.RemovedPreviewsMax:
		return problem.New(problem.Conflict, "the message has reached the limit of %d removed previews", chat.RemovedPreviewsMax)
	case op.Kind == change.Pinned:
		return op.checkPinLimit(ctx, d)
	}
	return nil
}

// checkPinLimit queries the store only if changes after pinsAsOf have been evicted from the tail.
func (op *amendOp) checkPinLimit(ctx context.Context, d *draft) error {
	if v := d.channel.snapshot(); v.from <= op.pinsAsOf+1 {
		op.pins.update(history.PinIndex, v.entries[op.pinsAsOf+1-v.from:])
	} else if err := op.loadPins(ctx); err != nil {
		return err
	}
	op.pins.update(history.PinIndex, d.entries)
	if op.pins.dropUpTo(d.head.Expired.Rev); len(op.pins) >= chat.PinsMax {
		return problem.New(problem.Conflict, "the channel has reached the limit of %d pinned messages; unpin one first", chat.PinsMax)
	}
	return nil
}

// add appends the request's change of m to the draft.
func (op *amendOp) add(d *draft, m *messageState, key string) change.Change {
	c := change.Change{Kind: op.Kind, Author: op.User, ClientMsgID: key, Target: m.target, Text: op.Text, Rich: op.Rich, Emoji: op.Emoji}
	switch op.Kind {
	case change.PreviewRemoved:
		c.Removed = op.Removals()
	case change.Edited:
		c.Removed = union(m.removedFiles, op.Removals()) // history keeps only the latest edit
		if m.copyOf == nil {                             // the reply carries the mentions of a broadcast
			c.Mentions, c.Subjects = op.mentions, m.mentions
		}
		if op.Erasure {
			c.Mentions = c.Subjects
		}
		c.Files = change.WithoutFiles(change.WithFiles(m.addedFiles, op.Attachments()), c.Removed)
		c.Count = uint64(max(op.ImportedTS, 0))
	case change.MessageDeleted:
		c.Subjects, c.Files = m.mentions, change.OnlyIDs(m.currentFiles())
		if m.pinned {
			c.Flags = change.WasPinned
		}
		if m.target.Root != "" {
			root := d.state(op.root)
			root.deletedReplies++
			c.Count = root.deletedReplies
		}
	case change.Reacted:
		c.Count = m.counts[op.Emoji] + 1
	case change.Unreacted:
		c.Count = m.counts[op.Emoji] - 1
	default:
	}
	c = d.add(c, 0, op.info.Number, 0, 0)
	m.apply(&c)
	return c
}
