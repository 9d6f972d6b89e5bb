package chatui

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// channelEntry is a joined channel and its unread counts.
type channelEntry struct {
	channel          chat.Channel
	unread, mentions uint64
	lastRead         topology.MessageID // read position
	dirty            bool               // the counts have changed since the last mark-read request
}

// badge formats the unread and mention counts, or returns "" if both are zero.
func (p *channelEntry) badge() string {
	switch {
	case p.mentions > 0 && p.unread == 0: // mentions in threads only
		return fmt.Sprintf("@%d", p.mentions)
	case p.mentions > 0:
		return fmt.Sprintf("%d @%d", p.unread, p.mentions)
	case p.unread > 0:
		return strconv.FormatUint(p.unread, 10)
	default:
		return ""
	}
}

// channelList holds the user's channels, sorted by name, followed by the direct conversations.
type channelList struct{ entries []*channelEntry }

// listChannels returns the user's channels, without unread counts, and the channels that the user
// can join.
func (s *session) listChannels(ctx context.Context) (own *channelList, others []chat.Channel, err error) {
	own = &channelList{}
	err = s.forEachChannel(ctx, func(ch chat.Channel) bool {
		if ch.IsMember {
			own.add(ch)
		} else {
			others = append(others, ch)
		}
		return false
	})
	if err != nil {
		return nil, nil, err
	}
	direct, err := s.openDMs(ctx)
	for _, ch := range direct {
		own.add(ch)
	}
	return own, others, err
}

func (l *channelList) add(ch chat.Channel) {
	if p := l.get(ch.ID); p != nil {
		p.channel = ch
		return
	}
	l.entries = append(l.entries, &channelEntry{channel: ch})
	slices.SortFunc(l.entries, func(a, b *channelEntry) int {
		return cmp.Or(cmp.Compare(a.channel.Kind, b.channel.Kind), cmp.Compare(a.channel.Name, b.channel.Name))
	})
}

func (l *channelList) remove(ch topology.ChannelID) {
	l.entries = slices.DeleteFunc(l.entries, func(p *channelEntry) bool { return p.channel.ID == ch })
}

func (l *channelList) get(ch topology.ChannelID) *channelEntry {
	if i := l.index(ch); i >= 0 {
		return l.entries[i]
	}
	return nil
}

func (l *channelList) index(ch topology.ChannelID) int {
	return slices.IndexFunc(l.entries, func(p *channelEntry) bool { return p.channel.ID == ch })
}

// find looks up a channel by name or ID.
func (l *channelList) find(name string) (chat.Channel, bool) {
	name = strings.TrimPrefix(name, "#")
	for _, p := range l.entries {
		if p.channel.Name == name || string(p.channel.ID) == name {
			return p.channel, true
		}
	}
	return chat.Channel{}, false
}

// setAll updates the read state of all channels.
func (l *channelList) setAll(r chat.UnreadResponse) {
	for _, s := range r.Channels {
		l.set(s)
	}
}

func (l *channelList) set(s chat.ReadState) {
	p := l.get(s.ChannelID)
	if p == nil {
		return
	}
	p.unread, p.mentions = s.UnreadCount, s.MentionCount
	if s.LastReadMessageID != nil {
		p.lastRead = *s.LastReadMessageID
	}
}

// countsStale reports whether messages arrived while a mark-read request was in flight, making the
// counts in its response stale. If so, it applies only the read position.
func (l *channelList) countsStale(s chat.ReadState) bool {
	p := l.get(s.ChannelID)
	if p == nil || !p.dirty {
		return false
	}
	if s.LastReadMessageID != nil {
		p.lastRead = *s.LastReadMessageID
	}
	return true
}

// countMessage updates the counts for another user's message. As on the server, a reply does not
// count as unread, but a mention in it does count.
func (l *channelList) countMessage(m chat.Message, mention bool) {
	p := l.get(m.ChannelID)
	if p == nil {
		return
	}
	if m.ThreadRoot == nil {
		p.unread++
		p.dirty = true
	}
	if mention {
		p.mentions++
		p.dirty = true
	}
}

// unreadExcept returns the number of unread messages outside the current channel.
func (l *channelList) unreadExcept(current topology.ChannelID) (n uint64) {
	for _, p := range l.entries {
		if p.channel.ID != current {
			n += p.unread
		}
	}
	return n
}

// mentionsExcept returns the number of unread mentions outside the current channel.
func (l *channelList) mentionsExcept(current topology.ChannelID) (n uint64) {
	for _, p := range l.entries {
		if p.channel.ID != current {
			n += p.mentions
		}
	}
	return n
}
