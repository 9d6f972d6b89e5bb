package edge

import (
	"time"

	"parley/internal/problem"
)

// postBackoff is how long the edge refuses a session's posts itself after the cell has refused one and asked
// for a delay at least that long. It sends those refusals at the end, in one write. A client that ignores the
// delay then costs little more than reading its frames.
const postBackoff = time.Second

// refusedPosts collects the frame IDs of the posts that arrive during a backoff.
type refusedPosts struct {
	err *problem.Error
	ids []string
}

// backOff starts a backoff unless the session is in one.
func (s *session) backOff(refusal *problem.Error) {
	q := &s.requests
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.refused != nil {
		return
	}
	q.refused = &refusedPosts{err: refusal}
	time.AfterFunc(postBackoff, s.endBackoff)
}

func (s *session) endBackoff() {
	q := &s.requests
	q.mu.Lock()
	refusal, ids := q.refused.err, q.refused.ids
	q.refused = nil
	q.mu.Unlock()
	s.owner.metrics.refused.WithLabelValues(string(refusal.Kind)).Add(float64(len(ids)))
	event, flush := errorEvent("", refusal), false
	for _, event.ID = range ids {
		flush = s.socket.push(eventFrame(event)) || flush
	}
	if flush {
		s.owner.pool.flushers.flush([]*clientSocket{&s.socket})
	}
}
