package typeset

import (
	"strings"
	"unicode"
)

// delimiters are the characters around emphasized words.
const delimiters = "*_~"

func delimiterStyle(mark rune) Look {
	switch mark {
	case '*':
		return Bold
	case '_':
		return Italic
	default:
		return Struck
	}
}

// applyEmphasis takes the marks out of a line that emphasize, and gives what is between
// them its look. A mark does so around words only: what is part of a word, a sum, a
// path or a pattern stays as it was typed.
func applyEmphasis(l []Letter) []Letter {
	gone := map[int]bool{}
	unmatched := map[rune]bool{} // marks without another that could end them
	for i, c := range l {
		if gone[i] || unmatched[c.Rune] || !isDelimiter(c) || c.Look&delimiterStyle(c.Rune) != 0 || !opens(l, i) {
			continue
		}
		end := findClosing(l, i)
		if end < 0 {
			unmatched[c.Rune] = true
			continue
		}
		for n := i + 1; n < end; n++ {
			l[n].Look |= delimiterStyle(c.Rune)
		}
		gone[i], gone[end] = true, true
	}
	if len(gone) == 0 {
		return l
	}
	kept := make([]Letter, 0, len(l)-len(gone))
	for i, c := range l {
		if !gone[i] {
			kept = append(kept, c)
		}
	}
	return kept
}

func isDelimiter(c Letter) bool { return !c.literal && strings.ContainsRune(delimiters, c.Rune) }

// findClosing is where the mark at i ends, with a word between; -1 = nowhere.
func findClosing(l []Letter, i int) int {
	word := false
	for n := i + 1; n < len(l); n++ {
		if word && isDelimiter(l[n]) && l[n].Rune == l[i].Rune && closes(l, n) {
			return n
		}
		word = word || l[n].literal || unicode.IsLetter(l[n].Rune) || unicode.IsDigit(l[n].Rune)
	}
	return -1
}

// opens reports whether a mark stands before a word and behind none.
func opens(l []Letter, i int) bool {
	if i+1 == len(l) || l[i+1].Rune == l[i].Rune || !l[i+1].literal && (unicode.IsSpace(l[i+1].Rune) || isClosingPunct(l[i+1].Rune) || l[i+1].Rune == '/') {
		return false
	}
	return atWordBoundary(l, i, -1, func(r rune) bool { return unicode.In(r, unicode.Ps, unicode.Pi) || strings.ContainsRune(`"'—–`, r) })
}

// closes reports whether a mark stands behind a word and before none.
func closes(l []Letter, i int) bool {
	if l[i-1].Rune == l[i].Rune || !l[i-1].literal && unicode.IsSpace(l[i-1].Rune) {
		return false
	}
	return atWordBoundary(l, i, 1, func(r rune) bool { return isClosingPunct(r) || strings.ContainsRune(`"'—–`, r) })
}

func isClosingPunct(r rune) bool {
	return unicode.In(r, unicode.Pe, unicode.Pf) || strings.ContainsRune(".,;:!?…。、，！？：", r)
}

// atWordBoundary reports whether words end at a mark, seen in a direction: other marks may stand
// between.
func atWordBoundary(l []Letter, i, step int, isPunct func(rune) bool) bool {
	at := i + step
	for at >= 0 && at < len(l) && isDelimiter(l[at]) {
		if l[at].Rune == l[i].Rune {
			return false
		}
		at += step
	}
	if at < 0 || at >= len(l) {
		return true
	}
	r := l[at].Rune
	return unicode.IsSpace(r) || isPunct(r) || unicode.Is(unicode.So, r) || r == '\ufe0f' // emoji
}
