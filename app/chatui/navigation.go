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

// location is the open channel and, optionally, an open thread in it.
type location struct {
	channel chat.Channel
	pane    *pane
	thread  *thread
}

// thread is a message and its replies, oldest first.
type thread struct {
	root  chat.Message
	title string // start of the root's text
	pane  *pane
	more  bool               // there are replies to be loaded
	from  topology.MessageID // cursor for the next page of replies

	marked topology.MessageID // reply in the last mark-read request
}

type (
	// pageMsg is a page of a channel's history.
	pageMsg struct {
		pane  *pane // requesting pane, which may no longer be open
		page  chat.MessagePage
		newer bool // the page follows the last loaded message
		err   error
	}
	// repliesMsg is a page of a thread.
	repliesMsg struct {
		pane *pane
		page chat.MessagePage
		err  error
	}
	// channelMsg carries refreshed details of the open channel.
	channelMsg chat.Channel
	// rootMsg is the root of a thread that is not in its channel's pane.
	rootMsg struct {
		inputSeq int // screen.inputSeq at the time of the request
		msg      chat.Message
		reply    topology.MessageID // reply to scroll to, if any
		err      error
	}
	// joinedMsg is the result of joining a channel by name.
	joinedMsg struct {
		inputSeq int
		typed    string
		channel  chat.Channel
		err      error
	}
	// leftMsg is the result of leaving a channel.
	leftMsg struct {
		inputSeq int
		typed    string
		channel  topology.ChannelID
		err      error
	}
)

// target returns the channel or thread that the input is posted to.
func (m *screen) target() target {
	t := target{channel: m.current.channel.ID}
	if m.current.thread != nil {
		t.root = m.current.thread.root.MessageID
	}
	return t
}

// pane returns the visible pane.
func (m *screen) pane() *pane {
	if m.current.thread != nil {
		return m.current.thread.pane
	}
	return m.current.pane
}

// noInputSince reports whether the user has not typed or pasted since seq. A response may switch
// the view only in that case, or text meant for one channel could end up in another.
func (m *screen) noInputSince(seq int) bool { return m.inputSeq == seq }

// navigate saves the current draft and messages, switches to another location, and restores its
// draft.
func (m *screen) navigate(to location) {
	m.stopEditing()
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
	return m.refreshChannel(ch.ID)
}

// refreshChannel reloads a channel's settings and member count.
func (m *screen) refreshChannel(id topology.ChannelID) tea.Cmd {
	return func() tea.Msg {
		now, err := m.s.channel(m.ctx, id)
		if err != nil {
			return nil
		}
		return channelMsg(now)
	}
}

// reopen reloads the current view at its latest message.
func (m *screen) reopen() {
	had := m.current.pane.messages()
	m.current.pane = newPane(m.draw)
	m.current.pane.showCached(had)
	if m.current.thread != nil {
		m.openThread(m.current.thread.root)
	}
}

// scrollToEnd jumps to the latest message.
func (m *screen) scrollToEnd() {
	p := m.pane()
	p.selected = nil
	if p.hasNewer {
		m.reopen()
		return
	}
	p.scroll(-p.offset)
}

// updateChannel replaces the stored details of ch.
func (m *screen) updateChannel(ch chat.Channel) {
	m.s.names.AddChannels(ch)
	if p := m.list.get(ch.ID); p != nil {
		p.channel = ch
	}
	if m.current.channel.ID == ch.ID {
		m.current.channel = ch
	}
}

// openSearchResult shows a search result in its channel or thread.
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

// joinChannel switches to the named channel, joining it if necessary.
func (m *screen) joinChannel(command, name string) tea.Cmd {
	if ch, ok := m.list.find(name); ok {
		return m.goTo(ch)
	}
	if name == "" {
		m.commandFailed(command+" ", problem.New(problem.Invalid, "%s requires a channel name", command))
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
		m.pane().addText("you have joined "+m.s.label(a.channel), false)
		return nil
	}
	return m.goTo(a.channel)
}

