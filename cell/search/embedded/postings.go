package embedded

import "encoding/binary"

// A list is uvarints. An odd one, halved, is how far the next document is from the one
// before; an even one, halved, how far the term's next place in that document. A list of
// another file can so be added by changing its first number.

// postingList is a term's list in the making.
type postingList struct {
	b          []byte
	docs, last uint32
}

func (l *postingList) reset() { l.b, l.docs, l.last = l.b[:0], 0, 0 }

func (l *postingList) addDoc(n uint32) {
	l.b = binary.AppendUvarint(l.b, uint64(n-l.last)<<1|1)
	l.last = n
	l.docs++
}

func (l *postingList) addPosition(delta uint32) { l.b = binary.AppendUvarint(l.b, uint64(delta)<<1) }

// docMap is where documents of a file are in another: base further, or, if some were left
// out, as to says.
type docMap struct {
	base uint32
	to   []uint32 // nil = all are there
}

const droppedDoc = ^uint32(0)

func (m *docMap) remap(doc uint32) uint32 {
	if m.to == nil {
		return m.base + doc
	}
	return m.to[doc]
}

// add adds a term's list of a file whose documents come after all that are there.
func (l *postingList) add(t term, m *docMap) {
	if m.to == nil {
		first, n := binary.Uvarint(t.list)
		l.b = binary.AppendUvarint(l.b, uint64(m.base+uint32(first>>1)-l.last)<<1|1) //nolint:gosec // as written
		l.b = append(l.b, t.list[n:]...)
		l.docs, l.last = l.docs+t.docs, m.base+t.last
		return
	}
	for c := (cursor{rest: t.list}); c.next(); {
		if to := m.to[c.doc]; to != droppedDoc {
			l.addDoc(to)
			l.b = append(l.b, c.positions...)
		}
	}
}

// cursor goes through a list.
type cursor struct {
	rest      []byte
	doc       uint32
	positions []byte // of doc, as they are stored
}

func (c *cursor) next() bool {
	if len(c.rest) == 0 {
		return false
	}
	v, n := binary.Uvarint(c.rest)
	c.doc += uint32(v >> 1) //nolint:gosec // as written
	c.rest = c.rest[n:]
	end := 0
	for end < len(c.rest) && c.rest[end]&1 == 0 {
		for c.rest[end] >= 0x80 {
			end++
		}
		end++
	}
	c.positions, c.rest = c.rest[:end], c.rest[end:]
	return true
}

// seek goes on to a document, or to the next one behind it.
func (c *cursor) seek(doc uint32) bool {
	for c.doc < doc {
		if !c.next() {
			return false
		}
	}
	return true
}

// count is how many places there are.
func (c *cursor) count() (n int) {
	for _, b := range c.positions {
		if b < 0x80 {
			n++
		}
	}
	return n
}

// appendPositions decodes them.
func (c *cursor) appendPositions(to []uint32) []uint32 {
	var at uint32
	for b := c.positions; len(b) > 0; {
		v, n := binary.Uvarint(b)
		at += uint32(v >> 1) //nolint:gosec // as written
		to, b = append(to, at), b[n:]
	}
	return to
}
