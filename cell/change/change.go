// Package change defines the entries of a channel's log: one Change per rev, encoded as a single
// blob regardless of its kind. It also creates and parses message IDs.
package change

import (
	"slices"

	"parley/internal/topology"
)

// Flags holds the boolean properties of a change. The values are stored in logs.
type Flags uint8

// Change flags.
const (
	// Redacted marks a Message, Reply or Edited change whose Text, Rich, Mentions and Files were
	// erased because the message was deleted or has expired.
	Redacted Flags = 1 << iota
	// Broadcast marks a Reply that was also sent to the channel, and the top-level Message at the
	// next rev that shows it there. That message's Target is the reply. See also IsLateBroadcast.
	Broadcast
	// WasPinned marks a MessageDeleted change that also removes the message's pin.
	WasPinned
	// Superseded marks an Edited change whose Text and Rich were erased because a later edit replaced
	// them. It does not change the message.
	Superseded
	// ErasedEarlier marks the history store's record of an edit that erased all earlier versions of its
	// message. Edits that release 0.3.0 applied lack it. It never appears in a log.
	ErasedEarlier
)

// Target identifies the message that a change refers to. It repeats the message's immutable fields,
// so that consumers of the log do not have to read the message.
type Target struct {
	ID      topology.MessageID
	Root    topology.MessageID // empty for a top-level message
	Seq     topology.Seq       // number in the channel, or in the thread
	Rev     topology.Rev       // rev of the change that created the message
	HeadSeq topology.Seq       // HeadSeq of that change
	TS      int64
	Author  topology.UserID
	Flags   Flags // Broadcast, if the message has it
}

// AsTarget returns a reference to the message or reply that c created.
func (c Change) AsTarget() *Target {
	return &Target{ID: c.ID, Root: c.Root, Seq: c.Seq, Rev: c.Rev, HeadSeq: c.HeadSeq, TS: c.TS, Author: c.Author, Flags: c.Flags & Broadcast}
}

// Change is one row of a channel's log.
type Change struct {
	Rev         topology.Rev
	Kind        Kind
	Flags       Flags
	Seq         topology.Seq       // Message, Reply
	TS          int64              // Unix µs; increases among messages, and separately among membership changes
	ID          topology.MessageID // Message, Reply
	Author      topology.UserID
	ClientMsgID string             // idempotency key; may be empty
	Root        topology.MessageID // Reply: the top-level message
	Text        string
	Mentions    []topology.UserID // mentioned users; MentionAll means everyone in the channel
	// Subjects lists the members for Created, Joined and Left. For Edited and MessageDeleted, it
	// lists the users that the previous text mentioned. For a posted Reply, it holds the author of the
	// thread root.
	Subjects []topology.UserID
	Target   *Target // see Kind.Amends and Broadcast; shared between copies, so never modified
	Emoji    string  // Reacted, Unreacted: the canonical name, without colons
	// Count is a total that includes this change. For Reacted and Unreacted, it counts the users with
	// this reaction. For the deletion of a reply, it counts the thread's deleted replies. For an
	// imported post, it records the import's progress; see followUpBits in package channel. For a later
	// import's edit, it is the time of the edit in the source, or NotEdited.
	Count uint64
	// Files lists the attachments of a Message or Reply. For Edited, it lists only those that this
	// edit or an earlier one attached.
	// For MessageDeleted, it lists the removed files, with only their IDs set.
	Files []File
	// Removed lists the IDs of what the author took out of a message. For Edited, they are the files
	// that this edit or an earlier one removed. For PreviewRemoved, it is one link preview.
	Removed []string
	// Rich holds the Slack content of a Message, Reply or Edited change as the JSON of a chat.Rich, and
	// Text then holds its plain form. It is empty for a plain message.
	Rich string
	// Expiry is set for Expired, and for an imported Reply to an expired root, where Threads holds
	// the reply itself. It is shared between copies, so never modified.
	Expiry *Expiry
	// CopiedVersion is set for a late broadcast. It is the rev at which the reply's text was posted or last edited.
	CopiedVersion topology.Rev

	// Confirmed is the channel's confirmed head when this change was written. A reader that
	// bypasses the shard owner may expose changes up to the highest Confirmed it sees.
	Confirmed topology.Rev
	// HeadSeq is the number of top-level messages up to and including this change.
	HeadSeq topology.Seq
}

// IsLateBroadcast reports whether c is a Message that shows an existing reply in the channel. Only the Message
// then has the Broadcast flag, and it can have any later rev.
func (c Change) IsLateBroadcast() bool {
	return c.Kind == Message && c.CopiedVersion != 0 && c.Target != nil
}

// TextOf returns the rev of the message whose text c carries, or 0 if c carries no message text.
func (c Change) TextOf() topology.Rev {
	switch {
	case c.Kind.IsPost():
		return c.Rev
	case c.Kind.has(carriesText) && c.Target != nil:
		return c.Target.Rev
	default:
		return 0
	}
}

// ContentBytes returns the approximate size of c's text, rich content and file descriptions.
func (c Change) ContentBytes() int { return len(c.Text) + len(c.Rich) + FilesBytes(c.Files) }

// WithoutText returns the form that a post or an edit has after its message was deleted or expired.
func (c Change) WithoutText() Change {
	c.Text, c.Rich, c.Mentions, c.Files = "", "", nil, nil
	c.Flags |= Redacted
	return c
}

// IsCurrentEdit reports whether c is an edit that still has its text.
func (c Change) IsCurrentEdit() bool {
	return c.Kind == Edited && c.Target != nil && c.Flags&(Redacted|Superseded) == 0
}

// supersededText is the Text of a Superseded edit. Release 0.3.0 ignores the flag, and its web client would take an
// edit without text for a deletion.
const supersededText = "…"

// SupersededBy returns the form that a post or an edit has after a later edit of its message, and whether that differs
// from c. A post gets the edit's content, so that a copy of the log that ends before the edit still has a readable
// message. Mentions stay, because mention counts are derived from the differences between versions.
func (c Change) SupersededBy(edit *Change) (_ Change, changed bool) {
	switch {
	case c.Flags&(Redacted|Superseded) != 0:
	case c.Kind.IsPost():
		files := edit.FilesAfter(c.Files)
		changed = c.Text != edit.Text || c.Rich != edit.Rich || !slices.Equal(files, c.Files)
		c.Text, c.Rich, c.Files = edit.Text, edit.Rich, files
	case c.Kind == Edited:
		c.Text, c.Rich, c.Files, c.Flags, changed = supersededText, "", nil, c.Flags|Superseded, true
	}
	return c, changed
}

// Revision is an edit, together with the earlier edits of its message that may still have their text in the log.
type Revision struct {
	Edit    Change
	Earlier []topology.Rev
}

// MentionAll in Mentions stands for everyone in the channel (@channel, @here).
const MentionAll topology.UserID = "*"
