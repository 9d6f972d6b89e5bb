// Package typeset makes what people read of a message's text, whose form
// internal/wire/markup describes: names for ids, and instead of marks what they mean.
// How that looks on a screen is its caller's.
package typeset

import (
	"strings"
	"unicode"

	"parley/internal/wire/markup"
)

// Look is what is to be seen of a letter.
type Look uint16

// The looks. Letters may have several.
const (
	Bold Look = 1 << iota
	Italic
	Struck
	Code
	Link
	Call // of a person, of everybody, or the name of a channel
	Mine // the call is for the reader
	// Free is the first of the looks that mean something to the caller alone.
	Free
)

// Letter is a character, and the address that it leads to, if any.
type Letter struct {
	Rune    rune
	Look    Look
	Address string
	literal bool // it stands for itself, whatever it marks elsewhere
}

// Form is what a line is.
type Form uint8

// The forms.
const (
	Words Form = iota
	Quote
	Block // of code: each letter counts, spaces, too
)

// Line is a line of a text.
type Line struct {
	Form    Form
	Letters []Letter
	Hang    int // letters of a list's mark: further rows stand behind it
}

// Spell makes letters of a text that stands for itself.
func Spell(text string, style Look) []Letter {
	var s lineBuilder
	s.add(part{text: strings.ReplaceAll(text, "\n", " "), kind: markup.Code, style: style})
	return s.open
}

// String is a line's letters alone.
func (l Line) String() string {
	var b strings.Builder
	for _, c := range l.Letters {
		b.WriteRune(c.Rune)
	}
	return b.String()
}

// Set sets a text. With links, the words of a link stand for its address: who draws them
// makes them lead there.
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

// Row is the first line that says something.
func Row(lines []Line) Line {
	for _, l := range lines {
		if strings.TrimSpace(l.String()) != "" {
			return l
		}
	}
	return Line{}
}

// lineBuilder collects lines.
type lineBuilder struct {
	lines      []Line
	open       []Letter // the line that has not ended
	afterBlock bool     // there is nothing in it, and a block before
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

// end ends a line. What follows a block begins a line anyway.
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

// parseLine finds out what a line is.
func parseLine(l []Letter) Line {
	line := Line{Letters: l}
	if len(l) > 0 && l[0].Rune == '>' && !l[0].literal && (len(l) == 1 || l[1].Rune == ' ') {
		line.Form, line.Letters = Quote, l[min(2, len(l)):]
	}
	line.Hang = listMarkerLen(line.Letters)
	line.Letters = applyEmphasis(line.Letters)
	return line
}

// listMarkerLen is how many letters the mark of a list takes, with the spaces around it.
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
