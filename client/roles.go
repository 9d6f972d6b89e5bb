package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func adminUserPath(u topology.UserID) string {
	return adminPath + "/users/" + url.PathEscape(string(u))
}

// SetRole changes a user's role. Only an owner or a service token can grant or remove ownership.
func (c *Client) SetRole(ctx context.Context, u topology.UserID, r chat.RoleRequest) (chat.User, error) {
	var out chat.User
	err := c.do(ctx, call{method: http.MethodPut, path: adminUserPath(u) + "/role", body: r, idempotent: true}, &out)
	return out, err
}

// UserChannels returns the channels of a user, sorted by name. It requires an admin token.
func (c *Client) UserChannels(ctx context.Context, u topology.UserID) ([]chat.GuestChannel, error) {
	out := chat.GuestChannels{Channels: []chat.GuestChannel{}}
	err := getAll(ctx, c, adminUserPath(u)+"/channels", func(page chat.GuestChannels) string {
		out.Channels = append(out.Channels, page.Channels...)
		return page.Next
	})
	return out.Channels, err
}

// AuditQuery selects a page of the workspace's audit log. A zero field is ignored.
type AuditQuery struct {
	Actor        topology.UserID
	Action       string // a whole action, or its noun
	Target       string
	Since, Until time.Time
	After        string // Next of the previous page
	Limit        int
}

// AuditLog returns a page of the workspace's audit log, newest first. It requires an admin token.
func (c *Client) AuditLog(ctx context.Context, q AuditQuery) (chat.AuditPage, error) {
	query := url.Values{"actor": {string(q.Actor)}, "action": {q.Action}, "target": {q.Target}, "after": {q.After}}
	for name, t := range map[string]time.Time{"since": q.Since, "until": q.Until} {
		if !t.IsZero() {
			query.Set(name, t.UTC().Format(time.RFC3339Nano))
		}
	}
	if q.Limit != 0 {
		query.Set("limit", strconv.Itoa(q.Limit))
	}
	var out chat.AuditPage
	err := c.get(ctx, adminPath+"/audit", query, &out)
	return out, err
}
