// Package channel implements the channel server, the single writer for the channels in its shards.
// The server assigns sequence numbers to incoming changes and commits them through msglog.Log. Only
// after the commit does it acknowledge them, publish them and apply them to the history store.
package channel

import (
	"context"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/server/tracing"
	"parley/internal/topology"
)

// Post is a request to post a message. The channel server, not the caller, checks that the author
// is a member. It uses the channel's cached member list, which is reloaded after ten minutes.
// Without a list it queries the directory and caches a positive result for one minute (KnownMax). A
// removal still takes effect immediately, because it passes through the same server, which
// invalidates the cached membership. Directory.PostsWithoutJoining has the exception for apps.
type Post struct {
	Channel topology.ChannelRef
	Author  topology.UserID
	Root    topology.MessageID // "" = top-level
	Text    string
	Key     string        // client_msg_id; empty only for requests from inside the cell
	Trace   *tracing.Span // nil if the request is not traced

	Broadcast bool          // also show the reply in the channel
	Files     []change.File // attachments that the caller has authorized; Text may then be empty
	Rich      string        // see change.Change.Rich; the caller has validated it
}

// Amendment is a request to edit, delete, react to or pin a message or reply, or to broadcast a reply.
type Amendment struct {
	Channel topology.ChannelRef
	Kind    change.Kind // a kind for which Amends is true, or Message to show a reply in the channel
	Message topology.MessageID
	User    topology.UserID // empty only for a deletion with a service token
	// Admin allows deleting any message without being a member. The caller must have checked that
	// the admin may read the channel.
	Admin   bool
	Text    string       // Edited; may be empty if the message has files
	Rich    string       // Edited: replaces the rich content; empty removes it
	Version topology.Rev // Edited: the expected version (Conflict on mismatch); 0 skips the check
	Emoji   string       // Reacted, Unreacted: a name or an alias
	Key     string       // idempotency key; may be empty
	// Remove lists the IDs of the files to remove for Edited, and of one link preview for PreviewRemoved.
	// It is a pointer so that an Amendment is comparable.
	Remove *[]string
	// Erasure marks an admin's deletion or edit that is part of erasing a user or of an import. It applies to any channel, also a
	// read-only one or a direct conversation, and waits for the history store instead of using a rate limit.
	// Such an edit keeps the message's mentions.
	Erasure bool
	// ImportedTS is set for an import's edit, which needs Erasure. It is the time of the edit in the source, or change.NotEdited.
	ImportedTS int64
	// Attach lists the files that an edit adds. The caller must have authorized them.
	Attach *[]change.File
}

// Attachments returns the files in Attach.
func (a *Amendment) Attachments() []change.File {
	if a.Attach == nil {
		return nil
	}
	return *a.Attach
}

// Removals returns the IDs in Remove.
func (a *Amendment) Removals() []string {
	if a.Remove == nil {
		return nil
	}
	return *a.Remove
}

// Amended is the result of an Amendment.
type Amended struct {
	Rev     topology.Rev // rev of the change, or a rev at which the message was already in that state
	Changed bool
}

// Member is a request to log a membership change, which the directory has already applied, or a
// channel deletion, which the directory applies afterwards.
type Member struct {
	Channel  topology.ChannelRef
	Kind     change.Kind // Created, Joined, Left, Updated or Deleted
	Author   topology.UserID
	Subjects []topology.UserID
	Key      string       // idempotency key: the ID of the outbox entry
	AtRev    topology.Rev // for a deletion, the expected head (Conflict on mismatch); 0 skips the check
	Text     string       // Updated: the settings as JSON
}

// Imported is one message of an import. Root is the seq of its thread root, or 0 for a top-level
// message.
type Imported struct {
	Author topology.UserID
	TS     int64 // µs
	Text   string
	Root   topology.Seq
	Files  []change.File // Text may be empty if there are any
	Rich   string        // see change.Change.Rich; the caller has validated it

	EditedTS  int64 // µs; 0 if the message was not edited
	PinnedBy  topology.UserID
	Broadcast bool
	Reactions []history.Reaction
}

