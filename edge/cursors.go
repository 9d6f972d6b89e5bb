package edge

import (
	"cmp"
	"slices"

	"parley/internal/topology"
)

// cursor is a session's position in a channel: the group's rev while the session is in a group, and
// rev otherwise. Writers hold both the lane's and the session's mutex, so readers need only one of
// them. memberIndex is guarded by the lane's mutex alone.
type cursor struct {
	channel     topology.ChannelID
	rev         topology.Rev
	group       *group
	memberIndex int
}

// ungroup saves the group's rev in the cursor and clears its group.
func (c *cursor) ungroup() { c.rev, c.group = c.group.rev, nil }

// cursors holds a session's cursors, sorted by channel. It is a slice because a map with a dozen
// entries would be half of an idle session's memory.
type cursors []*cursor

func (cs *cursors) search(ch topology.ChannelID) (int, bool) {
	return slices.BinarySearchFunc(*cs, ch, func(c *cursor, ch topology.ChannelID) int { return cmp.Compare(c.channel, ch) })
}

// find returns the channel's cursor, or nil if there is none.
func (cs *cursors) find(ch topology.ChannelID) *cursor {
	if i, ok := cs.search(ch); ok {
		return (*cs)[i]
	}
	return nil
}

// put inserts c, replacing any existing cursor for its channel.
func (cs *cursors) put(c *cursor) {
	i, ok := cs.search(c.channel)
	if ok {
		(*cs)[i] = c
		return
	}
	*cs = slices.Insert(*cs, i, c)
}

// drop removes a channel's cursor.
func (cs *cursors) drop(ch topology.ChannelID) {
	if i, ok := cs.search(ch); ok {
		*cs = slices.Delete(*cs, i, i+1)
	}
}
