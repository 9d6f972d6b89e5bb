package change

import (
	"parley/internal/problem"
	"parley/internal/topology"
)

// A message ID is a ULID: 128 bits encoded as 26 characters of Crockford's base 32. It has 48 bits
// of time in ms, 40 bits of channel number and 40 bits of position. The position is a top-level
// message's seq, or a 1 bit followed by a reply's rev. IDs sort by time. Within a channel they also
// sort by seq, because message timestamps never decrease there.
const (
	idLen       = 26
	idDigits    = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
	msMax       = 1<<48 - 1
	numberMax   = 1<<40 - 1
	positionMax = 1<<39 - 1
	replyBit    = 1 << 39
)

// ID is a parsed message ID.
type ID struct {
	MS       int64        // Unix ms; only for ordering, not the message's ts
	Number   uint64       // channel number, unique in the workspace
	Seq      topology.Seq // seq of a top-level message; 0 for a reply
	ReplyRev topology.Rev // rev of a reply; 0 for a top-level message
}

// NewID returns the ID of a reply, or of a top-level message if replyRev is 0. Values are truncated
// to their field widths: ms to 48 bits (year 10889), number to 40, and seq and replyRev to 39 (550
// billion messages per channel).
func NewID(ms int64, number uint64, seq topology.Seq, replyRev topology.Rev) topology.MessageID {
	position := uint64(seq) & positionMax
	if replyRev != 0 {
		position = replyBit | uint64(replyRev)&positionMax
	}
	number &= numberMax
	hi := uint64(ms)&msMax<<16 | number>>24 //nolint:gosec // deliberately truncated to 48 bits
	lo := number<<40 | position
	var text [idLen]byte
	for i := idLen - 1; i >= 0; i-- { // the last character holds the lowest five bits
		text[i] = idDigits[lo&31]
		lo = lo>>5 | hi<<59
		hi >>= 5
	}
	return topology.MessageID(text[:])
}

// ParseID parses a message ID. It accepts only the canonical form, and returns Invalid for lower
// case, the letters I, L, O and U, a wrong length, more than 128 bits, or position 0.
func ParseID(id topology.MessageID) (ID, error) {
	bad := func() (ID, error) {
		return ID{}, problem.Field("message_id", "must be a message id: 26 characters of 0-9 and A-Z without I, L, O, U")
	}
	if len(id) != idLen || id[0] > '7' { // 26 characters have 130 bits
		return bad()
	}
	var hi, lo uint64
	for i := range idLen {
		v := digit(id[i])
		if v < 0 {
			return bad()
		}
		hi = hi<<5 | lo>>59
		lo = lo<<5 | uint64(v)
	}
	p := ID{MS: int64(hi >> 16), Number: hi & 0xffff << 24 & numberMax}
	p.Number |= lo >> 40
	position := lo & positionMax
	if position == 0 {
		return bad()
	}
	if lo&replyBit != 0 {
		p.ReplyRev = topology.Rev(position)
	} else {
		p.Seq = topology.Seq(position)
	}
	return p, nil
}

// digit returns the value of a base 32 character, or -1 if it is invalid.
func digit(c byte) int {
	switch {
	case c >= '0' && c <= '9':
		return int(c - '0')
	case c >= 'A' && c <= 'H':
		return int(c-'A') + 10
	case c == 'J' || c == 'K':
		return int(c-'J') + 18
	case c == 'M' || c == 'N':
		return int(c-'M') + 20
	case c >= 'P' && c <= 'T':
		return int(c-'P') + 22
	case c >= 'V' && c <= 'Z':
		return int(c-'V') + 27
	default:
		return -1
	}
}
