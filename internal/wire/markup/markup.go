// Package markup reads the text of a message as everybody has to read it: the cell, to
// find out whom it calls, and clients, to draw it. docs/protocol.md describes the form.
//
// A text is what its author typed. Nothing in it is escaped: & and < stand for
// themselves. Only what stands between < and > in one of the forms below, code, links
// and names behind an @ mean more.
package markup

import (
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Kind is what a span of a text is.
type Kind int

// The kinds.
const (
	Plain    Kind = iota
	Code          // `code`, or a block between ```; nothing in it means anything
	Person        // <@USER_ID> or <@USER_ID|name>
	Everyone      // <!channel>, <!here> or <!everyone>
	Channel       // <#CHANNEL_ID> or <#CHANNEL_ID|name>
	Link          // https://…, or <https://…|words>
	Name          // @name as it is typed, which means a person, everyone, or nobody
)

// Span is a part of a text.
type Span struct {
	Kind Kind
	Raw  string // as it stands in the text
	// ID is the id of a Person or Channel, the address of a Link, the word of Everyone.
	ID string
	// Label is what stands behind the |: what to show if the id is not known.
	Label string
	// Names of a Name are what it may mean, best first, without the @: the first that
	// somebody has counts, and what follows it in Raw is plain text.
	Names []string
}

// bracketMax bounds what stands between < and >: an address and its words.
const bracketMax = 4096

// Parse divides a text into its spans; one after the other they are the text again.
func Parse(text string) []Span { return slices.Collect(Spans(text)) }

// Spans is Parse for who needs them one by one.
func Spans(text string) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		plain := 0 // where the plain text before i begins
		for i := 0; i < len(text); {
			if c := text[i]; c != '`' && c != '<' && c != '@' && c != 'h' { // most are none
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

// Rewrite is the text with each span in the form that do gives it.
func Rewrite(text string, replace func(Span) string) string {
	var b strings.Builder
	for s := range Spans(text) {
		b.WriteString(replace(s))
	}
	return b.String()
}

// parseSpan reads the span that begins at i, unless that is plain text.
func parseSpan(text string, i int) (Span, bool) {
	rest := text[i:]
	switch rest[0] {
	case '`':
		return parseCode(text, i)
	case '<':
		return parseBracketed(rest)
	case '@':
		if canStartMention(text[:i]) {
			return parseMention(rest)
		}
	case 'h':
		if endsInWord(text[:i]) {
			return Span{}, false
		}
		return parseURL(rest)
	}
	return Span{}, false
}

// parseCode reads a block, which may have many lines, or code in one line. That stands apart
// from words: in "it`s" and "`foo' and `bar'" people only type the mark.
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

// parseBracketed reads what stands between < and >, if it has one of the forms.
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

// IsAddress reports whether a word is an address that may be followed.
func IsAddress(s string) bool {
	for _, scheme := range []string{"https://", "http://", "mailto:"} {
		if len(s) > len(scheme) && strings.EqualFold(s[:len(scheme)], scheme) {
			return !strings.ContainsAny(s, " \t\n<>`")
		}
	}
	return false
}

// parseURL reads an address as it is typed. What ends a sentence, or what is *bold*, is
// not part of it.
func parseURL(s string) (Span, bool) {
	if !strings.HasPrefix(s, "https://") && !strings.HasPrefix(s, "http://") {
		return Span{}, false
	}
	raw := s
	if end := strings.IndexAny(raw, " \t\r\n<>`\""); end >= 0 {
		raw = raw[:end]
	}
	raw, _, _ = strings.Cut(raw, "\u3000")
	raw = strings.TrimRight(raw, ".,;:!?'*_~")
	if strings.HasSuffix(raw, ")") && !strings.Contains(raw, "(") {
		raw = strings.TrimRight(raw, ").,;:!?'*_~")
	}
	if !IsAddress(raw) {
		return Span{}, false
	}
	return Span{Kind: Link, Raw: raw, ID: raw}, true
}

func endsInWord(before string) bool {
	r, n := utf8.DecodeLastRuneInString(before)
	return n > 0 && isWordRune(r) && !isUnspacedScript(r)
}

// isLetter reports whether a character belongs to the word beside it.
func isLetter(r rune) bool {
	return (unicode.IsLetter(r) || unicode.IsDigit(r)) && !isUnspacedScript(r)
}
