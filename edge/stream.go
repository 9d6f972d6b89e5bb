package edge

import (
	"slices"
	"time"

	"parley/internal/failpoint"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// eventStream tracks what a client has received, so that any gateway can continue the stream
// without a gap or a duplicate (E1). The session's mu guards it. A caller that passes a group must
// also hold the mu of the group's lane.
type eventStream struct {
	cursors         cursors
	awaiting        map[topology.ChannelID]struct{} // resume cursors that are not yet live or rejected
	helloAt         time.Time                       // zero until the hello is sent
	lastEventAt     int64                           // latest event in the suspended groups, in Unix ns
	resumeAnnounced bool                            // the client connected with resume=1
	resumeReceived  bool
}

func (e *eventStream) started() bool { return !e.helloAt.IsZero() }

// start initializes the cursors from the first hello. Without those cursors, a link failure before
// the first event would leave a gap.
func (e *eventStream) start(h *chat.Hello, now time.Time) {
	e.helloAt = now
	e.cursors = slices.Grow(e.cursors, len(h.Channels)+1)
	e.initCursor(chat.UserCursor, topology.Rev(h.URev))
	if !e.resumeAnnounced {
		all := make([]cursor, len(h.Channels)) // small objects would each keep a span of garbage in memory
		for i, c := range h.Channels {
			if e.cursors.find(c.ID) == nil {
				all[i] = cursor{channel: c.ID, rev: c.Rev}
				e.cursors.put(&all[i])
			}
		}
	}
}

// initCursor returns the channel's cursor, creating it at rev if there is none.
func (e *eventStream) initCursor(ch topology.ChannelID, rev topology.Rev) *cursor {
	c := e.cursors.find(ch)
	if c == nil {
		c = &cursor{channel: ch, rev: rev}
		e.cursors.put(c)
	}
	return c
}

// expectsResume reports whether the client has announced a resume frame and not sent it yet.
func (e *eventStream) expectsResume() bool { return e.resumeAnnounced && !e.resumeReceived }

func (e *eventStream) resumeOverdue(now time.Time) bool {
	return e.expectsResume() && e.started() && now.Sub(e.helloAt) > chat.ResumeWait
}

// resume stores the cursors of the resume frame that the stream expects.
func (e *eventStream) resume(revs map[topology.ChannelID]topology.Rev) {
	e.resumeReceived = true
	e.awaiting = make(map[topology.ChannelID]struct{}, len(revs))
	for ch, rev := range revs {
		e.cursors.put(&cursor{channel: ch, rev: rev})
		if ch != chat.UserCursor {
			e.awaiting[ch] = struct{}{}
		}
	}
}

// markResumed records that the gateway has finished handling the client's resume cursor for ch.
func (e *eventStream) markResumed(ch topology.ChannelID) {
	if delete(e.awaiting, ch); len(e.awaiting) == 0 {
		e.awaiting = nil
	}
}

// prepareOpen sets the flags that tell a gateway how to continue the stream. If resume is true, the
// returned cursors must follow the frame.
func (e *eventStream) prepareOpen(f *frame.Open) (cs []frame.Cursor, resume bool) {
	switch {
	case e.resumeAnnounced && (!e.started() || !e.resumeReceived || len(e.awaiting) > 0):
		f.ResumeExpected, resume = true, e.resumeReceived
	case e.started():
		f.Rehomed, resume = true, true
	}
	if resume {
		cs = e.wireCursors()
	}
	return cs, resume
}

// wireCursors returns the cursors in their wire form.
func (e *eventStream) wireCursors() []frame.Cursor {
	out := make([]frame.Cursor, 0, len(e.cursors))
	for _, c := range e.cursors {
		rev := c.rev
		if failpoint.Mutant(failpoint.ResumeAhead) {
			rev++
		}
		out = append(out, frame.Cursor{Channel: c.channel, Rev: rev})
	}
	return out
}

// advance applies a frame that is addressed to this session alone. A catch-up event advances a
// cursor; a state update has none. It returns false if a group has already delivered the event.
func (e *eventStream) advance(f frame.SessionFrame) bool {
	if f.Channel == "" || f.Channel == chat.UserCursor && f.To == 0 {
		return true
	}
	if f.To == 0 { // the user is not a member of the channel (C8)
		if c := e.cursors.find(f.Channel); c != nil && c.group == nil {
			e.cursors.drop(f.Channel)
		}
		e.markResumed(f.Channel)
		return true
	}
	c := e.initCursor(f.Channel, f.To)
	if c.group == nil {
		c.rev = f.To
		return true
	}
	return f.From == 0 || f.To > c.group.rev
}

// join adds a to a group. If the channel's cursor differs from the group's rev, it returns the
// cursor's rev and false instead.
func (e *eventStream) join(g *group, a *attachment) (topology.Rev, bool) {
	switch c := e.initCursor(g.channel, g.rev); {
	case c.group != nil: // duplicate Join
	case c.rev != g.rev:
		return c.rev, false
	default:
		e.markResumed(g.channel)
		g.add(a, c)
	}
	return g.rev, true
}

// leave removes the session from a group and deletes its cursor, so that a rejoin starts over.
func (e *eventStream) leave(g *group) {
	if c := e.cursors.find(g.channel); c != nil && c.group == g {
		g.remove(c)
		e.cursors.drop(g.channel)
	}
}

// membership is a cursor and the group that it was in when memberships returned it.
type membership struct {
	cursor *cursor
	group  *group
}

func (e *eventStream) memberships() []membership {
	ms := make([]membership, 0, len(e.cursors))
	for _, c := range e.cursors {
		if c.group != nil {
			ms = append(ms, membership{c, c.group})
		}
	}
	return ms
}

// suspend ends a membership if it still exists, and keeps the cursor for the next gateway.
func (e *eventStream) suspend(m membership) {
	if m.cursor.group != m.group {
		return
	}
	if at := m.group.lastEventAt; !at.IsZero() {
		e.lastEventAt = max(e.lastEventAt, at.UnixNano())
	}
	m.group.remove(m.cursor)
}

// forkCursors replaces the cursors with copies and leaves the originals in their groups. Only
// failpoint.TrustOldLink uses it.
func (e *eventStream) forkCursors() {
	for i, c := range e.cursors {
		e.cursors[i] = &cursor{channel: c.channel, rev: c.rev}
		if c.group != nil {
			e.cursors[i].rev = c.group.rev
		}
	}
}
