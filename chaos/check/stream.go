package check

import (
	"slices"

	"parley/chaos/history"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// resetAfter is how far behind a cursor may be before a reset is in order.
const resetAfter = 10_000

// stream: per client and channel, from the first hello on, every rev once and in
// order, over however many sockets; to the head, if the last one was open in the
// end.
func checkStream(r *Run, _ Options, f *finding) {
	r.eachClient(func(p *clientLog) {
		c := consumer{r: r, p: p, f: f, cursors: map[topology.ChannelID]topology.Rev{}}
		for _, l := range p.lines {
			if l.AtUS > r.end {
				break
			}
			c.process(l)
		}
		c.checkCaughtUp()
	})
}

// consumer follows what one client was given.
type consumer struct {
	r       *Run
	p       *clientLog
	f       *finding
	cursors map[topology.ChannelID]topology.Rev
	socket  uint64 // 0 = none is open
	resume  bool
	began   bool
	last    *Line
}

func (c *consumer) process(l *Line) {
	switch l.Kind { //nolint:exhaustive // the rest is no stream
	case history.Open:
		c.socket, c.resume = l.Socket, l.Resumed
	case history.Close:
		c.socket = 0
	case history.Resume:
		for ch, rev := range l.Cursors {
			if seen, ok := c.cursors[ch]; ok && rev > seen {
				c.f.violate("%s resumed channel %s at rev %d (%s), having been given %d", c.p.name, ch, rev, l.at(), seen)
			}
			c.cursors[ch] = rev
		}
	case history.Frame:
		c.last = l
		c.frame(l)
	}
}

func (c *consumer) frame(l *Line) {
	e := l.Event
	switch {
	case e.Type == chat.TypeHello && !c.resume:
		c.cursors[chat.UserCursor] = topology.Rev(e.URev)
		for _, ch := range e.Hello {
			c.cursors[ch.ID] = ch.Rev
		}
		c.began = true
	case e.Type == chat.TypeMessage, e.Type == chat.TypeChannel && e.Rev != 0:
		c.advance(l, e.ChannelID, e.Rev)
		if e.Event == chat.MemberLeft && slices.Contains(e.UserIDs, c.p.user) { // its "lost" may have come before
			delete(c.cursors, e.ChannelID)
		}
	case e.Type == chat.TypeChannel && e.URev != 0:
		c.advance(l, chat.UserCursor, topology.Rev(e.URev))
		if e.Event == chat.ChannelLost {
			delete(c.cursors, e.ChannelID)
		}
	case e.Type == chat.TypeResumed:
		c.f.examined++
		if seen, ok := c.cursors[e.ChannelID]; ok && seen != e.Rev && e.ChannelID != chat.UserCursor {
			c.f.violate("%s was told that channel %s is resumed to rev %d (%s), having been given %d", c.p.name, e.ChannelID, e.Rev, l.at(), seen)
		}
	case e.Type == chat.TypeReset:
		if seen, ok := c.cursors[e.ChannelID]; ok && e.Rev < seen+resetAfter {
			c.f.violate("%s was reset from rev %d to %d of channel %s (%s), though it was not far behind", c.p.name, seen, e.Rev, e.ChannelID, l.at())
		}
		c.cursors[e.ChannelID] = e.Rev
	}
}

// advance is one rev given.
func (c *consumer) advance(l *Line, ch topology.ChannelID, rev topology.Rev) {
	c.f.examined++
	seen, known := c.cursors[ch]
	switch {
	case known && rev <= seen:
		c.f.violate("%s was given rev %d of %s again (%s), after %d", c.p.name, rev, ch, l.at(), seen)
	case known && rev > seen+1:
		c.f.violate("%s was given rev %d of %s (%s) after %d: %d are missing", c.p.name, rev, ch, l.at(), seen, rev-seen-1)
	}
	c.cursors[ch] = rev
}

// tail: who was there in the end has everything.
func (c *consumer) checkCaughtUp() {
	if c.socket == 0 || !c.began {
		return
	}
	for ch, rev := range c.cursors {
		final := c.r.channels[ch]
		if ch == chat.UserCursor || final == nil || final.head == nil {
			continue
		}
		c.f.examined++
		if rev < final.head.Rev {
			c.f.violate("%s was given channel %s up to rev %d only; its head is %d (%s)", c.p.name, ch, rev, final.head.Rev, final.head.at())
		}
	}
}
