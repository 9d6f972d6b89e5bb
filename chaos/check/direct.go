package check

import (
	"fmt"
	"slices"

	"parley/chaos/history"
	"parley/internal/topology"
)

// checkConversationsUnique verifies that the same users always get the same direct conversation, and
// that it is private to exactly those users.
func checkConversationsUnique(r *Run, f *finding) {
	first := map[string]*Line{}
	for _, o := range r.openedDMs {
		if !o.ok() {
			continue
		}
		f.examined++
		users := fmt.Sprint(o.begin.Members)
		if old := first[users]; old != nil && old.Channel != o.end.Channel {
			f.violate("users %s have the conversations %s (%s) and %s (%s)", users, old.Channel, old.at(), o.end.Channel, o.end.at())
		}
		first[users] = o.end
		if c := r.channels[o.end.Channel]; c != nil && c.head != nil && (!c.head.Private || !slices.Equal(c.head.Members, o.begin.Members)) {
			f.violate("the conversation of %s (%s) is not private to these users (%s)", users, o.end.at(), c.head.at())
		}
	}
}

// checkDirectDelivered verifies that the client received each direct message sent to its user after
// its first hello. Cursors cannot show this for a conversation that the client never learned about.
func (c *consumer) checkDirectDelivered() {
	received := map[topology.MessageID]bool{}
	c.p.frames(func(l *Line) bool {
		if m := l.Event.Message; m != nil {
			received[m.MessageID] = true
		}
		return true
	})
	for _, o := range c.r.posts {
		final := c.r.channels[o.begin.Channel]
		if o.begin.Do != history.DoDirectPost || !o.ok() || o.begin.AtUS < c.helloAt || final == nil || final.head == nil {
			continue
		}
		if slices.Contains(final.head.Members, c.p.user) && !received[o.end.MessageID] {
			c.f.violate("%s never received direct message %s (%s)", c.p.name, o.end.MessageID, o.end.at())
		}
	}
}
