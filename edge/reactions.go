package edge

import (
	"bytes"
	"math/rand/v2"
	"time"
)

// Reactions to an announcement arrive by the hundreds per second. One write per reaction and socket
// would saturate the edge, so during such a burst each socket collects reactions and sends them
// together. Any other frame flushes the socket immediately, which also preserves the order.
const (
	// burstMembersMin is the smallest group whose reactions are delayed.
	burstMembersMin = 50
	// burstInterval is the longest gap between the events of a burst, and the shortest delay. Random
	// jitter of up to the same duration spreads the writes evenly.
	burstInterval = 200 * time.Millisecond
	// burstBufferBytes is the size of the buffers that hold consecutive reactions of a group.
	burstBufferBytes = 32 << 10
)

// mayDelay reports whether an event is a reaction within a burst.
func (g *group) mayDelay(payload []byte) bool {
	return len(g.members) >= burstMembersMin && bytes.HasPrefix(payload, []byte(`{"type":"reaction_`)) && time.Since(g.lastEventAt) < burstInterval
}

// pushDelayed queues f and schedules a flush. It returns false if the queue is too full to wait, in
// which case the caller must push f normally.
func (c *clientSocket) pushDelayed(f []byte) bool {
	ok, first := c.out.pushDelayed(f)
	if first {
		time.AfterFunc(burstInterval+rand.N(burstInterval), func() {
			if c.out.endDelay() {
				c.flush(nil)
			}
		})
	}
	return ok
}

// pushDelayed queues f without starting a write, unless the queue is closing or half full. If first
// is true, the caller must schedule a call of endDelay.
func (q *sendQueue) pushDelayed(f []byte) (ok, first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closing || q.bytes+len(f) > q.bytesMax/2 || len(q.frames) >= queueFramesMax/2 {
		return false, false
	}
	if n := len(q.frames) - 1; n >= 0 && adjacent(q.frames[n], f) {
		q.frames[n] = q.frames[n][:len(q.frames[n])+len(f)]
	} else {
		q.frames = append(q.frames, f)
	}
	q.bytes += len(f)
	first, q.delayed = !q.delayed, true
	return true, first
}

// adjacent reports whether b directly follows a in the same array.
func adjacent(a, b []byte) bool {
	return cap(a)-len(a) >= len(b) && &a[:len(a)+1][len(a)] == &b[0]
}

// endDelay reports whether the caller must flush the delayed frames.
func (q *sendQueue) endDelay() (wake bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.delayed = false
	return q.start()
}
