package regions

import (
	"iter"
	"math/bits"
	"sync/atomic"

	"parley/internal/topology"
)

// slots is a linear-probing hash table from IDs to entries. A lookup usually touches one cache
// line, compared with two or three for a Go map.
//
// Reads are lock-free, so the memory accesses of successive lookups can overlap. They use a
// seqlock: the counter is odd during a write, and a reader retries if it was odd or has changed.
// The caller must serialize writes. The all-zero ID marks a free slot.
type slots struct {
	seq   atomic.Uint64
	table atomic.Pointer[[]slot] // length is a power of two; initially nil
	used  int                    // not accessed by lock-free readers
}

// slot stores an ID and its entry in individually atomic words.
type slot struct{ hi, lo, epoch, fields atomic.Uint64 }

func (s *slot) id() packedID { return packedID{hi: s.hi.Load(), lo: s.lo.Load()} }

func (s *slot) free() bool { return s.hi.Load()|s.lo.Load() == 0 }

const learnedBit = 1 << 48

func (s *slot) entry() entry {
	fields := s.fields.Load()
	return entry{
		epoch: topology.Epoch(s.epoch.Load()), cell: uint32(fields), round: uint16(fields >> 32), learned: fields&learnedBit != 0, //nolint:gosec // extracts bit fields
	}
}

func (s *slot) put(id packedID, e entry) {
	fields := uint64(e.cell) | uint64(e.round)<<32
	if e.learned {
		fields |= learnedBit
	}
	s.epoch.Store(uint64(e.epoch))
	s.fields.Store(fields)
	s.hi.Store(id.hi)
	s.lo.Store(id.lo)
}

func (s *slot) copyTo(to *slot) { to.put(s.id(), s.entry()) }

const slotsMin = 8

// homeSlot returns the first slot to probe for id. It uses Fibonacci hashing (Knuth, TAOCP 6.4),
// because IDs created in the same millisecond are consecutive.
func homeSlot(all []slot, id packedID) int {
	return int((id.hi ^ id.lo) * 0x9E3779B97F4A7C15 >> (64 - bits.TrailingZeros(uint(len(all))))) //nolint:gosec // the result is less than len(all)
}

// find returns the index of id, or of the free slot where it belongs. It may return -1 if the table
// is modified concurrently.
func find(all []slot, id packedID) (i int, ok bool) {
	mask := len(all) - 1
	i = homeSlot(all, id)
	for range all {
		a, b := all[i].hi.Load(), all[i].lo.Load()
		switch {
		case a == id.hi && b == id.lo:
			return i, true
		case a|b == 0:
			return i, false
		}
		i = (i + 1) & mask
	}
	return -1, false
}

func (t *slots) get(id packedID) (e entry, ok bool) {
	for {
		before := t.seq.Load()
		all := t.table.Load()
		if all == nil {
			return entry{}, false
		}
		var i int
		if i, ok = find(*all, id); ok {
			e = (*all)[i].entry()
		}
		if before&1 == 0 && t.seq.Load() == before {
			return e, ok
		}
	}
}

// write runs do under the seqlock, so that concurrent readers retry.
func (t *slots) write(do func()) {
	t.seq.Add(1)
	do()
	t.seq.Add(1)
}

func (t *slots) rows() []slot {
	if all := t.table.Load(); all != nil {
		return *all
	}
	return nil
}

func (t *slots) set(id packedID, e entry) {
	if 4*(t.used+1) > 3*len(t.rows()) {
		t.grow()
	}
	all := t.rows()
	i, ok := find(all, id)
	if !ok {
		t.used++
	}
	t.write(func() { all[i].put(id, e) })
}

func (t *slots) grow() {
	old := t.rows()
	all := make([]slot, max(slotsMin, 2*len(old)))
	for i := range old {
		if !old[i].free() {
			to, _ := find(all, old[i].id())
			old[i].copyTo(&all[to])
		}
	}
	t.table.Store(&all)
}

// drop frees the slot of id and shifts back the entries that would become unreachable (Knuth, TAOCP
// 6.4, algorithm R).
func (t *slots) drop(id packedID) {
	all := t.rows()
	free, ok := find(all, id)
	if !ok {
		return
	}
	t.used--
	t.write(func() {
		mask := len(all) - 1
		for i := (free + 1) & mask; !all[i].free(); i = (i + 1) & mask {
			if (i-homeSlot(all, all[i].id()))&mask >= (i-free)&mask {
				all[i].copyTo(&all[free])
				free = i
			}
		}
		all[free].put(packedID{}, entry{})
	})
}

// each yields all entries. The table must not be modified during iteration.
func (t *slots) each() iter.Seq2[packedID, entry] {
	return func(yield func(packedID, entry) bool) {
		all := t.rows()
		for i := range all {
			if !all[i].free() && !yield(all[i].id(), all[i].entry()) {
				return
			}
		}
	}
}
