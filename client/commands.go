package client

import (
	"context"
	"crypto/rand"
	"net/http"
	"strings"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Commands returns the workspace's slash commands.
func (c *Client) Commands(ctx context.Context) ([]chat.Command, error) {
	var out chat.CommandList
	err := c.do(ctx, call{method: http.MethodGet, path: "/api/v1/commands", idempotent: true}, &out)
	return out.Commands, err
}

// PutCommand registers a bot's slash command, or updates its description. It requires an admin.
func (c *Client) PutCommand(ctx context.Context, name string, r chat.PutCommandRequest) (out chat.Command, err error) {
	err = c.do(ctx, call{method: http.MethodPut, path: commandPath(name), body: r, idempotent: true}, &out)
	return out, err
}

// DeleteCommand removes a slash command. It requires an admin.
func (c *Client) DeleteCommand(ctx context.Context, name string) error {
	return c.do(ctx, call{method: http.MethodDelete, path: commandPath(name)}, nil)
}

func commandPath(name string) string {
	return "/api/v1/admin/commands/" + strings.TrimPrefix(name, "/")
}

// RunCommand runs a slash command in a channel, and returns when the bot has acknowledged it. The
// bot's responses arrive as events. If the bot is offline or too slow, the error is a conflict.
func (c *Client) RunCommand(ctx context.Context, ch topology.ChannelID, r chat.RunCommandRequest) (out chat.CommandRun, err error) {
	if r.ClientMsgID == "" {
		r.ClientMsgID = rand.Text()
	}
	err = c.do(ctx, call{method: http.MethodPost, path: "/api/v1/channels/" + string(ch) + "/commands", body: r, idempotent: true}, &out)
	return out, err
}

// PostEphemeral shows a message to one member of a channel, without storing it. Only bots may call it.
func (c *Client) PostEphemeral(ctx context.Context, ch topology.ChannelID, r chat.EphemeralRequest) (out chat.EphemeralEvent, err error) {
	err = c.do(ctx, call{method: http.MethodPost, path: "/api/v1/channels/" + string(ch) + "/ephemeral", body: r}, &out)
	return out, err
}
