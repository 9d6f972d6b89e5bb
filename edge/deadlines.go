package edge

import (
	"sync/atomic"
	"time"
)

// socketDeadlines holds the times that the periodic sweep checks in place of per-socket timers. It
// is safe for concurrent use.
type socketDeadlines struct {
	skipUntil atomic.Int64 // the sweep has nothing to check before this time, in Unix ns
	drain     deadline     // when a draining edge closes the socket
	abort     deadline     // when to stop waiting for the reply to a close frame
	waiting   deadline     // when a socket without a hello gets its next waiting event
	lastSeen  atomic.Int64 // when the last client frame arrived, in Unix ns
	lastPing  atomic.Int64 // when the last ping was due, in Unix ns
}

func (d *socketDeadlines) init(now time.Time) {
	d.markAlive(now)
	d.lastPing.Store(now.UnixNano())
}

// due reports whether the sweep must check the socket.
func (d *socketDeadlines) due(now time.Time) bool { return now.UnixNano() >= d.skipUntil.Load() }

// checkSoon makes the next sweep check the socket. Call it after a change that can start a deadline.
func (d *socketDeadlines) checkSoon() { d.skipUntil.Store(0) }

func (d *socketDeadlines) markAlive(now time.Time) { d.lastSeen.Store(now.UnixNano()) }

// silence returns the time since the last client frame.
func (d *socketDeadlines) silence(now time.Time) time.Duration {
	return time.Duration(now.UnixNano() - d.lastSeen.Load())
}

// claimPing reports whether a ping is due. It returns true at most once per interval.
func (d *socketDeadlines) claimPing(now time.Time, interval time.Duration) bool {
	last := d.lastPing.Load()
	return now.UnixNano()-last > int64(interval) && d.lastPing.CompareAndSwap(last, now.UnixNano())
}

// deadline is a point in time. The zero value never passes.
type deadline struct{ unixNano atomic.Int64 }

func (d *deadline) set(t time.Time) { d.unixNano.Store(t.UnixNano()) }

func (d *deadline) isSet() bool { return d.unixNano.Load() > 0 }

func (d *deadline) passed(now time.Time) bool {
	at := d.unixNano.Load()
	return at > 0 && now.UnixNano() > at
}
