package chatui

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"parley/app/chatui/typeset"
	"parley/client"
	"parley/internal/localzone"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	// maxSearchResults limits the messages that /search shows.
	maxSearchResults = 20
	// maxJoinableChannels limits the joinable channels that /channels shows.
	maxJoinableChannels = 50
)

// helpText is the output of /help. The full-screen UI appends helpKeys.
const (
	helpText = `/channels lists your channels with unread counts, and channels you can join
/join NAME joins a channel
/search WORDS finds messages ("phrases", -word, from:name, in:channel, before:2026-03-01)
/upload PATH… posts files; /upload PATH… -- MESSAGE adds a message
/files lists the channel's files; /download [NAME or ID] [DIRECTORY] saves one, or the latest
/msg, /me, /status, /call and your workspace's other commands work as in the web client
/help shows this help; type // to start a message with /`
	helpKeys = `/join, /channel, Ctrl-N and Ctrl-P switch channels
/leave leaves the current channel; /leave NAME leaves another
/dm NAME… opens a direct conversation; /leave closes it; /dm @NAME MESSAGE sends a message
/edit, /delete, /react EMOJI and /unreact EMOJI change the selected or latest message
/download saves the files of the selected message; /cancel stops uploads and downloads
/thread opens the thread of the selected or latest message
Alt-Enter inserts a new line; Tab completes @names, #channels, commands and paths
↑ ↓ select a message; Enter opens its thread or jumps to a search result
PgUp PgDn scroll; Esc goes back, then jumps to the latest messages
/quit or Ctrl-C quits`
)

var (
	// commandPattern matches a command's name and the character that ends it. Other input that starts
	// with a slash is treated as a path, code or ASCII art. An input method types the full-width forms.
	commandPattern = regexp.MustCompile(`^([/／][\pL\pM\p{Nd}_-]+)(?:[\s\pZ,:@#，：、＠＃]|$)`)
	// escapedPattern matches input whose first slash only marks it as a message.
	escapedPattern = regexp.MustCompile(`^//+\pL.*$`)
)

// parseInput returns either a command and its argument, or the message to post.
func parseInput(typed string) (name, arg, post string) {
	if m := commandPattern.FindStringSubmatch(typed); m != nil {
		return strings.ToLower(strings.Replace(m[1], "／", "/", 1)), strings.TrimSpace(strings.TrimLeft(typed[len(m[1]):], ",:，：、")), ""
	}
	if escapedPattern.MatchString(typed) || strings.HasPrefix(typed, "/") && commandPattern.MatchString(typed[1:]) {
		return "", "", typed[1:]
	}
	return "", "", typed
}

// escapeInput returns the input that parseInput turns into the message post.
func escapeInput(post string) string {
	if _, _, parsed := parseInput(post); parsed != post {
		return "/" + post
	}
	return post
}

// commands maps each command that the client runs itself to whether it takes an argument.
func commands() map[string]bool {
	return map[string]bool{
		"/channel": true, "/channels": false, "/help": false, "/join": true,
		"/leave": true, "/quit": false, "/search": true, "/thread": false,
		"/dm": true, "/edit": true, "/delete": false, "/react": true, "/unreact": true,
		"/upload": true, "/download": true, "/files": false, "/cancel": false,
	}
}

// validateCommand rejects unexpected arguments of the client's own commands.
func validateCommand(name, arg string) error {
	if takesArg, ok := commands()[name]; ok && !takesArg && arg != "" {
		return problem.New(problem.Invalid, "Start with // to send as a message: %s takes no arguments", name)
	}
	return nil
}

// runCommand runs a command that does not change the view and returns its output.
func (s *session) runCommand(ctx context.Context, ch topology.ChannelID, name, arg string) ([]notice, error) {
	if err := validateCommand(name, arg); err != nil {
		return nil, err
	}
	switch name {
	case "/help":
		return notices(strings.Split(helpText, "\n")...), nil
	case "/search":
		return s.search(ctx, arg)
	case "/files":
		return s.listFiles(ctx, ch)
	case "/channels":
		return s.channelsCommand(ctx)
	case "/join": // plain mode only; the full-screen UI also switches channels
		return s.join(ctx, arg)
	default:
		return nil, problem.New(problem.Invalid, "%s is not available in plain mode (see /help)", name)
	}
}

func (s *session) join(ctx context.Context, name string) ([]notice, error) {
	if name == "" {
		return nil, problem.New(problem.Invalid, "/join requires a channel name")
	}
	ch, err := s.ensureJoined(ctx, name)
	if err != nil {
		return nil, err
	}
	return notices(fmt.Sprintf("joined %s; to chat there, run: parley chat --channel %s", s.label(ch), strings.TrimPrefix(name, "#"))), nil
}

func (s *session) search(ctx context.Context, words string) ([]notice, error) {
	if words == "" {
		return nil, problem.New(problem.Invalid, "/search requires a query")
	}
	page, err := withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.SearchPage, error) {
		return c.Search(ctx, client.SearchQuery{Text: words, TimeZone: localzone.Name(), Limit: maxSearchResults})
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
	slices.Reverse(page.Messages) // newest last, as in a channel
	var all []notice
	for _, m := range page.Messages {
		ch, listed := channels[m.ChannelID]
		if !listed { // a direct conversation
			if ch, err = s.channel(ctx, m.ChannelID); err != nil {
				return nil, err
			}
			channels[ch.ID] = ch
		}
		head := fmt.Sprintf("%s %s %s: ", m.TS.Time().Local().Format("2006-01-02 15:04"), s.label(ch), s.name(m.UserID))
		all = append(all, notice{text: head + formatFileNames(m.Message), body: m.Text, result: &searchResult{m.Message, ch}})
	}
	end := fmt.Sprintf("%d found for %s", len(page.Messages), typeset.Printable(words))
	if page.HasMore {
		end += ", more available"
	}
	if page.Degraded {
		end += "; the search index is unavailable, so only recent messages were searched"
	}
	return append(all, notice{text: end}), nil
}

func (s *session) channelsCommand(ctx context.Context) ([]notice, error) {
	list, others, err := s.listChannels(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.loadUnread(ctx, list); err != nil {
		return nil, err
	}
	var lines []string
	for _, p := range list.entries {
		lines = append(lines, strings.TrimSpace(s.label(p.channel)+" "+p.badge()))
	}
	slices.SortFunc(others, func(a, b chat.Channel) int { return strings.Compare(a.Name, b.Name) })
	for _, ch := range others[:min(len(others), maxJoinableChannels)] {
		lines = append(lines, fmt.Sprintf("#%s · %s · /join %s", ch.Name, formatMemberCount(ch.MemberCount), ch.Name))
	}
	if more := len(others) - maxJoinableChannels; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more channels you can join", more))
	}
	return notices(lines...), nil
}
