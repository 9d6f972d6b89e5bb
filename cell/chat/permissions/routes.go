package permissions

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"parley/cell/chat/route"
	"parley/cell/directory"
	"parley/internal/wire/chat"
)

type updateIn struct {
	DryRun bool `query:"dry_run" doc:"return the resulting permissions without storing them"`
	Body   chat.PermissionsRequest
}

type handlers struct {
	dir    *directory.Cache
	router *route.Router
}

// Register adds the routes to r.
func Register(r *route.Router) {
	h := &handlers{dir: r.Cache, router: r}
	route.Add(r, route.Guests, http.MethodGet, "/api/v1/permissions", "get-permissions", "Get the workspace's permissions", http.StatusOK, 0, h.get)
	route.Add(r, route.Admins, http.MethodPatch, "/api/v1/admin/permissions", "admin-update-permissions", "Change the workspace's permissions", http.StatusOK, chat.BodyBytesMax, h.update)
}

// get serves admins from the database, so that they see their own change through any gateway. Every client
// calls it when it starts, so other users get the cached permissions.
func (h *handlers) get(ctx context.Context, _ *struct{}) (*route.Body[chat.Permissions], error) {
	c, read := route.CallerOf(ctx), h.dir.CachedPermissions
	if c.Admin {
		read = h.dir.Permissions
	}
	rules, err := read(ctx, c.Place)
	return route.Respond(rules), err
}

func (h *handlers) update(ctx context.Context, in *updateIn) (*route.Body[chat.Permissions], error) {
	p := route.CallerOf(ctx).Place
	if in.DryRun {
		old, err := h.dir.Permissions(ctx, p)
		return route.Respond(old.With(in.Body)), err
	}
	var rules chat.Permissions
	err := directory.Update(ctx, h.dir, p, func(tx *directory.Tx) error {
		old, err := tx.Permissions(ctx)
		if rules = old.With(in.Body); err != nil || rules == old {
			return err
		}
		if err := tx.PutPermissions(ctx, rules); err != nil {
			return err
		}
		if rules.Invite != old.Invite && rules.Invite == chat.AllowAdmins {
			if _, err := tx.Exec(ctx, revokeMemberInvitations); err != nil {
				return err
			}
		}
		return audit(ctx, tx, old, rules)
	})
	if err == nil { // also if nothing has changed, because this may be a retry after a lost commit response
		h.router.SendToWorkspace(ctx, chat.PermissionsChangedEvent{Type: chat.TypePermissionsChanged, Permissions: rules})
	}
	return route.Respond(rules), err
}

// revokeMemberInvitations is permanent, so that granting the permission again does not revive old links.
const revokeMemberInvitations = `UPDATE invitations SET revoked = 1 WHERE workspace = $1 AND generation = $2 AND revoked = 0 AND uses = 0
	AND (SELECT admin FROM users u WHERE u.workspace = $1 AND u.generation = $2 AND u.id = invitations.created_by) = 0`

// audit adds an entry for each permission that has changed. Its target is the permission's JSON name.
func audit(ctx context.Context, tx *directory.Tx, old, rules chat.Permissions) error {
	var before, after map[string]json.RawMessage
	if err := errors.Join(json.Unmarshal(chat.Encode(old), &before), json.Unmarshal(chat.Encode(rules), &after)); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		from, to := strings.Trim(string(before[name]), `"`), strings.Trim(string(after[name]), `"`)
		if from == to {
			continue
		}
		if err := tx.Audit(ctx, directory.AuditEntry{Action: "permissions.update", Target: name, Detail: from + " to " + to}); err != nil {
			return err
		}
	}
	return nil
}
