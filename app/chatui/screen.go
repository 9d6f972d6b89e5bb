package chatui

import (
	"context"
	"errors"
	"io"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"
	"golang.org/x/sync/errgroup"

	"parley/app/chatui/typeset"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// bellInterval is the minimum time between terminal bells.
const bellInterval = 2 * time.Second

// Screen runs the full-screen UI until the user quits or ctx is done.
func Screen(ctx context.Context, cfg Config, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	m, err := newScreen(ctx, g, cfg)
	if err != nil {
		cancel()
		return errors.Join(err, g.Wait())
	}
	p := tea.NewProgram(m, tea.WithContext(ctx), tea.WithInput(in), tea.WithOutput(out))
	g.Go(func() error {
		defer p.Quit() // the stream ends if the token is rejected
		m.pump(p.Send)
		return nil
	})
	_, err = p.Run()
	// If the first view is slow, bubbletea draws an empty one, which hides the main screen's cursor.
	// It does not undo that, and some terminals keep the cursor's visibility per screen.
	_, _ = io.WriteString(out, ansi.ShowCursor) // the terminal may be gone
	interrupted := ctx.Err() != nil || errors.Is(err, tea.ErrInterrupted)
	cancel()
	m.s.awaitTransfers()
	if failed := g.Wait(); failed != nil {
		return failed
	}
	if interrupted {
		return nil
	}
	return err
}

// screen is the bubbletea model. Only Update modifies it; blocking work runs in commands that
// return their results as messages.
type screen struct {
	ctx   context.Context //nolint:containedctx // bubbletea calls Update without one
	s     *session
	style styles
	draw  *renderer
	input *editor

	width, height int

	list           *channelList
	current        location
	inputSeq       int               // number of key presses and pastes so far
	drafts         map[target]string // unsent input per channel or thread
	cache          viewCache
	editing        *chat.Message         // the message whose text is in the input
	amendments     []chat.AmendmentEvent // the most recent ones
	tab            completion
	serverCommands []string // the names to complete, with their slash
	out            outbox
	typing         typingUsers
	lastTyping     time.Time // when the last typing indicator was sent
	lastBell       time.Time // when the bell last rang
	offline        bool
	status         string // last error message
	quitPending    bool   // the user has been warned about quitting with unsent messages

	transfers []*transfer

	expired        map[topology.ChannelID]chat.Timestamp // older messages have expired
	refreshPending bool                                  // an expiryRefreshMsg is on its way

	marking bool
	marked  topology.MessageID // message in the last mark-read request
}

type (
	eventMsg         client.Event
	connectedMsg     bool
	commandResultMsg struct { // output of a slash command
		to    *pane
		typed string
		lines []notice
		err   error
	}
	unreadMsg struct {
		state chat.UnreadResponse
		err   error
	}
	markedMsg struct {
		state  chat.ReadState
		thread bool // the marked message is a reply
		err    error
	}
)

func newScreen(ctx context.Context, g *errgroup.Group, cfg Config) (*screen, error) {
	s, ch, err := open(ctx, g, cfg)
	if err != nil {
		return nil, err
	}
	m := &screen{
		ctx: ctx, s: s, style: newStyles(), input: &editor{max: chat.TextRunesMax},
		drafts: map[target]string{}, typing: typingUsers{}, expired: map[topology.ChannelID]chat.Timestamp{},
	}
	m.draw = &renderer{styles: m.style, names: s.names, me: s.me.ID, links: cfg.Links}
	if m.list, _, err = s.listChannels(ctx); err != nil {
		return nil, err
	}
	m.list.add(ch)
	if err := s.loadUnread(ctx, m.list); err != nil {
		return nil, err
	}
	m.current = location{channel: ch, pane: newPane(m.draw)}
	return m, nil
}

// pump forwards stream events and connection changes to send until the stream ends.
func (m *screen) pump(send func(tea.Msg)) {
	for {
		select {
		case e, ok := <-m.s.stream.Events():
			if !ok {
				return
			}
			send(eventMsg(e))
		case up := <-m.s.conn.updates:
			send(connectedMsg(up))
		}
	}
}

// Init opens the channel and loads the names of the server's commands.
func (m *screen) Init() tea.Cmd { return tea.Batch(m.goTo(m.current.channel), m.loadServerCommands) }

// Update handles input, resizes, stream events and command results.
//
//nolint:ireturn // required by bubbletea
func (m *screen) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	var cmd tea.Cmd
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		m.width, m.height = msg.Width, msg.Height
	case tea.KeyPressMsg:
		m.s.noteInput()
		cmd = m.handleKey(msg)
	case tea.PasteMsg:
		m.s.noteInput()
		m.inputSeq++
		cmd = m.paste(msg.Content)
	case eventMsg:
		cmd = m.handleEvent(client.Event(msg))
	case connectedMsg:
		m.offline = !bool(msg)
	case tea.ModeReportMsg:
		m.handleModeReport(msg)
	case typingExpiredMsg:
		m.typing.expire()
	case transferTickMsg:
		cmd = m.tickTransfer(msg.transfer)
	case transferDoneMsg:
		m.handleTransferDone(msg)
	case serverCommandsMsg:
		m.serverCommands = msg
	case expiryRefreshMsg:
		m.refreshPending, cmd = false, m.fetchUnread()
	default:
		cmd = m.handleResult(msg)
	}
	m.layout()
	return m, tea.Batch(cmd, m.reconcile())
}

