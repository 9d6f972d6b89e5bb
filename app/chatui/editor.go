package chatui

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"
)

// tabColumns is how wide a tab is, here as in messages.
const tabColumns = 4

// editor is the text that is being typed, in as many lines as it has, with a cursor
// before one of its characters. Several code points that are seen as one character are
// one to it, too. It is no widget of a library: those turn tabs into spaces and take
// joined emoji apart.
type editor struct {
	text       []rune
	pos        int // the cursor is before this one
	first      int // the first row that is seen
	goalColumn int // the column from which it went up or down
	max        int // characters
	cells      cells

	wrapped []span // the rows for this width; nil = the text has changed
	columns int
}

// span is a part of the text that is one row.
type span struct{ from, to int }

// sanitizeInput is a text as an editor takes it: terminals paste \r for the end of a line.
func sanitizeInput(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return -1
		}
		return r
	}, strings.ReplaceAll(strings.ReplaceAll(s, "\r\n", "\n"), "\r", "\n"))
}

// insert adds a text at the cursor; it takes all of it or nothing.
func (e *editor) insert(s string) bool {
	added := []rune(sanitizeInput(s))
	if len(e.text)+len(added) > e.max {
		return false
	}
	e.text = slices.Insert(e.text, e.pos, added...)
	e.pos += len(added)
	e.wrapped = nil
	return true
}

// replace puts a word, with the space behind it, in the place of what is between a place and
// the cursor, if there is room for it.
func (e *editor) replace(from int, word string) bool {
	to := e.pos
	if to < len(e.text) && e.text[to] == ' ' {
		to++
	}
	added := []rune(word)
	if len(e.text)-(to-from)+len(added) > e.max {
		return false
	}
	e.text = slices.Replace(e.text, from, to, added...)
	e.pos, e.wrapped = from+len(added), nil
	return true
}

// set puts another text in the place of this one.
func (e *editor) set(s string) {
	e.text = []rune(sanitizeInput(s))
	e.pos, e.first, e.wrapped = len(e.text), 0, nil
}

func (e *editor) value() string { return string(e.text) }

func (e *editor) empty() bool { return len(e.text) == 0 }

// cut takes out a part, where the cursor goes.
func (e *editor) cut(from, to int) {
	e.text = slices.Delete(e.text, from, to)
	e.pos, e.wrapped = from, nil
}

// handleKey takes a key that edits or moves; false if it is none, or if the text is full.
func (e *editor) handleKey(k tea.KeyPressMsg) bool {
	e.goalColumn = 0
	switch k.String() {
	case "left", "ctrl+b":
		e.pos = e.prevChar(e.pos)
	case "right", "ctrl+f":
		e.pos = e.nextChar(e.pos)
	case "alt+left", "ctrl+left", "alt+b":
		e.pos = e.prevWord()
	case "alt+right", "ctrl+right", "alt+f":
		e.pos = e.nextWord()
	case "home", "ctrl+a":
		e.pos = e.lineStart(e.pos)
	case "end", "ctrl+e":
		e.pos = e.lineEnd()
	case "backspace", "ctrl+h":
		e.cut(e.prevChar(e.pos), e.pos)
	case "delete", "ctrl+d":
		e.cut(e.pos, e.nextChar(e.pos))
	case "ctrl+w", "alt+backspace", "ctrl+backspace":
		e.cut(e.prevWord(), e.pos)
	case "alt+d", "alt+delete", "ctrl+delete":
		e.cut(e.pos, e.nextWord())
	case "ctrl+u":
		e.cut(e.killBoundary(e.lineStart(e.pos), e.prevChar), e.pos)
	case "ctrl+k":
		e.cut(e.pos, e.killBoundary(e.lineEnd(), e.nextChar))
	case "alt+enter", "shift+enter", "ctrl+j":
		return e.insert("\n")
	default:
		return k.Text != "" && e.insert(k.Text)
	}
	return true
}

// killBoundary is a line's edge; from there, the next character beyond: the line's end.
func (e *editor) killBoundary(edge int, beyond func(int) int) int {
	if edge == e.pos {
		return beyond(edge)
	}
	return edge
}

func (e *editor) lineStart(at int) int {
	for at > 0 && e.text[at-1] != '\n' {
		at--
	}
	return at
}

