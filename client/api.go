package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Post posts a message. It generates a client_msg_id if p has none, so that retries after an
// unknown outcome are safe.
func (c *Client) Post(ctx context.Context, ch topology.ChannelID, p chat.PostRequest) (chat.Posted, error) {
	if p.ClientMsgID == "" {
		p.ClientMsgID = ulid.Make().String()
	}
	var out chat.Posted
	err := c.do(ctx, call{method: http.MethodPost, path: channelPath(ch, "/messages"), body: p, idempotent: true}, &out)
	return out, err
}

// Before returns a page of messages older than before, newest first. An empty ID starts at the
// newest message. Like every page, it can be shorter than limit although HasMore is set.
func (c *Client) Before(ctx context.Context, ch topology.ChannelID, before topology.MessageID, limit int) (chat.MessagePage, error) {
	return c.page(ctx, channelPath(ch, "/messages"), "before", string(before), limit)
}

// After returns a page of messages newer than after, oldest first. The ID "0" starts at the first
// message.
func (c *Client) After(ctx context.Context, ch topology.ChannelID, after topology.MessageID, limit int) (chat.MessagePage, error) {
	return c.page(ctx, channelPath(ch, "/messages"), "after", string(after), limit)
}

// Message returns a message or a reply.
func (c *Client) Message(ctx context.Context, ch topology.ChannelID, m topology.MessageID) (chat.Message, error) {
	var out chat.Message
	err := c.get(ctx, messagePath(ch, m), nil, &out)
	return out, err
}

// Replies returns a page of a thread's replies, oldest first.
func (c *Client) Replies(ctx context.Context, ch topology.ChannelID, root, after topology.MessageID, limit int) (chat.MessagePage, error) {
	return c.page(ctx, messagePath(ch, root)+"/replies", "after", string(after), limit)
}

func (c *Client) page(ctx context.Context, path, cursor, at string, limit int) (chat.MessagePage, error) {
	q := url.Values{"limit": {strconv.Itoa(limit)}}
	if at != "" {
		q.Set(cursor, at)
	}
	var out chat.MessagePage
	err := c.get(ctx, path, q, &out)
	return out, err
}

// MarkRead advances the user's read position in a channel to a message or reply.
func (c *Client) MarkRead(ctx context.Context, ch topology.ChannelID, m topology.MessageID) (chat.ReadState, error) {
	var out chat.ReadState
	err := c.do(ctx, call{
		method: http.MethodPost, path: channelPath(ch, "/mark_read"), body: chat.MarkReadRequest{LastReadMessageID: m}, idempotent: true,
	}, &out)
	return out, err
}

// Unread returns the read state of each of the user's channels.
func (c *Client) Unread(ctx context.Context) (chat.UnreadResponse, error) {
	out := chat.UnreadResponse{Channels: []chat.ReadState{}}
	err := getAll(ctx, c, "/api/v1/unread", func(page chat.UnreadResponse) string {
		out.Channels = append(out.Channels, page.Channels...)
		return page.Next
	})
	return out, err
}

// Me returns the authenticated user.
func (c *Client) Me(ctx context.Context) (chat.User, error) {
	var out chat.User
	err := c.get(ctx, "/api/v1/users/me", nil, &out)
	return out, err
}

// Users returns a page of the workspace's users.
func (c *Client) Users(ctx context.Context, after string, limit int) (chat.UserPage, error) {
	var out chat.UserPage
	err := c.get(ctx, "/api/v1/users", cursorQuery(after, limit), &out)
	return out, err
}

// UsersByID looks up at most chat.UserIDsMax users. Unknown IDs are omitted from the result.
func (c *Client) UsersByID(ctx context.Context, ids ...topology.UserID) ([]chat.User, error) {
	list := make([]string, len(ids))
	for i, id := range ids {
		list[i] = string(id)
	}
	var out chat.UserPage
	err := c.get(ctx, "/api/v1/users", url.Values{"ids": {strings.Join(list, ",")}}, &out)
	return out.Users, err
}

// Channels returns a page of the channels visible to the user.
func (c *Client) Channels(ctx context.Context, after string, limit int) (chat.ChannelPage, error) {
	var out chat.ChannelPage
	err := c.get(ctx, "/api/v1/channels", cursorQuery(after, limit), &out)
	return out, err
}

// AllChannels is like Channels but, for an admin, includes all private channels.
func (c *Client) AllChannels(ctx context.Context, after string, limit int) (chat.ChannelPage, error) {
	var out chat.ChannelPage
	err := c.get(ctx, "/api/v1/channels", url.Values{"after": {after}, "limit": {strconv.Itoa(limit)}, "all": {"true"}}, &out)
	return out, err
}

// Channel returns a channel by ID.
func (c *Client) Channel(ctx context.Context, ch topology.ChannelID) (chat.Channel, error) {
	var out chat.Channel
	err := c.get(ctx, channelPath(ch, ""), nil, &out)
	return out, err
}

// CreateChannel creates a channel and joins it.
func (c *Client) CreateChannel(ctx context.Context, r chat.CreateChannelRequest) (chat.Channel, error) {
	var out chat.Channel
	err := c.do(ctx, call{method: http.MethodPost, path: "/api/v1/channels", body: r}, &out)
	return out, err
}

