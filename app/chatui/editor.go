package chatui

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"
)

// tabColumns is the width of a tab in both the editor and messages.
const tabColumns = 4

// editor is a multi-line text input that treats each grapheme cluster as one character. Library
// widgets are not used because they convert tabs to spaces and split joined emoji.
type editor struct {
	text       []rune
	pos        int // cursor position, as an index into text
	first      int // first visible row
	goalColumn int // column to preserve during vertical movement
	max        int // maximum length in runes
	cells      cells

	wrapped []span // cached rows for columns; nil after an edit
	columns int
}

// span is the range of text in one row.
type span struct{ from, to int }

// sanitizeInput removes control characters and normalizes line endings, which terminals paste as
// \r.
func sanitizeInput(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return -1
		}
		return r
	}, strings.ReplaceAll(strings.ReplaceAll(s, "\r\n", "\n"), "\r", "\n"))
}

// insert inserts s at the cursor. It returns false and inserts nothing if s does not fit.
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

// replace replaces the text between from and the cursor, and one following space, with word. It
// returns false if the result would be too long.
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

// set replaces the whole text.
func (e *editor) set(s string) {
	e.text = []rune(sanitizeInput(s))
	e.pos, e.first, e.wrapped = len(e.text), 0, nil
}

func (e *editor) value() string { return string(e.text) }

func (e *editor) empty() bool { return len(e.text) == 0 }

// cut deletes a range and moves the cursor to its start.
func (e *editor) cut(from, to int) {
	e.text = slices.Delete(e.text, from, to)
	e.pos, e.wrapped = from, nil
}

// handleKey applies an editing or movement key. It returns false for other keys and when the text
// is full.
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

// killBoundary returns edge, the start or end of the line. If the cursor is already there, it steps
// past the line break.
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

// prevChar returns the start of the grapheme cluster before at.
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

// nextChar returns the end of the grapheme cluster at the given index.
func (e *editor) nextChar(at int) int {
	if at == len(e.text) {
		return at
	}
	const runesMax = 32 // longer than any real cluster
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

// rows wraps the text to columns, breaking after spaces where possible.
func (e *editor) rows(columns int) []span {
	if e.wrapped != nil && e.columns == columns {
		return e.wrapped
	}
	var rows []span
	text := string(e.text)
	start, used := 0, 0   // start index and width of the current row
	gap, afterGap := 0, 0 // last break opportunity and the width after it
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

// cursor returns the row and column of the cursor.
func (e *editor) cursor(columns int) (row, column int) {
	rows := e.rows(columns)
	for row = len(rows) - 1; row > 0 && rows[row].from > e.pos; {
		row--
	}
	return row, e.cells.StringWidth(expandTabs(string(e.text[rows[row].from:e.pos])))
}

// moveRow moves the cursor one row up (-1) or down (1). It returns false if there is no such row.
func (e *editor) moveRow(step, columns int) bool {
	rows := e.rows(columns)
	row, column := e.cursor(columns)
	if row += step; row < 0 || row >= len(rows) {
		return false
	}
	e.goalColumn = max(e.goalColumn, column)
	to := rows[row]
	last := to.to
	if row+1 < len(rows) && rows[row+1].from == last { // after a soft wrap, that position belongs to the next row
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

// view returns up to height rows around the cursor, and the cursor's position within them.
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
