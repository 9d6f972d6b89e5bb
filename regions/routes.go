package regions

import (
	"encoding/binary"
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"parley/internal/topology"
)

// packedID is a standard workspace ID (W and a ULID) packed into two words. Unlike an array, the
// struct is passed in registers.
type packedID struct{ hi, lo uint64 }

// crockford is the alphabet of ULIDs.
const crockford = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"

const idLen = 27

// digits maps a character to its Crockford base 32 value, or to 0xff if it is invalid. Only
// uppercase is valid, because IDs are case-sensitive.
type digits [256]byte

func newDigits() *digits {
	var d digits
	for i := range d {
		d[i] = 0xff
	}
	for i := range len(crockford) {
		d[crockford[i]] = byte(i)
	}
	return &d
}

// pack packs a workspace ID. It returns false unless ws is W followed by a canonical, nonzero ULID.
func (d *digits) pack(ws topology.WorkspaceID) (p packedID, ok bool) {
	if len(ws) != idLen || ws[0] != 'W' || ws[1] > '7' {
		return p, false
	}
	// Decode two independent 12-character halves, so that the CPU can overlap them. The high half,
	// middle character and low half have 3 + 12 × 5, 5 and 12 × 5 bits.
	const half = 12
	mid := d[ws[half+2]]
	hi, lo := uint64(d[ws[1]]), uint64(0)
	seen := mid | d[ws[1]]
	for i := range half {
		a, b := d[ws[2+i]], d[ws[half+3+i]]
		hi, lo = hi<<5|uint64(a), lo<<5|uint64(b)
		seen |= a | b
	}
	if seen >= 32 { // invalid character
		return p, false
	}
	p = packedID{hi: hi<<1 | uint64(mid)>>4, lo: uint64(mid)<<60 | lo}
	return p, p != packedID{}
}

// packedBytes is the encoded size of a packedID.
const packedBytes = 16

// append appends the encoding of p to b. decodePackedID reverses it.
func (p packedID) append(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, p.hi), p.lo)
}

func decodePackedID(b [packedBytes]byte) packedID {
	return packedID{hi: binary.BigEndian.Uint64(b[:8]), lo: binary.BigEndian.Uint64(b[8:])}
}

func (p packedID) id() topology.WorkspaceID {
	hi, lo := p.hi, p.lo
	var b [idLen]byte
	b[0] = 'W'
	for i := idLen - 1; i > 0; i-- {
		b[i] = crockford[lo&31]
		lo = lo>>5 | hi<<59
		hi >>= 5
	}
	return topology.WorkspaceID(b[:])
}

// Nowhere is the cell ID in the route of a deleted workspace. It distinguishes a deleted workspace
// from one whose route has not arrived yet, and is not a valid cell name.
const Nowhere topology.CellID = "-"

// entry is a route without its workspace: 16 bytes.
type entry struct {
	epoch   topology.Epoch
	cell    uint32 // index into routes.cells
	round   uint16 // the full load in which it was last seen
	learned bool   // learned from a cell's response and not yet confirmed by etcd
}

const (
	routeShards = 64
	// maxLearned limits the number of routes known only from cell responses.
	maxLearned = 1 << 21
)

type routeShard struct {
	mu       sync.RWMutex
	m        map[packedID]entry
	fallback map[topology.WorkspaceID]entry // IDs that cannot be packed; none in practice
	_        [64]byte                       // padding against false sharing between shards
}

// routes is the route table. Its shards hold small pointer-free values, so the garbage collector
// does not have to scan them.
type routes struct {
	digits *digits
	shards [routeShards]routeShard

	cells atomic.Pointer[[]topology.CellID] // copy-on-write; replaced under mu

	mu      sync.RWMutex // guards the fields below; lock order: a shard's mu first
	byName  map[topology.CellID]uint32
	learned int
	count   int
}

func newRoutes() *routes {
	r := &routes{digits: newDigits(), byName: map[topology.CellID]uint32{}}
	r.cells.Store(new([]topology.CellID))
	for i := range r.shards {
		r.shards[i].m = map[packedID]entry{}
	}
	return r
}

// shardOf uses the last bytes of the ULID, its random part. IDs that cannot be packed have a zero
// packedID, so they are in the first shard.
func (r *routes) shardOf(p packedID) *routeShard { return &r.shards[p.lo%routeShards] }

func (r *routes) get(ws topology.WorkspaceID) (topology.Route, bool) {
	p, packed := r.digits.pack(ws)
	s := r.shardOf(p)
	s.mu.RLock()
	e, ok := s.find(p, packed, ws)
	s.mu.RUnlock()
	if !ok {
		return topology.Route{}, false
	}
	return topology.Route{Workspace: ws, Cell: r.cell(e.cell), Epoch: e.epoch}, true
}

func (s *routeShard) find(p packedID, packed bool, ws topology.WorkspaceID) (entry, bool) {
	if packed {
		e, ok := s.m[p]
		return e, ok
	}
	e, ok := s.fallback[ws]
	return e, ok
}

func (s *routeShard) set(p packedID, packed bool, ws topology.WorkspaceID, e entry) {
	if packed {
		s.m[p] = e
		return
	}
	if s.fallback == nil {
		s.fallback = map[topology.WorkspaceID]entry{}
	}
	s.fallback[ws] = e
}

