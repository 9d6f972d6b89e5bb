package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/wire/chat"
)

const adminUserGroupsPath = "/api/v1/admin/user_groups"

// UserGroups returns all user groups of the workspace. A guest gets only their own.
func (c *Client) UserGroups(ctx context.Context) (groups []chat.UserGroup, err error) {
	for after := ""; ; {
		var page chat.UserGroupPage
		if err := c.do(ctx, call{method: http.MethodGet, path: "/api/v1/user_groups", query: url.Values{"after": {after}}, idempotent: true}, &page); err != nil {
			return nil, err
		}
		if groups, after = append(groups, page.Groups...), page.Next; !page.HasMore {
			return groups, nil
		}
	}
}

// UserGroupMembers returns a page of up to 1,000 members of a user group.
func (c *Client) UserGroupMembers(ctx context.Context, id, after string) (out chat.UserGroupMembers, err error) {
	query := url.Values{"after": {after}, "limit": {"1000"}}
	err = c.do(ctx, call{method: http.MethodGet, path: "/api/v1/user_groups/" + url.PathEscape(id) + "/members", query: query, idempotent: true}, &out)
	return out, err
}

// CreateUserGroup creates a user group. It requires an admin, or a bot with the scope usergroups:write.
func (c *Client) CreateUserGroup(ctx context.Context, r chat.UserGroupRequest) (out chat.UserGroup, err error) {
	err = c.do(ctx, call{method: http.MethodPost, path: adminUserGroupsPath, body: r}, &out)
	return out, err
}

// UpdateUserGroup changes a user group or its members. It requires the same rights as CreateUserGroup.
func (c *Client) UpdateUserGroup(ctx context.Context, id string, r chat.UserGroupRequest) (out chat.UserGroup, err error) {
	err = c.do(ctx, call{method: http.MethodPatch, path: adminUserGroupsPath + "/" + url.PathEscape(id), body: r, idempotent: true}, &out)
	return out, err
}

// DeleteUserGroup deletes a user group. It requires an admin.
func (c *Client) DeleteUserGroup(ctx context.Context, id string) error {
	return c.do(ctx, call{method: http.MethodDelete, path: adminUserGroupsPath + "/" + url.PathEscape(id)}, nil)
}
