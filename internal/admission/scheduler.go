package admission

import "container/heap"

// flow is the scheduling state of a workspace within a Queue, or of a user within a workspace.
type flow struct {
	weight        int
	used, waiting int     // slots
	virtualTime   float64 // cost so far ÷ weight, on the scheduler's clock
	order         uint64  // breaks ties: first come, first served
	position      int     // index in the scheduler's heap plus 1, or 0
}

func (f *flow) state() *flow  { return f }
func (f *flow) idle() bool    { return f.used == 0 && f.waiting == 0 }
func (f *flow) isReady() bool { return f.position > 0 }

type flowState interface{ state() *flow }

// maxLead limits how far a flow's virtual time is ahead of the clock when it becomes ready. Without it,
// a flow would pay later for capacity that no other flow wanted.
const maxLead = 1.0

// scheduler orders flows by weighted fair queuing.
type scheduler[F flowState] struct {
	ready   flowHeap[F] // flows that have a request and are not at their limit
	clock   float64     // the virtual time of a flow that has had exactly its share
	weights int         // of all flows
	orders  uint64
}

func (s *scheduler[F]) join(f F, weight int) {
	*f.state() = flow{weight: weight, virtualTime: s.clock}
	s.weights += weight
}

func (s *scheduler[F]) leave(f F) { s.weights -= f.state().weight }

// bill charges a cost to a flow. The caller must reorder it.
func (s *scheduler[F]) bill(f F, cost float64) {
	f.state().virtualTime += cost / float64(f.state().weight)
	s.clock += cost / float64(s.weights)
}

// catchUp advances the clock to the first ready flow, because flows that use less than their share
// make it lag.
func (s *scheduler[F]) catchUp() { s.clock = max(s.clock, s.ready[0].state().virtualTime) }

// reorder adds a flow to the heap, moves it or removes it.
func (s *scheduler[F]) reorder(f F, ready bool) {
	switch st := f.state(); {
	case ready && st.isReady():
		heap.Fix(&s.ready, st.position-1)
	case ready:
		s.orders++
		st.order, st.virtualTime = s.orders, min(max(st.virtualTime, s.clock), s.clock+maxLead)
		heap.Push(&s.ready, f)
	case st.isReady():
		heap.Remove(&s.ready, st.position-1)
	}
}

// flowHeap implements heap.Interface.
type flowHeap[F flowState] []F

func (h *flowHeap[F]) Len() int { return len(*h) }

func (h *flowHeap[F]) Less(i, j int) bool {
	a, b := (*h)[i].state(), (*h)[j].state()
	return a.virtualTime < b.virtualTime || a.virtualTime == b.virtualTime && a.order < b.order
}

func (h *flowHeap[F]) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].state().position, all[j].state().position = i+1, j+1
}

func (h *flowHeap[F]) Push(x any) {
	f, _ := x.(F) // reorder pushes nothing else
	*h = append(*h, f)
	f.state().position = len(*h)
}

func (h *flowHeap[F]) Pop() any {
	last := len(*h) - 1
	f := (*h)[last]
	clear((*h)[last:])
	*h = (*h)[:last]
	f.state().position = 0
	return nil // reorder does not use the result
}
