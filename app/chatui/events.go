package chatui

import (
	"cmp"
	"encoding/json"
	"slices"

	tea "charm.land/bubbletea/v2"

	"parley/client"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// handleEvent applies a stream event. It ignores events that it cannot decode, which come from
// newer servers.
func (m *screen) handleEvent(e client.Event) tea.Cmd {
	open := e.ChannelID == m.current.channel.ID
	switch e.Type {
	case chat.TypeHello: // reconnected: refresh the read state and retry failed requests
		m.marked, m.status = "", ""
		m.current.pane.stalled, m.pane().stalled = false, false
		if m.current.thread != nil {
			m.current.thread.marked = ""
		}
		return m.fetchUnread()
	case chat.TypeError:
		m.status = cmp.Or(outageReason(e), m.status)
	case chat.TypeMessage:
		var v chat.MessageEvent
		if json.Unmarshal(e.Raw, &v) == nil {
			return tea.Batch(m.handleMessage(v.Message, open), m.resolveUsers(nil, m.s.names.Strangers(v.Message)...))
		}
	case chat.TypeMessageEdited, chat.TypeMessageDeleted, chat.TypeReactionAdded, chat.TypeReactionRemoved:
		var v chat.AmendmentEvent
		if json.Unmarshal(e.Raw, &v) == nil {
			m.handleAmendment(v)
		}
	case chat.TypeEphemeral:
		m.showEphemeral(e.Raw)
	case chat.TypeMessagesExpired:
		return m.handleExpired(e.Raw)
	case chat.TypeReadState:
		var v chat.ReadStateEvent
		if json.Unmarshal(e.Raw, &v) == nil {
			m.list.set(v.ReadState)
		}
	case chat.TypeTyping:
		var v chat.TypingEvent
		if open && json.Unmarshal(e.Raw, &v) == nil && v.UserID != m.s.me.ID && v.ThreadRoot == m.target().root {
			return tea.Batch(m.typing.start(m.ctx, v.UserID), m.resolveUsers(nil, v.UserID))
		}
	case chat.TypeChannel:
		var v chat.ChannelEvent
		if json.Unmarshal(e.Raw, &v) == nil {
			if fetch := m.resolveUsers(&e, v.UserIDs...); fetch != nil {
				return fetch
			}
			return m.handleChannelEvent(v, open)
		}
	case chat.TypeReset: // too many events were missed to replay
		m.cache = viewCache{}
		if open {
			m.reopen()
		}
		return m.fetchUnread()
	}
	return nil
}

// outageReason returns the reason if e reports that the workspace is unavailable, and otherwise "".
func outageReason(e client.Event) string {
	var v chat.ErrorEvent
	if e.Type != chat.TypeError || json.Unmarshal(e.Raw, &v) != nil || v.ID != "" || e.ChannelID != "" || v.Kind != string(problem.Unavailable) {
		return ""
	}
	return oneLine(v.Detail)
}

// usersLoadedMsg reports a completed user lookup. It may carry an event that was waiting for the
// names.
type usersLoadedMsg struct{ then *client.Event }

// resolveUsers returns a command that fetches the unknown users in ids, or nil if there are none.
func (m *screen) resolveUsers(then *client.Event, ids ...topology.UserID) tea.Cmd {
	if !m.s.needsLookup(ids) {
		return nil
	}
	return func() tea.Msg {
		m.s.refreshUsers(m.ctx)
		return usersLoadedMsg{then}
	}
}

// handleMessage applies a new message. It rings the bell for a mention or direct message elsewhere.
func (m *screen) handleMessage(msg chat.Message, open bool) (cmd tea.Cmd) {
	if msg.UserID == m.s.me.ID {
		m.out.observe(msg)
	} else {
		mentioned := m.s.names.Calls(msg.Text)
		m.list.countMessage(msg, mentioned)
		switch in := m.list.get(msg.ChannelID); {
		case in == nil || open:
		case in.channel.Kind != "": // the count loaded when the conversation opened may include this message
			cmd = tea.Batch(m.ring(), m.fetchUnread())
		case mentioned:
			cmd = m.ring()
		}
	}
	if open {
		delete(m.typing, msg.UserID)
		m.show(msg)
	}
	return cmd
}

func (m *screen) handleChannelEvent(v chat.ChannelEvent, open bool) tea.Cmd {
	switch v.Event {
	case chat.ChannelGained:
		if v.Channel != nil {
			ch := *v.Channel
			ch.IsMember = true
			m.list.add(ch)
			m.s.names.AddChannels(ch)
			if ch.Kind != "" { // its first message may have arrived before this event
				return tea.Batch(m.resolveUsers(nil, ch.UserIDs...), m.fetchUnread())
			}
		}
	case chat.ChannelCreated:
	case chat.ChannelUpdated:
		if open {
			m.current.pane.addText(m.s.describeEvent(v), false)
		}
		return m.refreshChannel(v.ChannelID)
	case chat.ChannelLost, chat.ChannelDeleted: // a deletion produces both events
		if p := m.list.get(v.ChannelID); v.Closed && p != nil && p.unread > 0 {
			return nil // an unread conversation stays in the list
		}
		had := m.list.get(v.ChannelID) != nil
		m.list.remove(v.ChannelID)
		switch {
		case !open || !had || m.current.channel.Kind != "":
		case v.Event == chat.ChannelDeleted:
			m.current.pane.addText(m.s.describeEvent(v), true)
		default:
			m.current.pane.addText("you are no longer in this channel", true)
		}
	default:
		if slices.Contains(v.UserIDs, m.s.me.ID) { // the user's own join or leave is already shown and counted
			return nil
		}
		m.updateMemberCount(v)
		if open {
			m.current.pane.addText(m.s.describeEvent(v), false)
		}
	}
	return nil
}

// updateMemberCount applies a join or leave event to the channel's member count.
func (m *screen) updateMemberCount(v chat.ChannelEvent) {
	p := m.list.get(v.ChannelID)
	if p == nil {
		return
	}
	ch := p.channel
	switch v.Event {
	case chat.MemberJoined:
		ch.MemberCount += len(v.UserIDs)
	case chat.MemberLeft:
		ch.MemberCount -= len(v.UserIDs)
	}
	m.updateChannel(ch)
}
