package chatui

import (
	"encoding/json"
	"slices"
	"time"

	tea "charm.land/bubbletea/v2"

	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Retention removes a long history in a burst of events. The screen reloads the unread counts once per
// expiryRefreshDelay, and plain mode prints one notice per expiryNoticeInterval.
const (
	expiryRefreshDelay   = time.Second
	expiryNoticeInterval = time.Minute
)

// expiryRefreshMsg asks for the unread counts after messages have expired.
type expiryRefreshMsg struct{}

// handleExpired removes the messages that the retention period has removed. It keeps the scroll
// position, because this can happen at any time while the user reads.
func (m *screen) handleExpired(event []byte) tea.Cmd {
	var e chat.MessagesExpiredEvent
	if json.Unmarshal(event, &e) != nil {
		return nil
	}
	m.expired[e.ChannelID] = max(m.expired[e.ChannelID], e.BeforeTS)
	m.cache.dropChannel(e.ChannelID)
	m.dropExpired()
	if m.refreshPending {
		return nil
	}
	m.refreshPending = true
	return func() tea.Msg {
		_ = sleep.For(m.ctx, expiryRefreshDelay) // the program is ending if this fails
		return expiryRefreshMsg{}
	}
}

// dropExpired removes expired messages from the open panes. It also runs after a page has loaded,
// which an event may have overtaken.
func (m *screen) dropExpired() {
	if len(m.expired) == 0 {
		return
	}
	p := m.current.pane
	p.dropExpired(m.expired)
	if t := m.current.thread; t != nil {
		t.pane.dropExpired(m.expired)
		if t.root.TS < m.expired[t.root.ChannelID] {
			clearContent(&t.root)
			t.title = m.threadTitle(t.root)
		}
	}
	if _, left := p.newest(); p.loaded && p.hasNewer && !left { // no message remains to page from
		m.current.pane = newPane(m.draw)
	}
}

// dropExpired removes the messages and search results that are older than their channel's bound. A
// thread root stays as a deleted message, because it may have younger replies.
func (p *pane) dropExpired(bounds map[topology.ChannelID]chat.Timestamp) {
	p.items = slices.DeleteFunc(p.items, func(it *item) bool {
		msg := &it.msg
		if it.notice.result != nil {
			msg = &it.notice.result.msg
		}
		switch {
		case msg.MessageID == "" || msg.TS >= bounds[msg.ChannelID]:
			return false
		case it.msg.ReplyCount > 0:
			clearContent(msg)
			it.rows = nil
			return false
		}
		p.unindex(it)
		return true
	})
}

// describeExpiry returns the notice for an event in plain mode, or false if it printed one recently.
func (p *plain) describeExpiry() (line, bool) {
	if time.Since(p.lastExpiry) < expiryNoticeInterval {
		return line{}, false
	}
	p.lastExpiry = time.Now()
	return line{Text: "old messages were removed because they reached the channel's retention period"}, true
}
