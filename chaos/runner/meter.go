package runner

import (
	"bytes"
	"sync"
	"time"

	"parley/chaos/history"
)

// meter follows the swarm's history as it is written. It ignores the control group.
type meter struct {
	mu     sync.Mutex
	users  map[string]*meteredUser
	closed map[string]int // sockets, by edge URL
	failed int            // posts

	windowStart int64 // µs
	current     window
}

type meteredUser struct {
	edge     string
	received int64 // µs; the time of its last message
	// In µs: when the post in flight was sent, and the first of the posts since the last ack; 0 = none.
	sent, waitingSince int64
}

// window summarizes the posts that were sent since meter.startWindow.
type window struct {
	acked, failed int
	longest       time.Duration
}

func newMeter() *meter { return &meter{users: map[string]*meteredUser{}, closed: map[string]int{}} }

func (m *meter) observe(r history.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := m.users[r.Client]
	switch {
	case r.Kind == history.Client && r.Role != history.RoleControl:
		m.users[r.Client] = &meteredUser{}
	case u == nil:
	case r.Kind == history.Open:
		u.edge = r.Edge
	case r.Kind == history.Close:
		m.closed[u.edge]++
	case r.Kind == history.Frame && bytes.Contains(r.Raw, []byte(`"type":"message"`)):
		u.received = r.AtUS
	case r.Do != history.DoPost:
	case r.Kind == history.Invoke:
		if u.sent = r.AtUS; u.waitingSince == 0 {
			u.waitingSince = r.AtUS
		}
	default:
		m.complete(u, r)
	}
}

func (m *meter) complete(u *meteredUser, r history.Record) {
	w := &m.current
	if u.sent < m.windowStart {
		w = &window{}
	}
	if r.Kind == history.OK {
		w.acked++
		w.longest, u.waitingSince = max(w.longest, time.Duration(r.AtUS-u.sent)*time.Microsecond), 0
	} else {
		w.failed++
		m.failed++
	}
	u.sent = 0
}

func (m *meter) startWindow() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.windowStart, m.current = time.Now().UnixMicro(), window{}
}

// window includes the posts in flight.
func (m *meter) window() window {
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.current
	for _, u := range m.users {
		if u.sent >= m.windowStart {
			w.longest = max(w.longest, time.Since(time.UnixMicro(u.sent)))
		}
	}
	return w
}

// allReceived reports whether every user with a socket has received a message in the window.
func (m *meter) allReceived() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, u := range m.users {
		if u.edge != "" && u.received < m.windowStart {
			return false
		}
	}
	return true
}

// status returns the longest current wait for an ack, and the number of failed posts.
func (m *meter) status() (waiting time.Duration, failed int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, u := range m.users {
		if u.waitingSince != 0 {
			waiting = max(waiting, time.Since(time.UnixMicro(u.waitingSince)))
		}
	}
	return waiting, m.failed
}

func (m *meter) closedSockets(edge string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.closed[edge]
}
