package change

import (
	"cmp"
	"encoding/binary"
	"math"

	"parley/internal/problem"
	"parley/internal/topology"
)

// Encoding versions. Version 1 consists of the version byte, the kind byte and the fields in the
// order that Append writes them. Numbers are uvarints (TS is a zigzag varint), and strings and lists
// are length-prefixed. Version 2 adds the tagged fields in optional.go.
//
// Append uses version 1 whenever it can. A release that reads only version 1 therefore still reads
// plain messages, and fails on an edit or a deletion instead of skipping it.
const (
	versionFixed  = 1
	versionTagged = 2
)

// Size limits for Decode. They are far above the API's limits for a post, so that every logged
// change can be decoded, but low enough that a corrupt length cannot cause a large allocation.
const (
	idMax    = 255      // bytes in an ID or name
	textMax  = 1 << 20  // bytes in Text, and in Rich
	namesMax = 100_000  // entries in Mentions and Subjects
	sizeMax  = 16 << 20 // bytes in an encoded change
)

// Append appends the encoding of c to b and returns the extended slice.
func (c Change) Append(b []byte) []byte {
	b = append(b, c.version(), byte(c.Kind))
	b = binary.AppendUvarint(b, uint64(c.Rev))
	b = binary.AppendUvarint(b, uint64(c.Seq))
	b = binary.AppendVarint(b, c.TS)
	b = appendText(b, c.ID)
	b = appendText(b, c.Author)
	b = appendText(b, c.ClientMsgID)
	b = appendText(b, c.Root)
	b = appendText(b, c.Text)
	b = appendNames(b, c.Mentions)
	b = appendNames(b, c.Subjects)
	b = binary.AppendUvarint(b, uint64(c.Confirmed))
	return c.appendOptional(binary.AppendUvarint(b, uint64(c.HeadSeq)))
}

// Check returns a TooLarge error if c exceeds the limits of Decode.
func (c Change) Check() error {
	var t Target
	if c.Target != nil {
		t = *c.Target
	}
	for _, s := range []string{string(c.ID), string(c.Author), c.ClientMsgID, string(c.Root), c.Emoji, string(t.ID), string(t.Root), string(t.Author)} {
		if len(s) > idMax {
			return problem.New(problem.TooLarge, "an ID in the change is %d bytes long; the limit is %d", len(s), idMax)
		}
	}
	if n := max(len(c.Text), len(c.Rich)); n > textMax {
		return problem.New(problem.TooLarge, "the text is %d bytes long; the limit is %d", n, textMax)
	}
	if n := len(c.Mentions) + len(c.Subjects); n > namesMax {
		return problem.New(problem.TooLarge, "the change refers to %d users; the limit is %d", n, namesMax)
	}
	size := c.ContentBytes()
	for _, names := range [][]topology.UserID{c.Mentions, c.Subjects} {
		for _, n := range names {
			if size += len(n) + 2; len(n) > idMax || size > sizeMax-4096 {
				return problem.New(problem.TooLarge, "the user IDs in the change exceed the size limit")
			}
		}
	}
	return cmp.Or(checkFiles(c.Files), checkRemoved(c.Removed), c.Expiry.check())
}

// Decode decodes a change encoded by Append. It returns Internal for corrupt input and Unsupported
// for an unknown version, kind or field. The result shares no memory with b.
func Decode(b []byte) (Change, error) {
	if len(b) < 2 || len(b) > sizeMax {
		return Change{}, problem.New(problem.Internal, "corrupt change in the message log: invalid size of %d bytes", len(b))
	}
	if b[0] != versionFixed && b[0] != versionTagged {
		return Change{}, problem.New(problem.Unsupported, "a change in the log has version %d; this release reads up to version %d", b[0], versionTagged)
	}
	if Kind(b[1]) > lastKind {
		return Change{}, problem.New(problem.Unsupported, "a change in the log has unknown kind %d; upgrade this process", b[1])
	}
	r := reader{b: b[2:]}
	c := Change{
		Kind: Kind(b[1]),
		Rev:  topology.Rev(r.uvarint()), Seq: topology.Seq(r.uvarint()), TS: r.varint(),
		ID: topology.MessageID(r.text(idMax)), Author: topology.UserID(r.text(idMax)),
		ClientMsgID: r.text(idMax), Root: topology.MessageID(r.text(idMax)), Text: r.text(textMax),
		Mentions: r.names(), Subjects: r.names(),
		Confirmed: topology.Rev(r.uvarint()), HeadSeq: topology.Seq(r.uvarint()),
	}
	if b[0] == versionTagged {
		if err := r.optional(&c); err != nil {
			return Change{}, err
		}
	}
	if r.bad || len(r.b) != 0 || c.version() != b[0] {
		return Change{}, problem.New(problem.Internal, "corrupt change in the message log: its fields do not match its size of %d bytes", len(b))
	}
	return c, nil
}

func appendText[S ~string](b []byte, s S) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendNames(b []byte, names []topology.UserID) []byte {
	b = binary.AppendUvarint(b, uint64(len(names)))
	for _, n := range names {
		b = appendText(b, n)
	}
	return b
}

// reader consumes fields from the front of b. After the first invalid field it sets bad and returns
// zero values, so the caller only needs to check once at the end.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) fail() {
	r.b, r.bad = nil, true
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	// Treat non-canonical encodings, such as 0x80 0x00 for 0, as corruption.
	if n <= 0 || (n > 1 && r.b[n-1] == 0) {
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) varint() int64 {
	u := r.uvarint()
	v := int64(u >> 1)
	if u&1 != 0 {
		v = ^v
	}
	return v
}

// length reads a length or count. It must not exceed limit or the number of remaining bytes, since
// every element takes at least one byte.
func (r *reader) length(limit uint64) int {
	n := r.uvarint()
	if n > min(limit, uint64(len(r.b)), math.MaxInt32) {
		r.fail()
		return 0
	}
	return int(n) //nolint:gosec // at most 2^31-1
}

func (r *reader) text(limit uint64) string {
	n := r.length(limit)
	s := string(r.b[:n])
	r.b = r.b[n:]
	return s
}

func (r *reader) names() []topology.UserID {
	n := r.length(namesMax)
	if n == 0 {
		return nil
	}
	names := make([]topology.UserID, 0, n) // allocates at most 16 bytes per remaining input byte
	for range n {
		names = append(names, topology.UserID(r.text(idMax)))
		if r.bad {
			return nil
		}
	}
	return names
}
