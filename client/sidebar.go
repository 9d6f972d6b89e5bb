package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Sidebar returns the user's sidebar sections in display order.
func (c *Client) Sidebar(ctx context.Context) (chat.Sidebar, error) {
	var out chat.Sidebar
	err := c.get(ctx, "/api/v1/sidebar", nil, &out)
	return out, err
}

// CreateSection creates a sidebar section under an ID that the caller chooses.
func (c *Client) CreateSection(ctx context.Context, id, name string) (chat.Sidebar, error) {
	return c.changeSidebar(ctx, http.MethodPut, "sections/", id, chat.NewSection{Name: name})
}

// ChangeSection renames, collapses or moves a sidebar section.
func (c *Client) ChangeSection(ctx context.Context, id string, change chat.SectionChange) (chat.Sidebar, error) {
	return c.changeSidebar(ctx, http.MethodPatch, "sections/", id, change)
}

// DeleteSection deletes a custom section. Its conversations return to their built-in sections.
func (c *Client) DeleteSection(ctx context.Context, id string) (chat.Sidebar, error) {
	return c.changeSidebar(ctx, http.MethodDelete, "sections/", id, nil)
}

// MoveToSection moves a conversation to a custom section, or stars it if the section is "starred".
func (c *Client) MoveToSection(ctx context.Context, ch topology.ChannelID, section string) (chat.Sidebar, error) {
	return c.changeSidebar(ctx, http.MethodPut, "channels/", string(ch), chat.SectionChoice{SectionID: section})
}

// RemoveFromSection returns a conversation to its built-in section.
func (c *Client) RemoveFromSection(ctx context.Context, ch topology.ChannelID) (chat.Sidebar, error) {
	return c.changeSidebar(ctx, http.MethodDelete, "channels/", string(ch), nil)
}

// Unstar returns a starred conversation to the section that it was in before.
func (c *Client) Unstar(ctx context.Context, ch topology.ChannelID) (chat.Sidebar, error) {
	var out chat.Sidebar
	path := "/api/v1/sidebar/channels/" + url.PathEscape(string(ch))
	err := c.do(ctx, call{method: http.MethodDelete, path: path, query: url.Values{"unstar": {"true"}}, idempotent: true}, &out)
	return out, err
}

func (c *Client) changeSidebar(ctx context.Context, method, collection, id string, body any) (chat.Sidebar, error) {
	var out chat.Sidebar
	err := c.do(ctx, call{method: method, path: "/api/v1/sidebar/" + collection + url.PathEscape(id), body: body, idempotent: true}, &out)
	return out, err
}

// Drafts returns all of the user's drafts.
func (c *Client) Drafts(ctx context.Context) ([]chat.Draft, error) {
	var out []chat.Draft
	err := getAll(ctx, c, "/api/v1/drafts", func(page chat.DraftPage) string {
		out = append(out, page.Drafts...)
		return page.Next
	})
	return out, err
}

// Draft returns the user's draft for a channel, or for a thread if root is set. Its text is empty if
// there is none.
func (c *Client) Draft(ctx context.Context, ch topology.ChannelID, root topology.MessageID) (chat.Draft, error) {
	var out chat.Draft
	query := url.Values{}
	if root != "" {
		query.Set("thread_root", string(root))
	}
	err := c.get(ctx, draftPath(ch), query, &out)
	return out, err
}

// SaveDraft saves a draft, or deletes it if the text is empty.
func (c *Client) SaveDraft(ctx context.Context, ch topology.ChannelID, q chat.SaveDraftRequest) (chat.SavedDraft, error) {
	var out chat.SavedDraft
	err := c.do(ctx, call{method: http.MethodPut, path: draftPath(ch), body: q, idempotent: true}, &out)
	return out, err
}

func draftPath(ch topology.ChannelID) string { return "/api/v1/drafts/" + url.PathEscape(string(ch)) }

// Reacted returns a page of the user's messages that others have reacted to. after is empty, or the
// Next field of the previous page.
func (c *Client) Reacted(ctx context.Context, after string) (chat.ReactedPage, error) {
	var out chat.ReactedPage
	query := url.Values{}
	if after != "" {
		query.Set("after", after)
	}
	err := c.get(ctx, "/api/v1/reactions", query, &out)
	return out, err
}
