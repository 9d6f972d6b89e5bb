package chatui

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/charmbracelet/x/ansi"

	"parley/app/chatui/typeset"
)

// cells measures, wraps and truncates text in terminal cells the way bubbletea renders it: per code
// point, unless the terminal reports grapheme cluster support. Lipgloss always measures clusters,
// which would cut off rows with joined emoji.
type cells struct{ ansi.Method }

// wrap splits l into rows no wider than columns, at word boundaries where possible. Continuation
// rows leave room for the hanging indent. Code blocks keep all spaces and wrap at the last column.
func (c cells) wrap(l typeset.Line, columns int) [][]typeset.Letter {
	block := l.Form == typeset.Block
	text := l.String()
	var rows [][]typeset.Letter
	start, used := 0, 0      // start index and width of the current row
	gap, before := -1, 0     // last break opportunity and the width before it
	last := rune(0)          // previous character
	wide, room := 0, columns // width of the previous character; width limit of the row
	hasText := false         // the row contains more than spaces
	for at := 0; at < len(l.Letters); {
		cluster, width := ansi.FirstGraphemeCluster(text, c.Method)
		r, _ := utf8.DecodeRuneInString(cluster)
		space := isSpace(r) && !block
		if !space && hasText && at > max(start, l.Hang) && canBreakBefore(l.Letters[at], last, wide, width) {
			gap, before = at, used
		}
		for used+width > room && at > start && !space {
			if gap <= start || block {
				gap, before = at, used
			}
			rows = append(rows, trimTrailingSpace(l.Letters[start:gap], block))
			start, used, room, hasText = gap, used-before, max(columns-c.hang(l), 1), gap < at
		}
		used, hasText = used+width, hasText || !space
		at += utf8.RuneCountInString(cluster)
		text = text[len(cluster):]
		last, wide = r, width
	}
	return append(rows, trimTrailingSpace(l.Letters[start:], block))
}

// hang returns the width of the list marker of l.
func (c cells) hang(l typeset.Line) int {
	return c.StringWidth(typeset.Line{Letters: l.Letters[:l.Hang]}.String())
}

// canBreakBefore reports whether a row can end before l: after a space or hyphen, or next to a
// letter of a script that has no spaces between words.
func canBreakBefore(l typeset.Letter, last rune, wide, width int) bool {
	switch {
	case isSpace(last):
		return true
	case last == '-':
		return l.Look&(typeset.Link|typeset.Code) == 0 && unicode.IsLetter(l.Rune)
	default:
		return (wide > 1 && unicode.IsLetter(last) || width > 1 && unicode.IsLetter(l.Rune)) &&
			!unicode.In(l.Rune, unicode.Pe, unicode.Pf, unicode.Po)
	}
}

func isSpace(r rune) bool { return unicode.IsSpace(r) && r != '\u00a0' }

func trimTrailingSpace(l []typeset.Letter, block bool) []typeset.Letter {
	for !block && len(l) > 0 && isSpace(l[len(l)-1].Rune) {
		l = l[:len(l)-1]
	}
	return l
}

// fit joins the lines of s and truncates the result to width.
func (c cells) fit(s string, width int) string {
	return c.Truncate(strings.ReplaceAll(s, "\n", " "), width, "")
}

// pad truncates or pads s to width.
func (c cells) pad(s string, width int) string {
	s = c.fit(s, width)
	return s + strings.Repeat(" ", max(0, width-c.StringWidth(s)))
}
