// Package change defines the entries of a channel's log: one Change per rev, encoded as a single
// blob regardless of its kind. It also creates and parses message IDs.
package change

import "parley/internal/topology"

// Kind is the type of a change. The values are stored in logs and must never be renumbered.
type Kind uint8

// Change kinds. Message edits and deletions, reactions and pins will use the next values.
const (
	Message Kind = 1 // a top-level message; Seq is its number in the channel
	Reply   Kind = 2 // a message in a thread; Seq is its number in the thread
	Created Kind = 3 // the channel was created by Author; Subjects are the first members
	Joined  Kind = 4 // Author added Subjects to the channel
	Left    Kind = 5 // Author removed Subjects from the channel
	Deleted Kind = 6 // Author deleted the channel; always the last change
	// Forgotten is a placeholder for a non-message change that the source cell's log had already
	// dropped when the workspace moved. Only its rev is known.
	Forgotten Kind = 7
)

// Change is one row of a channel's log.
type Change struct {
	Rev         topology.Rev
	Kind        Kind
	Seq         topology.Seq       // Message, Reply
	TS          int64              // Unix µs; increases among messages, and separately among membership changes
	ID          topology.MessageID // Message, Reply
	Author      topology.UserID
	ClientMsgID string             // idempotency key; may be empty
	Root        topology.MessageID // Reply: the top-level message
	Text        string
	Mentions    []topology.UserID // mentioned users; MentionAll means everyone in the channel
	Subjects    []topology.UserID // Created, Joined, Left

	// Confirmed is the channel's confirmed head when this change was written. A reader that
	// bypasses the shard owner may expose changes up to the highest Confirmed it sees.
	Confirmed topology.Rev
	// HeadSeq is the number of top-level messages up to and including this change.
	HeadSeq topology.Seq
}

// MentionAll in Mentions stands for everyone in the channel (@channel, @here).
const MentionAll topology.UserID = "*"
