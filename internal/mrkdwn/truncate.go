package mrkdwn

import (
	"iter"
	"strings"
	"unicode/utf8"

	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// mentionsReserve is the number of characters that a shortened text reserves for the mentions from
// its removed part.
const mentionsReserve = 4000

// Truncate shortens in.Text if it exceeds the limits of a message, as Slack does, and reports whether
// it did. It does not change blocks and attachments, so Compose can still reject those.
func Truncate(in *chat.Rich, o Options) bool {
	const limitMin = 2 * mentionsReserve
	whole := in.Text
	in.Literal, in.LinkNames = o.Literal, o.LinkNames
	if len(whole) <= limitMin || !utf8.ValidString(whole) {
		return false
	}
	for limit := chat.TextRunesMax; limit >= limitMin && !fits(in, o); limit -= limit / 4 {
		in.Text = shorten(whole, sourceSpans(whole), limit)
	}
	return in.Text != whole
}

// fits reports whether a message can hold all of in.Text.
func fits(in *chat.Rich, o Options) bool {
	text := ToText(in.Text, o)
	if utf8.RuneCountInString(text) > chat.TextRunesMax {
		return false
	}
	return !needsRich(in, text) || utf8.RuneCountInString(in.Text) <= chat.TextRunesMax && len(chat.Encode(in)) <= chat.RichBytesMax
}

// shorten cuts text, which consists of spans, to at most limit characters. It keeps the mentions that
// it cuts off, so that they still notify, and closes the code that it cuts, so that its content does
// not.
func shorten(text string, spans iter.Seq[markup.Span], limit int) string {
	if utf8.RuneCountInString(text) <= limit {
		return text
	}
	head := string([]rune(text)[:limit-mentionsReserve])
	const wordBytesMax = 100
	if i := strings.LastIndexAny(head, " \n"); i >= len(head)-wordBytesMax {
		head = head[:i]
	}
	cut := len(head)
	end, at, seen := "…", 0, map[string]bool{}
	for s := range spans {
		start := at
		if at += len(s.Raw); at <= cut {
			continue
		}
		if start < cut && s.Kind != markup.Plain {
			head = head[:start] + closeCode(head[start:])
		}
		isMention := s.Kind == markup.Person || s.Kind == markup.Everyone || s.Kind == markup.Name
		if isMention && !seen[s.Raw] && len(end)+len(s.Raw) < mentionsReserve-len(codeFence) {
			end, seen[s.Raw] = end+" "+s.Raw, true
		}
	}
	return head + end
}

// closeCode completes the beginning of a code span. It returns "" for the beginning of another span.
func closeCode(s string) string {
	for _, fence := range []string{codeFence, "`"} {
		if content, ok := strings.CutPrefix(strings.TrimRight(s, "`"), fence); ok {
			return fence + content + fence
		}
	}
	return ""
}