// Import is a batch of messages to import into a channel. From is the number of messages imported
// so far. A mismatch fails with Conflict, so a batch that is sent twice is applied once. To resume
// an import into a channel that is already visible to users but has no posts, set AtRev, which
// replaces From as the precondition.
type Import struct {
	Channel  topology.ChannelRef
	From     uint64
	AtRev    topology.Rev // expected head of a visible channel; 0 while the channel is hidden
	Messages []Imported
}

// Head is the position of a channel's latest confirmed change.
type Head struct {
	Rev     topology.Rev
	Seq     topology.Seq
	TS      int64
	Deleted uint64       // number of deleted top-level messages; they still count in Seq
	Expired change.Bound // the retention bound; expired messages still count in Seq and Deleted
}

// Servers routes requests from the rest of the cell to the channel server that owns a channel. It
// finds the owner, waits until ctx is done if there is none, and retries idempotent requests.
// Errors have the kinds Invalid, Denied, NotFound, Conflict, Full, Unavailable (not applied) and
// Unknown.
type Servers interface { //nolint:interfacebloat // one method per request type
	// Post commits a message. A retry with the same key, author and channel returns the original
	// message, or Conflict if the body differs.
	Post(ctx context.Context, p Post) (change.Change, error)
	// CanBatch reports whether PostAll currently needs fewer commits than a call to Post for each.
	CanBatch(ch topology.ChannelRef) bool
	// PostAll is like calling Post for each of ps in turn, and returns a result for each. All must have a key and the
	// same channel. Once one has failed with Moved or ctx is done, it tries no other.
	PostAll(ctx context.Context, ps []Post) []PostResult
	// PostEach is like concurrent calls of Post, at a lower cost. All posts must have a key. It passes each result to
	// report once and as soon as it is known, on the caller's goroutine. report must not retain the slice.
	PostEach(ctx context.Context, ps []Post, report func([]IndexedResult))
	// Amend commits an amendment, unless the message is already in the requested state. A retry with
	// the same key, user and channel returns the original result.
	Amend(ctx context.Context, a Amendment) (Amended, error)
	// Member commits a membership change. It is idempotent for a given key.
	Member(ctx context.Context, m Member) (change.Change, error)
	// Import commits a batch and returns the number of changes in the channel, excluding its
	// creation. While the channel is hidden, that is the number of messages.
	Import(ctx context.Context, im Import) (uint64, error)
	// Heads returns the confirmed head of each channel, in the order of chs.
	Heads(ctx context.Context, chs []topology.ChannelRef) ([]Head, error)
	// Changes returns up to limit confirmed changes after the given rev, in ascending order, each
	// with its encoded client event. It returns fewer if the changes are large, so only an empty
	// result means that after is the head. If after is above the head, below the retention bound
	// or no longer in the log, Changes returns Conflict and the caller must reload the channel.
	Changes(ctx context.Context, ch topology.ChannelRef, after topology.Rev, limit int) ([]Event, error)
	// Page, Thread and Get read history up to the confirmed head. Get also finds replies. They
	// omit expired messages, except for the tombstone of a root that has unexpired replies.
	Page(ctx context.Context, ch topology.ChannelRef, q history.PageQuery) ([]history.Message, error)
	Thread(ctx context.Context, ch topology.ChannelRef, root topology.MessageID, after topology.Seq, limit int) ([]history.Message, error)
	Get(ctx context.Context, ch topology.ChannelRef, id topology.MessageID) (history.Message, error)
	// Pins returns the pinned messages and replies, most recently pinned first.
	Pins(ctx context.Context, ch topology.ChannelRef) ([]history.Message, error)
	// DeletedSeqs returns the seqs of the deleted top-level messages with seq > after, in ascending
	// order. It returns at most limit seqs, and at most 10,000.
	DeletedSeqs(ctx context.Context, ch topology.ChannelRef, after topology.Seq, limit int) ([]topology.Seq, error)
}

// Event is a confirmed change with its encoded client event.
type Event struct {
	change.Change
	Payload []byte
}
