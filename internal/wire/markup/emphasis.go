package markup

import (
	"slices"
	"strings"
	"unicode"
)

// Char is a character of a line.
type Char struct {
	Rune    rune
	Literal bool // part of code, a link or a mention, so never a marker
}

// Emphasis is a pair of markers that format the text between them.
type Emphasis struct {
	Marker      string // *, _ or ~, or Markdown's **, *** or ~~
	Open, Close int    // the index at which each marker starts
}

// Style returns the emphasis as single markers, outermost first: * is bold, _ italic and ~ struck.
func (e Emphasis) Style() string { return styleOf(e.Marker) }

func styleOf(marker string) string {
	switch marker {
	case "*", "**":
		return "*"
	case "***":
		return "*_"
	case "_":
		return "_"
	case "~", "~~":
		return "~"
	}
	return ""
}

// FindEmphasis returns the emphasis in one line, in order of the opening markers. Markers count only
// at word boundaries, so identifiers, formulas, paths and globs have none. The web client follows the
// same rules in web/src/chat/model/body.ts.
func FindEmphasis(line []Char) []Emphasis {
	var found []Emphasis
	ts := tokenize(line)
	styledUntil := map[rune]int{}
	closers := map[int]bool{}
	unmatched := map[string]bool{} // markers that no later token closes
	for i, t := range ts {
		isStyled := func(style rune) bool { return i < styledUntil[style] }
		if t.marker == "" || closers[i] || unmatched[t.marker] || strings.ContainsFunc(styleOf(t.marker), isStyled) || !ts.opens(i) {
			continue
		}
		end := ts.findClosing(i)
		if end < 0 {
			unmatched[t.marker] = true
			continue
		}
		for _, style := range styleOf(t.marker) {
			styledUntil[style] = end
		}
		closers[end] = true
		found = append(found, Emphasis{Marker: t.marker, Open: t.at, Close: ts[end].at})
	}
	return found
}

// ReplaceEmphasis replaces the opening marker of each emphasis in text with the result of replace, and
// the closing marker with the same characters in reverse order.
func ReplaceEmphasis(text string, replace func(Emphasis) string) string {
	if !strings.ContainsAny(text, "*_~") {
		return text
	}
	var out strings.Builder
	var line []Char
	for s := range Spans(text) {
		for i, r := range s.Raw {
			// An underscore at the end of a typed name can close emphasis.
			endsName := s.Kind == Name && r == '_' && i == len(s.Raw)-1
			if line = append(line, Char{r, s.Kind != Plain && !endsName}); r == '\n' {
				writeLine(&out, line, replace)
				line = line[:0]
			}
		}
	}
	writeLine(&out, line, replace)
	return out.String()
}

// WithoutEmphasis removes the markers of emphasis, for output that cannot show styles.
func WithoutEmphasis(text string) string {
	return ReplaceEmphasis(text, func(Emphasis) string { return "" })
}

func writeLine(out *strings.Builder, line []Char, replace func(Emphasis) string) {
	type edit struct {
		length int
		text   string
	}
	edits := map[int]edit{}
	for _, e := range FindEmphasis(line) {
		marker := []rune(replace(e))
		edits[e.Open] = edit{len(e.Marker), string(marker)}
		slices.Reverse(marker)
		edits[e.Close] = edit{len(e.Marker), string(marker)}
	}
	for i := 0; i < len(line); {
		if e, ok := edits[i]; ok {
			out.WriteString(e.text)
			i += e.length
			continue
		}
		out.WriteRune(line[i].Rune)
		i++
	}
}

// token is a character, or a run of * or ~.
type token struct {
	Char
	at     int
	marker string // empty unless the token can start or end emphasis
}

type tokens []token

func tokenize(line []Char) tokens {
	ts := make(tokens, 0, len(line))
	for i := 0; i < len(line); {
		t := token{Char: line[i], at: i}
		i++
		if !t.Literal && strings.ContainsRune("*_~", t.Rune) {
			for t.Rune != '_' && i < len(line) && line[i] == t.Char {
				i++
			}
			if run := strings.Repeat(string(t.Rune), i-t.at); styleOf(run) != "" {
				t.marker = run
			}
		}
		ts = append(ts, t)
	}
	return ts
}

// findClosing returns the index of the marker that closes the one at i and encloses a word, or -1.
func (ts tokens) findClosing(i int) int {
	word := false
	for n := i + 1; n < len(ts); n++ {
		if word && ts[n].marker == ts[i].marker && ts.closes(n) {
			return n
		}
		word = word || ts[n].Literal || unicode.IsLetter(ts[n].Rune) || unicode.IsDigit(ts[n].Rune)
	}
	return -1
}

// opens reports whether the marker at i is at the start of a word.
func (ts tokens) opens(i int) bool {
	if i+1 == len(ts) {
		return false
	}
	next := ts[i+1]
	if next.marker == ts[i].marker || !next.Literal && (unicode.IsSpace(next.Rune) || isClosingPunct(next.Rune) || next.Rune == '/') {
		return false
	}
	return ts.atWordBoundary(i, -1, func(r rune) bool { return unicode.In(r, unicode.Ps, unicode.Pi) })
}

// closes reports whether the marker at i is at the end of a word.
func (ts tokens) closes(i int) bool {
	last := ts[i-1]
	if last.marker == ts[i].marker || !last.Literal && unicode.IsSpace(last.Rune) {
		return false
	}
	return ts.atWordBoundary(i, 1, isClosingPunct)
}

func isClosingPunct(r rune) bool {
	return unicode.In(r, unicode.Pe, unicode.Pf) || strings.ContainsRune(".,;:!?…。、，！？：", r)
}

// atWordBoundary reports whether a word boundary follows the marker at i in direction step, skipping
// other markers.
func (ts tokens) atWordBoundary(i, step int, isPunct func(rune) bool) bool {
	at := i + step
	for ; at >= 0 && at < len(ts) && ts[at].marker != ""; at += step {
		if ts[at].marker == ts[i].marker {
			return false
		}
	}
	if at < 0 || at >= len(ts) {
		return true
	}
	r := ts[at].Rune
	if unicode.IsSpace(r) || isPunct(r) || strings.ContainsRune(`"'—–`, r) || unicode.Is(unicode.So, r) || r == '\ufe0f' { // the last two are emoji
		return true
	}
	// Between a script that has no spaces and a digit, * is arithmetic.
	return (isUnspacedScript(r) || strings.ContainsRune("ー。、，！？：", r)) && !unicode.IsDigit(ts[i-step].Rune)
}
