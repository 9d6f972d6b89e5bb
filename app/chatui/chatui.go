// Package chatui implements the terminal chat client. Screen runs a full-screen UI with a channel
// list, a message or thread pane, and an input field. Plain is a line-based mode for pipes.
package chatui

import (
	"log/slog"

	"parley/client"
	"parley/internal/wire/chat"
)

// Config holds the connections and options of a chat session.
type Config struct {
	Clients []*client.Client // edges in order of preference, all with the user's token
	Channel string           // name or ID; "" selects general, or else the user's first channel
	Log     *slog.Logger
	Links   bool // the terminal supports OSC 8 hyperlinks

	DownloadDir string // where /download saves files; "" is the current directory
	NoTransfers bool   // Plain refuses /upload and /download, because its input may be untrusted
	Unattended  bool   // the input comes from a script, so the user never counts as active
}

// line is one entry of plain-mode output.
type line struct {
	When, Who, Text string // Who is empty for a notice
}

// notice is a local status line, optionally followed by the text of a message.
type notice struct {
	text, body string
	result     *searchResult // search result that Enter opens
}

// searchResult is a matching message and its channel.
type searchResult struct {
	msg     chat.Message
	channel chat.Channel
}

func notices(lines ...string) []notice {
	var all []notice
	for _, l := range lines {
		all = append(all, notice{text: l})
	}
	return all
}

// formatClock formats the local time of day of t.
func formatClock(t chat.Timestamp) string { return t.Time().Local().Format("15:04") }

// formatDay formats the local date of t.
func formatDay(t chat.Timestamp) string { return t.Time().Local().Format("Monday, 2 January 2006") }
