package typeset

import (
	"cmp"
	"strings"
	"unicode"
	"unicode/utf8"

	"parley/internal/ids"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// part is a segment of display text and its range in the source message.
type part struct {
	text     string
	style    Look
	address  string
	kind     markup.Kind
	from, to int  // rune range in the source; empty for inserted text
	exact    bool // text matches the source range rune for rune
}

// parts splits text into segments and replaces IDs with names. Unless links is set, each link label
// is followed by its URL.
func (n *Names) parts(text string, links bool) []part {
	var out []part
	at := 0
	for _, s := range markup.Parse(text) {
		end := at + utf8.RuneCountInString(s.Raw)
		whole := part{text: s.Raw, kind: s.Kind, from: at, to: end, exact: true}
		switch s.Kind {
		case markup.Person:
			whole = n.mention(s, whole)
		case markup.Name:
			name, mine := n.resolveMention(s.Names)
			if name == "" {
				whole.kind = markup.Plain
				break
			}
			mention := whole
			mention.text, mention.style = "@"+name, mentionStyle(mine)
			mention.to = at + utf8.RuneCountInString(mention.text)
			out = append(out, mention)
			whole = part{text: s.Raw[len(mention.text):], from: mention.to, to: end, exact: true}
		case markup.Everyone:
			whole.text, whole.style, whole.exact = "@"+markup.Fold(s.ID), Call|Mine, false
		case markup.Channel:
			name, ok := n.Channel(topology.ChannelID(s.ID))
			switch {
			case !ok && s.Label == "" && ids.Valid(ids.Channel, s.ID):
				name = "#private-channel"
			case !ok:
				name = "#" + cmp.Or(s.Label, s.ID)
			}
			whole.text, whole.style, whole.exact = name, Call, false
		case markup.Link:
			out = append(out, link(s, at, links)...)
			at = end
			continue
		case markup.Plain, markup.Code:
		}
		out = append(out, whole)
		at = end
	}
	return out
}

func mentionStyle(mine bool) Look {
	if mine {
		return Call | Mine
	}
	return Call
}

// mention renders a user mention by name. An unknown user without a label is left as typed.
func (n *Names) mention(s markup.Span, p part) part {
	name, ok := n.displayName(topology.UserID(s.ID))
	if !ok {
		name = strings.TrimPrefix(s.Label, "@")
	}
	if name == "" {
		return p
	}
	p.text, p.style, p.exact = "@"+name, mentionStyle(topology.UserID(s.ID) == n.me), false
	return p
}

// link renders a URL or a labeled link. A label that looks like a different URL never hides the
// real one.
func link(s markup.Span, at int, links bool) []part {
	address := part{text: s.ID, style: Link, kind: markup.Link, address: s.ID, from: at, exact: true}
	labelFrom := at + 1
	switch s.Raw[0] {
	case '<':
		address.from++
		labelFrom += utf8.RuneCountInString(s.ID) + len("|")
	case '[':
		address.from += utf8.RuneCountInString(s.Label) + len("[](")
	}
	address.to = address.from + utf8.RuneCountInString(s.ID)
	if strings.TrimSpace(s.Label) == "" {
		return []part{address}
	}
	words := address
	words.text, words.from = s.Label, labelFrom
	words.to = words.from + utf8.RuneCountInString(s.Label)
	same := normalizeURL(s.Label) == normalizeURL(s.ID)
	if same || links && !strings.Contains(s.Label, ".") && !strings.Contains(s.Label, "://") {
		return []part{words}
	}
	return []part{words, {text: " (", kind: markup.Link}, address, {text: ")", kind: markup.Link}}
}

// normalizeURL lowercases a URL and strips its scheme and trailing slash.
func normalizeURL(address string) string {
	address = strings.ToLower(strings.TrimSpace(address))
	for _, scheme := range []string{"https://", "http://", "mailto:"} {
		address = strings.TrimPrefix(address, scheme)
	}
	return strings.TrimSuffix(address, "/")
}

// Plain renders text for unstyled output. It replaces IDs with names and keeps the formatting
// characters.
func (n *Names) Plain(text string) string {
	text, _ = n.Found(text, nil)
	return Printable(text)
}

// Found is like Plain, but keeps control characters and maps search highlights to positions in the
// result.
func (n *Names) Found(text string, words []chat.Highlight) (string, []chat.Highlight) {
	var b strings.Builder
	var moved []chat.Highlight
	at := 0
	for _, p := range n.parts(text, false) {
		b.WriteString(p.text)
		end := at + utf8.RuneCountInString(p.text)
		for _, w := range words {
			from, to := max(w.Start, p.from), min(w.End, p.to)
			switch {
			case from >= to:
			case p.exact:
				moved = append(moved, chat.Highlight{Start: at + from - p.from, End: at + to - p.from})
			default:
				moved = append(moved, chat.Highlight{Start: at, End: end})
			}
		}
		at = end
	}
	return b.String(), moved
}

// Printable removes or replaces the characters that could control the terminal or override the text
// direction.
func Printable(s string) string {
	return strings.Map(func(c rune) rune {
		switch {
		case c == '\u2028' || c == '\u2029': // Unicode line and paragraph separators
			return '\n'
		case unicode.Is(unicode.Bidi_Control, c) && c != '\u200e' && c != '\u200f' && c != '\u061c', c == '\u00ad':
			return -1 // invisible, and handled inconsistently by terminals
		case c == '\n' || c == '\t' || !unicode.IsControl(c):
			return c
		}
		return unicode.ReplacementChar
	}, strings.ReplaceAll(s, "\r\n", "\n"))
}
