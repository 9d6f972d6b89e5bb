package agree

import (
	"context"
	"slices"

	"parley/cell/change"
	"parley/cell/readstate"
	"parley/internal/topology"
)

// channelMentions is who is mentioned how often in a channel, as its log says.
type channelMentions struct {
	tally
	// older are those in replies to messages that are older than the log. What an earlier
	// version stored of them can't be told from what is older itself, and is not counted.
	older tally

	top    []digest
	before topology.Seq
	first  topology.Rev
	head   topology.Rev
}

// tally counts mentions.
type tally struct {
	direct map[topology.UserID]uint64 // by others, in changes that do not mention everybody
	all    uint64                     // changes that mention everybody
	allBy  map[topology.UserID]uint64 // those, by author
}

func newTally() tally {
	return tally{direct: map[topology.UserID]uint64{}, allBy: map[topology.UserID]uint64{}}
}

// add counts a change that is, or replies to, the message of seq.
func (n *channelMentions) add(ch *change.Change, seq topology.Seq) {
	if seq <= n.before {
		n.older.add(ch)
		return
	}
	n.tally.add(ch)
}

func (n *tally) add(ch *change.Change) {
	if slices.Contains(ch.Mentions, change.MentionAll) {
		n.all++
		n.allBy[ch.Author]++
		return
	}
	for _, u := range ch.Mentions {
		if u != ch.Author {
			n.direct[u]++
		}
	}
}

func (n *tally) count(u topology.UserID) uint64 { return n.direct[u] + n.all - n.allBy[u] }

// expected is what the badge of a user would count who has read nothing that is in the log.
func (n *channelMentions) expected(u topology.UserID) (lo, hi uint64) {
	lo = n.tally.count(u)
	return min(lo, readstate.MentionsMax), min(lo+n.older.count(u), readstate.MentionsMax)
}

// workspaceMentions is a workspace's channels.
type workspaceMentions map[topology.ChannelID]*channelMentions

func (m workspaceMentions) addChannel(ch topology.ChannelID) *channelMentions {
	n := &channelMentions{tally: newTally(), older: newTally()}
	m[ch] = n
	return n
}

// checkReadStates compares the marks and mentions of everybody.
func (c *checker) checkReadStates(ctx context.Context, p topology.Place, m workspaceMentions) error {
	for after := topology.UserID(""); ; {
		us, err := c.Directory.Users(ctx, p, after, pageSize)
		if err != nil || len(us) == 0 {
			return err
		}
		for _, u := range us {
			if err := c.checkReadState(ctx, readstate.User{Place: p, ID: u.ID}, m); err != nil {
				return err
			}
			after = u.ID
		}
	}
}

func (c *checker) checkReadState(ctx context.Context, u readstate.User, m workspaceMentions) error {
	c.report.Users++
	marks, err := c.Marks.Marks(ctx, u)
	if err != nil {
		return err
	}
	for ch, mark := range marks {
		c.report.Marks++
		n := m[ch]
		_, deleted := c.known.pendingPurge(topology.ChannelRef{Place: u.Place, Channel: ch})
		switch {
		case n == nil && deleted: // it will be forgotten
		case n == nil:
			c.report.add(InReadState, ch, "user %s has a mark in a channel that is not there", u.ID)
		case mark.Seq > n.before+topology.Seq(len(n.top)):
			c.report.add(InReadState, ch, "user %s has read up to seq %d, the log ends at %d", u.ID, mark.Seq, n.before+topology.Seq(len(n.top)))
		case mark.Rev > n.head:
			c.report.add(InReadState, ch, "user %s has read replies up to rev %d, the log ends at %d", u.ID, mark.Rev, n.head)
		case mark.Seq > n.before && n.top[mark.Seq-n.before-1].id != mark.Message:
			c.report.add(InReadState, ch, "user %s's mark at seq %d names message %s", u.ID, mark.Seq, mark.Message)
		}
	}
	in, err := c.Directory.ChannelsOf(ctx, u.Place, u.ID)
	if err != nil || len(in) == 0 {
		return err
	}
	from := make(map[topology.ChannelID]readstate.From, len(in))
	for _, ms := range in {
		if n := m[ms.Channel]; n != nil {
			from[ms.Channel] = readstate.From{Seq: n.before, Rev: n.first - min(n.first, 1)} // what is older than the log can't be counted
		}
	}
	counts, err := c.Marks.Mentions(ctx, u, from)
	if err != nil {
		return err
	}
	for ch := range from {
		c.report.Mentions += counts[ch]
		if lo, hi := m[ch].expected(u.ID); counts[ch] < lo || counts[ch] > hi {
			c.report.add(InReadState, ch, "user %s is mentioned %d times, in the log %d times", u.ID, counts[ch], hi)
		}
	}
	return nil
}
