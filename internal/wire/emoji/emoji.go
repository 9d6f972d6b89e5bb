// Package emoji resolves Slack emoji shortcodes.
//
// An emoji's canonical name is its first shortcode in the "iamcal" set of emojibase-data, which the
// web client also uses. A skin tone follows as "::skin-tone-N", with N from 2 to 6, or as
// "::skin-tone-N-M" for two people with different tones. The data is under the MIT license; see
// table.LICENSE.
package emoji

import (
	_ "embed"
	"sort"
	"strings"
)

//go:generate node generate.mjs

// table has sorted lines of the form "key value". A canonical name maps to "=" and its symbol. An
// alias, or a symbol without variation selectors, maps to the canonical name.
//
//go:embed table.txt
var table string

// Canonical returns the canonical name for a shortcode or an emoji character, and false if there is
// no such emoji. It ignores letter case and a pair of surrounding colons.
func Canonical(s string) (string, bool) {
	if len(s) > 2 && s[0] == ':' && s[len(s)-1] == ':' {
		s = s[1 : len(s)-1]
	}
	base, tone, toned := strings.Cut(strings.Map(normalize, s), "::")
	name := lookup(base)
	if strings.HasPrefix(name, "=") {
		name = base
	}
	if toned {
		name += "::" + tone
	}
	if lookup(name) == "" {
		return "", false
	}
	return name, true
}

// Symbol returns the character sequence for any name that Canonical accepts, and "" for others.
func Symbol(name string) string {
	name, _ = Canonical(name)
	return strings.TrimPrefix(lookup(name), "=")
}

// Base returns a canonical name without its skin tone.
func Base(name string) string {
	base, _, _ := strings.Cut(name, "::")
	return base
}

// normalize drops the emoji variation selector and lowercases ASCII. Unicode case mapping would
// change Ⓜ.
func normalize(r rune) rune {
	switch {
	case r == '\ufe0f':
		return -1
	case 'A' <= r && r <= 'Z':
		return r + 'a' - 'A'
	}
	return r
}

// lookup returns the value for key, or "". It searches the table in place, so there is nothing to
// initialize.
func lookup(key string) string {
	at := sort.Search(len(table), func(i int) bool {
		k, _ := lineAt(i)
		return k >= key
	})
	if k, v := lineAt(at); k == key {
		return v
	}
	return ""
}

// lineAt splits the line that contains the byte at offset.
func lineAt(offset int) (key, value string) {
	line, _, _ := strings.Cut(table[strings.LastIndexByte(table[:offset], '\n')+1:], "\n")
	key, value, _ = strings.Cut(line, " ")
	return key, value
}
