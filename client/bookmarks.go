package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Bookmarks returns a channel's bookmarks, oldest first.
func (c *Client) Bookmarks(ctx context.Context, ch topology.ChannelID) ([]chat.Bookmark, error) {
	return c.callBookmarks(ctx, http.MethodGet, channelPath(ch, "/bookmarks"), nil)
}

// AddBookmark adds a bookmark, unless the channel has one with the same title and URL. It returns all bookmarks.
func (c *Client) AddBookmark(ctx context.Context, ch topology.ChannelID, r chat.BookmarkRequest) ([]chat.Bookmark, error) {
	return c.callBookmarks(ctx, http.MethodPost, channelPath(ch, "/bookmarks"), r)
}

// EditBookmark replaces the title and URL of a bookmark, and returns all bookmarks.
func (c *Client) EditBookmark(ctx context.Context, ch topology.ChannelID, id string, r chat.BookmarkRequest) ([]chat.Bookmark, error) {
	return c.callBookmarks(ctx, http.MethodPut, channelPath(ch, "/bookmarks/"+url.PathEscape(id)), r)
}

// RemoveBookmark removes a bookmark if it exists, and returns the others.
func (c *Client) RemoveBookmark(ctx context.Context, ch topology.ChannelID, id string) ([]chat.Bookmark, error) {
	return c.callBookmarks(ctx, http.MethodDelete, channelPath(ch, "/bookmarks/"+url.PathEscape(id)), nil)
}

func (c *Client) callBookmarks(ctx context.Context, method, path string, body any) ([]chat.Bookmark, error) {
	var out chat.BookmarkList
	err := c.do(ctx, call{method: method, path: path, body: body, idempotent: true}, &out)
	return out.Bookmarks, err
}
