package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func (a *API) registerLock(doc huma.API) {
	const path = "/api/v1/admin/lock"
	route(a, doc, http.MethodGet, path, "admin-get-lock", "Get the lock that follows a forced failover or a restore, and the period whose changes may be missing",
		http.StatusOK, 0, a.getLock)
	route(a, doc, http.MethodDelete, path, "admin-unlock", "Unlock the workspace after reviewing its users and bots", http.StatusNoContent, 0, a.unlock)
}

func (a *API) getLock(ctx context.Context, _ *struct{}) (*body[chat.WorkspaceLock], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	l, err := a.roles.LastLoss(ctx, c.Place)
	out := chat.WorkspaceLock{Locked: l.Locked}
	if l.Cause != "" {
		out.Loss = &chat.DataLoss{Cause: l.Cause, UntilTS: chat.Timestamp(l.Until), Actor: l.Actor}
		if l.From != 0 {
			out.Loss.FromTS = new(chat.Timestamp(l.From))
		}
	}
	return respond(out), err
}

func (a *API) unlock(ctx context.Context, _ *struct{}) (*struct{}, error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	return nil, a.roles.Unlock(ctx, c.Place)
}

// lockedRetryAfter is the retry delay for bots and webhook senders while a workspace is locked.
const lockedRetryAfter = time.Minute

// isLocked reports whether the workspace waits for an admin's review after a loss.
func (a *API) isLocked(ctx context.Context, p topology.Place) (bool, error) {
	row, err := a.directory.Workspace(ctx, p.Workspace)
	if err != nil {
		return false, err
	}
	return a.roles.Locked(ctx, row)
}

// checkUnlocked returns an error of the given kind while the workspace is locked. Users get Denied.
// Bots get Unavailable, so that they retry instead of discarding their token.
func (a *API) checkUnlocked(ctx context.Context, p topology.Place, kind problem.Kind) error {
	if locked, err := a.isLocked(ctx, p); err != nil || !locked {
		return err
	}
	e := &problem.Error{Kind: kind, Msg: "this workspace is locked after a failover or a restore from backup; try again when an admin has reviewed and unlocked it"}
	if kind == problem.Unavailable {
		e.RetryAfter = lockedRetryAfter
	}
	return e
}

// unlessLocked wraps an internal operation that checks a credential.
func unlessLocked[I, O any](a *API, kind problem.Kind, handle func(context.Context, topology.Place, I) (O, error)) func(context.Context, topology.Place, I) (O, error) {
	return func(ctx context.Context, p topology.Place, in I) (out O, err error) {
		if err := a.checkUnlocked(ctx, p, kind); err != nil {
			return out, err
		}
		return handle(ctx, p, in)
	}
}

// worksWhileLocked reports whether an operation that needs no credential is available while the
// workspace is locked. A terminal needs the approval of a user who is already signed in.
func worksWhileLocked(operation string) bool {
	return operation == "get-auth-info" || operation == "poll-terminal"
}
