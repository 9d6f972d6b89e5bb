package change

import (
	"encoding/binary"

	"parley/internal/problem"
	"parley/internal/topology"
)

// threadsMax limits Expiry.Threads for Decode.
const threadsMax = 10_000

// Bound is a channel's retention bound: the position of its newest expired message or reply. The
// timestamps of posts increase with their revs, so all earlier posts have expired too, and no later
// one has. The zero Bound means that nothing has expired.
type Bound struct {
	Rev topology.Rev // posts up to this rev have expired
	Seq topology.Seq // top-level messages up to this seq have expired
	TS  int64        // timestamp of the post at Rev, in µs
}

// Expiry holds the details of an Expired change, whose Target is the newest post that it removes.
type Expiry struct {
	From Bound // the bound before this change
	// Threads lists the oldest remaining reply of each thread that loses its root or some replies.
	Threads []ThreadStart
}

// ThreadStart locates the oldest unexpired reply of a thread whose root has expired.
type ThreadStart struct {
	Rev       topology.Rev
	Root, Seq topology.Seq
}

// Bound returns the channel's retention bound after c, given the bound before it.
func (c Change) Bound(before Bound) Bound {
	if c.Kind != Expired || c.Target == nil {
		return before
	}
	return Bound{Rev: c.Target.Rev, Seq: c.Target.HeadSeq, TS: c.Target.TS}
}

// Append appends the encoding of the bound to b.
func (x Bound) Append(b []byte) []byte {
	return binary.AppendVarint(binary.AppendUvarint(binary.AppendUvarint(b, uint64(x.Rev)), uint64(x.Seq)), x.TS)
}

func (e *Expiry) check() error {
	if e != nil && len(e.Threads) > threadsMax {
		return problem.New(problem.TooLarge, "the change refers to %d threads; the limit is %d", len(e.Threads), threadsMax)
	}
	return nil
}

func (e *Expiry) appendTo(b []byte) []byte {
	b = binary.AppendUvarint(e.From.Append(b), uint64(len(e.Threads)))
	for _, t := range e.Threads {
		b = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(b, uint64(t.Rev)), uint64(t.Root)), uint64(t.Seq))
	}
	return b
}

func (r *reader) expiry() *Expiry {
	e := &Expiry{From: Bound{Rev: topology.Rev(r.uvarint()), Seq: topology.Seq(r.uvarint()), TS: r.varint()}}
	for range r.length(threadsMax) {
		e.Threads = append(e.Threads, ThreadStart{Rev: topology.Rev(r.uvarint()), Root: topology.Seq(r.uvarint()), Seq: topology.Seq(r.uvarint())})
	}
	return e
}
