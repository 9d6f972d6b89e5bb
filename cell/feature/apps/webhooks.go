package apps

import (
	"cmp"
	"context"

	"parley/cell/chat/route"
	"parley/internal/ids"
	"parley/internal/paging"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// webhookKind is the first letter of a webhook's ID.
const webhookKind ids.Kind = 'H'

// createWebhook creates a webhook, and adds its user to the channel.
func (s *Service) createWebhook(ctx context.Context, in *route.Body[chat.CreateWebhookRequest]) (*route.Body[chat.NewWebhook], error) {
	c := route.CallerOf(ctx)
	p, by, r := c.Place, c.User, in.Body
	channels := []topology.ChannelID{r.ChannelID}
	name, err := s.validate(ctx, p, chat.NewUser{Name: cmp.Or(r.Name, chat.DefaultWebhookName)}, channels)
	if err != nil {
		return nil, err
	}
	user, err := EnsureWebhookUser(ctx, s.directory, p, name)
	if err != nil {
		return nil, err
	}
	if err := s.join(ctx, p, user, by, channels); err != nil {
		return nil, err
	}
	token := newCredential(cellapi.WebhookToken, p, ids.New(webhookKind))
	w, err := CreateWebhook(ctx, s.directory, p, Webhook{
		ID: token.ID, User: BotUser{ID: user}, Channel: r.ChannelID, Locked: r.Locked, Hash: token.Hash(), CreatedBy: by,
	})
	if err != nil {
		return nil, err
	}
	return route.Respond(chat.NewWebhook{Webhook: describeWebhook(w), Path: chat.WebhookPath + token.Token()}), nil
}

func (s *Service) listWebhooks(ctx context.Context, in *listIn) (*route.Body[chat.WebhookList], error) {
	all, err := s.webhooks(ctx, route.CallerOf(ctx).Place)
	var out chat.WebhookList
	out.Webhooks, out.Next, out.HasMore = paging.After(all, in.After, webhookCursor)
	return route.Respond(out), err
}

func (s *Service) webhooks(ctx context.Context, p topology.Place) ([]chat.Webhook, error) {
	rows, err := ListWebhooks(ctx, s.directory, p)
	out := make([]chat.Webhook, len(rows))
	for i, row := range rows {
		out[i] = describeWebhook(row)
	}
	return out, err
}

// rotateWebhook replaces a webhook with one that has the same settings and a new ID and URL.
func (s *Service) rotateWebhook(ctx context.Context, in *webhookIn) (*route.Body[chat.NewWebhook], error) {
	c := route.CallerOf(ctx)
	token := newCredential(cellapi.WebhookToken, c.Place, ids.New(webhookKind))
	w, err := replaceWebhook(ctx, s.directory, c.Place, in.Webhook, Webhook{ID: token.ID, Hash: token.Hash(), CreatedBy: c.User})
	if err != nil {
		return nil, err
	}
	return route.Respond(chat.NewWebhook{Webhook: describeWebhook(w), Path: chat.WebhookPath + token.Token()}), nil
}

// revokeWebhook deletes a webhook, and deactivates a user that nothing else needs.
func (s *Service) revokeWebhook(ctx context.Context, in *webhookIn) (*struct{}, error) {
	return nil, revokeWebhook(ctx, s.directory, route.CallerOf(ctx).Place, in.Webhook)
}

func describeWebhook(w Webhook) chat.Webhook {
	return chat.Webhook{
		ID: w.ID, Name: w.User.Name, UserID: w.User.ID, ChannelID: w.Channel, ChannelName: w.ChannelName, Locked: w.Locked,
		CreatedBy: w.CreatedBy, CreatedTS: chat.Timestamp(w.Created),
	}
}
