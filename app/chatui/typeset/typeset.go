// Package typeset converts message markup (see internal/wire/markup) to styled lines, replacing IDs
// with names and delimiters with style flags. The caller decides how to display the styles.
package typeset

import (
	"strings"
	"unicode"

	"parley/internal/wire/markup"
)

// Look is a set of text style flags.
type Look uint16

// Style flags, which can be combined.
const (
	Bold Look = 1 << iota
	Italic
	Struck
	Code
	Link
	Call // user, broadcast or channel mention
	Mine // the mention includes the current user
	// Free is the first flag available for caller-defined styles.
	Free
)

// Letter is a styled character with an optional link target.
type Letter struct {
	Rune    rune
	Look    Look
	Address string
	literal bool // never interpreted as markup
}

// Form is the block type of a line.
type Form uint8

// Block types.
const (
	Words Form = iota
	Quote
	Block // code block; white space is significant
)

// Line is one line of styled text.
type Line struct {
	Form    Form
	Letters []Letter
	Hang    int // length of the list marker, used as the hanging indent
}

// Spell applies style to literal text, without parsing markup.
func Spell(text string, style Look) []Letter {
	var s lineBuilder
	s.add(part{text: strings.ReplaceAll(text, "\n", " "), kind: markup.Code, style: style})
	return s.open
}

// String returns the text of l without styles.
func (l Line) String() string {
	var b strings.Builder
	for _, c := range l.Letters {
		b.WriteRune(c.Rune)
	}
	return b.String()
}

// Set converts text to styled lines. If links is set, labeled links omit their URL, and the caller
// must render them as hyperlinks.
func (n *Names) Set(text string, links bool) []Line {
	var s lineBuilder
	for _, p := range n.parts(text, links) {
		switch {
		case p.kind == markup.Code && strings.HasPrefix(p.text, "```"):
			s.block(p.text)
		case p.kind == markup.Code:
			s.add(part{text: strings.Trim(p.text, "`"), kind: p.kind, style: Code})
		default:
			s.add(p)
		}
	}
	s.end()
	return s.lines
}

// Row returns the first non-blank line.
func Row(lines []Line) Line {
	for _, l := range lines {
		if strings.TrimSpace(l.String()) != "" {
			return l
		}
	}
	return Line{}
}

// lineBuilder accumulates styled lines.
type lineBuilder struct {
	lines      []Line
	open       []Letter // current line
	afterBlock bool     // the current line directly follows a code block
}

func (s *lineBuilder) add(p part) {
	for _, c := range strings.ReplaceAll(Printable(p.text), "\t", "    ") {
		if c == '\n' {
			s.end()
			continue
		}
		if c == ' ' && s.afterBlock && len(s.open) == 0 {
			continue
		}
		s.open = append(s.open, Letter{Rune: c, Look: p.style, Address: p.address, literal: p.kind != markup.Plain})
	}
}

// end finishes the current line. It skips an empty line after a code block, which already ends with
// a line break.
func (s *lineBuilder) end() {
	if len(s.open) > 0 || !s.afterBlock {
		s.lines = append(s.lines, parseLine(s.open))
	}
	s.open, s.afterBlock = nil, false
}

func (s *lineBuilder) block(code string) {
	if len(s.open) > 0 {
		s.end()
	}
	code = strings.TrimSuffix(strings.TrimPrefix(code, "```"), "```")
	code = strings.TrimSuffix(strings.TrimPrefix(Printable(code), "\n"), "\n")
	for text := range strings.SplitSeq(code, "\n") {
		s.add(part{text: text, kind: markup.Code, style: Code})
		s.lines = append(s.lines, Line{Form: Block, Letters: s.open})
		s.open = nil
	}
	s.afterBlock = true
}

// parseLine detects quotes, list markers and emphasis in one line.
func parseLine(l []Letter) Line {
	line := Line{Letters: l}
	if len(l) > 0 && l[0].Rune == '>' && !l[0].literal && (len(l) == 1 || l[1].Rune == ' ') {
		line.Form, line.Letters = Quote, l[min(2, len(l)):]
	}
	line.Hang = listMarkerLen(line.Letters)
	line.Letters = applyEmphasis(line.Letters)
	return line
}

// listMarkerLen returns the length of a leading list marker including its surrounding spaces, or 0.
func listMarkerLen(l []Letter) int {
	at := 0
	skip := func(is func(rune) bool) (n int) {
		for at < len(l) && !l[at].literal && is(l[at].Rune) {
			at, n = at+1, n+1
		}
		return n
	}
	space := func(r rune) bool { return r == ' ' }
	skip(space)
	if skip(func(r rune) bool { return strings.ContainsRune("•◦▪‣-*", r) }) != 1 {
		const digits = 4
		if n := skip(unicode.IsDigit); n == 0 || n > digits || skip(func(r rune) bool { return r == '.' || r == ')' }) != 1 {
			return 0
		}
	}
	if skip(space) == 0 {
		return 0
	}
	return at
}
