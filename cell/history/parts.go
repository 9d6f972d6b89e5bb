package history

import (
	"encoding/binary"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Part is what one change says of one message, for a store to keep as it is. Of two with
// the same Root, Seq and Name the one of the higher Rev holds, so parts may be stored
// again, and come in any order. What a change means is written in two places, Reader.Read
// and Draft: a new kind of change gives parts of a new name there, and no store learns of it.
type Part struct {
	Root  topology.Seq // of a reply: its top-level message; 0 = this is a top-level message
	Seq   topology.Seq // the message's number in the channel, or in the thread
	Name  string       // what of the message this is
	Rev   topology.Rev // of the change
	Value []byte       // for Draft.Add
}

// The names of parts. Append-only: they are in every store. One that a message has many
// of, as of a reaction, goes on with what tells them apart.
const (
	Body   = ""  // the change that made the message
	Thread = "t" // how many replies a top-level message has, and when the last one came
)

// Reading is what a change leaves in the rows of a store.
type Reading struct {
	Parts []Part
	Key   []byte // what its client_msg_id led to, for DecodeKey; nil = it has none
}

// Reader reads changes. The zero Reader is ready. What Read gives is good until its next
// call.
type Reader struct {
	parts []Part
	buf   []byte
}

// Read says what a change means.
func (r *Reader) Read(c *change.Change) (Reading, error) {
	r.parts, r.buf = r.parts[:0], r.buf[:0]
	switch c.Kind { //nolint:exhaustive // other kinds leave no message
	case change.Message:
		r.buf = c.Append(r.buf)
		r.addPart(0, Part{Seq: c.Seq, Name: Body, Rev: c.Rev})
	case change.Reply:
		root, err := change.ParseID(c.Root)
		if err != nil || root.Seq == 0 {
			return Reading{}, problem.New(problem.Internal, "rev %d replies to %q, which is no top-level message", c.Rev, c.Root)
		}
		r.buf = c.Append(r.buf)
		r.addPart(0, Part{Root: root.Seq, Seq: c.Seq, Name: Body, Rev: c.Rev})
		from := len(r.buf) // nothing is counted: replies are numbered without gaps
		r.buf = binary.AppendVarint(binary.AppendUvarint(r.buf, uint64(c.Seq)), c.TS)
		r.addPart(from, Part{Seq: root.Seq, Name: Thread, Rev: c.Rev})
	}
	if c.ClientMsgID == "" {
		return Reading{Parts: r.parts}, nil
	}
	from := len(r.buf)
	r.buf = appendKey(r.buf, c)
	return Reading{Parts: r.parts, Key: r.buf[from:len(r.buf):len(r.buf)]}, nil
}

// addPart adds a part whose value is in the buffer. It stays good when that grows.
func (r *Reader) addPart(from int, p Part) {
	p.Value = r.buf[from:len(r.buf):len(r.buf)]
	r.parts = append(r.parts, p)
}

// Draft puts the parts of one message together. They may come in any order, and one of
// an earlier rev beside a later one.
type Draft struct {
	m       Message
	hasBody bool
}

// Add takes a part. It keeps nothing of the value's memory.
func (d *Draft) Add(name string, value []byte) (err error) {
	switch name {
	case Body:
		d.m.Change, err = change.Decode(value)
		d.hasBody = true
		return err
	case Thread:
		count, last, n := decodeThread(value)
		if n != len(value) {
			return problem.New(problem.Internal, "what a thread adds to its message can't be decoded")
		}
		if count > d.m.ReplyCount {
			d.m.ReplyCount, d.m.LastReplyTS = count, last
		}
	}
	return nil // of a later release
}

// Message is the message, if its body is there.
func (d *Draft) Message() (Message, bool) { return d.m, d.hasBody }

// decodeThread reads a Thread part at the front of b; n is 0 if there is none.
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

// CutThread parts a Thread part from what follows it: embedded stores had both in one row.
func CutThread(b []byte) (thread, rest []byte) {
	_, _, n := decodeThread(b)
	return b[:n], b[n:]
}

// Next is what of a batch's changes the mark lacks, and the mark with them. A gap is
// refused with kind Conflict.
func (m Mark) Next(changes []change.Change) ([]change.Change, Mark, error) {
	for len(changes) > 0 && changes[0].Rev <= m.Applied {
		changes = changes[1:]
	}
	for i := range changes {
		c := &changes[i]
		if c.Rev != m.Applied+1 {
			return nil, m, problem.New(problem.Conflict, "rev %d follows %d: apply what lies between first", c.Rev, m.Applied)
		}
		m.Applied, m.TS = c.Rev, c.TS
		if c.Kind == change.Message {
			m.Seq = c.Seq
		}
	}
	return changes, m, nil
}
