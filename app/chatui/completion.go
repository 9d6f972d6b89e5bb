package chatui

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode"

	"parley/internal/wire/markup"
)

// completion holds the candidates that Tab cycles through for the word before the cursor.
type completion struct {
	words []string
	n     int // index of the current candidate
	from  int // start of the word in the input
}

// preview formats the next few candidates.
func (c completion) preview() string {
	const shown = 5
	if len(c.words) < 2 {
		return ""
	}
	next := slices.Concat(c.words[c.n+1:], c.words[:c.n])
	text := strings.Join(next[:min(len(next), shown)], " ")
	if len(next) > shown {
		text += " …"
	}
	return text
}

// complete handles Tab. It completes commands, user names after @, and channel names after # or as
// a command argument.
func (m *screen) complete() {
	if len(m.tab.words) > 0 {
		m.tab.n = (m.tab.n + 1) % len(m.tab.words)
	} else if m.tab = m.completions(); len(m.tab.words) == 0 {
		return
	}
	if !m.input.replace(m.tab.from, m.tab.words[m.tab.n]+" ") {
		m.showTooLong()
	}
}

func (m *screen) completions() completion {
	before := string(m.input.text[:m.input.pos])
	from := strings.LastIndexFunc(before, unicode.IsSpace) + 1
	word := before[from:]
	var words []string
	switch mark := strings.LastIndexAny(word, "@#"); {
	case from == 0 && strings.HasPrefix(word, "/"):
		words = matchPrefix(word, slices.Collect(maps.Keys(commands())))
	case mark >= 0 && word[mark] == '@':
		from += mark
		words = m.s.names.People(word[mark+1:])
	case mark >= 0:
		from += mark
		words = matchPrefix(word[mark:], m.s.names.Channels())
	case strings.HasPrefix(before, "/dm "):
		words = m.s.names.People(word)
	case slices.Contains([]string{"/join ", "/channel ", "/leave "}, before[:from]):
		words = matchPrefix("#"+word, m.s.names.Channels())
	}
	return completion{words: words, from: len([]rune(before[:from]))}
}

// matchPrefix returns the words that start with prefix, shortest first.
func matchPrefix(prefix string, words []string) []string {
	prefix = markup.Fold(prefix)
	words = slices.DeleteFunc(words, func(w string) bool { return !strings.HasPrefix(markup.Fold(w), prefix) })
	slices.SortFunc(words, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	return words
}
