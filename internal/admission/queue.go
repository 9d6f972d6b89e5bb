// Package admission decides which work runs now, which waits and which is refused, so that one busy
// workspace or user cannot delay the others. A Queue shares one resource. A Controller shares a
// cell's CPU through one Queue per Class. See docs/adr/0039-admission-control.md.
package admission

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"parley/internal/topology"
)

// Config describes the resource that a Queue shares.
type Config struct {
	// What names the work in errors, as a plural noun such as "file transfers".
	What string
	// Slots is the amount of the resource. A request takes one slot, and one more for each
	// BytesPerSlot of its size if that is set.
	Slots, BytesPerSlot int
	// WorkspaceSlots and UserSlots limit what one workspace or user holds; 0 means no limit. Set them if
	// slots are held for long, because a slot cannot be taken back.
	WorkspaceSlots, UserSlots int
	// MinShare makes Slots a soft limit if it is set. A workspace that holds less than its share, which
	// is at least MinShare slots, then starts at once, until overcommit × Slots are in use.
	MinShare int
	// MaxWait limits a request's time in the queue. With 0, a request starts at once or is refused.
	MaxWait time.Duration
	// StandingWait replaces MaxWait for a workspace that is overloaded, or whose queue has not been empty for
	// MaxWait. A queue absorbs a burst, but under lasting overload it only adds latency. 0 means MaxWait.
	StandingWait time.Duration
	// MaxWaiting limits the slots that queued requests ask for.
	MaxWaiting int
	// GroupCommit means that requests finish together, so that the time for which they have held their slots
	// during a stall says nothing about the wait after it. That estimate then applies only under overload.
	GroupCommit bool
	// Unavailable gives every refusal that kind, for callers to whom Exhausted means something else.
	Unavailable bool
}

const (
	overcommit = 4
	// bytesPerSecond converts bytes to cost: about what one core encodes, encrypts and sends.
	bytesPerSecond = 100 << 20
	// minPause avoids pauses below the timer's resolution.
	minPause, maxPause = time.Millisecond, 500 * time.Millisecond
)

// Request identifies a piece of work.
type Request struct {
	Workspace topology.WorkspaceID
	// User is any key by which the workspace's callers take turns. Service tokens share the empty one.
	User    topology.UserID
	Weight  int       // the workspace's weight; 0 means 1
	Bytes   int       // the memory that the request will use, if it is known
	Arrived time.Time // if the request has already waited elsewhere, when that wait began
	// Followup marks work on behalf of another request, such as a block of a download. An operator's
	// rate limit does not apply to it.
	Followup bool
}

// Queue is a semaphore in which workspaces take turns, and users take turns within a workspace. The
// next slot goes to the one that has had the least slot time and bytes for its weight. It is safe for
// concurrent use.
type Queue struct {
	cfg Config

	mu sync.Mutex
	scheduler[*workspaceFlow]
	used, waiting int // slots
	workspaces    map[topology.WorkspaceID]*workspaceFlow
	limits        map[topology.WorkspaceID]float64 // see setLimit
	overloaded    map[topology.WorkspaceID]bool    // see setOverloaded
	spare         *workspaceFlow                   // idle; under light load, every request would otherwise allocate one
	initialLimit  float64                          // of the workspaces that are not in limits
}

// workspaceFlow is a workspace that holds or awaits slots.
type workspaceFlow struct {
	flow
	scheduler[*userFlow]

	id           topology.WorkspaceID
	users        map[topology.UserID]*userFlow
	limit        float64       // on used; below 1, pauses make up the difference
	meanHold     time.Duration // moving average of the time for which a request holds its slots
	waitingSince time.Time     // when waiting last became positive
	pauseOwed    time.Duration
	paused       bool
}

// userFlow is a user who holds or awaits slots.
type userFlow struct {
	flow

	id        topology.UserID
	workspace *workspaceFlow
	queue     []*Slot  // oldest first
	first     [1]*Slot // the initial storage of queue
}

// Slot is a request's share of the resource.
type Slot struct {
	q       *Queue
	user    *userFlow
	width   int
	charged float64       // the estimated cost that was charged at the start
	started time.Time     // zero while the request waits
	granted chan struct{} // set only if the request has to wait
	timeout *time.Timer   // likewise
	done    bool
}

