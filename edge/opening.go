package edge

import (
	"slices"
	"time"

	"parley/internal/failpoint"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// sessionOpen is a snapshot of the state needed to open one session in a batch.
type sessionOpen struct {
	a       *attachment
	frame   frame.Open
	cursors []frame.Cursor
	resume  bool // send the cursors now
}

// openAll opens sessions on the gateway and resumes them from their cursors. It sends all Open
// frames, then the shared cursors as ResumeGroup frames, then the remaining cursors. A session
// whose client is still waiting for "resumed" events is opened with ResumeExpected, and its second
// hello is dropped.
func (w *gatewayLink) openAll(ss []*session) {
	batch := make([]sessionOpen, 0, len(ss))
	for _, s := range ss {
		if o, ok := w.open(s); ok {
			batch = append(batch, o)
		}
	}
	shared := sharedCursors(batch)
	for at, ids := range shared {
		for len(ids) > 0 {
			n := min(len(ids), frame.SessionsMax)
			w.queue(frame.Control, frame.ResumeGroup{Workspace: at.workspace, Channel: at.channel, Rev: at.rev, Sessions: ids[:n]})
			ids = ids[n:]
		}
	}
	for _, o := range batch {
		if !o.resume {
			continue
		}
		unshared := o.cursors[:0]
		for _, c := range o.cursors {
			if len(shared[o.position(c)]) == 0 {
				unshared = append(unshared, c)
			}
		}
		w.queue(frame.Control, resumeFrames(o.a.id, unshared)...)
	}
	w.flush()
}

// busiestFirst orders sessions by how soon their users would notice a delay: first those with
// pending requests, then by most recent channel activity.
func busiestFirst(ss []*session) []*session {
	type entry struct {
		*session
		hasPending  bool
		lastEventAt time.Time
	}
	all := make([]entry, len(ss))
	for i, s := range ss {
		s.mu.Lock()
		all[i] = entry{s, len(s.pending) > 0, s.lastEventAt}
		s.mu.Unlock()
	}
	slices.SortStableFunc(all, func(a, b entry) int {
		switch {
		case a.hasPending == b.hasPending:
			return b.lastEventAt.Compare(a.lastEventAt)
		case a.hasPending:
			return -1
		default:
			return 1
		}
	})
	out := make([]*session, len(all))
	for i, w := range all {
		out[i] = w.session
	}
	return out
}

// open attaches a session to this link unless it is closed or already attached.
func (w *gatewayLink) open(s *session) (sessionOpen, bool) {
	r, _ := w.pool.routes.Route(s.claims.Workspace) // without a route the epoch is 0, and the gateway reports any mismatch
	a := &attachment{id: topology.SessionID(w.pool.sessions.Add(1)), s: s, link: w}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.att != nil {
		return sessionOpen{}, false
	}
	if !w.add(a) { // the link has just closed
		w.pool.assignLater(s)
		return sessionOpen{}, false
	}
	s.att = a
	o := sessionOpen{a: a, frame: frame.Open{Session: a.id, Workspace: s.claims.Workspace, User: s.claims.User, Epoch: r.Epoch}}
	switch {
	case s.resume && (s.helloAt.IsZero() || !s.resumed || len(s.awaiting) > 0):
		o.frame.ResumeExpected = true
		o.resume = s.resumed
	case !s.helloAt.IsZero():
		o.frame.Rehomed = true
		o.resume = true
	}
	if o.resume {
		o.cursors = cursorList(s.cursors)
	}
	w.queue(frame.Control, o.frame) // under the lock, so that Open precedes the client's resume frame
	return o, true
}

// position is a cursor value. Sessions at the same position can be resumed together.
type position struct {
	workspace topology.WorkspaceID
	channel   topology.ChannelID
	rev       topology.Rev
}

func (o sessionOpen) position(c frame.Cursor) position {
	return position{workspace: o.frame.Workspace, channel: c.Channel, rev: c.Rev}
}

// sharedCursors returns the positions shared by two or more sessions. "@user" cursors are never
// shared.
func sharedCursors(batch []sessionOpen) map[position][]topology.SessionID {
	shared := map[position][]topology.SessionID{}
	for _, o := range batch {
		for _, c := range o.cursors {
			if c.Channel != chat.UserCursor {
				at := o.position(c)
				shared[at] = append(shared[at], o.a.id)
			}
		}
	}
	for at, ids := range shared {
		if len(ids) < 2 {
			delete(shared, at)
		}
	}
	return shared
}

// cursorList converts cursors to their wire form. The caller must hold the session's mu.
func cursorList(cs cursors) []frame.Cursor {
	out := make([]frame.Cursor, 0, len(cs))
	for _, c := range cs {
		rev := c.rev
		if failpoint.Mutant(failpoint.ResumeAhead) {
			rev++
		}
		out = append(out, frame.Cursor{Channel: c.channel, Rev: rev})
	}
	return out
}

// resumeFrames splits a session's cursors into one or more Resume frames.
func resumeFrames(id topology.SessionID, cs []frame.Cursor) []frame.Frame {
	var fs []frame.Frame
	for {
		n := min(len(cs), frame.CursorsMax)
		fs = append(fs, frame.Resume{Session: id, Cursors: cs[:n], Last: n == len(cs)})
		if cs = cs[n:]; len(cs) == 0 {
			return fs
		}
	}
}
