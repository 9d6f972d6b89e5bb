package api

import (
	"context"
	"net/http"

	"parley/cell/internal/route"
	"parley/internal/wire/chat"
)

func (a *API) registerLock(r *route.Router) {
	const path = "/api/v1/admin/lock"
	route.Add(r, route.Admins, http.MethodGet, path, "admin-get-lock", "Get the lock that follows a forced failover or a restore, and the period whose changes may be missing",
		http.StatusOK, 0, a.getLock)
	route.Add(r, route.Admins, http.MethodDelete, path, "admin-unlock", "Unlock the workspace after reviewing its users and bots", http.StatusNoContent, 0, a.unlock)
}

func (a *API) getLock(ctx context.Context, _ *struct{}) (*route.Body[chat.WorkspaceLock], error) {
	l, err := a.roles.LastLoss(ctx, route.CallerOf(ctx).Place)
	out := chat.WorkspaceLock{Locked: l.Locked}
	if l.Cause != "" {
		out.Loss = &chat.DataLoss{Cause: l.Cause, UntilTS: chat.Timestamp(l.Until), Actor: l.Actor}
		if l.From != 0 {
			out.Loss.FromTS = new(chat.Timestamp(l.From))
		}
	}
	return route.Respond(out), err
}

func (a *API) unlock(ctx context.Context, _ *struct{}) (*struct{}, error) {
	return nil, a.roles.Unlock(ctx, route.CallerOf(ctx).Place)
}
