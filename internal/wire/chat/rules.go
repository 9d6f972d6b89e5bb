package chat

import (
	"cmp"
	"strings"
	"unicode"
	"unicode/utf8"

	"parley/internal/problem"
)

// CheckChannelName validates a channel name. It allows what Slack allows, plus the leading # of IRC
// channels.
func CheckChannelName(name string) error {
	if n := utf8.RuneCountInString(name); n < 1 || n > NameRunesMax {
		return problem.Field("name", "must have 1 to %d characters, has %d", NameRunesMax, n)
	}
	for _, r := range name {
		switch {
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9', r == '-', r == '_', r == '.', r == '+', r == '#':
		case r > 127 && r != utf8.RuneError && !unicode.IsSpace(r): // non-ASCII letters
		default:
			return problem.Field("name", "may contain only lower-case letters, digits and - _ . + #, not %q", r)
		}
	}
	return CheckVisible("name", name)
}

// CheckTopic validates a channel topic.
func CheckTopic(topic string) error {
	if n := utf8.RuneCountInString(topic); n > TopicRunesMax {
		return problem.Field("topic", "must have at most %d characters, has %d", TopicRunesMax, n)
	}
	return rejectNUL("topic", topic)
}

// Check validates the user's name and display name.
func (u NewUser) Check() error {
	if n := utf8.RuneCountInString(u.Name); n < 1 || n > NameRunesMax || strings.TrimSpace(u.Name) != u.Name {
		return problem.Field("name", "must have 1 to %d characters and no leading or trailing spaces", NameRunesMax)
	}
	if utf8.RuneCountInString(u.DisplayName) > NameRunesMax {
		return problem.Field("display_name", "must have at most %d characters", NameRunesMax)
	}
	return cmp.Or(CheckVisible("name", u.Name), CheckVisible("display_name", u.DisplayName))
}

// rejectNUL returns an error if s contains NUL, which some databases cannot store.
func rejectNUL(field, s string) error {
	if strings.Contains(s, "\x00") {
		return problem.Field(field, "must not contain NUL (\\u0000)")
	}
	return nil
}