// Join joins a public channel.
func (c *Client) Join(ctx context.Context, ch topology.ChannelID) (topology.Rev, error) {
	return c.changeMembership(ctx, http.MethodPost, channelPath(ch, "/join"), nil)
}

// Leave leaves a channel.
func (c *Client) Leave(ctx context.Context, ch topology.ChannelID) (topology.Rev, error) {
	return c.changeMembership(ctx, http.MethodPost, channelPath(ch, "/leave"), nil)
}

// AddMembers adds up to 1,000 users to a channel.
func (c *Client) AddMembers(ctx context.Context, ch topology.ChannelID, us []topology.UserID) (topology.Rev, error) {
	return c.changeMembership(ctx, http.MethodPost, channelPath(ch, "/members"), chat.MembersRequest{UserIDs: us})
}

// RemoveMember removes a user from a channel.
func (c *Client) RemoveMember(ctx context.Context, ch topology.ChannelID, u topology.UserID) (topology.Rev, error) {
	return c.changeMembership(ctx, http.MethodDelete, channelPath(ch, "/members/"+url.PathEscape(string(u))), nil)
}

func (c *Client) changeMembership(ctx context.Context, method, path string, body any) (topology.Rev, error) {
	var out chat.MembershipResponse
	err := c.do(ctx, call{method: method, path: path, body: body, idempotent: true}, &out)
	return out.Rev, err
}

// Members returns a page of a channel's members.
func (c *Client) Members(ctx context.Context, ch topology.ChannelID, after string, limit int) (chat.MemberPage, error) {
	var out chat.MemberPage
	err := c.get(ctx, channelPath(ch, "/members"), cursorQuery(after, limit), &out)
	return out, err
}

// Edges returns the edges that clients can connect to.
func (c *Client) Edges(ctx context.Context) ([]chat.Edge, error) {
	var out chat.EdgesResponse
	err := c.get(ctx, "/api/v1/edges", nil, &out)
	return out.Edges, err
}

// Ticket creates a single-use ticket for opening a WebSocket.
func (c *Client) Ticket(ctx context.Context) (chat.TicketResponse, error) {
	var out chat.TicketResponse
	err := c.do(ctx, call{method: http.MethodPost, path: "/api/v1/tickets", idempotent: true}, &out)
	return out, err
}

// Link creates a single-use browser sign-in link for the authenticated user. The link is valid at
// any edge until ttl elapses. It is the part of the sign-in URL after "/#in=".
func (c *Client) Link(ctx context.Context, ttl time.Duration) (chat.LinkResponse, error) {
	var out chat.LinkResponse
	err := c.do(ctx, call{method: http.MethodPost, path: "/api/v1/links", body: chat.LinkRequest{TTLSeconds: int64(ttl.Seconds())}, idempotent: true}, &out)
	return out, err
}

// LinkAt returns the sign-in URL for link at this client's edge.
func (c *Client) LinkAt(link string) string { return c.base.String() + chat.LinkFragment + link }

func (c *Client) get(ctx context.Context, path string, q url.Values, out any) error {
	return c.do(ctx, call{method: http.MethodGet, path: path, query: q, idempotent: true}, out)
}

// getAll reads every page of a list. add consumes a page and returns its Next.
func getAll[P any](ctx context.Context, c *Client, path string, add func(P) (next string)) error {
	for query := (url.Values{}); ; {
		var page P
		if err := c.get(ctx, path, query, &page); err != nil {
			return err
		}
		next := add(page)
		if next == "" {
			return nil
		}
		query.Set("after", next)
	}
}

func cursorQuery(after string, limit int) url.Values {
	q := url.Values{"limit": {strconv.Itoa(limit)}}
	if after != "" {
		q.Set("after", after)
	}
	return q
}

func channelPath(ch topology.ChannelID, suffix string) string {
	return "/api/v1/channels/" + url.PathEscape(string(ch)) + suffix
}

// SearchQuery is a search request. Text uses the search box syntax: words, "phrases", -word,
// from:name, in:channel, before:2026-03-01, after:2026-03, has:file, has:image.
type SearchQuery struct {
	Text     string
	Channel  topology.ChannelID // empty searches all channels
	Before   string             // a message_id or a time; empty means now
	TimeZone string             // IANA time zone of the dates in Text and Before; empty means UTC
	// Relevant sorts by relevance instead of newest first.
	Relevant bool
	Limit    int    // 0 uses the server's default
	Cursor   string // NextCursor from the previous page
	Language string // "de" matches German word forms as well as English ones
}

// Search finds messages in the channels that the user may read.
func (c *Client) Search(ctx context.Context, s SearchQuery) (chat.SearchPage, error) {
	q := url.Values{"q": {s.Text}}
	for name, v := range map[string]string{"channel_id": string(s.Channel), "before": s.Before, "cursor": s.Cursor, "tz": s.TimeZone, "lang": s.Language} {
		if v != "" {
			q.Set(name, v)
		}
	}
	if s.Relevant {
		q.Set("sort", "relevant")
	}
	if s.Limit > 0 {
		q.Set("limit", strconv.Itoa(s.Limit))
	}
	var out chat.SearchPage
	err := c.get(ctx, "/api/v1/search", q, &out)
	return out, err
}
