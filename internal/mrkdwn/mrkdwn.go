// Package mrkdwn converts between Slack's message formats (mrkdwn, blocks and attachments) and
// Parley's text. Its functions are pure. The Slack adapter, the import and the export share them.
package mrkdwn

import (
	"strings"

	"parley/internal/wire/markup"
)

// Names looks up names for references that must be rendered as plain text.
type Names interface {
	UserName(id string) string // "" if the user is unknown
	ChannelName(id string) string
	IsMention(name string) bool // whether @name would mention any user
}

// noNames is used where no directory is available. It assumes that every name belongs to a user.
type noNames struct{}

func (noNames) UserName(string) string    { return "" }
func (noNames) ChannelName(string) string { return "" }
func (noNames) IsMention(string) bool     { return true }

// Options holds the arguments of chat.postMessage that affect how its text is parsed.
type Options struct {
	Literal   bool // mrkdwn is false: *, _, ~ and ` do not format the text
	LinkNames bool // link_names is true: a typed @name or @here is a mention
}

// ToText converts the mrkdwn that a bot sent to Parley's text.
func ToText(s string, o Options) string { return Convert(o.Apply(s), noNames{}) }

// Apply returns mrkdwn that has the meaning of s under o when it is parsed by Convert. Use it for
// the Text of a chat.Rich.
func (o Options) Apply(s string) string {
	if o.LinkNames && !o.Literal {
		return s
	}
	return s
}

// Escape escapes the three characters that have a meaning in mrkdwn references.
func Escape(s string) string { return escaper.Replace(s) }

// Unescape reverses Escape.
func Unescape(s string) string { return unescaper.Replace(s) }

// FromText converts Parley's text to mrkdwn. userID returns the ID of the user with a typed @name,
// or "". If userID is nil, typed names stay as they are, and Convert restores text exactly.
func FromText(text string, userID func(name string) string) string {
	return markup.Rewrite(text, func(s markup.Span) string {
		switch {
		case s.Kind == markup.Name && userID != nil:
			return linkName(s, userID)
		case s.Kind == markup.Plain || s.Kind == markup.Code || s.Kind == markup.Name:
			return Escape(s.Raw)
		case s.Raw[0] == '<':
			return "<" + Escape(s.Raw[1:len(s.Raw)-1]) + ">"
		}
		return "<" + Escape(s.Raw) + ">"
	})
}

// linkName converts a typed name to a reference if it names a user or the whole channel.
func linkName(s markup.Span, userID func(name string) string) string {
	for _, name := range s.Names {
		rest := s.Raw[1+len(name):]
		if markup.IsEveryone(name) {
			return "<!" + strings.ToLower(name) + ">" + rest
		}
		if id := userID(name); id != "" {
			return "<@" + id + ">" + rest
		}
	}
	return s.Raw
}
