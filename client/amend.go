package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/oklog/ulid/v2"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Edit replaces the text of one of the user's messages or replies, and can attach or remove files.
func (c *Client) Edit(ctx context.Context, ch topology.ChannelID, m topology.MessageID, e chat.EditRequest) (chat.Amended, error) {
	return c.amend(ctx, http.MethodPatch, messagePath(ch, m), e)
}

// Broadcast sends one of the user's replies to the channel.
func (c *Client) Broadcast(ctx context.Context, ch topology.ChannelID, reply topology.MessageID) (chat.Amended, error) {
	return c.amend(ctx, http.MethodPut, messagePath(ch, reply)+"/broadcast", nil)
}

// DeleteMessage deletes a message or a reply.
func (c *Client) DeleteMessage(ctx context.Context, ch topology.ChannelID, m topology.MessageID) (chat.Amended, error) {
	return c.amend(ctx, http.MethodDelete, messagePath(ch, m), nil)
}

// SetReaction adds or removes the user's reaction. emoji is a name without colons, such as "tada".
func (c *Client) SetReaction(ctx context.Context, ch topology.ChannelID, m topology.MessageID, emoji string, on bool) (chat.Amended, error) {
	if emoji == "" || strings.ContainsAny(emoji, "/.") { // these would address another resource
		return chat.Amended{}, problem.Field("name", "%q is not an emoji name", emoji)
	}
	return c.amend(ctx, putOrDelete(on), messagePath(ch, m)+"/reactions/"+emoji, nil)
}

// SetPinned pins or unpins a message or a reply.
func (c *Client) SetPinned(ctx context.Context, ch topology.ChannelID, m topology.MessageID, on bool) (chat.Amended, error) {
	return c.amend(ctx, putOrDelete(on), messagePath(ch, m)+"/pin", nil)
}

// Pins returns all of a channel's pinned messages.
func (c *Client) Pins(ctx context.Context, ch topology.ChannelID) (chat.MessagePage, error) {
	out := chat.MessagePage{Messages: []chat.Message{}}
	err := getAll(ctx, c, channelPath(ch, "/pins"), func(page chat.MessagePage) string {
		out.Messages = append(out.Messages, page.Messages...)
		return page.Next
	})
	return out, err
}

func (c *Client) amend(ctx context.Context, method, path string, body any) (chat.Amended, error) {
	var out chat.Amended
	err := c.do(ctx, call{method: method, path: path, body: body, idempotent: true, key: ulid.Make().String()}, &out)
	return out, err
}

func messagePath(ch topology.ChannelID, m topology.MessageID) string {
	return channelPath(ch, "/messages/"+url.PathEscape(string(m)))
}

func putOrDelete(on bool) string {
	if on {
		return http.MethodPut
	}
	return http.MethodDelete
}
