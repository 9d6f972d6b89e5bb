package chatui

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/charmbracelet/x/ansi"

	"parley/app/chatui/typeset"
)

// cells measures, wraps and cuts rows as bubbletea draws them: code point by code
// point, until the terminal says that it draws joined emoji as one. Lipgloss always
// takes them for one, so rows that it measured would be cut at the edge.
type cells struct{ ansi.Method }

// wrap divides a line into rows of at most so many columns, between words where it can.
// Rows after the first have less room by the line's hang. Of a block each space counts,
// so that its rows end where they are full.
func (c cells) wrap(l typeset.Line, columns int) [][]typeset.Letter {
	block := l.Form == typeset.Block
	text := l.String()
	var rows [][]typeset.Letter
	start, used := 0, 0      // of the row
	gap, before := -1, 0     // the last place where it may end, and what is used before that
	last := rune(0)          // of the letter before
	wide, room := 0, columns // columns of that
	hasText := false         // whether there is more than spaces in it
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

// hang is how many columns the mark of a list takes.
func (c cells) hang(l typeset.Line) int {
	return c.StringWidth(typeset.Line{Letters: l.Letters[:l.Hang]}.String())
}

// canBreakBefore reports whether a row may end before a letter: behind a space or a hyphen, and
// around the letters of scripts that put no spaces between words.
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

// fit makes one row of a text and cuts it to a width.
func (c cells) fit(s string, width int) string {
	return c.Truncate(strings.ReplaceAll(s, "\n", " "), width, "")
}

// pad cuts or fills a row to a width.
func (c cells) pad(s string, width int) string {
	s = c.fit(s, width)
	return s + strings.Repeat(" ", max(0, width-c.StringWidth(s)))
}
