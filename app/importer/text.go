package importer

import (
	"strings"
	"time"
	"unicode/utf8"

	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// rewriteMentions is a text of the export with the people and channels of the workspace. Who is
// meant but not known here stays as the export has it: clients show the name.
func (im *Importer) rewriteMentions(s string) string {
	if !strings.Contains(s, "<") {
		return s
	}
	out := markup.Rewrite(s, func(s markup.Span) string {
		switch s.Kind {
		case markup.Person:
			if id, ok := im.users[s.ID]; ok {
				return "<@" + string(id) + s.Raw[2+len(s.ID):]
			}
		case markup.Channel:
			if id, ok := im.channels[s.ID]; ok {
				return "<#" + string(id) + s.Raw[2+len(s.ID):]
			}
		default:
		}
		return s.Raw
	})
	if utf8.RuneCountInString(out) <= chat.TextRunesMax {
		return out
	}
	// Our ids are longer than Slack's: the longest texts have the names alone.
	return markup.Rewrite(s, func(s markup.Span) string {
		if s.Kind == markup.Person || s.Kind == markup.Channel {
			return s.Label
		}
		return s.Raw
	})
}

// A message that stands under another time than its own says so in its last line. That is
// for people, and for the next import, which finds the thread by it.
const (
	timePrefix = "\n_("
	timeSuffix = ")_"
	timeLayout = "2006-01-02 15:04:05.000000 UTC"
)

// withOriginalTime is the text of a message that is told again under another time.
func withOriginalTime(text string, original chat.Timestamp) string {
	if _, ok := parseOriginalTime(text); ok {
		return text // it has been told again before
	}
	end := timePrefix + original.Time().Format(timeLayout) + timeSuffix
	if room := chat.TextRunesMax - len(end); utf8.RuneCountInString(text) > room {
		text = string([]rune(text)[:room-1]) + "…"
	}
	return text + end
}

// parseOriginalTime is the time in the last line of such a text.
func parseOriginalTime(text string) (chat.Timestamp, bool) {
	const length = len(timePrefix) + len(timeLayout) + len(timeSuffix)
	if len(text) < length || !strings.HasSuffix(text, timeSuffix) {
		return 0, false
	}
	line, ok := strings.CutPrefix(text[len(text)-length:len(text)-len(timeSuffix)], timePrefix)
	if !ok {
		return 0, false
	}
	t, err := time.Parse(timeLayout, line)
	return chat.Timestamp(t.UnixMicro()), err == nil
}
