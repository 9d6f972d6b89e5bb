package chatui

import (
	"slices"
	"strings"
	"time"
	"unicode"

	tea "charm.land/bubbletea/v2"
	"github.com/atotto/clipboard"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// handleKey handles navigation keys and passes all others to the editor.
func (m *screen) handleKey(k tea.KeyPressMsg) tea.Cmd {
	m.inputSeq++
	p := m.pane()
	p.scrollTo = ""
	if k.String() != "tab" {
		m.tab = completion{}
	}
	switch k.String() {
	case "ctrl+c":
		return m.quit()
	case "esc":
		m.back()
	case "up":
		if p.selected != nil || !m.input.moveRow(-1, m.columns()) {
			p.moveSelection(-1)
		}
	case "down":
		if p.selected != nil || !m.input.moveRow(1, m.columns()) {
			p.moveSelection(1)
		}
	case "pgup":
		p.scroll(p.height - 1)
	case "pgdown":
		p.scroll(1 - p.height)
	case "ctrl+n":
		return m.cycleChannel(1)
	case "ctrl+p":
		return m.cycleChannel(-1)
	case "tab":
		m.complete()
	case "enter":
		return m.handleEnter()
	default:
		return m.handleEditKey(k)
	}
	return nil
}

// back handles Esc. It cancels an edit, or else clears the selection, or else closes the thread, or
// else jumps to the latest message.
func (m *screen) back() {
	m.status = ""
	switch p := m.pane(); {
	case m.editing != nil:
		m.stopEditing()
	case p.selected != nil:
		p.selected = nil
	case m.current.thread != nil:
		m.closeThread()
	default:
		m.scrollToEnd()
	}
}

func (m *screen) handleEditKey(k tea.KeyPressMsg) tea.Cmd {
	m.quitPending = false
	if k.String() == "ctrl+v" {
		return readClipboard
	}
	if !m.input.handleKey(k) && k.Text != "" {
		m.showTooLong()
	}
	if m.input.empty() {
		m.status = "" // clear any error about the deleted text
	}
	return m.notifyTyping()
}

// paste inserts pasted text if all of it fits.
func (m *screen) paste(text string) tea.Cmd {
	m.quitPending, m.tab = false, completion{}
	if m.input.empty() && isDroppedFile(text) { // never automatic: the user may only want to mention the path
		m.status = "To send the file, put /upload before its path (Home moves to the start)"
	}
	if !m.input.insert(text) {
		m.showTooLong()
	}
	return m.notifyTyping()
}

func (m *screen) showTooLong() {
	m.showError(problem.New(problem.Exhausted, "Not added: messages are limited to %d characters", chat.TextRunesMax))
}

// readClipboard returns the system clipboard as a paste message, or nil if it is unavailable.
//
//nolint:ireturn // required by bubbletea
func readClipboard() tea.Msg {
	text, err := clipboard.ReadAll()
	if err != nil {
		return nil
	}
	return tea.PasteMsg{Content: text}
}

// notifyTyping sends a typing indicator, at most once per typingInterval.
func (m *screen) notifyTyping() tea.Cmd {
	if m.input.empty() || m.input.text[0] == '/' || time.Since(m.lastTyping) < typingInterval {
		return nil
	}
	m.lastTyping = time.Now()
	to := m.target()
	return func() tea.Msg { m.s.sendTyping(to); return nil }
}

// quit exits. If there are unsent messages or running transfers, the first call only shows a warning.
func (m *screen) quit() tea.Cmd {
	if n := len(m.out.pending()); n > 0 && !m.quitPending {
		m.quitPending = true
		m.showError(problem.New(problem.Unavailable, "Press Ctrl-C again to quit: %d not sent yet", n))
		return nil
	}
	if len(m.transfers) > 0 && !m.quitPending {
		m.quitPending = true
		m.showError(problem.New(problem.Unavailable, "Press Ctrl-C again to quit: this cancels the running transfers"))
		return nil
	}
	return tea.Quit
}

// cycleChannel switches to the next (1) or previous (-1) channel in the list.
func (m *screen) cycleChannel(step int) tea.Cmd {
	n := len(m.list.entries)
	if n == 0 {
		return nil
	}
	at := max(m.list.index(m.current.channel.ID), 0)
	return m.goTo(m.list.entries[(at+step+n)%n].channel)
}

// handleEnter submits the input, or opens the selected message if the input is empty.
func (m *screen) handleEnter() tea.Cmd {
	typed := trimMessage(m.input.value())
	if typed == "" {
		return m.openSelected()
	}
	m.status = ""
	if m.editing != nil {
		return m.saveEdit(typed)
	}
	name, arg, post := parseInput(typed)
	if name != "" && strings.HasPrefix(m.input.value(), " ") { // as in the web client, a leading space sends a message
		name, post = "", typed
	}
	if name != "" {
		if err := validateCommand(name, arg); err != nil {
			m.showError(err)
			return nil
		}
		m.input.set("")
		return m.runCommand(name, arg)
	}
	if !m.out.add(m.target(), post) {
		m.showError(problem.New(problem.Exhausted, "Not sent: %d messages are already queued", maxOutbox))
		return nil
	}
	m.input.set("")
	m.current.pane.unread = "" // posting clears the "new" divider
	m.scrollToEnd()
	return nil
}

// trimMessage trims surrounding white space, but keeps the first line's indentation in a multi-line
// message.
func trimMessage(typed string) string {
	typed = strings.TrimRightFunc(typed, unicode.IsSpace)
	if !strings.Contains(typed, "\n") {
		return strings.TrimSpace(typed)
	}
	for {
		first, rest, more := strings.Cut(typed, "\n")
		if !more || strings.TrimSpace(first) != "" {
			return typed
		}
		typed = rest
	}
}

func (m *screen) openSelected() tea.Cmd {
	it := m.pane().selected
	switch {
	case it == nil:
		return nil
	case it.notice.result != nil:
		return m.openSearchResult(*it.notice.result)
	case m.current.thread != nil:
		return nil
	default:
		return m.openThreadOf(it.msg)
	}
}

func (m *screen) runCommand(name, arg string) tea.Cmd {
	if m.s.runsOnServer(name, arg) {
		return m.runOnServer(name, arg)
	}
	switch name {
	case "/quit":
		return m.quit()
	case "/join", "/channel":
		return m.joinChannel(name, arg)
	case "/dm":
		return m.joinChannel(name, "@"+strings.TrimPrefix(arg, "@"))
	case "/edit", "/delete", "/react", "/unreact":
		return m.amendCommand(name, arg)
	case "/leave":
		return m.leaveChannel(arg)
	case "/thread":
		return m.threadCommand()
	case "/upload", "/download":
		return m.startTransfer(name, arg)
	case "/cancel":
		m.cancelTransfers()
		return nil
	}
	m.scrollToEnd() // command output appears at the bottom
	p, ch := m.pane(), m.current.channel.ID
	if name == "/help" {
		for _, l := range slices.Concat(strings.Split(helpText, "\n"), strings.Split(helpKeys, "\n")) {
			p.addText(l, false)
		}
		return nil
	}
	return func() tea.Msg {
		lines, err := m.s.runCommand(m.ctx, ch, name, arg)
		return commandResultMsg{p, name + " " + arg, lines, err}
	}
}

func (m *screen) threadCommand() tea.Cmd {
	p := m.current.pane
	if p.selected != nil {
		return m.openSelected()
	}
	if newest, ok := p.newest(); ok {
		m.openThread(newest)
		return nil
	}
	p.addText("no messages yet", true)
	return nil
}
