// Package markup parses message text. The cell uses it to find mentions and clients use it for
// rendering, so both interpret a message in the same way. docs/api/protocol.md describes the
// syntax.
//
// Text is stored as the author typed it, without escaping: & and < are literal characters. Only the
// <...> forms listed below, code, links and @names have special meaning.
package markup

import (
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Kind is the type of a span.
type Kind int

// Span kinds.
const (
	Plain    Kind = iota
	Code          // `code` or a ``` block; its content is not parsed
	Person        // <@USER_ID> or <@USER_ID|name>
	Everyone      // <!channel>, <!here> or <!everyone>
	Channel       // <#CHANNEL_ID> or <#CHANNEL_ID|name>
	Link          // https://…, <https://…|words> or [words](https://…)
	Name          // a typed @name, which may resolve to a user, the whole channel or nothing
)

// Span is a segment of message text.
type Span struct {
	Kind Kind
	Raw  string // the source text
	// ID is the ID for Person and Channel, the URL for Link, and the keyword for Everyone.
	ID string
	// Label is the words of a Link, or the text after the |, to be displayed if the ID is unknown.
	Label string
	// Names lists the candidate user names of a Name span, best first and without the @. The first
	// one that matches a user applies, and the remainder of Raw is plain text.
	Names []string
}

// bracketMax is the maximum length of a <...> span or a Markdown link, enough for a URL and its label.
const bracketMax = 4096

// Parse splits text into spans. Concatenating their Raw fields reproduces text.
func Parse(text string) []Span { return slices.Collect(Spans(text)) }

// Spans returns an iterator over the spans that Parse would return.
func Spans(text string) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		plain := 0 // start of the current run of plain text
		for i := 0; i < len(text); {
			if c := text[i]; c != '`' && c != '<' && c != '[' && c != '@' && c != 'h' && c != 'H' { // fast path: c cannot start a span
				i++
				continue
			}
			s, ok := parseSpan(text, i)
			if !ok {
				i++
				continue
			}
			if plain < i && !yield(Span{Kind: Plain, Raw: text[plain:i]}) || !yield(s) {
				return
			}
			i += len(s.Raw)
			plain = i
		}
		if plain < len(text) {
			yield(Span{Kind: Plain, Raw: text[plain:]})
		}
	}
}

// Rewrite returns text with each span replaced by the result of replace.
func Rewrite(text string, replace func(Span) string) string {
	var b strings.Builder
	for s := range Spans(text) {
		b.WriteString(replace(s))
	}
	return b.String()
}

// parseSpan parses the span that starts at offset i. It returns false for plain text.
func parseSpan(text string, i int) (Span, bool) {
	rest := text[i:]
	switch rest[0] {
	case '`':
		return parseCode(text, i)
	case '<':
		return parseBracketed(rest)
	case '[':
		return parseMarkdownLink(rest)
	case '@':
		if canStartMention(text[:i]) {
			return parseMention(rest)
		}
	case 'h', 'H':
		if endsInWord(text[:i]) {
			return Span{}, false
		}
		return parseURL(rest)
	}
	return Span{}, false
}

// parseCode parses a multi-line code block or single-line inline code. Inline code must not touch a
// word, because the backticks in "it`s" and "`foo' and `bar'" are just punctuation.
func parseCode(text string, i int) (Span, bool) {
	const block = "```"
	s := text[i:]
	if strings.HasPrefix(s, block) {
		if n := strings.Index(s[len(block):], block); n > 0 {
			return Span{Kind: Code, Raw: s[:n+2*len(block)]}, true
		}
		return Span{}, false
	}
	n := strings.IndexAny(s[1:], "`\n")
	if n <= 0 || s[1+n] != '`' {
		return Span{}, false
	}
	before, _ := utf8.DecodeLastRuneInString(text[:i])
	after, _ := utf8.DecodeRuneInString(s[n+2:])
	if isLetter(before) || isLetter(after) {
		return Span{}, false
	}
	return Span{Kind: Code, Raw: s[:n+2]}, true
}

