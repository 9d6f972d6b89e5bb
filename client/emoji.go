package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/wire/chat"
)

const emojiPath = "/api/v1/emoji"

// Emoji returns a page of the workspace's custom emoji and aliases, sorted by name.
func (c *Client) Emoji(ctx context.Context, after string, limit int) (chat.EmojiPage, error) {
	var out chat.EmojiPage
	err := c.get(ctx, emojiPath, cursorQuery(after, limit), &out)
	return out, err
}

// AllEmoji returns all custom emoji and aliases of the workspace, sorted by name.
func (c *Client) AllEmoji(ctx context.Context) (all []chat.Emoji, err error) {
	const pageSize = 1000
	for page := (chat.EmojiPage{HasMore: true}); page.HasMore; all = append(all, page.Emoji...) {
		if page, err = c.Emoji(ctx, page.Next, pageSize); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// AddEmoji adds a custom emoji with an uploaded image, or an alias for another emoji.
func (c *Client) AddEmoji(ctx context.Context, name string, r chat.EmojiRequest) (chat.Emoji, error) {
	var out chat.Emoji
	err := c.do(ctx, call{method: http.MethodPut, path: emojiPath + "/" + url.PathEscape(name), body: r, idempotent: true}, &out)
	return out, err
}

// DeleteEmoji deletes a custom emoji with its aliases. Only its creator and admins may.
func (c *Client) DeleteEmoji(ctx context.Context, name string) error {
	return c.do(ctx, call{method: http.MethodDelete, path: emojiPath + "/" + url.PathEscape(name), idempotent: true}, nil)
}
