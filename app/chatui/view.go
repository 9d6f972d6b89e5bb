package chatui

import (
	"fmt"
	"slices"
	"strings"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"

	"parley/app/chatui/typeset"
)

const (
	// listWidth is the width of the channel list, which is shown on screens at least minWideColumns
	// wide.
	listWidth      = 24
	minWideColumns = 80
	// prompt precedes the input. Continuation rows are indented by its width.
	prompt = "> "
	// Height limits of the input field and of the error message.
	maxInputRows  = 10
	maxStatusRows = 3
)

// layout sizes the open panes to the space left by the title, status, input and footer.
func (m *screen) layout() {
	width, height := m.width, m.height-2-len(m.statusRows())-m.inputHeight()
	if m.wide() {
		width -= listWidth + 1
	}
	panes := []*pane{m.current.pane}
	if m.current.thread != nil {
		panes = append(panes, m.current.thread.pane)
	}
	for _, p := range panes {
		p.width, p.height = max(width, 2), max(height, 1)
	}
}

func (m *screen) wide() bool { return m.width >= minWideColumns }

// columns returns the width of the input, reserving one column for the cursor.
func (m *screen) columns() int { return max(m.width-len(prompt)-1, 1) }

// inputHeight returns the number of visible input rows.
func (m *screen) inputHeight() int {
	return max(1, min(len(m.input.rows(m.columns())), maxInputRows, m.height/3))
}

// handleModeReport switches to grapheme cluster widths if the terminal supports them, as bubbletea
// does.
func (m *screen) handleModeReport(report tea.ModeReportMsg) {
	if report.Mode != ansi.ModeUnicodeCore {
		return
	}
	switch report.Value {
	case ansi.ModeReset, ansi.ModeSet, ansi.ModePermanentlySet:
		m.draw.cells = cells{ansi.GraphemeWidth}
		m.input.cells, m.input.wrapped = m.draw.cells, nil
	case ansi.ModeNotRecognized, ansi.ModePermanentlyReset:
	}
}

// View renders the title, channel list, message pane, status, input and footer.
func (m *screen) View() tea.View {
	rows, _ := m.pane().view()
	for len(rows) < m.pane().height {
		rows = append(rows, "")
	}
	if m.wide() {
		list := m.listRows(len(rows))
		for n := range rows {
			rows[n] = list[n] + m.style.dim.Render("│") + rows[n]
		}
	}
	all := append([]string{m.style.title.Render(m.draw.fit(m.title(), max(m.width-2, 1)))}, rows...)
	all = append(all, m.statusRows()...)
	input, row, column := m.inputRows()
	cursor := tea.NewCursor(len(prompt)+column, len(all)+row)
	all = append(all, input...)
	all = append(all, m.style.dim.Render(m.footer()))
	v := tea.NewView(strings.Join(all, "\n"))
	v.AltScreen, v.Cursor = true, cursor
	return v
}

// inputRows returns the visible input rows and the cursor position. The real terminal cursor is
// used because input methods show their composition text next to it.
func (m *screen) inputRows() (rows []string, row, column int) {
	rows, row, column = m.input.view(m.columns(), m.inputHeight())
	for n := range rows {
		rows[n] = strings.Repeat(" ", len(prompt)) + rows[n]
	}
	rows[0] = prompt + rows[0][len(prompt):]
	if m.input.empty() {
		rows[0] += m.style.dim.Render(m.draw.fit(m.placeholder(), m.columns()))
	}
	return rows, row, column
}

func (m *screen) placeholder() string {
	if m.current.thread != nil {
		return "Reply to " + m.s.name(m.current.thread.root.UserID)
	}
	return "Message " + m.s.label(m.current.channel)
}

func (m *screen) title() string {
	ch := m.current.channel
	if m.current.thread != nil {
		root := m.current.thread.root
		return fmt.Sprintf("%s · thread by %s: %s", m.s.label(ch), m.s.name(root.UserID), m.current.thread.title)
	}
	t := fmt.Sprintf("%s · %s · you are %s", m.s.label(ch), formatMemberCount(ch.MemberCount), m.s.name(m.s.me.ID))
	if !ch.IsMember {
		t = fmt.Sprintf("#%s · /join %s to post · %s", typeset.Printable(ch.Name), typeset.Printable(ch.Name), formatMemberCount(ch.MemberCount))
	}
	if ch.Archived {
		t += " · archived"
	}
	if ch.Topic != "" {
		t += " · " + oneLine(ch.Topic)
	}
	return t
}

