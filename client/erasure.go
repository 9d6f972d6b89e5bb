package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// PreviewErasure counts a user's messages and files, and fails if the user cannot be erased. It follows
// the server's pages and passes the totals so far to progress, which may be nil. It requires an owner's token.
func (c *Client) PreviewErasure(ctx context.Context, u topology.UserID, progress func(chat.ErasurePreview)) (chat.ErasurePreview, error) {
	var total chat.ErasurePreview
	for {
		var page chat.ErasurePreview
		if err := c.get(ctx, erasurePath(u)+"/preview", url.Values{"after": {total.Next}}, &page); err != nil {
			return chat.ErasurePreview{}, err
		}
		page.Messages += total.Messages
		page.Files += total.Files
		page.FileBytes += total.FileBytes
		total = page
		if progress != nil {
			progress(total)
		}
		if total.Next == "" {
			return total, nil
		}
	}
}

// EraseUser erases a user's identity and starts the background job that erases the rest. It is idempotent
// and cannot be undone. It requires an owner's token.
func (c *Client) EraseUser(ctx context.Context, u topology.UserID, r chat.ErasureRequest) (chat.Erasure, error) {
	var out chat.Erasure
	err := c.do(ctx, call{method: http.MethodPut, path: erasurePath(u), body: r, idempotent: true}, &out)
	return out, err
}

// Erasure returns the progress of a user's erasure. It requires an admin token.
func (c *Client) Erasure(ctx context.Context, u topology.UserID) (chat.Erasure, error) {
	var out chat.Erasure
	err := c.get(ctx, erasurePath(u), nil, &out)
	return out, err
}

func erasurePath(u topology.UserID) string {
	return adminPath + "/users/" + url.PathEscape(string(u)) + "/erasure"
}
