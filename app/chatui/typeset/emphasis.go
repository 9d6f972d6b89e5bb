package typeset

import (
	"strings"
	"unicode"
)

// delimiters holds the characters that enclose emphasized text.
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

// applyEmphasis removes paired delimiters and styles the text between them. Delimiters count only
// at word boundaries, so identifiers, formulas, paths and globs are unchanged.
func applyEmphasis(l []Letter) []Letter {
	gone := map[int]bool{}
	unmatched := map[rune]bool{} // delimiters with no closing match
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

// findClosing returns the index of the delimiter that closes the one at i and encloses a word, or
// -1.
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

// opens reports whether the delimiter at i is at the start of a word.
func opens(l []Letter, i int) bool {
	if i+1 == len(l) || l[i+1].Rune == l[i].Rune || !l[i+1].literal && (unicode.IsSpace(l[i+1].Rune) || isClosingPunct(l[i+1].Rune) || l[i+1].Rune == '/') {
		return false
	}
	return atWordBoundary(l, i, -1, func(r rune) bool { return unicode.In(r, unicode.Ps, unicode.Pi) || strings.ContainsRune(`"'—–`, r) })
}

// closes reports whether the delimiter at i is at the end of a word.
func closes(l []Letter, i int) bool {
	if l[i-1].Rune == l[i].Rune || !l[i-1].literal && unicode.IsSpace(l[i-1].Rune) {
		return false
	}
	return atWordBoundary(l, i, 1, func(r rune) bool { return isClosingPunct(r) || strings.ContainsRune(`"'—–`, r) })
}

func isClosingPunct(r rune) bool {
	return unicode.In(r, unicode.Pe, unicode.Pf) || strings.ContainsRune(".,;:!?…。、，！？：", r)
}

// atWordBoundary reports whether a word boundary follows the delimiter at i in direction step,
// skipping other delimiters.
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