// listRows renders the channel list, centered on the open channel.
func (m *screen) listRows(height int) []string {
	at := m.list.index(m.current.channel.ID)
	first := max(0, min(at-height/2, len(m.list.entries)-height))
	rows := make([]string, height)
	for n := range rows {
		if first+n >= len(m.list.entries) {
			rows[n] = strings.Repeat(" ", listWidth)
			continue
		}
		p := m.list.entries[first+n]
		count := p.badge()
		if first+n == at && m.current.thread == nil && m.current.pane.offset == 0 && !m.current.pane.hasNewer {
			count = "" // the channel is being marked as read
			if p.mentions > 0 && !m.marking && !m.current.pane.loading {
				count = fmt.Sprintf("@%d", p.mentions) // mentions in threads
			}
		}
		row := m.draw.pad(" "+m.s.label(p.channel), listWidth-len(count)-1) + count + " "
		switch {
		case first+n == at:
			row = m.style.selected.Render(row)
		case p.mentions > 0:
			row = m.style.alert.Bold(true).Render(row)
		case p.unread > 0:
			row = m.style.title.UnsetReverse().UnsetPadding().Render(row)
		}
		rows[n] = row
	}
	return rows
}

// statusRows renders the last error, wrapped if necessary, followed by the current activity.
func (m *screen) statusRows() []string {
	now, width := m.activity(), max(m.width, 1)
	if m.status == "" {
		return []string{m.draw.fit(now, width)}
	}
	if both := m.status + " · " + now; now != "" && m.draw.StringWidth(both) <= width {
		return []string{m.style.alert.Render(m.status) + " · " + now}
	}
	var rows []string
	for _, r := range m.draw.wrap(typeset.Line{Letters: typeset.Spell(m.status, 0)}, width) {
		rows = append(rows, m.style.alert.Render(typeset.Line{Letters: r}.String()))
	}
	rows = rows[:min(len(rows), maxStatusRows, max(1, m.height/4))]
	if now != "" {
		rows = append(rows, m.draw.fit(now, width))
	}
	return rows
}

// activity describes the connection state and the operations in progress.
func (m *screen) activity() string {
	var parts []string
	if m.offline {
		parts = append(parts, m.style.alert.Render("not connected; reconnecting"))
	}
	if p := m.out.pending(); len(p) > 0 {
		what := "sending: " + oneLine(p[0].text)
		if len(p) > 1 {
			what = fmt.Sprintf("sending %d: %s …", len(p), oneLine(p[0].text))
		}
		parts = append(parts, m.style.dim.Render(what))
	}
	for _, t := range m.transfers {
		parts = append(parts, t.String())
	}
	if others := m.tab.preview(); others != "" {
		parts = append(parts, m.style.dim.Render("Tab again: "+others))
	}
	if m.pane().loading {
		parts = append(parts, m.style.dim.Render("loading"))
	}
	if t := m.typing.format(m.s.name); t != "" {
		parts = append(parts, m.style.dim.Render(t))
	}
	if n := m.list.unreadExcept(m.current.channel.ID); n > 0 && !m.wide() {
		parts = append(parts, fmt.Sprintf("%d unread elsewhere: /channels", n))
	}
	if m.pane().offset > 0 {
		parts = append(parts, m.style.dim.Render("scrolled back"))
	}
	return strings.Join(parts, " · ")
}

// footer returns as many key hints as fit, most relevant first.
func (m *screen) footer() string {
	var all []string
	at := m.pane().selected
	switch {
	case m.editing != nil:
		all = []string{"Enter save the edit", "Esc cancel"}
	case at != nil && len(at.msg.Files) > 0 && m.current.thread == nil:
		all = []string{"/download save files", "Enter open the thread", "Esc back", "↑↓ select"}
	case at != nil && at.notice.result != nil:
		all = []string{"Enter jump to message", "Esc back", "↑↓ select"}
	case m.current.thread != nil:
		all = []string{"Enter reply", "Esc back to the channel", "PgUp PgDn scroll", "Alt-Enter new line"}
	case at != nil:
		all = []string{"Enter open the thread", "Esc back", "↑↓ select", "/react /edit /delete"}
	case m.pane().offset > 0:
		all = []string{"PgDn scroll", "Esc jump to latest", "Enter send", "↑↓ select"}
	default:
		all = []string{"Enter send", "Ctrl-N Ctrl-P channel", "↑↓ select", "PgUp scroll", "Alt-Enter new line"}
	}
	if len(m.transfers) > 0 {
		all = slices.Insert(all, 1, "/cancel stop transfers")
	}
	row := ""
	for _, part := range slices.Insert(all, 1, "/help", "Ctrl-C quit") {
		if row != "" {
			part = row + " · " + part
		}
		if m.draw.StringWidth(part) <= m.width {
			row = part
		}
	}
	return row
}

func formatMemberCount(n int) string {
	if n == 1 {
		return "1 member"
	}
	return fmt.Sprintf("%d members", n)
}
