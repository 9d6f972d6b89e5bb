package change

import (
	"encoding/binary"
	"math"

	"parley/internal/problem"
	"parley/internal/topology"
)

// Tags of the optional fields, which follow the fixed fields in ascending order of tag. A field with
// a zero value is omitted. The tags are stored in logs and must never be renumbered.
const (
	tagFlags   = 1
	tagTarget  = 2
	tagEmoji   = 3
	tagCount   = 4
	tagFiles   = 5
	tagExpiry  = 6
	tagRich    = 7
	tagRemoved = 8
	tagCopied  = 9

	lastTag = tagCopied
)

// version returns the lowest encoding version that can represent c.
func (c Change) version() byte {
	if c.Kind > Forgotten || c.Flags != 0 || c.Target != nil || c.Emoji != "" || c.Count != 0 || len(c.Files) > 0 ||
		c.Expiry != nil || c.Rich != "" || len(c.Removed) > 0 || c.CopiedVersion != 0 {
		return versionTagged
	}
	return versionFixed
}

func (c Change) appendOptional(b []byte) []byte {
	if c.Flags != 0 {
		b = binary.AppendUvarint(append(b, tagFlags), uint64(c.Flags))
	}
	if t := c.Target; t != nil {
		b = appendText(appendText(append(b, tagTarget), t.ID), t.Root)
		b = binary.AppendUvarint(b, uint64(t.Seq))
		b = binary.AppendUvarint(b, uint64(t.Rev))
		b = binary.AppendUvarint(b, uint64(t.HeadSeq))
		b = appendText(binary.AppendVarint(b, t.TS), t.Author)
		b = binary.AppendUvarint(b, uint64(t.Flags))
	}
	if c.Emoji != "" {
		b = appendText(append(b, tagEmoji), c.Emoji)
	}
	if c.Count != 0 {
		b = binary.AppendUvarint(append(b, tagCount), c.Count)
	}
	if len(c.Files) > 0 {
		b = appendFiles(append(b, tagFiles), c.Files)
	}
	if c.Expiry != nil {
		b = c.Expiry.appendTo(append(b, tagExpiry))
	}
	if c.Rich != "" {
		b = appendText(append(b, tagRich), c.Rich)
	}
	if len(c.Removed) > 0 {
		b = appendRemoved(append(b, tagRemoved), c.Removed)
	}
	if c.CopiedVersion != 0 {
		b = binary.AppendUvarint(append(b, tagCopied), uint64(c.CopiedVersion))
	}
	return b
}

// optional reads the remaining input into c. It rejects an unknown tag, because a process that
// dropped the field would store an incomplete change in history.
func (r *reader) optional(c *Change) error {
	for last := uint64(0); len(r.b) > 0; {
		tag := r.uvarint()
		if tag > lastTag {
			return problem.New(problem.Unsupported, "a change in the log has unknown field %d; upgrade this process", tag)
		}
		// Only a target or an expiry can start with a zero byte. Any other zero value would have been omitted.
		if tag <= last || len(r.b) == 0 || (r.b[0] == 0 && tag != tagTarget && tag != tagExpiry) {
			r.fail()
			break
		}
		switch last = tag; tag {
		case tagFlags:
			c.Flags = r.flags()
		case tagTarget:
			c.Target = &Target{
				ID: topology.MessageID(r.text(idMax)), Root: topology.MessageID(r.text(idMax)),
				Seq: topology.Seq(r.uvarint()), Rev: topology.Rev(r.uvarint()), HeadSeq: topology.Seq(r.uvarint()),
				TS: r.varint(), Author: topology.UserID(r.text(idMax)), Flags: r.flags(),
			}
		case tagEmoji:
			c.Emoji = r.text(idMax)
		case tagCount:
			c.Count = r.uvarint()
		case tagFiles:
			c.Files = r.files()
		case tagExpiry:
			c.Expiry = r.expiry()
		case tagRich:
			c.Rich = r.text(textMax)
		case tagRemoved:
			c.Removed = r.removed()
		case tagCopied:
			c.CopiedVersion = topology.Rev(r.uvarint())
		}
	}
	return nil
}

func (r *reader) flags() Flags {
	v := r.uvarint()
	if v > math.MaxUint8 {
		r.fail()
		return 0
	}
	return Flags(v)
}
