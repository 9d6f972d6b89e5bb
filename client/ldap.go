package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const ldapPath = "/api/v1/admin/ldap"

// LDAP returns the workspace's LDAP settings. It needs an admin.
func (c *Client) LDAP(ctx context.Context) (out chat.LDAPSettings, err error) {
	err = c.get(ctx, ldapPath, nil, &out)
	return out, err
}

// SetLDAP saves LDAP settings without testing them, and starts a synchronization if they are enabled. It needs an owner.
func (c *Client) SetLDAP(ctx context.Context, in chat.LDAPSettingsRequest) (out chat.LDAPSettings, err error) {
	err = c.do(ctx, call{method: http.MethodPut, path: ldapPath, body: in, idempotent: true}, &out)
	return out, err
}

// TestLDAP tests LDAP settings without saving them. A step that fails is not an error. It needs an owner.
func (c *Client) TestLDAP(ctx context.Context, in chat.LDAPSettingsRequest) (out chat.LDAPTest, err error) {
	err = c.do(ctx, call{method: http.MethodPost, path: ldapPath + "/test", body: in}, &out)
	return out, err
}

// RemoveLDAP deletes the LDAP settings, and keeps the users, the groups and their links. It needs an owner.
func (c *Client) RemoveLDAP(ctx context.Context) error {
	return c.do(ctx, call{method: http.MethodDelete, path: ldapPath, idempotent: true}, nil)
}

// SyncLDAP starts a synchronization or a dry run. Poll LDAPStatus until it is no longer pending. It needs an owner.
func (c *Client) SyncLDAP(ctx context.Context, in chat.LDAPSyncRequest) (out chat.LDAPStatus, err error) {
	err = c.do(ctx, call{method: http.MethodPost, path: ldapPath + "/sync", body: in, idempotent: true}, &out)
	return out, err
}

// LDAPStatus returns the results of the last synchronization and the last dry run. It needs an admin.
func (c *Client) LDAPStatus(ctx context.Context) (out chat.LDAPStatus, err error) {
	err = c.get(ctx, ldapPath+"/sync", nil, &out)
	return out, err
}

// UnlinkLDAP unlinks a user from their LDAP entry. It needs an owner.
func (c *Client) UnlinkLDAP(ctx context.Context, u topology.UserID) error {
	return c.do(ctx, call{method: http.MethodDelete, path: ldapPath + "/links/" + url.PathEscape(string(u)), idempotent: true}, nil)
}

// UnlinkAllLDAP unlinks all users and groups from their LDAP entries. It needs an owner.
func (c *Client) UnlinkAllLDAP(ctx context.Context) error {
	return c.do(ctx, call{method: http.MethodDelete, path: ldapPath + "/links", idempotent: true}, nil)
}