// handleResult applies the result of an asynchronous command.
func (m *screen) handleResult(msg tea.Msg) tea.Cmd {
	var cmd tea.Cmd
	switch msg := msg.(type) {
	case postedMsg:
		m.handlePosted(msg)
	case editedMsg:
		m.handleEdited(msg)
	case pageMsg:
		m.updatePage(msg.page)
		cmd = m.handlePage(msg)
	case repliesMsg:
		m.updatePage(msg.page)
		cmd = m.handleReplies(msg)
	case rootMsg:
		switch {
		case msg.err != nil:
			m.showError(msg.err)
		case m.noInputSince(msg.inputSeq):
			m.openThreadAt(msg.msg, msg.reply)
		}
	case channelMsg:
		m.updateChannel(chat.Channel(msg))
	case joinedMsg:
		cmd = m.handleJoined(msg)
	case commandResultMsg:
		for _, l := range msg.lines {
			msg.to.addNotice(l, false)
		}
		if msg.err != nil {
			m.commandFailed(msg.typed, msg.err)
		}
	case unreadMsg:
		if msg.err != nil {
			m.showError(msg.err)
			break
		}
		before := m.list.mentionsExcept(m.current.channel.ID)
		m.list.setAll(msg.state)
		if m.list.mentionsExcept(m.current.channel.ID) > before {
			cmd = m.ring()
		}
	case usersLoadedMsg:
		if msg.then != nil {
			cmd = m.handleEvent(*msg.then)
		}
	case leftMsg:
		cmd = m.handleLeft(msg)
	case markedMsg:
		m.marking = false
		switch {
		case msg.err != nil:
		case !m.list.countsStale(msg.state): // no messages arrived during the request
			m.list.set(msg.state)
		case msg.thread:
			cmd = m.fetchUnread()
		}
	}
	return cmd
}

// reconcile starts the work that the current state requires: posting queued messages, loading more
// history, and marking visible messages as read.
func (m *screen) reconcile() tea.Cmd {
	cmds := []tea.Cmd{m.out.next(m.ctx, m.s)}
	p := m.current.pane
	if m.height > 0 {
		m.pane().scrollToTarget()
	}
	switch {
	case p.loading:
	case !p.loaded && !p.stalled:
		cmds = append(cmds, m.loadInitial())
	case m.height == 0 || !p.loaded: // nothing is displayed yet
	case m.current.thread != nil:
	case p.hasNewer && !p.stalled && p.offset < p.height:
		cmds = append(cmds, m.loadPage(true))
	case p.hasOlder && !p.stalled && p.top():
		cmds = append(cmds, m.loadPage(false))
	default:
		cmds = append(cmds, m.markRead())
	}
	if m.current.thread != nil && m.height > 0 {
		cmds = append(cmds, m.loadReplies(), m.markThread())
	}
	return tea.Batch(cmds...)
}

// markRead advances the read position to the newest visible message.
func (m *screen) markRead() tea.Cmd {
	p, at := m.current.pane, m.list.get(m.current.channel.ID)
	seen, ok := p.lastVisible()
	if !ok || at == nil || m.marking || p.scrollTo != "" || seen.MessageID <= max(at.lastRead, m.marked) {
		return nil
	}
	m.marked = seen.MessageID
	if p.offset == 0 && !p.hasNewer {
		at.unread, at.mentions = 0, 0
	}
	return m.sendMarkRead(seen, at)
}

// markThread marks the open thread as read once its newest reply is visible. It does so only if the
// channel has unread mentions, because other replies do not count as unread.
func (m *screen) markThread() tea.Cmd {
	t, at := m.current.thread, m.list.get(m.current.channel.ID)
	newest, ok := t.pane.newest()
	if !ok || at == nil || at.mentions == 0 || m.marking || t.more || t.pane.offset > 0 || newest.ThreadRoot == nil || newest.MessageID == t.marked {
		return nil
	}
	t.marked = newest.MessageID
	return m.sendMarkRead(newest, at)
}

func (m *screen) sendMarkRead(read chat.Message, at *channelEntry) tea.Cmd {
	m.marking, at.dirty = true, false
	return func() tea.Msg {
		state, err := withFailover(m.ctx, m.s, func(ctx context.Context, c *client.Client) (chat.ReadState, error) {
			return c.MarkRead(ctx, read.ChannelID, read.MessageID)
		})
		return markedMsg{state, read.ThreadRoot != nil, err}
	}
}

func (m *screen) fetchUnread() tea.Cmd {
	return func() tea.Msg {
		state, err := m.s.unread(m.ctx)
		return unreadMsg{state, err}
	}
}

// commandFailed shows err and restores the command to an empty input, so that the user can edit or
// retry it.
func (m *screen) commandFailed(typed string, err error) {
	if m.showError(err); m.input.empty() {
		m.input.set(typed)
	}
}

// ring rings the terminal bell, at most once per bellInterval.
func (m *screen) ring() tea.Cmd {
	if time.Since(m.lastBell) < bellInterval {
		return nil
	}
	m.lastBell = time.Now()
	return tea.Raw("\a")
}

func (m *screen) showError(err error) { m.status = typeset.Printable(problem.Show(err)) }
