package chatui

import (
	"context"

	tea "charm.land/bubbletea/v2"

	"parley/app/chatui/typeset"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// location is what is open: a channel, and over it maybe one of its threads.
type location struct {
	channel chat.Channel
	pane    *pane
	thread  *thread
}

// thread is a message and its replies, oldest first.
type thread struct {
	root  chat.Message
	title string // the beginning of its text
	pane  *pane
	more  bool               // there are replies to be loaded
	from  topology.MessageID // after this one

	marked topology.MessageID // the reply that was tried last to be marked as read
}

type (
	// pageMsg is a page of a channel's history.
	pageMsg struct {
		pane  *pane // whose it is: by now another may be open
		page  chat.MessagePage
		newer bool // it comes behind the last message
		err   error
	}
	// repliesMsg is a page of a thread.
	repliesMsg struct {
		pane *pane
		page chat.MessagePage
		err  error
	}
	// channelMsg is the open channel as it is now; without an id it could not be asked for.
	channelMsg chat.Channel
	// rootMsg is the root of a thread that is not in its channel's pane.
	rootMsg struct {
		inputSeq int // of the screen, when it was asked for
		msg      chat.Message
		reply    topology.MessageID // that is to be seen, if any
		err      error
	}
	// joinedMsg is a channel that was asked for by name.
	joinedMsg struct {
		inputSeq int
		typed    string
		channel  chat.Channel
		err      error
	}
	// leftMsg is a channel that the user has left.
	leftMsg struct {
		inputSeq int
		typed    string
		channel  topology.ChannelID
		err      error
	}
)

// target is where what is typed goes.
func (m *screen) target() target {
	t := target{channel: m.current.channel.ID}
	if m.current.thread != nil {
		t.root = m.current.thread.root.MessageID
	}
	return t
}

// pane is the one that is seen.
func (m *screen) pane() *pane {
	if m.current.thread != nil {
		return m.current.thread.pane
	}
	return m.current.pane
}

// noInputSince says that the user has pressed no key since, nor pasted anything. Only then may an
// answer open something: else words meant for one channel land in another.
func (m *screen) noInputSince(seq int) bool { return m.inputSeq == seq }

// navigate keeps what is typed and what is shown, goes elsewhere, and brings back what was
// typed there.
func (m *screen) navigate(to location) {
	if m.drafts[m.target()] = m.input.value(); m.input.empty() {
		delete(m.drafts, m.target())
	}
	m.cache.put(m.target(), m.pane().messages())
	m.current = to
	m.typing.reset()
	m.input.set(m.drafts[m.target()])
}

// goTo opens a channel at its first unread message.
func (m *screen) goTo(ch chat.Channel) tea.Cmd {
	to := startPosition{}
	if p := m.list.get(ch.ID); p != nil {
		to.read, to.unread = p.lastRead, p.unread
	}
	return m.goToStart(ch, to)
}

func (m *screen) goToStart(ch chat.Channel, to startPosition) tea.Cmd {
	m.status, m.marked = "", ""
	p := newPane(m.draw)
	p.start = to
	m.navigate(location{channel: ch, pane: p})
	if to.at == "" {
		p.showCached(m.cache.get(m.target()))
	}
	return func() tea.Msg { // who is in it may have changed
		now, err := withFailover(m.ctx, m.s, func(ctx context.Context, c *client.Client) (chat.Channel, error) { return c.Channel(ctx, ch.ID) })
		if err != nil {
			return nil
		}
		return channelMsg(now)
	}
}

// reopen opens again what is open, at its end.
func (m *screen) reopen() {
	had := m.current.pane.messages()
	m.current.pane = newPane(m.draw)
	m.current.pane.showCached(had)
	if m.current.thread != nil {
		m.openThread(m.current.thread.root)
	}
}

// scrollToEnd goes to the newest message.
func (m *screen) scrollToEnd() {
	p := m.pane()
	p.selected = nil
	if p.hasNewer {
		m.reopen()
		return
	}
	p.scroll(-p.offset)
}

// updateChannel takes what is new of a channel.
func (m *screen) updateChannel(ch chat.Channel) {
	if p := m.list.get(ch.ID); p != nil {
		p.channel = ch
	}
	if m.current.channel.ID == ch.ID {
		m.current.channel = ch
	}
}

// openSearchResult opens a message that was found, where it was said.
func (m *screen) openSearchResult(f searchResult) tea.Cmd {
	at := f.msg.MessageID
	if f.msg.ThreadRoot != nil {
		at = *f.msg.ThreadRoot
	}
	cmd := m.goToStart(f.channel, startPosition{at: at})
	if f.msg.ThreadRoot == nil {
		return cmd
	}
	return tea.Batch(cmd, m.openThreadOf(f.msg))
}

// joinChannel goes to a channel by name, joining it if need be.
func (m *screen) joinChannel(command, name string) tea.Cmd {
	if ch, ok := m.list.find(name); ok {
		return m.goTo(ch)
	}
	if name == "" {
		m.commandFailed(command+" ", problem.New(problem.Invalid, "%s needs the name of a channel", command))
		return nil
	}
	pressed := m.inputSeq
	return func() tea.Msg {
		ch, err := m.s.ensureJoined(m.ctx, name)
		return joinedMsg{pressed, command + " " + name, ch, err}
	}
}

func (m *screen) handleJoined(a joinedMsg) tea.Cmd {
	if a.err != nil {
		m.commandFailed(a.typed, a.err)
		return nil
	}
	m.list.add(a.channel)
	if !m.noInputSince(a.inputSeq) {
		m.pane().addText("you have joined #"+a.channel.Name, false)
		return nil
	}
	return m.goTo(a.channel)
}

// leaveChannel takes the user out of a channel; "" = the open one.
func (m *screen) leaveChannel(name string) tea.Cmd {
	ch, ok := m.current.channel, true
	if name != "" {
		ch, ok = m.list.find(name)
	}
	if !ok {
		m.commandFailed("/leave "+name, problem.New(problem.NotFound, "you are in no channel %q", name))
		return nil
	}
	pressed := m.inputSeq
	return func() tea.Msg {
		_, err := withFailover(m.ctx, m.s, func(ctx context.Context, c *client.Client) (topology.Rev, error) { return c.Leave(ctx, ch.ID) })
		return leftMsg{pressed, "/leave " + ch.Name, ch.ID, err}
	}
}

// handleLeft goes on to another channel if the open one was left.
func (m *screen) handleLeft(a leftMsg) tea.Cmd {
	if a.err != nil {
		m.commandFailed(a.typed, a.err)
		return nil
	}
	m.list.remove(a.channel)
	if a.channel != m.current.channel.ID || len(m.list.entries) == 0 || !m.noInputSince(a.inputSeq) {
		return nil
	}
	return m.goTo(m.list.entries[0].channel)
}

// loadInitial asks for the first page of the open channel.
func (m *screen) loadInitial() tea.Cmd {
	p, ch, from := m.current.pane, m.current.channel.ID, m.current.pane.start
	p.loading = true
	p.hasNewer = from.cursor() != "" // what comes meanwhile belongs behind that
	return func() tea.Msg {
		var page chat.MessagePage
		var err error
		if cursor := from.cursor(); cursor != "" {
			page, err = m.s.after(m.ctx, ch, cursor)
		} else {
			page, err = m.s.before(m.ctx, ch, "", min(max(historyPage, int(from.unread)+unreadContext), chat.PageMax)) //nolint:gosec // below unreadNear
		}
		if err == nil && from.at != "" {
			var msg chat.Message
			msg, err = m.s.message(m.ctx, ch, from.at)
			page.Messages = append(page.Messages, msg)
		}
		return pageMsg{p, page, from.cursor() != "", err}
	}
}

// loadPage asks for the messages before the first of the open channel, or behind the last.
func (m *screen) loadPage(newer bool) tea.Cmd {
	p, ch := m.current.pane, m.current.channel.ID
	p.loading = true
	last, _ := p.newest()
	first := p.oldest()
	return func() tea.Msg {
		var page chat.MessagePage
		var err error
		if newer {
			page, err = m.s.after(m.ctx, ch, last.MessageID)
		} else {
			page, err = m.s.before(m.ctx, ch, first, historyPage)
		}
		return pageMsg{p, page, newer, err}
	}
}

func (m *screen) handlePage(a pageMsg) tea.Cmd {
	a.pane.loading = false
	if a.pane != m.current.pane {
		return nil
	}
	if a.err != nil {
		a.pane.stalled = true
		m.showError(a.err)
		return nil
	}
	for _, msg := range a.page.Messages {
		m.out.observe(msg)
	}
	if !a.pane.loaded && a.newer {
		a.pane.hasOlder = true // at least what was read before
	}
	a.pane.addPage(a.page, a.newer)
	return m.resolveUsers(nil, m.unknownUsers(a.page)...)
}

func (m *screen) unknownUsers(page chat.MessagePage) (ids []topology.UserID) {
	for _, msg := range page.Messages {
		ids = append(ids, m.s.names.Strangers(msg)...)
	}
	return ids
}

// openThread opens the thread of a message.
func (m *screen) openThread(root chat.Message) {
	title := typeset.Row(m.s.names.Set(root.Text, true)).String()
	t := &thread{root: root, title: oneLine(title), pane: newPane(m.draw), more: true}
	t.pane.loaded = true
	t.pane.put(&item{msg: root, expanded: true})
	m.navigate(location{channel: m.current.channel, pane: m.current.pane, thread: t})
	for _, msg := range m.cache.get(m.target()) {
		t.pane.put(&item{order: msg.Seq, msg: msg, expanded: true})
	}
}

// openThreadOf opens the thread of an item of a channel: a reply's is its root's.
func (m *screen) openThreadOf(msg chat.Message) tea.Cmd {
	if msg.ThreadRoot == nil {
		m.openThread(msg)
		return nil
	}
	if it := m.current.pane.byID[*msg.ThreadRoot]; it != nil {
		m.openThreadAt(it.msg, msg.MessageID)
		return nil
	}
	pressed, ch, id := m.inputSeq, m.current.channel.ID, *msg.ThreadRoot
	return func() tea.Msg {
		root, err := m.s.message(m.ctx, ch, id)
		return rootMsg{pressed, root, msg.MessageID, err}
	}
}

// openThreadAt opens a thread at one of its replies.
func (m *screen) openThreadAt(root chat.Message, reply topology.MessageID) {
	m.openThread(root)
	p := m.current.thread.pane
	p.start.at, p.scrollTo = reply, reply
}

func (m *screen) closeThread() {
	m.navigate(location{channel: m.current.channel, pane: m.current.pane})
}

// loadReplies asks for the next replies of the open thread, until all are there.
func (m *screen) loadReplies() tea.Cmd {
	t := m.current.thread
	if !t.more || t.pane.loading || t.pane.stalled {
		return nil
	}
	p, ch, root, from := t.pane, m.current.channel.ID, t.root.MessageID, t.from
	p.loading = true
	return func() tea.Msg {
		page, err := m.s.replies(m.ctx, ch, root, from)
		return repliesMsg{p, page, err}
	}
}

func (m *screen) handleReplies(a repliesMsg) tea.Cmd {
	a.pane.loading = false
	t := m.current.thread
	if t == nil || a.pane != t.pane {
		return nil
	}
	if a.err != nil {
		t.pane.stalled = true
		m.showError(a.err)
		return nil
	}
	for _, msg := range a.page.Messages {
		m.out.observe(msg)
		m.putReply(msg)
		t.from = msg.MessageID
	}
	t.more = a.page.HasMore && len(a.page.Messages) > 0
	return m.resolveUsers(nil, m.unknownUsers(a.page)...)
}

// putReply shows a reply in the open thread. A reply's seq counts the thread.
func (m *screen) putReply(msg chat.Message) {
	p, root := m.current.thread.pane, m.current.thread.root.MessageID
	p.put(&item{order: msg.Seq, msg: msg, expanded: true})
	p.updateReplyCount(root, uint64(msg.Seq))
	m.current.pane.updateReplyCount(root, uint64(msg.Seq))
	p.dropFirst()
}

// show shows a new message of the open channel where it belongs.
func (m *screen) show(msg chat.Message) {
	p := m.current.pane
	if msg.ThreadRoot == nil {
		p.put(&item{order: msg.Seq, msg: msg})
		p.dropFirst()
		return
	}
	p.updateReplyCount(*msg.ThreadRoot, uint64(msg.Seq))
	if m.current.thread != nil && m.current.thread.root.MessageID == *msg.ThreadRoot {
		m.putReply(msg)
		return
	}
	p.put(&item{order: p.last(), msg: msg, preview: true})
	p.dropFirst()
}

// message is one message of a channel.
func (s *session) message(ctx context.Context, ch topology.ChannelID, id topology.MessageID) (chat.Message, error) {
	return withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.Message, error) { return c.Message(ctx, ch, id) })
}

func (s *session) replies(ctx context.Context, ch topology.ChannelID, root, after topology.MessageID) (chat.MessagePage, error) {
	return withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.MessagePage, error) {
		return c.Replies(ctx, ch, root, after, chat.PageMax)
	})
}