// parseBracketed parses a <...> span if it has one of the supported forms.
func parseBracketed(s string) (Span, bool) {
	end := strings.IndexAny(s[1:min(len(s), bracketMax)], "<>\n")
	if end < 2 || s[1+end] != '>' {
		return Span{}, false
	}
	id, label, _ := strings.Cut(s[1:1+end], "|")
	span := Span{Raw: s[:end+2], Label: label}
	switch {
	case len(id) < 2:
		return Span{}, false
	case id[0] == '@':
		span.Kind, span.ID = Person, id[1:]
	case id[0] == '#':
		span.Kind, span.ID = Channel, id[1:]
	case id[0] == '!' && IsEveryone(id[1:]):
		span.Kind, span.ID = Everyone, id[1:]
	case IsAddress(id):
		span.Kind, span.ID = Link, id
	default:
		return Span{}, false
	}
	return span, true
}

// parseMarkdownLink parses [words](url).
func parseMarkdownLink(s string) (Span, bool) {
	s = s[:min(len(s), bracketMax)]
	n := strings.IndexAny(s[1:], "[]<>\n")
	if n <= 0 || !strings.HasPrefix(s[1+n:], "](") {
		return Span{}, false
	}
	start := 1 + n + len("](")
	end := start + closingParen(s[start:])
	if end < start || !IsAddress(s[start:end]) {
		return Span{}, false
	}
	return Span{Kind: Link, Raw: s[:end+1], ID: s[start:end], Label: s[1 : 1+n]}, true
}

// closingParen returns the index of the parenthesis that ends the URL at the start of s, or -1. The URL
// may contain pairs of parentheses. They cannot be nested, which keeps the cost of parsing linear.
func closingParen(s string) int {
	inPair := false
	for i := range len(s) {
		switch c := s[i]; {
		case c == ')' && !inPair:
			return i
		case c == ')', c == '(' && !inPair:
			inPair = !inPair
		case c == '(', c == ' ', c == '\t', c == '\r', c == '\n':
			return -1
		}
	}
	return -1
}

// IsAddress reports whether s is a URL that may be rendered as a link.
func IsAddress(s string) bool {
	for _, scheme := range []string{"https://", "http://", "mailto:"} {
		if len(s) > len(scheme) && strings.EqualFold(s[:len(scheme)], scheme) {
			return !strings.ContainsAny(s, " \t\n<>`")
		}
	}
	return false
}

// parseURL parses a bare URL, excluding trailing punctuation and emphasis markers such as *.
func parseURL(s string) (Span, bool) {
	if !IsAddress(s[:min(len(s), len("http://x"))]) && !IsAddress(s[:min(len(s), len("https://x"))]) {
		return Span{}, false
	}
	raw := s
	if end := strings.IndexFunc(raw, endsURL); end >= 0 {
		raw = raw[:end]
	}
	raw = strings.TrimRight(raw, ".,;:!?'*_~")
	if strings.HasSuffix(raw, ")") && !strings.Contains(raw, "(") {
		raw = strings.TrimRight(raw, ").,;:!?'*_~")
	}
	if !IsAddress(raw) {
		return Span{}, false
	}
	return Span{Kind: Link, Raw: raw, ID: raw}, true
}

// endsURL reports whether r cannot be part of a bare URL. That includes non-ASCII punctuation, which
// many scripts write without a space after it.
func endsURL(r rune) bool {
	if r < utf8.RuneSelf {
		return strings.ContainsRune(" \t\r\n<>`\"", r)
	}
	return unicode.In(r, unicode.Z, unicode.P, unicode.Cf)
}

func endsInWord(before string) bool {
	r, n := utf8.DecodeLastRuneInString(before)
	return n > 0 && isWordRune(r) && !isUnspacedScript(r)
}

// isLetter reports whether r is a letter or digit in a script that separates words with spaces.
func isLetter(r rune) bool {
	return (unicode.IsLetter(r) || unicode.IsDigit(r)) && !isUnspacedScript(r)
}
