package history

import (
	"encoding/binary"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Part is one component of a stored message, such as its body or thread summary. Stores treat Value
// as opaque. If two parts have the same Root, Seq and Name, the higher Rev wins, so writes are
// idempotent and may arrive in any order. Only Reader.Read and Draft interpret changes, so a new
// kind of change is added there as a new part name.
type Part struct {
	Root  topology.Seq // seq of a reply's thread root; 0 for a top-level message
	Seq   topology.Seq // the message's number in the channel, or in the thread
	Name  string       // identifies the component, such as Body or Thread
	Rev   topology.Rev // rev of the change that produced the part
	Value []byte       // decoded by Draft.Add
}

// Part names. They are persisted in every store and must never change. If a message can have many
// parts of one type, such as reactions, the name gets a distinguishing suffix.
const (
	Body   = ""  // the change that created the message
	Thread = "t" // reply count and last reply time of a top-level message

	partText         = "e" // the latest edit or the deletion, which thereby overwrites the edited text
	partVersion      = "v" // plus a rev: an edit without its text, so that an erasure can find it in the log
	partPin          = "p" // the latest pin change
	partPreview      = "l" // plus a preview ID: the removal of that link preview
	partReaction     = "r" // plus emoji and user: the user's latest change to that reaction
	partDeletedReply = "x" // plus the seq of a deleted reply; belongs to the thread root
	partCopy         = "b" // the seq of a reply's late broadcast
	partExpiry       = "z" // the Expired change whose bound is this message, for a move from a trimmed log
)

// Reading holds the data that a store must write for one change.
type Reading struct {
	Parts []Part
	Index []IndexUpdate
	Key   []byte // deduplication record (see DecodeKey); nil without a client_msg_id
}

// Reader converts changes to parts. The zero value is ready to use. The result of Read is valid
// until the next call.
type Reader struct {
	parts []Part
	buf   []byte
}

// Read returns the parts and the deduplication record for c.
func (r *Reader) Read(c *change.Change) (Reading, error) {
	r.parts, r.buf = r.parts[:0], r.buf[:0]
	switch {
	case c.Kind.Event() == "":
		return Reading{}, problem.New(problem.Unsupported, "rev %d has unknown kind %d; upgrade this process", c.Rev, c.Kind)
	case c.Kind.Amends(), c.Kind == change.Expired:
		if c.Target == nil {
			return Reading{}, problem.New(problem.Internal, "rev %d amends a message but has no target", c.Rev)
		}
		r.addAmendments(c)
	case c.Kind == change.Message:
		r.buf = c.Append(r.buf)
		r.addPart(0, Part{Seq: c.Seq, Name: Body, Rev: c.Rev})
		if c.IsLateBroadcast() {
			r.addAmendments(c)
		}
	case c.Kind == change.Reply:
		root, err := change.ParseID(c.Root)
		if err != nil || root.Seq == 0 {
			return Reading{}, problem.New(problem.Internal, "rev %d replies to %q, which is not a top-level message", c.Rev, c.Root)
		}
		r.buf = c.Append(r.buf)
		r.addPart(0, Part{Root: root.Seq, Seq: c.Seq, Name: Body, Rev: c.Rev})
		from := len(r.buf) // reply seqs have no gaps, so c.Seq is the reply count
		r.buf = binary.AppendVarint(binary.AppendUvarint(r.buf, uint64(c.Seq)), c.TS)
		r.addPart(from, Part{Seq: root.Seq, Name: Thread, Rev: c.Rev})
	}
	index := IndexUpdates(c)
	if c.ClientMsgID == "" {
		return Reading{Parts: r.parts, Index: index}, nil
	}
	from := len(r.buf)
	r.buf = appendKey(r.buf, c)
	return Reading{Parts: r.parts, Index: index, Key: r.buf[from:len(r.buf):len(r.buf)]}, nil
}

func (r *Reader) addAmendments(c *change.Change) {
	eachAmendment(c, func(at Position, a Amendment) {
		from := len(r.buf)
		r.buf = a.Append(r.buf)
		r.addPart(from, Part{Root: at.Root, Seq: at.Seq, Name: a.Name, Rev: c.Rev})
	})
}

// addPart adds a part whose value is buf[from:]. The value remains valid if buf grows.
func (r *Reader) addPart(from int, p Part) {
	p.Value = r.buf[from:len(r.buf):len(r.buf)]
	r.parts = append(r.parts, p)
}

// Draft assembles a message from its parts. Parts may be added in any order and may include
// outdated versions.
type Draft struct {
	m          Message
	hasBody    bool
	amendments []Amendment
}

// Add merges a part into the message. It does not retain value.
func (d *Draft) Add(name string, value []byte) (err error) {
	switch name {
	case Body:
		d.m.Change, err = change.Decode(value)
		d.hasBody = true
		return err
	case Thread:
		count, last, n := decodeThread(value)
		if n != len(value) {
			return problem.New(problem.Internal, "failed to decode the thread summary of a message")
		}
		if count > d.m.ReplyCount {
			d.m.ReplyCount, d.m.LastReplyTS = count, last
		}
	default:
		c, err := change.Decode(value)
		if err != nil {
			return err
		}
		d.amendments = append(d.amendments, Amendment{name, c})
	}
	return nil
}

// Message returns the assembled message and reports whether its body was added.
func (d *Draft) Message() (Message, bool) {
	m := d.m
	m.Amend(d.amendments)
	return m, d.hasBody
}

// decodeThread decodes a Thread part from the start of b. n is the number of bytes read, or 0 if b
// is invalid.
func decodeThread(b []byte) (count uint64, last int64, n int) {
	count, i := binary.Uvarint(b)
	if i <= 0 {
		return 0, 0, 0
	}
	last, j := binary.Varint(b[i:])
	if j <= 0 {
		return 0, 0, 0
	}
	return count, last, i + j
}

// CutThread splits a leading Thread part from the rest of b. Older embedded stores kept it in the
// same row as the body.
func CutThread(b []byte) (thread, rest []byte) {
	_, _, n := decodeThread(b)
	return b[:n], b[n:]
}

// Next returns the changes that are newer than the checkpoint, and the checkpoint after applying
// them. It returns Conflict if there is a gap.
func (m Checkpoint) Next(changes []change.Change) ([]change.Change, Checkpoint, error) {
	for len(changes) > 0 && changes[0].Rev <= m.Applied {
		changes = changes[1:]
	}
	for i := range changes {
		c := &changes[i]
		if c.Rev != m.Applied+1 {
			return nil, m, problem.New(problem.Conflict, "cannot apply rev %d after rev %d: apply the missing changes first", c.Rev, m.Applied)
		}
		m.Applied, m.TS, m.Expired = c.Rev, c.TS, c.Bound(m.Expired)
		if c.Kind == change.Message {
			m.Seq = c.Seq
		}
		if DeletesTopLevel(c) {
			m.Deleted++
		}
	}
	return changes, m, nil
}
