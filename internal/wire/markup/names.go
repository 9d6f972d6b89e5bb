package markup

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

const (
	// nameRunesMax is the longest name there is.
	nameRunesMax = 80
	// namesMax bounds what one @ may mean: in scripts without spaces a name may end
	// behind any character.
	namesMax = 16
)

// Fold is a name as names are compared: people write Bob and bob, and phones begin with
// a capital letter.
func Fold(name string) string { return strings.ToLower(norm.NFC.String(name)) }

// IsEveryone reports whether a word behind an @ means everybody in the channel.
func IsEveryone(word string) bool {
	return strings.EqualFold(word, "channel") || strings.EqualFold(word, "here") || strings.EqualFold(word, "everyone")
}

// parseMention reads an @ and what may be a name behind it.
func parseMention(s string) (Span, bool) {
	var ends []int // where the name may end, rising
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

// endsKeyword reports whether a word for everybody is one before a text: all are called by
// mistake too easily where it begins a longer name, as in @here-and-now or @here/maps.
func endsKeyword(rest string) bool {
	r, n := utf8.DecodeRuneInString(strings.TrimLeft(rest, "._-/"))
	return n == 0 || !isWordRune(r) || isUnspacedScript(r)
}

// canEndName reports whether a name may end between two characters of a word: before a
// mark that may end a sentence, and anywhere in scripts without spaces.
func canEndName(last, next rune) bool {
	return isNamePunct(next) || isUnspacedScript(last) || isUnspacedScript(next)
}

// canStartMention reports whether an @ behind a text calls somebody: it does not within a word,
// as in an e-mail address.
func canStartMention(before string) bool {
	r, n := utf8.DecodeLastRuneInString(before)
	return n == 0 || isUnspacedScript(r) || (!isWordRune(r) && r != '@')
}

func isNamePunct(r rune) bool { return r == '.' || r == '_' || r == '-' }

func isWordRune(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsDigit(r) || unicode.IsMark(r) || isNamePunct(r)
}

// isUnspacedScript reports whether a character is of a script that puts no spaces between words,
// or, as Korean does, hangs endings on to names.
func isUnspacedScript(r rune) bool {
	return r > 0x0e00 && unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul,
		unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar)
}
