package notify

import (
	"cmp"
	"context"
	"net/url"
	"strings"

	"parley/cell/directory"
	"parley/cell/store/history"
	"parley/internal/ids"
	"parley/internal/locale"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/markup"
)

const (
	// bodyRunesMax limits the text in a notification.
	bodyRunesMax = 1000
	// lookupsMax limits the mentions whose names are looked up for one message.
	lookupsMax = 50
)

// content is what a notification says to a user.
type content struct {
	Title string
	Body  string
	Path  string // in the web client
}

// summary holds what the notifications about a message say in any language. Guests get their own version.
type summary struct {
	author      string
	channel     directory.Channel
	reply       bool
	hidden      bool // the workspace's policy omits the text and the files
	text, files string
	path        string
}

// loadSummary returns NotFound if the message's channel was deleted.
func (s *Service) loadSummary(ctx context.Context, ws directory.Workspace, p *post, m *history.Message, forGuests bool) (summary, error) {
	row, err := s.dir.Channel(ctx, ws.Place(), p.channel.Channel)
	if err != nil {
		return summary{}, err
	}
	author, err := s.dir.User(ctx, ws.Place(), p.Author)
	if err != nil {
		return summary{}, err
	}
	policy, err := s.Policy(ctx, ws.Place())
	if err != nil {
		return summary{}, err
	}
	out := summary{author: nameOf(author), channel: row, reply: p.Root != "", hidden: policy.HideText, path: messagePath(ws, p)}
	if !out.hidden {
		out.files = fileNames(m)
		out.text, err = s.plainText(ctx, p.channel, m, forGuests)
	}
	return out, err
}

func (s summary) content(lang locale.Language) content {
	c := content{Title: s.title(lang), Body: s.text, Path: s.path}
	if s.hidden {
		c.Body = lang.Text("New message")
	} else if s.files != "" {
		c.Body = strings.TrimSpace(s.text + "\n" + truncate(lang.Sprintf("Attached: %s", s.files), bodyRunesMax))
	}
	return c
}

func nameOf(u directory.User) string { return oneLine(cmp.Or(u.DisplayName, u.Name)) }

func (s summary) title(lang locale.Language) string {
	t := s.author
	if s.reply {
		t = lang.Sprintf("%s replied", t)
	}
	switch {
	case !s.channel.IsDirect():
		return lang.Sprintf("%s in #%s", t, s.channel.Name)
	case len(s.channel.Participants.IDs()) > 2:
		return lang.Sprintf("%s in a group conversation", t)
	default:
		return t
	}
}

func workspacePath(ws directory.Workspace) string {
	return "/w/" + url.PathEscape(cmp.Or(ws.Slug, string(ws.ID)))
}

func messagePath(ws directory.Workspace, p *post) string {
	path := workspacePath(ws) + "/" + url.PathEscape(string(p.channel.Channel))
	if p.Root != "" {
		return path + "?thread=" + string(p.Root) + "&reply=" + string(p.ID)
	}
	return path + "/" + string(p.ID)
}

// plainText returns a message's text without markup.
func (s *Service) plainText(ctx context.Context, ch topology.ChannelRef, m *history.Message, forGuests bool) (string, error) {
	var failed error
	lookups := 0
	text := markup.Rewrite(m.Text, func(span markup.Span) string {
		switch span.Kind {
		case markup.Everyone:
			return "@" + span.ID
		case markup.Link:
			return cmp.Or(span.Label, span.ID)
		case markup.Person, markup.Channel:
			if lookups++; lookups > lookupsMax || failed != nil {
				return span.Raw
			}
			name, err := s.mentionName(ctx, ch, span, forGuests)
			if !problem.Is(err, problem.NotFound) {
				failed = err
			}
			return name
		default:
			return span.Raw
		}
	})
	return truncate(strings.TrimSpace(markup.WithoutEmphasis(text)), bodyRunesMax), failed
}

func fileNames(m *history.Message) string {
	names := make([]string, len(m.Files))
	for i, f := range m.Files {
		names[i] = oneLine(f.Name)
	}
	return strings.Join(names, ", ")
}

// mentionName returns the text for a mention of a user or a channel in a message of channel in. It
// does not reveal the name of a private channel. For guests, it names only that channel and its
// members.
func (s *Service) mentionName(ctx context.Context, in topology.ChannelRef, span markup.Span, forGuests bool) (string, error) {
	if span.Kind == markup.Person {
		if forGuests {
			if _, member, err := s.dir.Member(ctx, in.Place, in.Channel, topology.UserID(span.ID)); err != nil || !member {
				return "@" + cmp.Or(span.Label, span.ID), err
			}
		}
		u, err := s.dir.User(ctx, in.Place, topology.UserID(span.ID))
		return "@" + cmp.Or(nameOf(u), span.Label, span.ID), err
	}
	ch, err := s.dir.Channel(ctx, in.Place, topology.ChannelID(span.ID))
	if problem.Is(err, problem.NotFound) && !ids.Valid(ids.Channel, span.ID) { // such as a channel's ID in Slack
		return "#" + cmp.Or(span.Label, span.ID), err
	}
	if err != nil || ch.Private || ch.Importing || forGuests && ch.ID != in.Channel {
		return "#" + cmp.Or(span.Label, "private-channel"), err
	}
	return "#" + ch.Name, nil
}

// truncate shortens s to limit characters and an ellipsis.
func truncate(s string, limit int) string {
	for i := range s {
		if limit--; limit < 0 {
			return s[:i] + "…"
		}
	}
	return s
}
