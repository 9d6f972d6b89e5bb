package client

import (
	"context"
	"net/http"
	"strings"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// LinkPreviews returns the previews of a message's web links. The first call starts to fetch them, so
// call it again while the result is pending.
func (c *Client) LinkPreviews(ctx context.Context, ch topology.ChannelID, m topology.MessageID) (chat.LinkPreviews, error) {
	var out chat.LinkPreviews
	err := c.get(ctx, messagePath(ch, m)+"/previews", nil, &out)
	return out, err
}

// RemovePreview removes a preview from the user's message. id is the ID of a link preview or of a
// linked message.
func (c *Client) RemovePreview(ctx context.Context, ch topology.ChannelID, m topology.MessageID, id string) (chat.Amended, error) {
	if id == "" || strings.ContainsAny(id, "/.") { // these would address another resource
		return chat.Amended{}, problem.Field("preview_id", "%q is not the ID of a preview", id)
	}
	return c.amend(ctx, http.MethodDelete, messagePath(ch, m)+"/previews/"+id, nil)
}

// LinkPreviewSettings returns the workspace's link preview settings. It requires an admin token.
func (c *Client) LinkPreviewSettings(ctx context.Context) (chat.LinkPreviewSettings, error) {
	var out chat.LinkPreviewSettings
	err := c.get(ctx, adminPath+"/link_previews", nil, &out)
	return out, err
}

// SetLinkPreviews turns the workspace's link previews on or off. It requires an admin token.
func (c *Client) SetLinkPreviews(ctx context.Context, enabled bool) (chat.LinkPreviewSettings, error) {
	var out chat.LinkPreviewSettings
	body := chat.LinkPreviewSettings{Enabled: enabled}
	err := c.do(ctx, call{method: http.MethodPut, path: adminPath + "/link_previews", body: body, idempotent: true}, &out)
	return out, err
}
