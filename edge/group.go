package edge

import (
	"sync"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/frame"
)

// lane holds the groups on one lane of a link. The lane's reader holds mu for an entire batch.
type lane struct {
	mu     sync.Mutex
	groups map[frame.GroupID]*group
	batch  frameBatch // owned by the lane's reader
}

// group is the set of sessions on this edge that subscribe to a channel through one gateway.
type group struct {
	lane        *lane
	channel     topology.ChannelID
	rev         topology.Rev
	members     []member
	buf         []byte    // WebSocket frames of the current batch, shared by all members
	frames      int       // number of frames in buf
	delay       bool      // all frames in buf may be delayed
	lastEventAt time.Time // when the group last delivered an event
}

type member struct {
	a *attachment
	c *cursor
}

// handleGroupFrame buffers an event for the group's members; frameBatch.deliver sends it. Only the
// next rev is accepted (E1). A duplicate is dropped, and a gap means that events were lost, so all
// members are resumed.
func (w *gatewayLink) handleGroupFrame(g *group, f frame.GroupFrame, batch *frameBatch) {
	ephemeral := f.From == 0 && f.To == 0
	switch {
	case ephemeral:
	case f.To <= g.rev || f.To < f.From:
		return
	case f.From != g.rev+1:
		w.pool.log.Warn("detected event gap in channel; resuming its sessions", "gateway", string(w.gateway.ID), "channel", string(g.channel), "rev", uint64(g.rev))
		batch.deliver()
		for _, m := range g.removeAll() {
			batch.repair = append(batch.repair, m.a)
		}
		g.rev = f.To
		return
	default:
		g.rev = f.To
	}
	if len(g.buf)+headerBytesMax+len(f.Payload) > coalesceBytes {
		batch.deliver()
	}
	if g.frames == 0 {
		batch.groups = append(batch.groups, g)
		g.startBuffer(f.Payload)
	} else {
		g.delay = g.delay && g.mayDelay(f.Payload)
		g.buf = appendWSFrame(g.buf, opText, f.Payload)
	}
	g.frames++
	w.pool.metrics.delivered.Add(float64(len(g.members)))
}

// startBuffer puts the first event of a batch in buf, and may overwrite payload. It never reuses written bytes of buf,
// which may still be in send queues.
func (g *group) startBuffer(payload []byte) {
	if g.delay = g.mayDelay(payload); !g.delay {
		g.buf = textFrameInPlace(payload)
		return
	}
	if cap(g.buf) < headerBytesMax+len(payload) {
		g.buf = make([]byte, 0, burstBufferBytes)
	}
	g.buf = appendWSFrame(g.buf, opText, payload)
}

// deliver queues each group's buffered frames for its members, who share one buffer. The caller
// must hold the lane's mu.
func (b *frameBatch) deliver() {
	if len(b.groups) == 0 {
		return
	}
	now := time.Now()
	for i, g := range b.groups {
		buf := g.buf
		g.buf, g.frames, g.lastEventAt = nil, 0, now
		if g.delay {
			g.buf = buf[len(buf):] // lets send queues merge the next batch with this one
		}
		for _, m := range g.members {
			if c := &m.a.s.socket; !g.delay || !c.pushDelayed(buf) {
				b.push(c, buf)
			}
		}
		b.groups[i] = nil
	}
	b.groups = b.groups[:0]
}

// removeAll removes and returns all members, setting their cursors to the group's rev.
func (g *group) removeAll() []member {
	ms := g.members
	g.members = nil
	for _, m := range ms {
		m.a.ungroup(m.c)
	}
	return ms
}

// add adds a member whose cursor is at the group's rev. The caller must hold the lane's mu and the
// session's mu.
func (g *group) add(a *attachment, c *cursor) {
	c.channel = g.channel // share one copy of the string among all members
	c.group, c.memberIndex = g, len(g.members)
	g.members = append(g.members, member{a: a, c: c})
}

// remove removes one member. The caller must hold the lane's mu and the session's mu.
func (g *group) remove(c *cursor) {
	last := len(g.members) - 1
	g.members[c.memberIndex] = g.members[last]
	g.members[c.memberIndex].c.memberIndex = c.memberIndex
	g.members[last] = member{}
	g.members = g.members[:last]
	c.ungroup()
}

func (w *gatewayLink) handleJoin(g *group, f frame.Join, batch *frameBatch) {
	if f.Rev > g.rev { // the group has missed events
		for _, m := range g.removeAll() {
			batch.repair = append(batch.repair, m.a)
		}
		g.rev = f.Rev
	}
	for _, id := range f.Sessions {
		a := w.find(id)
		if a == nil {
			continue
		}
		if !a.join(g) {
			batch.repair = append(batch.repair, a)
		}
	}
}

// handleLeave unsubscribes sessions from a channel. They receive no later events.
func (w *gatewayLink) handleLeave(g *group, f frame.Leave) {
	for _, id := range f.Sessions {
		if a := w.find(id); a != nil {
			a.leave(g)
		}
	}
}
