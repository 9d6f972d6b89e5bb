package chatui

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"parley/app/chatui/typeset"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	// maxSearchResults is how many messages /search shows.
	maxSearchResults = 20
	// maxJoinableChannels is how many channels to join /channels shows.
	maxJoinableChannels = 50
)

// helpText is what /help says everywhere; helpKeys what it adds on a screen.
const (
	helpText = `/channels lists your channels with what is unread, and those you may join
/join NAME joins a channel
/search WORDS finds messages ("phrases", -word, from:name, in:channel, before:2026-03-01)
/help shows this; a message that begins with / is typed with two of them`
	helpKeys = `/join or /channel also goes there; so do Ctrl-N and Ctrl-P
/leave leaves the open channel, /leave NAME another
/thread opens the thread of the selected message, or of the newest
Alt-Enter begins a new line; Tab completes @names, #channels and commands
↑ ↓ select a message, Enter opens its thread, or what was found where it stands
PgUp PgDn scroll; Esc goes back, and in the end to the newest messages
/quit or Ctrl-C leaves`
)

// commandPattern is a text of one line that begins as a command does. What else begins with a
// slash is code, a path or a drawing.
var commandPattern = regexp.MustCompile(`^/+\pL.*$`)

// parseInput splits what was typed if it looks like a command; else post is the message.
func parseInput(typed string) (name, arg, post string) {
	if !commandPattern.MatchString(typed) {
		return "", "", typed
	}
	if strings.HasPrefix(typed, "//") {
		return "", "", typed[1:]
	}
	name, arg, _ = strings.Cut(typed, " ")
	return name, strings.TrimSpace(arg), ""
}

// escapeInput is what has to be typed for a message.
func escapeInput(post string) string {
	if commandPattern.MatchString(post) {
		return "/" + post
	}
	return post
}

// commands are the names of those that a screen has, and whether something may stand
// behind them.
func commands() map[string]bool {
	return map[string]bool{
		"/channel": true, "/channels": false, "/help": false, "/join": true,
		"/leave": true, "/quit": false, "/search": true, "/thread": false,
	}
}

// validateCommand refuses what only looks like a command.
func validateCommand(name, arg string) error {
	takesArg, ok := commands()[name]
	switch {
	case !ok:
		return problem.New(problem.Invalid, "Begin with // to post it: there is no command %s (/help lists them)", typeset.Printable(name))
	case !takesArg && arg != "":
		return problem.New(problem.Invalid, "Begin with // to post it: the command %s stands alone", name)
	}
	return nil
}

// runCommand is what a command that only shows something has to say.
func (s *session) runCommand(ctx context.Context, name, arg string) ([]notice, error) {
	if err := validateCommand(name, arg); err != nil {
		return nil, err
	}
	switch name {
	case "/help":
		return notices(strings.Split(helpText, "\n")...), nil
	case "/search":
		return s.search(ctx, arg)
	case "/channels":
		return s.channelsCommand(ctx)
	case "/join": // a screen goes there itself
		return s.join(ctx, arg)
	default:
		return nil, problem.New(problem.Invalid, "there is no command %s here: /help lists them", name)
	}
}

func (s *session) join(ctx context.Context, name string) ([]notice, error) {
	if name == "" {
		return nil, problem.New(problem.Invalid, "/join needs the name of a channel")
	}
	ch, err := s.ensureJoined(ctx, name)
	if err != nil {
		return nil, err
	}
	return notices(fmt.Sprintf("you are in #%s: parley chat --channel %s talks there", ch.Name, ch.Name)), nil
}

func (s *session) search(ctx context.Context, words string) ([]notice, error) {
	if words == "" {
		return nil, problem.New(problem.Invalid, "/search needs words to look for")
	}
	page, err := withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.SearchPage, error) {
		return c.Search(ctx, client.SearchQuery{Text: words, Limit: maxSearchResults})
	})
	if err != nil {
		return nil, err
	}
	channels := map[topology.ChannelID]chat.Channel{}
	err = s.forEachChannel(ctx, func(ch chat.Channel) bool { channels[ch.ID] = ch; return false })
	if err != nil {
		return nil, err
	}
	for _, m := range page.Messages {
		s.resolveUsers(ctx, s.names.Strangers(m.Message)...)
	}
	slices.Reverse(page.Messages) // the newest nearest to the cursor, as everywhere
	var all []notice
	for _, m := range page.Messages {
		ch := channels[m.ChannelID]
		head := fmt.Sprintf("%s #%s %s: ", m.TS.Time().Local().Format("2006-01-02 15:04"), ch.Name, s.name(m.UserID))
		n := notice{text: head, body: m.Text}
		if ch.ID != "" {
			n.result = &searchResult{m.Message, ch}
		}
		all = append(all, n)
	}
	end := fmt.Sprintf("%d found for %s", len(page.Messages), typeset.Printable(words))
	if page.HasMore {
		end += ", and more"
	}
	if page.Degraded {
		end += "; the search index is away, so only the newest messages were looked at"
	}
	return append(all, notice{text: end}), nil
}

func (s *session) channelsCommand(ctx context.Context) ([]notice, error) {
	list, others, err := s.listChannels(ctx)
	if err != nil {
		return nil, err
	}
	state, err := s.unread(ctx)
	if err != nil {
		return nil, err
	}
	list.setAll(state)
	var lines []string
	for _, p := range list.entries {
		lines = append(lines, strings.TrimSpace("#"+p.channel.Name+" "+p.badge()))
	}
	slices.SortFunc(others, func(a, b chat.Channel) int { return strings.Compare(a.Name, b.Name) })
	for _, ch := range others[:min(len(others), maxJoinableChannels)] {
		lines = append(lines, fmt.Sprintf("#%s · %s · /join %s", ch.Name, formatMemberCount(ch.MemberCount), ch.Name))
	}
	if more := len(others) - maxJoinableChannels; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more that you may join", more))
	}
	return notices(lines...), nil
}
