package notify

import (
	"strings"
	"unicode"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"parley/internal/topology"
	"parley/internal/wire/markup"
)

// keywordIndex is a trie over words that finds the users whose keywords occur in a text. The cost
// of a search does not depend on the number of keywords. The zero value is empty.
type keywordIndex struct {
	next  map[string]*keywordIndex
	users []topology.UserID // whose keyword ends here
}

func (x *keywordIndex) empty() bool { return len(x.next) == 0 }

func (x *keywordIndex) add(u topology.UserID, keywords []string) {
	for _, keyword := range keywords {
		node := x
		for _, word := range words(keyword) {
			if node.next == nil {
				node.next = map[string]*keywordIndex{}
			}
			if node.next[word] == nil {
				node.next[word] = &keywordIndex{}
			}
			node = node.next[word]
		}
		node.users = append(node.users, u)
	}
}

// match returns the users who have a keyword in a message's text.
func (x *keywordIndex) match(text string) map[topology.UserID]bool {
	if x.empty() {
		return nil
	}
	matched := map[*keywordIndex]bool{}
	all := words(markup.Rewrite(text, withoutIDs))
	for start := range all {
		node := x
		for _, word := range all[start:] {
			if node = node.next[word]; node == nil {
				break
			}
			matched[node] = true
		}
	}
	users := map[topology.UserID]bool{}
	for node := range matched {
		for _, u := range node.users {
			users[u] = true
		}
	}
	return users
}

// withoutIDs removes the parts of the markup that a reader does not see.
func withoutIDs(s markup.Span) string {
	if s.Kind == markup.Person || s.Kind == markup.Channel {
		return " " + s.Label + " "
	}
	return s.Raw
}

// fold removes differences in case and in Unicode form.
func fold(s string) string {
	return strings.ReplaceAll(cases.Fold().String(norm.NFKC.String(s)), "i\u0307", "i") // İ folds to i and a dot
}

// words splits text into folded words. A symbol is a word of its own, so that "c++" can be a keyword.
// So is each character of a script that does not mark the end of a word with a space.
func words(text string) []string {
	text = fold(text)
	var out []string
	start, extends := -1, false // the current word, and whether a letter continues it
	for i, c := range text {
		letter := (unicode.IsLetter(c) || unicode.IsNumber(c)) && !unspaced(c)
		combining := unicode.IsMark(c) && !unicode.Is(unicode.Variation_Selector, c)
		if start >= 0 && (combining || letter && extends) {
			continue
		}
		if start >= 0 {
			out = append(out, text[start:i])
		}
		start, extends = i, letter
		if unicode.IsSpace(c) || unicode.In(c, unicode.Variation_Selector, unicode.Cf) {
			start = -1
		}
	}
	if start >= 0 {
		out = append(out, text[start:])
	}
	return out
}

// unspaced reports whether words that contain c can touch their neighbors. Korean attaches particles
// to nouns.
func unspaced(c rune) bool {
	const firstUnspaced = 0x0E00 // Thai
	return c >= firstUnspaced &&
		(c == 'ー' || unicode.In(c, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar, unicode.Tibetan))
}