func (e *editor) lineEnd() int {
	if n := slices.Index(e.text[e.pos:], '\n'); n >= 0 {
		return e.pos + n
	}
	return len(e.text)
}

// prevChar is where the character before a place begins.
func (e *editor) prevChar(at int) int {
	start := e.lineStart(at)
	if start == at {
		return max(0, at-1)
	}
	last := start
	for start < at {
		last = start
		start = e.nextChar(start)
	}
	return last
}

// nextChar is where the character at a place ends.
func (e *editor) nextChar(at int) int {
	if at == len(e.text) {
		return at
	}
	const runesMax = 32 // more than any has
	cluster, _ := ansi.FirstGraphemeCluster(string(e.text[at:min(at+runesMax, len(e.text))]), e.cells.Method)
	return at + utf8.RuneCountInString(cluster)
}

func (e *editor) prevWord() int {
	at := e.pos
	for at > 0 && unicode.IsSpace(e.text[at-1]) {
		at--
	}
	for at > 0 && !unicode.IsSpace(e.text[at-1]) {
		at--
	}
	return at
}

func (e *editor) nextWord() int {
	at := e.pos
	for at < len(e.text) && unicode.IsSpace(e.text[at]) {
		at++
	}
	for at < len(e.text) && !unicode.IsSpace(e.text[at]) {
		at++
	}
	return at
}

// rows divides the text into rows of at most so many columns, behind spaces where it can.
func (e *editor) rows(columns int) []span {
	if e.wrapped != nil && e.columns == columns {
		return e.wrapped
	}
	var rows []span
	text := string(e.text)
	start, used := 0, 0   // of the row
	gap, afterGap := 0, 0 // the last place where it may end, and the columns used since
	for at := 0; at < len(e.text); {
		cluster, width := e.cluster(text)
		text = text[len(cluster):]
		if cluster == "\n" {
			rows = append(rows, span{start, at})
			at++
			start, gap, used, afterGap = at, at, 0, 0
			continue
		}
		if used+width > columns && at > start {
			if gap == start {
				gap, afterGap = at, 0
			}
			rows = append(rows, span{start, gap})
			start, used = gap, afterGap
		}
		at += utf8.RuneCountInString(cluster)
		used, afterGap = used+width, afterGap+width
		if cluster == " " || cluster == "\t" {
			gap, afterGap = at, 0
		}
	}
	e.wrapped, e.columns = append(rows, span{start, len(e.text)}), columns
	return e.wrapped
}

func (e *editor) cluster(text string) (string, int) {
	if text[0] == '\t' {
		return text[:1], tabColumns
	}
	return ansi.FirstGraphemeCluster(text, e.cells.Method)
}

// cursor is the row and the column where the cursor is.
func (e *editor) cursor(columns int) (row, column int) {
	rows := e.rows(columns)
	for row = len(rows) - 1; row > 0 && rows[row].from > e.pos; {
		row--
	}
	return row, e.cells.StringWidth(expandTabs(string(e.text[rows[row].from:e.pos])))
}

// moveRow moves the cursor by a row up (-1) or down (1); false if there is none.
func (e *editor) moveRow(step, columns int) bool {
	rows := e.rows(columns)
	row, column := e.cursor(columns)
	if row += step; row < 0 || row >= len(rows) {
		return false
	}
	e.goalColumn = max(e.goalColumn, column)
	to := rows[row]
	last := to.to
	if row+1 < len(rows) && rows[row+1].from == last { // there the next row begins
		last = e.prevChar(last)
	}
	for e.pos = to.from; e.pos < last; {
		next := e.nextChar(e.pos)
		if e.cells.StringWidth(expandTabs(string(e.text[to.from:next]))) > e.goalColumn {
			break
		}
		e.pos = next
	}
	return true
}

// view is at most so many rows around the cursor, and which of them that is in.
func (e *editor) view(columns, height int) (seen []string, row, column int) {
	rows := e.rows(columns)
	row, column = e.cursor(columns)
	height = min(height, len(rows))
	e.first = min(max(e.first, row-height+1), row, len(rows)-height)
	for _, r := range rows[e.first : e.first+height] {
		seen = append(seen, expandTabs(string(e.text[r.from:r.to])))
	}
	return seen, row - e.first, column
}
