package revs

import (
	"strconv"

	"parley/internal/topology"
)

// Zero determines what a rev of 0 means in a JSON document.
type Zero bool

// The meanings of 0.
const (
	// ZeroIsPosition converts 0 like any rev. In an event it is a cursor before the first change.
	ZeroIsPosition Zero = true
	// ZeroIsNone leaves 0 unchanged. In a response it means that there is no such change.
	ZeroIsNone Zero = false
)

// ToWire returns a JSON document with the stored revs at p converted to timeline t. All other bytes
// are unchanged, including fields that this release does not know. It never modifies doc, and
// returns it as it is on timeline 0.
func (p *Paths) ToWire(doc []byte, t topology.Timeline, zero Zero) []byte {
	if t == 0 || p == nil {
		return doc
	}
	r := rewriter{in: doc, timeline: t, zero: zero}
	r.value(p)
	if r.out == nil {
		return doc
	}
	return append(r.out, doc[r.copied:]...)
}

// rewriter scans JSON without decoding it, because a gateway converts every event that it sends. It
// does not validate its input, but always terminates.
type rewriter struct {
	in       []byte
	at       int
	out      []byte // the result for in[:copied]
	copied   int
	timeline topology.Timeline
	zero     Zero
}

// next skips white space and separators, and returns the next byte, or 0 at the end.
func (r *rewriter) next() byte {
	for ; r.at < len(r.in); r.at++ {
		if c := r.in[r.at]; c > ' ' && c != ',' && c != ':' {
			return c
		}
	}
	return 0
}

// value consumes one value whose revs are at p.
func (r *rewriter) value(p *Paths) {
	switch r.next() {
	case 0:
	case '"':
		r.text()
	case '[':
		for r.at++; !r.closes(); {
			r.value(p)
		}
	case '{':
		for r.at++; !r.closes(); {
			r.value(p.field(r.text()))
		}
	default:
		r.literal(p != nil && p.isRev)
	}
}

func (p *Paths) field(name []byte) *Paths {
	if p == nil {
		return nil
	}
	if found := p.fields[string(name)]; found != nil {
		return found
	}
	return p.values
}

// closes consumes the end of an array or object, and reports whether it or the input has ended.
func (r *rewriter) closes() bool {
	c := r.next()
	if c == ']' || c == '}' {
		r.at++
		return true
	}
	return c == 0
}

// text consumes a string and returns its content with the escapes in place.
func (r *rewriter) text() []byte {
	start := r.at + 1
	for i := start; i < len(r.in); i++ {
		switch r.in[i] {
		case '\\':
			i++
		case '"':
			r.at = i + 1
			return r.in[start:i]
		}
	}
	r.at = len(r.in)
	return nil
}

// literal consumes a number, true, false or null.
func (r *rewriter) literal(isRev bool) {
	start := r.at
	for r.at++; r.at < len(r.in); r.at++ {
		if c := r.in[r.at]; c <= ' ' || c == ',' || c == ']' || c == '}' {
			break
		}
	}
	if !isRev {
		return
	}
	stored, err := strconv.ParseUint(string(r.in[start:r.at]), 10, 64)
	if err != nil || stored == 0 && r.zero == ZeroIsNone {
		return
	}
	if r.out == nil {
		const growth = 48 // enough for the revs of a message event
		r.out = make([]byte, 0, len(r.in)+growth)
	}
	r.out = append(r.out, r.in[r.copied:start]...)
	r.out, r.copied = strconv.AppendUint(r.out, uint64(r.timeline.Rev(topology.Rev(stored))), 10), r.at
}
