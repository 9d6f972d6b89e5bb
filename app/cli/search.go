package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"parley/app/chatui/typeset"
	"parley/client"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

func searchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "search QUERY", Short: "Find messages",
		Long: "search finds messages in the channels that you may read, replies too.\n\n" +
			"  deploy failed            both words, in any order\n  \"deploy failed\"          beside each other\n  deploy -staging          without a word\n" +
			"  from:ann in:#ops         by a user, in a channel\n  before:2026-03-01        older than a day, a month (2026-03) or a year\n  after:2026-03            newer than it\n\n" +
			"Quote the query for your shell. " + userAuthHelp,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage("%s takes QUERY: none given; see `%s --help`", cmd.CommandPath(), cmd.CommandPath())
			}
			return nil
		},
	}
	f := cmd.Flags()
	user := addUserFlags(cmd, "W", "U")
	var q client.SearchQuery
	channel := f.String("channel-id", "", "only in this channel")
	f.StringVar(&q.Before, "before", "", "only older than this message_id, day or time")
	f.BoolVar(&q.Relevant, "relevant", false, "the best first, not the newest")
	f.IntVar(&q.Limit, "limit", 20, fmt.Sprintf("how many, 1 to %d", chat.SearchPageMax))
	f.StringVar(&q.Cursor, "cursor", "", "next_cursor of the page before")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s, err := loadSession(cmd)
		if err != nil {
			return err
		}
		token, err := user.resolveToken(cmd, s)
		if err != nil {
			return err
		}
		edges, err := s.edgeClients(token, "")
		if err != nil {
			return err
		}
		q.Text, q.Channel = strings.Join(args, " "), topology.ChannelID(*channel)
		page, err := edges[0].Search(cmd.Context(), q)
		if err != nil {
			return err
		}
		return printSearchResults(cmd, edges[0], page)
	}
	return cmd
}

// printSearchResults prints what was found, and what there is to say of it.
func printSearchResults(cmd *cobra.Command, c *client.Client, page chat.SearchPage) error {
	if j, err := asJSON(cmd); err != nil || j {
		return showJSON(cmd, page, table{})
	}
	names := resolveNames(cmd.Context(), c, page)
	t := table{head: []string{"WHEN", "CHANNEL", "WHO", "TEXT", "MESSAGE"}}
	for _, m := range page.Messages {
		text := snippet(names, m)
		if m.ThreadRoot != nil {
			text = "↳ " + text
		}
		t.add(formatTime(int64(m.TS)), channelLabel(names, m.ChannelID), names.Person(m.UserID), text, string(m.MessageID))
	}
	if len(page.Messages) == 0 && page.Degraded {
		fmt.Fprintln(cmd.ErrOrStderr(), "nothing found so far")
	}
	if page.Degraded {
		from := "only the newest messages of your channels were looked at"
		if page.CoveredFrom != nil {
			from += ", back to " + page.CoveredFrom.String()
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "the search index is away:", from)
	}
	if page.HasMore {
		fmt.Fprintln(cmd.ErrOrStderr(), "there is more: --cursor", page.NextCursor)
	}
	if page.Degraded { // what it says of nothing is above
		return t.print(cmd)
	}
	return printAll(cmd, []table{t})
}

// resolveNames are the names of the people and channels in what was found. Without an answer there are ids in
// their place.
func resolveNames(ctx context.Context, c *client.Client, page chat.SearchPage) *typeset.Names {
	names := typeset.NewNames("")
	var users []topology.UserID
	for _, m := range page.Messages {
		users = append(users, names.Strangers(m.Message)...)
		for _, id := range referencedChannels(m) {
			if _, ok := names.Channel(id); ok {
				continue
			}
			if ch, err := c.Channel(ctx, id); err == nil {
				names.AddChannels(ch)
			}
		}
	}
	slices.Sort(users)
	for batch := range slices.Chunk(slices.Compact(users), chat.UserIDsMax) {
		if found, err := c.UsersByID(ctx, batch...); err == nil {
			names.AddPeople(found...)
		}
	}
	return names
}

// referencedChannels are a message's channel and those that its text names.
func referencedChannels(m chat.FoundMessage) []topology.ChannelID {
	ids := []topology.ChannelID{m.ChannelID}
	if strings.Contains(m.Text, "<#") {
		for _, s := range markup.Parse(m.Text) {
			if s.Kind == markup.Channel {
				ids = append(ids, topology.ChannelID(s.ID))
			}
		}
	}
	return ids
}

func channelLabel(names *typeset.Names, id topology.ChannelID) string {
	if name, ok := names.Channel(id); ok {
		return name
	}
	return string(id)
}

// Widths of a text in a table: around the first word found, on one line.
const (
	textBefore = 30
	textAfter  = 70
)

// snippet is the piece of a text around the first highlight, which is in brackets.
func snippet(names *typeset.Names, m chat.FoundMessage) string {
	text, words := names.Found(m.Text, m.Highlights)
	r := []rune(text)
	start, end := 0, 0
	if len(words) > 0 {
		start, end = words[0].Start, words[0].End
	}
	if start < 0 || end < start || end > len(r) {
		start, end = 0, 0
	}
	from, to := max(0, start-textBefore), min(len(r), end+textAfter)
	out := string(r[from:start])
	if end > start {
		out += "[" + string(r[start:end]) + "]"
	}
	out += string(r[end:to])
	if from > 0 {
		out = "…" + out
	}
	if to < len(r) {
		out += "…"
	}
	return strings.Join(strings.Fields(typeset.Printable(out)), " ")
}

// rebuildCommand is `parley cell search rebuild`.
func rebuildCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rebuild", Short: "Make a workspace's search index again from its messages", Args: exactArgs(),
		Long: "rebuild puts every message of a workspace into the search index again, and takes out what the workspace no longer has. " +
			"Search goes on meanwhile. It can be broken off at any time, and goes on with --cursor.",
	}
	workspace := cmd.Flags().String("workspace", "", "slug or id of the workspace (required)")
	cursor := cmd.Flags().String("cursor", "", "go on where a rebuild was broken off")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *workspace == "" {
			return usage("--workspace: which one?")
		}
		s, err := loadSession(cmd)
		if err != nil {
			return err
		}
		c, ws, err := s.adminClient(cmd.Context(), *workspace)
		if err != nil {
			return err
		}
		for at := *cursor; ; {
			done, err := c.RebuildSearch(cmd.Context(), at)
			if err != nil {
				if at != "" {
					fmt.Fprintln(cmd.ErrOrStderr(), "broken off; go on with --cursor", at)
				}
				return err
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "%s: %d channels, %d messages indexed, %d removed\n", ws.GetSlug(), done.Channels, done.Messages, done.Removed)
			if at = done.Cursor; done.Done {
				return showJSON(cmd, done, table{})
			}
		}
	}
	return cmd
}
