// Package chatui is chat in a terminal. On a terminal it takes the screen: a list
// of channels with what is unread, the messages of one of them or of a thread,
// and a line to type in. Elsewhere it reads lines and prints lines.
package chatui

import (
	"log/slog"

	"parley/client"
	"parley/internal/wire/chat"
)

// Config says who talks where.
type Config struct {
	Clients []*client.Client // edges in order of preference, all with the user's token
	Channel string           // name or id; "" = general or, without it, the first of the user's
	Log     *slog.Logger
	Links   bool // the terminal makes words lead to an address (OSC 8)
}

// line is something to print.
type line struct {
	When, Who, Text string // Who "" = a notice
}

// notice is something to know, and maybe the text of a message behind it.
type notice struct {
	text, body string
	result     *searchResult // Enter opens it
}

// searchResult is a message somewhere, and its channel.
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

// formatClock is a message's time as it is shown.
func formatClock(t chat.Timestamp) string { return t.Time().Local().Format("15:04") }

// formatDay is a message's day as it is shown.
func formatDay(t chat.Timestamp) string { return t.Time().Local().Format("Monday, 2 January 2006") }
