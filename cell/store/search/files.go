package search

import (
	"strings"
	"unicode"

	"parley/cell/change"
)

// nameSeparator precedes each file name in a document's text. The symbol is a word of its own, so a
// phrase cannot match across the message's text and a name.
const nameSeparator = "\n\uFFFC "

// withFileNames appends the names of files to a message's text.
func withFileNames(text string, files []change.File) string {
	if len(files) == 0 {
		return text
	}
	var b strings.Builder
	b.WriteString(text)
	for i := range files {
		name := files[i].Name
		b.WriteString(nameSeparator + name)
		if split := splitDigits(name); split != name {
			b.WriteString(nameSeparator + split)
		}
	}
	return b.String()
}

// splitDigits inserts a space between letters and digits, which file names often join, so that
// "budget" and "2026" each find budget2026.xlsx.
func splitDigits(name string) string {
	var b strings.Builder
	var last rune
	for _, r := range name {
		if unicode.IsLetter(last) && unicode.IsDigit(r) || unicode.IsDigit(last) && unicode.IsLetter(r) {
			b.WriteByte(' ')
		}
		b.WriteRune(r)
		last = r
	}
	return b.String()
}

// IsFileTag reports whether tag describes a message's files. Unlike other tags, it is set when the
// message is posted or edited.
func IsFileTag(tag string) bool { return tag == TagFile || tag == TagImage }
