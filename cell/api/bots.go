package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

type botIn struct {
	Bot topology.UserID `path:"bot_id"`
}

type updateBotIn struct {
	Bot  topology.UserID `path:"bot_id"`
	Body chat.UpdateBotRequest
}

type webhookIn struct {
	Webhook string `path:"webhook_id"`
}

func (a *API) registerBots(doc huma.API, internal *http.ServeMux) {
	if a.bots == nil {
		return
	}
	const bots, webhooks = "/api/v1/admin/bots", "/api/v1/admin/webhooks"
	route(a, doc, http.MethodGet, bots, "admin-list-bots", "List the workspace's bots", http.StatusOK, 0, a.listBots)
	route(a, doc, http.MethodPost, bots, "admin-create-bot", "Create a bot and its tokens", http.StatusCreated, chat.BodyBytesMax, a.createBot)
	route(a, doc, http.MethodPatch, bots+"/{bot_id}", "admin-update-bot", "Replace a bot's scopes", http.StatusOK, chat.BodyBytesMax, a.updateBot)
	route(a, doc, http.MethodPost, bots+"/{bot_id}/rotate", "admin-rotate-bot", "Replace a bot's tokens", http.StatusOK, chat.BodyBytesMax, a.rotateBot)
	route(a, doc, http.MethodDelete, bots+"/{bot_id}", "admin-revoke-bot", "Revoke a bot's tokens and webhooks, and close its sockets immediately", http.StatusNoContent, 0, a.revokeBot)
	route(a, doc, http.MethodGet, webhooks, "admin-list-webhooks", "List the workspace's incoming webhooks", http.StatusOK, 0, a.listWebhooks)
	route(a, doc, http.MethodPost, webhooks, "admin-create-webhook", "Create an incoming webhook", http.StatusCreated, chat.BodyBytesMax, a.createWebhook)
	route(a, doc, http.MethodDelete, webhooks+"/{webhook_id}", "admin-revoke-webhook", "Revoke an incoming webhook", http.StatusNoContent, 0, a.revokeWebhook)
	internal.HandleFunc("POST "+cellapi.PathBotIdentity, workspaceHandler(a, unlessLocked(a, problem.Unavailable, a.bots.Identify)))
}

func (a *API) listBots(ctx context.Context, _ *struct{}) (*body[chat.BotList], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	out, err := a.bots.List(ctx, c.Place)
	return respond(out), err
}

func (a *API) createBot(ctx context.Context, in *body[chat.CreateBotRequest]) (*body[chat.BotTokens], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	out, err := a.bots.Create(ctx, c.Place, c.User, in.Body)
	return respond(out), err
}

func (a *API) updateBot(ctx context.Context, in *updateBotIn) (*body[chat.Bot], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	out, err := a.bots.SetScopes(ctx, c.Place, in.Bot, in.Body.Scopes)
	return respond(out), err
}

func (a *API) rotateBot(ctx context.Context, in *botIn) (*body[chat.BotTokens], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	out, err := a.bots.Rotate(ctx, c.Place, in.Bot)
	return respond(out), err
}

func (a *API) revokeBot(ctx context.Context, in *botIn) (*struct{}, error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	return nil, a.bots.Revoke(ctx, c.Place, in.Bot)
}

func (a *API) listWebhooks(ctx context.Context, _ *struct{}) (*body[chat.WebhookList], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	out, err := a.bots.Webhooks(ctx, c.Place)
	return respond(out), err
}

func (a *API) createWebhook(ctx context.Context, in *body[chat.CreateWebhookRequest]) (*body[chat.NewWebhook], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	out, err := a.bots.CreateWebhook(ctx, c.Place, c.User, in.Body)
	return respond(out), err
}

func (a *API) revokeWebhook(ctx context.Context, in *webhookIn) (*struct{}, error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	return nil, a.bots.RevokeWebhook(ctx, c.Place, in.Webhook)
}
