package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"parley/cell/directory"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

type accountStatusIn struct {
	User topology.UserID `path:"user_id"`
	Body chat.StandingRequest
}

func (a *API) registerAccountStatus(doc huma.API) {
	const base = "/api/v1/admin"
	route(a, doc, http.MethodPost, base+"/users/{user_id}/standing", "admin-set-standing", "Deactivate, restore or sign out a person; their sockets and tokens end at once",
		http.StatusOK, chat.BodyBytesMax, a.setAccountStatus)
	route(a, doc, http.MethodPost, base+"/tools/sign_out", "admin-sign-out-tools", "End all tokens that name nobody, this one too",
		http.StatusNoContent, chat.BodyBytesMax, a.revokeServiceTokens)
}

func (a *API) setAccountStatus(ctx context.Context, in *accountStatusIn) (*body[chat.User], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	u, err := a.directory.PutStanding(ctx, c.Place, in.User, directory.Standing(in.Body.Standing), a.now())
	if err != nil {
		return nil, err
	}
	a.log.Info("somebody's standing was changed", "workspace", c.Place.Workspace, "user", in.User, "standing", in.Body.Standing, "by", c.User)
	return respond(toChatUser(c.Place.Workspace, u)), nil
}

func (a *API) revokeServiceTokens(ctx context.Context, _ *struct{}) (*struct{}, error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	a.log.Info("the tools of a workspace are signed out", "workspace", c.Place.Workspace, "by", c.User)
	return nil, a.directory.SignOutTools(ctx, c.Place, a.now())
}
