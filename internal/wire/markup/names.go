package markup

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

const (
	// nameRunesMax is the maximum length of a user name.
	nameRunesMax = 80
	// namesMax limits the candidate names for one @. In scripts without spaces, a name can end
	// after any character.
	namesMax = 16
)

// Fold normalizes a name for case-insensitive comparison. Users type both Bob and bob, and phone
// keyboards capitalize automatically.
func Fold(name string) string { return strings.ToLower(norm.NFC.String(name)) }

// IsEveryone reports whether @word mentions all members of the channel.
func IsEveryone(word string) bool {
	return strings.EqualFold(word, "channel") || strings.EqualFold(word, "here") || strings.EqualFold(word, "everyone")
}

// parseMention parses an @ and the candidate names that follow it.
func parseMention(s string) (Span, bool) {
	var ends []int // candidate end offsets, ascending
	runes, last := 0, rune(0)
	at := 1
	for i, r := range s[1:] {
		if runes == nameRunesMax || !isWordRune(r) {
			break
		}
		if runes > 0 && canEndName(last, r) {
			ends = append(ends, at)
		}
		runes, last, at = runes+1, r, 1+i+utf8.RuneLen(r)
	}
	if runes == 0 {
		return Span{}, false
	}
	ends = append(ends[:min(len(ends), namesMax-1)], at)
	names := make([]string, 0, len(ends))
	for _, end := range slices.Backward(ends) {
		if name := s[1:end]; !IsEveryone(name) || endsKeyword(s[end:]) {
			names = append(names, name)
		}
	}
	return Span{Kind: Name, Raw: s[:at], Names: names}, len(names) > 0
}

// endsKeyword reports whether a keyword such as @here is a complete word when followed by rest.
// This prevents @here-and-now or @here/maps from notifying the whole channel by accident.
func endsKeyword(rest string) bool {
	r, n := utf8.DecodeRuneInString(strings.TrimLeft(rest, "._-/"))
	return n == 0 || !isWordRune(r) || isUnspacedScript(r)
}

// canEndName reports whether a name can end between last and next: before punctuation, or anywhere
// in a script without spaces.
func canEndName(last, next rune) bool {
	return isNamePunct(next) || isUnspacedScript(last) || isUnspacedScript(next)
}

// canStartMention reports whether an @ that follows the given text can start a mention. An @ inside
// a word, as in an email address, cannot.
func canStartMention(before string) bool {
	r, n := utf8.DecodeLastRuneInString(before)
	return n == 0 || isUnspacedScript(r) || (!isWordRune(r) && r != '@')
}

func isNamePunct(r rune) bool { return r == '.' || r == '_' || r == '-' }

func isWordRune(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsDigit(r) || unicode.IsMark(r) || isNamePunct(r)
}

// isUnspacedScript reports whether r belongs to a script that has no spaces between words or, like
// Korean, attaches suffixes to names.
func isUnspacedScript(r rune) bool {
	return r > 0x0e00 && unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul,
		unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar)
}
