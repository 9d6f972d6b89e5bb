package chatui

import (
	"fmt"
	"slices"
	"strings"

	"charm.land/lipgloss/v2"

	"parley/app/chatui/typeset"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// maxMessageRows truncates long messages in a channel. The thread view shows them in full.
const maxMessageRows = 30

// Styles for author names and notices.
const (
	styleAuthor typeset.Look = typeset.Free << iota
	styleOwnAuthor
	styleDim
	styleError
)

type styles struct{ title, author, ownAuthor, dim, alert, selected, mention, ownMention, code lipgloss.Style }

func newStyles() styles {
	return styles{
		title:      lipgloss.NewStyle().Bold(true).Reverse(true).Padding(0, 1),
		author:     lipgloss.NewStyle().Bold(true).Foreground(lipgloss.Color("6")),
		ownAuthor:  lipgloss.NewStyle().Bold(true).Foreground(lipgloss.Color("2")),
		dim:        lipgloss.NewStyle().Faint(true),
		alert:      lipgloss.NewStyle().Foreground(lipgloss.Color("1")),
		selected:   lipgloss.NewStyle().Reverse(true),
		mention:    lipgloss.NewStyle().Foreground(lipgloss.Color("6")),
		ownMention: lipgloss.NewStyle().Bold(true).Reverse(true).Foreground(lipgloss.Color("3")),
		code:       lipgloss.NewStyle().Foreground(lipgloss.Color("5")),
	}
}

// renderer renders items for the current user.
type renderer struct {
	styles
	cells
	names *typeset.Names
	me    topology.UserID
	links bool // the terminal supports hyperlinks
}

// item renders an item as rows of the given width.
func (d *renderer) item(it *item, width int) []string {
	switch {
	case it.msg.MessageID == "":
		style := styleDim
		if it.isError {
			style = styleError
		}
		lines := prepend(typeset.Spell(it.notice.text, style), dimmed(d.names.Set(it.notice.body, d.links)))
		return d.rows(d.paint(typeset.Spell("      · ", style)), lines, width)
	case it.preview:
		body := typeset.Row(dimmed(d.body(it.msg))).Letters
		row := slices.Concat(typeset.Spell("    ↳ "+d.names.Person(it.msg.UserID)+": "+formatFileNames(it.msg), styleDim), body)
		return []string{" " + d.fit(d.paint(row[:min(len(row), width)]), max(width-1, 1))}
	}
	rows := d.rows(d.dim.Render(formatClock(it.msg.TS))+" ", d.withAuthor(it.msg), width)
	if more := len(rows) - maxMessageRows; more > 0 && !it.expanded {
		rows = append(rows[:maxMessageRows:maxMessageRows], d.infoRow(fmt.Sprintf("      … %d more lines: open the thread to see all", more), width))
	}
	for _, f := range it.msg.Files {
		rows = append(rows, d.rows("      ", []typeset.Line{{Letters: typeset.Spell(formatFile(f), typeset.Call)}}, width)...)
	}
	if details := formatDetails(it.msg); details != "" {
		rows = append(rows, d.infoRow("      "+details, width))
	}
	return rows
}

// body formats the text of m. Self-mentions are not highlighted.
func (d *renderer) body(m chat.Message) []typeset.Line {
	lines := d.names.Set(displayText(m), d.links)
	if m.UserID == d.me {
		for _, l := range lines {
			for n := range l.Letters {
				l.Letters[n].Look &^= typeset.Mine
			}
		}
	}
	return lines
}

func dimmed(lines []typeset.Line) []typeset.Line {
	for _, l := range lines {
		for n := range l.Letters {
			l.Letters[n].Look |= styleDim
		}
	}
	return lines
}

// withAuthor formats m with its author's name in front.
func (d *renderer) withAuthor(m chat.Message) []typeset.Line {
	style := styleAuthor
	if m.UserID == d.me {
		style = styleOwnAuthor
	}
	author := typeset.Spell(d.names.Person(m.UserID), style)
	return prepend(append(author, typeset.Spell(" ", 0)...), d.body(m))
}

// prepend puts head at the start of the first line if that is plain text, and on its own line
// otherwise.
func prepend(head []typeset.Letter, lines []typeset.Line) []typeset.Line {
	if first := &lines[0]; first.Form == typeset.Words && first.Hang == 0 {
		first.Letters = slices.Concat(head, first.Letters)
		return lines
	}
	return slices.Insert(lines, 0, typeset.Line{Letters: head})
}

// rows wraps lines after head and indents the continuation rows to match. Every row starts with a
// space for the selection marker.
func (d *renderer) rows(head string, lines []typeset.Line, width int) []string {
	var rows []string
	indent := d.StringWidth(head)
	for _, l := range lines {
		margin := ""
		switch l.Form {
		case typeset.Quote:
			margin = d.dim.Render("▎") + " "
		case typeset.Block:
			margin = "  "
		case typeset.Words:
		}
		room := max(width-1-indent-d.StringWidth(margin), 1)
		if d.hang(l) > room/2 {
			l.Hang = 0
		}
		for n, r := range d.wrap(l, room) {
			if n == 1 {
				margin += strings.Repeat(" ", d.hang(l))
			}
			rows = append(rows, " "+head+margin+d.paint(r))
			head = strings.Repeat(" ", indent)
		}
	}
	return rows
}

// paint renders characters with ANSI styles, grouping runs of the same style.
func (d *renderer) paint(l []typeset.Letter) string {
	var b strings.Builder
	for from := 0; from < len(l); {
		to := from + 1
		for to < len(l) && l[to].Look == l[from].Look && l[to].Address == l[from].Address {
			to++
		}
		b.WriteString(d.style(l[from]).Render(typeset.Line{Letters: l[from:to]}.String()))
		from = to
	}
	return b.String()
}

func (d *renderer) style(l typeset.Letter) lipgloss.Style {
	is := func(style typeset.Look) bool { return l.Look&style != 0 }
	s := lipgloss.NewStyle()
	switch {
	case is(typeset.Mine):
		return d.ownMention
	case is(typeset.Call):
		s = d.mention
	case is(typeset.Code):
		s = d.code
	case is(styleAuthor):
		s = d.author
	case is(styleOwnAuthor):
		s = d.ownAuthor
	case is(styleError):
		s = d.alert
	}
	if is(typeset.Bold) {
		s = s.Bold(true)
	}
	if is(typeset.Italic) {
		s = s.Italic(true)
	}
	if is(typeset.Struck) {
		s = s.Strikethrough(true)
	}
	if is(styleDim) {
		s = s.Faint(true)
	}
	if is(typeset.Link) {
		s = s.Underline(true)
		if d.links {
			s = s.Hyperlink(escapeURL(l.Address))
		}
	}
	return s
}

// escapeURL percent-encodes all bytes other than printable ASCII, as terminals require for
// hyperlinks.
func escapeURL(address string) string {
	var b strings.Builder
	for _, c := range []byte(address) {
		if c > ' ' && c < 0x7f {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// dayDivider returns the row shown above the first message of a day.
func (d *renderer) dayDivider(name string, width int) string {
	return d.infoRow("── "+name+" ──", width)
}

// unreadDivider returns the row shown above the first unread message.
func (d *renderer) unreadDivider(width int) string {
	return " " + d.fit(d.alert.Render("── new "+strings.Repeat("─", max(width-9, 0))), max(width-1, 1))
}

// infoRow returns a dimmed row of message metadata.
func (d *renderer) infoRow(text string, width int) string {
	return " " + d.fit(d.dim.Render(text), max(width-1, 1))
}

func formatReplyCount(n uint64) string {
	if n == 1 {
		return "[1 reply]"
	}
	return fmt.Sprintf("[%d replies]", n)
}

// expandTabs replaces tabs with spaces, because tab width depends on the terminal.
func expandTabs(s string) string { return strings.ReplaceAll(s, "\t", "    ") }

// oneLine returns the first line of s, truncated and safe to print.
func oneLine(s string) string {
	const runes = 200
	s, _, _ = strings.Cut(s, "\n")
	if r := []rune(s); len(r) > runes {
		s = string(r[:runes]) + "…"
	}
	return expandTabs(typeset.Printable(s))
}
