package chatui

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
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

// complete handles Tab. It completes commands, user names after @, channel names after # or as a
// command argument, and the paths of /upload.
func (m *screen) complete() {
	if len(m.tab.words) > 0 {
		m.tab.n = (m.tab.n + 1) % len(m.tab.words)
	} else if m.tab = m.completions(); len(m.tab.words) == 0 {
		return
	}
	word, from := m.tab.words[m.tab.n], m.tab.from
	if !strings.HasSuffix(word, "/") {
		word += " "
	} else if len(m.tab.words) == 1 { // the next Tab completes inside the directory
		m.tab = completion{}
	}
	if !m.input.replace(from, word) {
		m.showTooLong()
	}
}

func (m *screen) completions() completion {
	before := string(m.input.text[:m.input.pos])
	if strings.HasPrefix(before, "/upload ") && !strings.Contains(before, " -- ") {
		return completePath(before)
	}
	from := strings.LastIndexFunc(before, unicode.IsSpace) + 1
	word := before[from:]
	var words []string
	switch mark := strings.LastIndexAny(word, "@#"); {
	case from == 0 && strings.HasPrefix(word, "/"):
		words = slices.Compact(matchPrefix(word, slices.AppendSeq(slices.Clone(m.serverCommands), maps.Keys(commands()))))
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

// completePath returns the directory entries that the last word of before can continue with. It
// replaces only the word's last element, and escapes it for splitWords.
func completePath(before string) completion {
	start := strings.LastIndexByte(strings.ReplaceAll(before, `\ `, "__"), ' ') + 1
	from := max(start, strings.LastIndexByte(before, '/')+1)
	unescape := func(s string) string { return strings.Join(splitWords(s), " ") }
	entries, _ := os.ReadDir(cmp.Or(expandPath(unescape(before[start:from])), ".")) // no candidates on error
	prefix := unescape(before[from:])
	escape := strings.NewReplacer(" ", `\ `, `\`, `\\`, `'`, `\'`, `"`, `\"`)
	c := completion{from: len([]rune(before[:from]))}
	for _, e := range entries {
		name := e.Name()
		if !strings.HasPrefix(name, prefix) || name[0] == '.' && prefix == "" || name != printableName(name) {
			continue
		}
		if filepath.Separator == '/' {
			name = escape.Replace(name)
		}
		if e.IsDir() {
			name += "/"
		}
		c.words = append(c.words, name)
	}
	return c
}

// matchPrefix returns the words that start with prefix, shortest first.
func matchPrefix(prefix string, words []string) []string {
	prefix = markup.Fold(prefix)
	words = slices.DeleteFunc(words, func(w string) bool { return !strings.HasPrefix(markup.Fold(w), prefix) })
	slices.SortFunc(words, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	return words
}