// NewQueue returns an empty Queue.
func NewQueue(cfg Config) *Queue {
	return &Queue{
		cfg: cfg, workspaces: map[topology.WorkspaceID]*workspaceFlow{}, limits: map[topology.WorkspaceID]float64{},
		overloaded: map[topology.WorkspaceID]bool{}, initialLimit: cmp.Or(float64(cfg.WorkspaceSlots), math.Inf(1)),
	}
}

// Acquire waits for the request's turn. The caller must release the slot. A refusal has a retry delay.
// Its kind is Exhausted if the workspace or user has had its share, and Unavailable otherwise.
func (q *Queue) Acquire(ctx context.Context, r Request) (*Slot, error) {
	q.mu.Lock()
	s := q.enqueue(r)
	if !s.started.IsZero() {
		q.mu.Unlock()
		return s, nil
	}
	timeout, ok := q.mayWait(ctx, s, r.Arrived)
	if !ok {
		defer q.mu.Unlock()
		return nil, q.refuse(s)
	}
	s.granted, s.timeout = make(chan struct{}), time.NewTimer(timeout)
	q.mu.Unlock()

	defer s.timeout.Stop()
	select {
	case <-s.granted:
		return s, nil
	case <-s.timeout.C:
	case <-ctx.Done():
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !s.started.IsZero() {
		return s, nil
	}
	err := q.refuse(s)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return nil, err
}

// TryAcquire returns a slot if the request can start at once, and nil otherwise.
func (q *Queue) TryAcquire(r Request) *Slot {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.enqueue(r)
	if s.started.IsZero() {
		q.withdraw(s)
		return nil
	}
	return s
}

// Load returns the number of slots that are held and awaited.
func (q *Queue) Load() (used, waiting int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.used, q.waiting
}

// Release returns the slot. Further calls do nothing.
func (s *Slot) Release() { s.release(0) }

// release also charges the bytes that the request has transferred, and returns how long it held the slot.
func (s *Slot) release(bytes int) time.Duration {
	q, u, w := s.q, s.user, s.user.workspace
	q.mu.Lock()
	defer q.mu.Unlock()
	if s.done {
		return 0
	}
	s.done = true
	held := time.Since(s.started)
	if w.meanHold == 0 {
		w.meanHold = held
	}
	w.meanHold += (held - w.meanHold) / 8
	q.charge(u, held.Seconds()*float64(s.width)+float64(bytes)/bytesPerSecond-s.charged)
	q.used, w.used, u.used = q.used-s.width, w.used-s.width, u.used-s.width
	if w.limit < 1 && w.waiting > 0 {
		q.pause(w, time.Duration(float64(held)*(1/w.limit-1)))
	}
	q.settle(u)
	return held
}

// enqueue adds a request, and starts it if its turn has come.
func (q *Queue) enqueue(r Request) *Slot {
	w := q.workspaces[r.Workspace]
	if w == nil {
		w = q.newWorkspace(r.Workspace)
		q.workspaces[r.Workspace] = w
		q.join(w, max(r.Weight, 1))
	}
	u := w.users[r.User]
	if u == nil {
		u = &userFlow{id: r.User, workspace: w}
		w.users[r.User], u.queue = u, u.first[:0]
		w.join(u, 1)
	}
	s := &Slot{q: q, user: u, width: 1}
	if q.cfg.BytesPerSlot > 0 {
		s.width = min(1+r.Bytes/q.cfg.BytesPerSlot, q.cfg.Slots)
	}
	if w.waiting == 0 {
		w.waitingSince = time.Now()
	}
	u.queue = append(u.queue, s)
	q.waiting, w.waiting, u.waiting = q.waiting+s.width, w.waiting+s.width, u.waiting+s.width
	q.settle(u)
	return s
}

func (q *Queue) newWorkspace(id topology.WorkspaceID) *workspaceFlow {
	w := q.spare
	if q.spare = nil; w == nil {
		w = &workspaceFlow{users: map[topology.UserID]*userFlow{}}
	}
	*w = workspaceFlow{id: id, users: w.users, ready: w.ready, limit: q.limitOf(id)}
	return w
}

// withdraw removes a request that has not started.
func (q *Queue) withdraw(s *Slot) {
	u := s.user
	i := slices.Index(u.queue, s)
	u.queue = slices.Delete(u.queue, i, i+1)
	q.waiting, u.workspace.waiting, u.waiting = q.waiting-s.width, u.workspace.waiting-s.width, u.waiting-s.width
	q.settle(u)
}

// settle follows every change to a user's flow. It starts the requests that can now run, and deletes
// flows that have become idle.
func (q *Queue) settle(u *userFlow) {
	w := u.workspace
	q.reorderUser(u)
	if u.idle() {
		delete(w.users, u.id)
		w.leave(u)
	}
	if w.idle() {
		delete(q.workspaces, w.id)
		q.leave(w)
		if !w.paused { // otherwise a timer refers to it
			q.spare = w
		}
	}
	q.dispatch(w)
}

// dispatch starts requests in order, and then those of w that are within its share.
func (q *Queue) dispatch(w *workspaceFlow) {
	for len(q.ready) > 0 && q.fits(q.ready[0]) {
		q.start(q.ready[0])
	}
	for q.cfg.MinShare > 0 && w.isReady() && q.fits(w) {
		q.start(w)
	}
}

// fits reports whether there is room for the next request of a ready workspace.
func (q *Queue) fits(w *workspaceFlow) bool {
	total := q.used + w.next().width
	return total <= q.cfg.Slots || q.cfg.MinShare > 0 && w.used < q.share(w) && total <= overcommit*q.cfg.Slots
}

// share returns the slots that a workspace is entitled to among those that hold or await some.
func (q *Queue) share(w *workspaceFlow) int {
	return max(q.cfg.MinShare, 1, q.cfg.Slots*w.weight/q.weights)
}

func (w *workspaceFlow) next() *Slot { return w.ready[0].queue[0] }

// start grants the next request of a ready workspace.
func (q *Queue) start(w *workspaceFlow) {
	s := w.next()
	u := s.user
	u.queue[0], u.queue = nil, u.queue[1:]
	q.waiting, w.waiting, u.waiting = q.waiting-s.width, w.waiting-s.width, u.waiting-s.width
	q.used, w.used, u.used = q.used+s.width, w.used+s.width, u.used+s.width
	q.catchUp()
	w.catchUp()
	s.started, s.charged = time.Now(), max(w.meanHold, time.Microsecond).Seconds()*float64(s.width)
	q.charge(u, s.charged)
	q.reorderUser(u)
	if s.granted != nil {
		close(s.granted)
	}
}

func (q *Queue) charge(u *userFlow, cost float64) {
	u.workspace.bill(u, cost)
	q.bill(u.workspace, cost)
}

// reorderUser updates the positions of a user and their workspace. A flow that holds nothing is never
// at its limit, so that a request wider than the limit can run.
func (q *Queue) reorderUser(u *userFlow) {
	u.workspace.reorder(u, len(u.queue) > 0 && (u.used == 0 || q.cfg.UserSlots == 0 || u.used+u.queue[0].width <= q.cfg.UserSlots))
	q.reorderWorkspace(u.workspace)
}

func (q *Queue) reorderWorkspace(w *workspaceFlow) {
	q.reorder(w, len(w.ready) > 0 && !w.paused && (w.used == 0 || float64(w.used+w.next().width) <= w.limit))
}

// pause holds back a workspace's requests for d.
func (q *Queue) pause(w *workspaceFlow, d time.Duration) {
	if w.pauseOwed += d; w.pauseOwed < minPause || w.paused {
		return
	}
	time.AfterFunc(min(w.pauseOwed, maxPause), func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		w.paused = false
		q.reorderWorkspace(w)
		q.dispatch(w)
	})
	w.paused, w.pauseOwed = true, 0
}

func (q *Queue) limitOf(ws topology.WorkspaceID) float64 { return cmp.Or(q.limits[ws], q.initialLimit) }

func (q *Queue) setInitialLimit(slots float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.initialLimit = slots
}

// setLimit limits the slots that a workspace holds on average; 0 restores the initial limit.
func (q *Queue) setLimit(ws topology.WorkspaceID, slots float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.limits[ws] = slots; slots == 0 {
		delete(q.limits, ws)
	}
	if w := q.workspaces[ws]; w != nil {
		w.limit = q.limitOf(ws)
		q.reorderWorkspace(w)
		q.dispatch(w)
	}
}

// waitingFor returns the number of slots that a workspace awaits.
func (q *Queue) waitingFor(ws topology.WorkspaceID) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w := q.workspaces[ws]; w != nil {
		return w.waiting
	}
	return 0
}
