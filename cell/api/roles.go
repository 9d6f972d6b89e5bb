package api

import (
	"context"
	"net/http"

	"parley/cell/chat/route"
	"parley/cell/directory"
	"parley/internal/collect"
	"parley/internal/paging"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

type adminUsersIn struct {
	Query  string `query:"q" maxLength:"320" doc:"part of a name or an email address, or the prefixes of words in a display name"`
	Role   string `query:"role" enum:"owner,admin,member,guest,bot"`
	Status string `query:"status" enum:"active,deactivated,never_signed_in"`
	After  string `query:"after" doc:"pagination cursor: the next field of the previous page"`
	Limit  int    `query:"limit" minimum:"1" maximum:"1000" default:"100"`
}

type setRoleIn struct {
	User topology.UserID `path:"user_id"`
	Body chat.RoleRequest
}

type userChannelsIn struct {
	After string          `query:"after" doc:"pagination cursor: the next field of the previous page"`
	User  topology.UserID `path:"user_id"`
}

type setGuestChannelsIn struct {
	User topology.UserID `path:"user_id"`
	Body chat.GuestChannelsRequest
}

func (a *API) registerRoles(r *route.Router) {
	const users, user = "/api/v1/admin/users", "/api/v1/admin/users/{user_id}"
	route.Add(r, route.Admins, http.MethodGet, users, "admin-list-users", "List users with their email address, role and status, sorted by name", http.StatusOK, 0, a.listAdminUsers)
	route.Add(r, route.Admins, http.MethodPut, user+"/role", "admin-set-role", "Change a user's role", http.StatusOK, chat.BodyBytesMax, a.setRole)
	route.Add(r, route.Admins, http.MethodGet, user+"/channels", "admin-list-user-channels", "List a user's channels", http.StatusOK, 0, a.listUserChannels)
	route.Add(r, route.Admins, http.MethodPut, user+"/channels", "admin-set-guest-channels", "Replace a guest's channels", http.StatusOK, chat.BodyBytesMax, a.setGuestChannels)
	route.Add(r, route.Admins, http.MethodGet, "/api/v1/admin/audit", "admin-list-audit", "List the workspace's audit log, newest first", http.StatusOK, 0, a.listAudit)
}

// applyOutboxes appends pending membership changes to the channels' logs. It ignores errors, because
// the roster's next sweep applies what remains.
func (a *API) applyOutboxes(ctx context.Context, p topology.Place, channels []topology.ChannelID) {
	ctx, cancel := context.WithTimeout(ctx, route.RequestTimeout/2) // leaves time for the response
	defer cancel()
	if err := a.roster.ApplyOutboxes(ctx, p, channels); err != nil {
		a.log.Debug("membership change left to the outbox sweep", "workspace", p.Workspace, "err", err)
	}
}

func (a *API) setRole(ctx context.Context, in *setRoleIn) (*route.Body[chat.User], error) {
	c := route.CallerOf(ctx)
	u, changed, err := a.roles.SetRole(ctx, c.Place, directory.RoleChange{
		User: in.User, Role: in.Body.Role, Channels: in.Body.ChannelIDs, By: c.User, ByOwner: c.Owner, DryRun: in.Body.DryRun,
	})
	if err != nil {
		return nil, err
	}
	a.applyOutboxes(ctx, c.Place, changed)
	return route.Respond(u.Wire(c.Place.Workspace, a.now())), nil
}

func (a *API) listUserChannels(ctx context.Context, in *userChannelsIn) (*route.Body[chat.GuestChannels], error) {
	c := route.CallerOf(ctx)
	if _, err := a.directory.User(ctx, c.Place, in.User); err != nil {
		return nil, err
	}
	rows, err := a.roles.UserChannels(ctx, c.Place, in.User)
	out := chat.GuestChannels{Channels: make([]chat.GuestChannel, len(rows))}
	for i, row := range rows {
		out.Channels[i] = chat.GuestChannel{ID: row.ID, Name: row.Name, Private: row.Private, Archived: row.Archived}
	}
	out.Channels, out.Next, out.HasMore = paging.After(out.Channels, in.After, func(ch *chat.GuestChannel) string { return ch.Name })
	return route.Respond(out), err
}

func (a *API) setGuestChannels(ctx context.Context, in *setGuestChannelsIn) (*route.Body[chat.GuestChannels], error) {
	c := route.CallerOf(ctx)
	changed, err := a.roles.SetGuestChannels(ctx, c.Place, in.User, in.Body.ChannelIDs, c.User)
	if err != nil {
		return nil, err
	}
	a.applyOutboxes(ctx, c.Place, changed)
	return a.listUserChannels(ctx, &userChannelsIn{User: in.User})
}

func (a *API) listAdminUsers(ctx context.Context, in *adminUsersIn) (*route.Body[chat.AdminUserPage], error) {
	c := route.CallerOf(ctx)
	rows, err := a.roles.FilterUsers(ctx, c.Place, directory.UserFilter{Text: in.Query, Role: in.Role, Status: in.Status}, in.After, in.Limit+1)
	if err != nil {
		return nil, err
	}
	out := chat.AdminUserPage{Users: []chat.AdminUser{}}
	if len(rows) > in.Limit {
		rows = rows[:in.Limit]
		out.Next = rows[in.Limit-1].Name
	}
	ids := collect.Map(rows, func(u directory.User) topology.UserID { return u.ID })
	addresses, err := a.roles.EmailAddresses(ctx, c.Place, ids)
	if err != nil {
		return nil, err
	}
	never, err := a.roles.NeverSignedIn(ctx, c.Place, ids)
	for _, u := range rows {
		row := chat.AdminUser{User: u.Wire(c.Place.Workspace, a.now()), Email: addresses[u.ID], Role: u.Role(), Status: chat.UserActive, NeverSignedIn: never[u.ID]}
		if u.Inactive {
			row.Status = chat.UserDeactivated
		}
		out.Users = append(out.Users, row)
	}
	out.Users, out.Next, out.HasMore = paging.Trim(out.Users, out.Next, func(u *chat.AdminUser) string { return u.Name })
	return route.Respond(out), err
}
