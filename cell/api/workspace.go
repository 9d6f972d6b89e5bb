package api

import (
	"context"
	"net/http"
	"strings"

	"parley/cell/chat/route"
	"parley/internal/wire/chat"
)

func (a *API) registerWorkspace(r *route.Router) {
	const name = "/api/v1/admin/workspace/name"
	route.Add(r, route.Admins, http.MethodGet, name, "get-workspace-name", "Get the workspace's name", http.StatusOK, 0, a.getWorkspaceName)
	route.Add(r, route.Admins, http.MethodPut, name, "set-workspace-name", "Rename the workspace", http.StatusOK, chat.BodyBytesMax, a.setWorkspaceName)
	route.Add(r, route.Admins, http.MethodPut, "/api/v1/admin/workspace/icon", "set-workspace-icon", "Set the workspace's icon", http.StatusNoContent, chat.BodyBytesMax, a.setWorkspaceIcon)
	route.Add(r, route.Guests, http.MethodGet, "/api/v1/users/directory", "list-user-directory", "List the active users by display name", http.StatusOK, 0, a.listUserDirectory)
	route.Add(r, route.Guests, http.MethodGet, "/api/v1/channels/{channel_id}/users", "list-channel-users", "List a channel's members by display name", http.StatusOK, 0, a.listChannelUsers)
	route.Add(r, route.Guests, http.MethodGet, "/api/v1/users/{user_id}/email", "get-profile-email", "Get the email address of a user's profile", http.StatusOK, 0, a.getEmail)
	route.Add(r, route.Members, http.MethodGet, "/api/v1/admin/user_emails", "look-up-user-emails", "Look up email addresses by user, or users by address", http.StatusOK, 0, a.lookUpEmails)
}

func (a *API) getWorkspaceName(ctx context.Context, _ *struct{}) (*route.Body[chat.WorkspaceName], error) {
	w, err := a.router.Directory.Workspace(ctx, route.CallerOf(ctx).Place.Workspace)
	if err != nil {
		return nil, err
	}
	name, err := a.router.Cache.WorkspaceName(ctx, w)
	return route.Respond(chat.WorkspaceName{Name: name, DefaultName: w.Name}), err
}

func (a *API) setWorkspaceName(ctx context.Context, in *route.Body[chat.WorkspaceNameRequest]) (*route.Body[chat.WorkspaceName], error) {
	name := strings.TrimSpace(in.Body.Name)
	if err := chat.CheckVisible("name", name); err != nil {
		return nil, err
	}
	if err := a.router.Cache.SetWorkspaceName(ctx, route.CallerOf(ctx).Place, name); err != nil {
		return nil, err
	}
	a.router.AnnounceWorkspace(ctx)
	return a.getWorkspaceName(ctx, nil)
}

func (a *API) setWorkspaceIcon(ctx context.Context, in *route.Body[chat.WorkspaceIconRequest]) (*struct{}, error) {
	icon := strings.TrimSpace(in.Body.Icon)
	if err := chat.CheckVisible("icon", icon); err != nil {
		return nil, err
	}
	if err := a.router.Cache.SetWorkspaceIcon(ctx, route.CallerOf(ctx).Place, icon); err != nil {
		return nil, err
	}
	a.router.AnnounceWorkspace(ctx)
	return nil, nil
}
