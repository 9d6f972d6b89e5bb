package edge

import (
	"sync"
	"time"

	"parley/internal/topology"
)

// openPriority says how soon a user would notice that a session is not open on a gateway.
type openPriority int

// The priorities, from the highest.
const (
	priorityPost       openPriority = iota // a post is waiting
	priorityConnecting                     // the client will give up and repeat its TLS handshake
	priorityWaiting                        // the client has acted, or one of its channels has changed
	priorityPatient                        // the client is connecting, and stays while it gets waiting events
	priorityIdle
	numPriorities
)

// window returns the number of unanswered opens on a link up to which sessions of this priority are sent. The others
// stay at the edge, where they can still be promoted.
func (p openPriority) window() int { return [...]int{2048, 512, 384, 256, 128}[p] }

const (
	// openBatch is the most sessions that are opened together, and minOpenBatch the room that a batch waits for.
	openBatch, minOpenBatch = 64, 32
	// openWindowTimeout limits the wait for room, because one workspace's sessions may all be waiting for its standby
	// or its cutover.
	openWindowTimeout = 250 * time.Millisecond
)

// openQueue holds the sessions that wait to be opened on one gateway, by priority. It acquires no other lock.
type openQueue struct {
	mu sync.Mutex
	// An entry of lists or byChannel is valid while sessions has its session at that priority.
	sessions  map[*session]openPriority
	lists     [numPriorities][]*session
	byChannel map[topology.ChannelID][]*session // those with priorityIdle
}

// add queues a session. channels are those whose changes promote it.
func (q *openQueue) add(s *session, p openPriority, channels []topology.ChannelID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.sessions == nil {
		q.sessions, q.byChannel = map[*session]openPriority{}, map[topology.ChannelID][]*session{}
	}
	q.sessions[s], q.lists[p] = p, append(q.lists[p], s)
	for _, ch := range channels {
		q.byChannel[ch] = append(q.byChannel[ch], s)
	}
}

// promote raises the priority of a session if it is queued.
func (q *openQueue) promote(s *session, to openPriority) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.promoteLocked(s, to)
}

func (q *openQueue) promoteLocked(s *session, to openPriority) {
	if p, queued := q.sessions[s]; queued && to < p {
		q.sessions[s], q.lists[to] = to, append(q.lists[to], s)
	}
}

// promoteMembers promotes the sessions that have a cursor in a channel.
func (q *openQueue) promoteMembers(ch topology.ChannelID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, s := range q.byChannel[ch] {
		q.promoteLocked(s, priorityWaiting)
	}
	delete(q.byChannel, ch)
}

func (q *openQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.sessions)
}

// take removes the next sessions, as many as room returns for their priority. It skips no priority.
func (q *openQueue) take(room func(openPriority) int) (batch []*session) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for p := range numPriorities {
		list := q.lists[p]
		for limit := room(p); len(list) > 0; list[0], list = nil, list[1:] {
			if at, queued := q.sessions[list[0]]; !queued || at != p {
				continue
			}
			if len(batch) >= limit {
				break
			}
			delete(q.sessions, list[0])
			batch = append(batch, list[0])
		}
		if q.lists[p] = list; len(list) > 0 {
			return batch
		}
	}
	q.sessions, q.byChannel, q.lists = nil, nil, [numPriorities][]*session{} // a map keeps its peak size
	return batch
}