// leaveChannel leaves the named channel, or the open channel if name is empty.
func (m *screen) leaveChannel(name string) tea.Cmd {
	ch, ok := m.current.channel, true
	if name != "" {
		ch, ok = m.list.find(name)
	}
	if !ok {
		m.commandFailed("/leave "+name, problem.New(problem.NotFound, "you are not a member of channel %q", name))
		return nil
	}
	pressed := m.inputSeq
	return func() tea.Msg {
		_, err := withFailover(m.ctx, m.s, func(ctx context.Context, c *client.Client) (topology.Rev, error) {
			if ch.Kind != "" {
				return 0, c.CloseDM(ctx, ch.ID)
			}
			return c.Leave(ctx, ch.ID)
		})
		return leftMsg{pressed, "/leave " + ch.Name, ch.ID, err}
	}
}

// handleLeft removes a channel from the list and switches to another if it was open.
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

// loadInitial requests the first page of the open channel.
func (m *screen) loadInitial() tea.Cmd {
	p, ch, from := m.current.pane, m.current.channel.ID, m.current.pane.start
	p.loading = true
	p.hasNewer = from.cursor() != "" // live messages would not be contiguous with this page
	return func() tea.Msg {
		var page chat.MessagePage
		var err error
		if cursor := from.cursor(); cursor != "" {
			page, err = m.s.after(m.ctx, ch, cursor)
		} else {
			page, err = m.s.before(m.ctx, ch, "", min(max(historyPage, int(from.unread)+unreadContext), chat.PageMax)) //nolint:gosec // below exactUnreadLimit
		}
		if err == nil && from.at != "" {
			var msg chat.Message
			msg, err = m.s.message(m.ctx, ch, from.at)
			page.Messages = append(page.Messages, msg)
		}
		return pageMsg{p, page, from.cursor() != "", err}
	}
}

// loadPage requests the next page of older or newer messages in the open channel.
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
		a.pane.hasOlder = true // at least the already read messages precede this page
	}
	a.pane.addPage(a.page, a.newer)
	m.dropExpired()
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
	t := &thread{root: root, title: m.threadTitle(root), pane: newPane(m.draw), more: true}
	t.pane.loaded = true
	t.pane.put(&item{msg: root, expanded: true})
	m.navigate(location{channel: m.current.channel, pane: m.current.pane, thread: t})
	for _, msg := range m.cache.get(m.target()) {
		t.pane.put(&item{order: msg.Seq, msg: msg, expanded: true})
	}
}

func (m *screen) threadTitle(root chat.Message) string {
	return oneLine(formatFileNames(root) + typeset.Row(m.s.names.Set(displayText(root), true)).String())
}

// openThreadOf opens the thread that msg starts or belongs to.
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

// loadReplies requests the next page of the open thread, if there is one.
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
	m.dropExpired()
	return m.resolveUsers(nil, m.unknownUsers(a.page)...)
}

// putReply adds a reply to the open thread. Its seq is also the reply count so far.
func (m *screen) putReply(msg chat.Message) {
	p, root := m.current.thread.pane, m.current.thread.root.MessageID
	p.put(&item{order: msg.Seq, msg: msg, expanded: true})
	p.updateReplyCount(root, uint64(msg.Seq))
	m.current.pane.updateReplyCount(root, uint64(msg.Seq))
	p.dropFirst()
}

// show adds a new message to the open channel or thread.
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

// message fetches one message.
func (s *session) message(ctx context.Context, ch topology.ChannelID, id topology.MessageID) (chat.Message, error) {
	return withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.Message, error) { return c.Message(ctx, ch, id) })
}

func (s *session) replies(ctx context.Context, ch topology.ChannelID, root, after topology.MessageID) (chat.MessagePage, error) {
	return withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.MessagePage, error) {
		return c.Replies(ctx, ch, root, after, chat.PageMax)
	})
}
