package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"parley/cell/directory"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func (a *API) registerRoles(huma.API, *http.ServeMux) {}

// roleStore returns the directory with the methods that the Directory interface lacks.
func (a *API) roleStore() *directory.Cache { return a.directory.(*directory.Cache) }

// audit adds an entry to the audit log on behalf of the request's caller.
func (a *API) audit(ctx context.Context, action, target, detail string) error {
	return a.roleStore().Audit(ctx, callerOf(ctx).Place, directory.AuditEntry{Action: action, Target: target, Detail: detail})
}

// sessionUser returns a user as a sign-in link or session describes it.
func sessionUser(u directory.User) chat.SessionUser {
	return chat.SessionUser{ID: u.ID, Name: u.Name, DisplayName: u.DisplayName, Admin: u.Admin, Owner: u.Owner, Guest: u.Guest, Bot: u.Bot}
}

// applyJoins appends a new user's joins of the default channels and of the given channels to the
// channels' logs. It ignores errors, because the roster's next sweep applies what remains.
func (a *API) applyJoins(ctx context.Context, p topology.Place, channels []topology.ChannelID) {
	a.roster.LogDefaultJoins(ctx, p)
	a.applyOutboxes(ctx, p, channels)
}

// applyOutboxes is like applyJoins, for any membership changes of the given channels.
func (a *API) applyOutboxes(ctx context.Context, p topology.Place, channels []topology.ChannelID) {
	for _, ch := range channels {
		if _, err := a.roster.Add(ctx, p, ch, nil, ""); err != nil { // adding no users only applies the outbox
			a.log.Debug("membership change left to the outbox sweep", "workspace", p.Workspace, "channel", ch, "err", err)
		}
	}
}
