package client

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"strings"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Commands returns the slash commands of the workspace's bots.
func (c *Client) Commands(ctx context.Context) ([]chat.Command, error) {
	return c.listCommands(ctx, nil)
}

// AllCommands returns the slash commands that the caller can run, including the built-in ones.
func (c *Client) AllCommands(ctx context.Context) ([]chat.Command, error) {
	return c.listCommands(ctx, url.Values{"builtin": {"true"}})
}

func (c *Client) listCommands(ctx context.Context, query url.Values) ([]chat.Command, error) {
	var out chat.CommandList
	err := c.do(ctx, call{method: http.MethodGet, path: "/api/v1/commands", query: query, idempotent: true}, &out)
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

// RunCommand runs a slash command in a channel. A built-in command returns its result. A bot's command
// returns when the bot has acknowledged it, and the responses arrive as events. If the bot is offline
// or too slow, the error is a conflict.
func (c *Client) RunCommand(ctx context.Context, ch topology.ChannelID, r chat.RunCommandRequest) (out chat.CommandRun, err error) {
	if r.ClientMsgID == "" {
		r.ClientMsgID = rand.Text()
	}
	err = c.do(ctx, call{method: http.MethodPost, path: "/api/v1/channels/" + string(ch) + "/commands", body: r, idempotent: true}, &out)
	return out, err
}

// PreviewCommand returns the time that /remind or /dnd would set, without running the command. The result is
// empty for other commands.
func (c *Client) PreviewCommand(ctx context.Context, r chat.RunCommandRequest) (out chat.CommandResult, err error) {
	err = c.do(ctx, call{method: http.MethodPost, path: "/api/v1/commands/preview", body: r, idempotent: true}, &out)
	return out, err
}

// PostEphemeral shows a message to one member of a channel, without storing it. Only bots may call it.
func (c *Client) PostEphemeral(ctx context.Context, ch topology.ChannelID, r chat.EphemeralRequest) (out chat.EphemeralEvent, err error) {
	err = c.do(ctx, call{method: http.MethodPost, path: "/api/v1/channels/" + string(ch) + "/ephemeral", body: r}, &out)
	return out, err
}