func (s *routeShard) drop(p packedID, packed bool, ws topology.WorkspaceID) {
	if packed {
		delete(s.m, p)
		return
	}
	delete(s.fallback, ws)
}

func (r *routes) cell(i uint32) topology.CellID { return (*r.cells.Load())[i] }

func (r *routes) intern(c topology.CellID) uint32 {
	r.mu.RLock()
	i, ok := r.byName[c]
	r.mu.RUnlock()
	if ok {
		return i
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if i, ok := r.byName[c]; ok {
		return i
	}
	cells := append(slices.Clone(*r.cells.Load()), c)
	i = uint32(len(cells) - 1) //nolint:gosec // the number of cells is small
	r.cells.Store(&cells)
	r.byName[c] = i
	return i
}

// putPublished stores a route read from etcd during the given load round, and reports whether the
// route changed. An existing route with a higher epoch is kept if it was learned from a cell or if
// the new route is unsigned.
func (r *routes) putPublished(rt topology.Route, round uint16, signed bool) bool {
	return r.store(rt, func(old entry, had bool) (entry, bool) {
		e := entry{epoch: rt.Epoch, round: round}
		if had && old.epoch > rt.Epoch && (old.learned || !signed) {
			old.round = round
			return old, true
		}
		return e, true
	})
}

// putLearned stores a route reported by a cell if its epoch is higher than that of the known route.
func (r *routes) putLearned(rt topology.Route) bool {
	return r.store(rt, func(old entry, had bool) (entry, bool) {
		if had && old.epoch >= rt.Epoch {
			return old, false
		}
		if (!had || !old.learned) && r.full() {
			return old, false
		}
		return entry{epoch: rt.Epoch, round: old.round, learned: true}, true
	})
}

func (r *routes) full() bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.learned >= maxLearned
}

// store replaces an entry with the result of decide and reports whether the route changed. The
// entry gets rt's cell only if it has rt's epoch.
func (r *routes) store(rt topology.Route, decide func(old entry, had bool) (entry, bool)) bool {
	cell := r.intern(rt.Cell)
	p, packed := r.digits.pack(rt.Workspace)
	s := r.shardOf(p)
	s.mu.Lock()
	defer s.mu.Unlock()
	old, had := s.find(p, packed, rt.Workspace)
	e, ok := decide(old, had)
	if !ok {
		return false
	}
	if e.epoch == rt.Epoch {
		e.cell = cell
	}
	s.set(p, packed, rt.Workspace, e)
	r.countStored(had, old.learned, e.learned)
	return !had || e.epoch != old.epoch || e.cell != old.cell
}

func (r *routes) countStored(had, wasLearned, isLearned bool) {
	if had && wasLearned == isLearned {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !had {
		r.count++
	}
	if wasLearned {
		r.learned--
	}
	if isLearned {
		r.learned++
	}
}

func (r *routes) remove(ws topology.WorkspaceID) bool {
	p, packed := r.digits.pack(ws)
	s := r.shardOf(p)
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.find(p, packed, ws)
	if !ok {
		return false
	}
	s.drop(p, packed, ws)
	r.countRemoved(e)
	return true
}

func (r *routes) countRemoved(e entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count--
	if e.learned {
		r.learned--
	}
}

// sweep removes the routes that were not seen in the given load round, except those learned from
// cells.
func (r *routes) sweep(round uint16) int {
	n := 0
	stale := func(e entry) bool { return e.round != round && !e.learned }
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		for p, e := range s.m {
			if stale(e) {
				delete(s.m, p)
				r.countRemoved(e)
				n++
			}
		}
		for ws, e := range s.fallback {
			if stale(e) {
				delete(s.fallback, ws)
				r.countRemoved(e)
				n++
			}
		}
		s.mu.Unlock()
	}
	return n
}

func (r *routes) len() int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.count
}

// all yields every route once, shard by shard: each shard is copied while it is
// read-locked, so the consumer may be slow and may write to the table.
func (r *routes) all() iter.Seq[topology.Route] {
	return func(yield func(topology.Route) bool) {
		for i := range r.shards {
			for _, rt := range r.copyShard(&r.shards[i], func(entry) bool { return true }) {
				if !yield(rt) {
					return
				}
			}
		}
	}
}

func (r *routes) copyShard(s *routeShard, wanted func(entry) bool) []topology.Route {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make([]topology.Route, 0, len(s.m)+len(s.fallback))
	for p, e := range s.m {
		if wanted(e) {
			out = append(out, topology.Route{Workspace: p.id(), Cell: r.cell(e.cell), Epoch: e.epoch})
		}
	}
	for ws, e := range s.fallback {
		if wanted(e) {
			out = append(out, topology.Route{Workspace: ws, Cell: r.cell(e.cell), Epoch: e.epoch})
		}
	}
	return out
}

// unseen yields the routes that were not seen in the given round.
func (r *routes) unseen(round uint16) iter.Seq[topology.Route] {
	return func(yield func(topology.Route) bool) {
		for i := range r.shards {
			for _, rt := range r.copyShard(&r.shards[i], func(e entry) bool { return e.round != round }) {
				if !yield(rt) {
					return
				}
			}
		}
	}
}
