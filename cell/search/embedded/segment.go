package embedded

import (
	"math/bits"
	"slices"
)

// segment is a file, and which of its documents don't count any more: another took their
// place, or they were deleted. It never changes: a change makes another one.
type segment struct {
	*file
	deleted    []uint64 // a bit for each document; nil = none
	numDeleted uint32   // how many
}

func (s *segment) isDeleted(doc uint32) bool {
	return s.deleted != nil && s.deleted[doc/64]&(1<<(doc%64)) != 0
}

func (s *segment) live() uint32 { return s.Docs - s.numDeleted }

// without is the segment without some more documents.
func (s *segment) without(docs []uint32) *segment {
	if len(docs) == 0 {
		return s
	}
	out := &segment{file: s.file, deleted: slices.Clone(s.deleted)}
	if out.deleted == nil {
		out.deleted = make([]uint64, (s.Docs+63)/64)
	}
	for _, d := range docs {
		out.deleted[d/64] |= 1 << (d % 64)
	}
	for _, w := range out.deleted {
		out.numDeleted += uint32(bits.OnesCount64(w)) //nolint:gosec // at most 64
	}
	return out
}

// each hands over all documents that count.
func (s *segment) each(do func(doc uint32) error) error {
	for doc := range s.Docs {
		if s.isDeleted(doc) {
			continue
		}
		if err := do(doc); err != nil {
			return err
		}
	}
	return nil
}
