// Package history defines the read-optimized data derived from the channel logs: messages by seq,
// threads, reply counts and the client_msg_id index used for deduplication. All of it can be
// rebuilt from the log, and it is written only from confirmed changes.
package history

import (
	"context"
	"time"

	"parley/cell/change"
	"parley/internal/topology"
)

// Checkpoint is a channel's checkpoint: how much of its log has reached the history store and the event
// log.
type Checkpoint struct {
	Applied topology.Rev // the history store has all changes up to this rev
	Emitted topology.Rev // the event log has all changes up to this rev
	Seq     topology.Seq // number of top-level messages up to Applied
	TS      int64        // timestamp of the change at Applied, in µs
	Deleted uint64       // number of top-level messages deleted up to Applied
	Expired change.Bound // the retention bound as of Applied
}

// Message is the current state of a message. Change is the Message or Reply that created it, with
// the Text, Rich, Mentions and Files as of the latest edit. They are empty if the message was deleted.
type Message struct {
	change.Change
	ReplyCount  uint64 // top-level only
	LastReplyTS int64  // µs; 0 = no reply

	EditedRev  topology.Rev // rev of the latest edit; 0 if there is none
	EditedTS   int64
	DeletedRev topology.Rev    // rev of the deletion; 0 if the message is not deleted
	AmendedRev topology.Rev    // rev of the latest edit, deletion, reaction, pin change or reply deletion; 0 if there is none
	PinnedBy   topology.UserID // empty if the message is not pinned
	PinnedTS   int64
	Reactions  []Reaction // oldest first

	RemovedFiles    []string // IDs of the files that edits removed from Files
	RemovedPreviews []string // IDs of the link previews that the author removed, oldest first

	LateCopySeq topology.Seq // for a reply, the seq of its late broadcast; 0 if there is none

	DeletedReplies uint64 // included in ReplyCount
	ExpiredReplies uint64 // included in DeletedReplies; set by the channel server, not by a Store
	// Amendments holds the stored parts from which the fields above were computed, in rev order.
	Amendments []Amendment
}

// IsDeleted reports whether the message was deleted.
func (m *Message) IsDeleted() bool { return m.DeletedRev != 0 || m.Flags&change.Redacted != 0 }

// CopySeq returns the seq of the top-level message that shows the reply m in the channel, or 0 if m is not a
// broadcast reply. A crash can leave a reply without its copy, so the caller must check that message's Target.
func (m *Message) CopySeq() topology.Seq {
	if m.LateCopySeq == 0 && m.Root != "" && m.Flags&change.Broadcast != 0 {
		return m.HeadSeq + 1
	}
	return m.LateCopySeq
}

// Reaction lists the users who reacted to a message with one emoji, oldest first.
type Reaction struct {
	Emoji string
	Users []topology.UserID
}

// Batch holds consecutive confirmed changes of one channel. It must start at or below Checkpoint.Applied
// + 1; changes up to Applied are skipped.
type Batch struct {
	Channel topology.ChannelRef
	Changes []change.Change
	// Tombstones replace the text of the messages that Changes deletes, expires or edits. See PlanErasure.
	Tombstones []Part
	// PlannedAt is, in a batch that has only tombstones, Checkpoint.Applied from before their messages were read.
	PlannedAt topology.Rev
}

// Store is a history store. Package historytest tests each clause of the contract:
//
//  1. Apply is idempotent: changes that were already applied have no effect. A batch that would
//     leave a gap fails with Conflict. The other batches in that call may or may not be applied;
//     call Mark to find out. A batch's rows and checkpoint are updated atomically.
//  2. Apply need not be durable when it returns. After a crash, or in another process, Mark may
//     return an earlier rev. All rows up to that rev exist, and possibly some later ones. Applying
//     from that rev restores the rest.
//  3. SetEmitted advances Checkpoint.Emitted and never lowers it. Once it returns, Mark in every process
//     reflects the earlier Apply calls of this process.
//  4. Page returns top-level messages. With Before > 0, it returns seq < Before, newest first. With
//     Forward, it returns seq > After, oldest first. With neither, it starts at the newest message.
//     It returns at most Limit messages, and none if Limit is not positive. Reply counts are as of
//     Checkpoint.Applied.
//  5. Thread returns up to limit replies with seq > after, oldest first.
//  6. Get returns the top-level message with the given seq, or NotFound.
//  7. Deduped finds the author's idempotency key in the channel if its change is less than Window
//     old at now. Older keys are not found and may be deleted. Any kind of change may have a key; a
//     change without one is not indexed.
//  8. A store keeps parts of any name, and reads assemble each message from all of its parts.
//  9. Index returns up to limit entries of a channel's index with Number > after, in ascending order.
//  10. A batch's tombstones overwrite the stored parts before the checkpoint passes the batch.
//  11. The checkpoint keeps the retention bound. Expired messages stay readable, as tombstones.
//  12. A batch may have only tombstones. Apply writes them durably, and they never overwrite a part of a later change. To
//     ensure that, it may fail with Conflict if the checkpoint has passed PlannedAt.
type Store interface {
	Apply(ctx context.Context, batches []Batch) error
	Mark(ctx context.Context, ch topology.ChannelRef) (Checkpoint, error)
	SetEmitted(ctx context.Context, ch topology.ChannelRef, rev topology.Rev) error
	Page(ctx context.Context, ch topology.ChannelRef, q PageQuery) ([]Message, error)
	Thread(ctx context.Context, ch topology.ChannelRef, root topology.Seq, after topology.Seq, limit int) ([]Message, error)
	Get(ctx context.Context, ch topology.ChannelRef, seq topology.Seq) (Message, error)
	Deduped(ctx context.Context, ch topology.ChannelRef, author topology.UserID, key string, now time.Time) (Deduped, bool, error)
	Index(ctx context.Context, ch topology.ChannelRef, index Index, after uint64, limit int) ([]IndexEntry, error)
}

// PageQuery selects a page of top-level messages. At most one of Before and
// Forward is used.
type PageQuery struct {
	Before  topology.Seq // exclusive; 0 = from the newest
	Forward bool         // oldest first, starting after After
	After   topology.Seq
	Limit   int
	// WithExpired makes a channel server return a tombstone for every expired message, so that the
	// seqs have no gaps. A Store always does.
	WithExpired bool
	// At makes a channel server return only the message or reply with this timestamp (Unix µs), or
	// NotFound, and ignore the other fields. A Store does not support it.
	At int64
}
