package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// People provides access to users and their account status.
type People interface {
	User(ctx context.Context, p topology.Place, u topology.UserID) (directory.User, error)
	Users(ctx context.Context, p topology.Place, after topology.UserID, limit int) ([]directory.User, error)
	PutPeople(ctx context.Context, p topology.Place, users []directory.Person, dryRun bool) ([]directory.Placed, error)
	PutStanding(ctx context.Context, p topology.Place, u topology.UserID, s directory.StatusChange, now time.Time) (directory.User, error)
	SignOutTools(ctx context.Context, p topology.Place, now time.Time) error
}

type usersIn struct {
	After topology.UserID   `query:"after" doc:"pagination cursor: the next field of the previous page"`
	Limit int               `query:"limit" minimum:"1" maximum:"1000" default:"200"`
	IDs   []topology.UserID `query:"ids" maxItems:"200" doc:"comma-separated IDs of the users to return, without pagination; unknown IDs are ignored"`
	Query string            `query:"q" maxLength:"80" doc:"name search: each word must be a prefix of a word in the name or display name; results are sorted by name, and new users can take 30 s to appear"`
}

func (a *API) registerUsers(doc huma.API) {
	route(a, doc, http.MethodGet, "/api/v1/users/me", "get-me", "Get the authenticated user", http.StatusOK, 0, a.me)
	route(a, doc, http.MethodGet, "/api/v1/users", "list-users", "List the workspace's users", http.StatusOK, 0, a.listUsers)
}

func (a *API) me(ctx context.Context, _ *struct{}) (*body[chat.User], error) {
	c := callerOf(ctx)
	if c.User == "" {
		return nil, problem.New(problem.NotFound, "a service token has no user")
	}
	u, err := a.directory.User(ctx, c.Place, c.User)
	if err != nil {
		return nil, err
	}
	out := toChatUser(c.Place.Workspace, u)
	out.Admin = c.Admin // permissions come from the token, not the user record
	return respond(out), nil
}

func (a *API) listUsers(ctx context.Context, in *usersIn) (*body[chat.UserPage], error) {
	c := callerOf(ctx)
	rows, err := a.queryUsers(ctx, c.Place, in)
	if err != nil {
		return nil, err
	}
	out := chat.UserPage{Users: make([]chat.User, 0, min(len(rows), in.Limit))}
	for i, row := range rows {
		if i == in.Limit {
			out.Next = string(rows[i-1].ID)
			break
		}
		out.Users = append(out.Users, toChatUser(c.Place.Workspace, row))
	}
	return respond(out), nil
}

// queryUsers returns the users that match the request. When paginating, it fetches one extra user
// to detect a next page.
func (a *API) queryUsers(ctx context.Context, p topology.Place, in *usersIn) ([]directory.User, error) {
	switch {
	case in.Query != "":
		return a.names.find(ctx, a.directory, p, in.Query, in.Limit, a.now())
	case len(in.IDs) == 0:
		return a.directory.Users(ctx, p, in.After, in.Limit+1)
	}
	var out []directory.User
	for _, id := range in.IDs {
		u, err := a.directory.User(ctx, p, id)
		if err != nil && !problem.Is(err, problem.NotFound) {
			return nil, err
		}
		if err == nil && len(out) < in.Limit {
			out = append(out, u)
		}
	}
	return out, nil
}

func toChatUser(ws topology.WorkspaceID, u directory.User) chat.User {
	return chat.User{ID: u.ID, WorkspaceID: ws, Name: u.Name, DisplayName: u.DisplayName, Admin: u.Admin, Inactive: u.Inactive}
}
