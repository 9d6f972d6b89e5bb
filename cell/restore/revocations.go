package restore

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"parley/cell/directory"
	"parley/internal/topology"
)

// A restore revokes all other tokens (see package recovery), but those of bots and webhooks must keep
// working. It therefore repeats the revocations that later restore points show.

// integrations holds the bots and webhooks of a restore point.
type integrations struct {
	bots     map[topology.UserID]bot
	secrets  map[topology.UserID]string // the signing secrets of apps
	webhooks map[string]webhook
	channels map[topology.ChannelID]string // their names
	audited  map[string]bool               // the webhooks whose revocation is in the audit log
}

type bot struct {
	hashes  directory.BotHashes
	revoked bool
}

type webhook struct {
	user    topology.UserID
	channel topology.ChannelID
}

func newIntegrations() integrations {
	return integrations{map[topology.UserID]bot{}, map[topology.UserID]string{}, map[string]webhook{}, map[topology.ChannelID]string{}, map[string]bool{}}
}

func (in integrations) addPage(page directory.TablePage) {
	switch page.Table {
	case "bots":
		track(in.bots, page, func(row []any) bot {
			return bot{directory.BotHashes{Token: column(page, row, "token_hash"), AppToken: column(page, row, "app_hash")}, column(page, row, "revoked") != "0"}
		})
	case "apps":
		for _, row := range page.Rows { // a row is deleted only with its bot
			in.secrets[topology.UserID(column(page, row, "bot"))] = column(page, row, "signing_secret")
		}
	case "webhooks":
		track(in.webhooks, page, func(row []any) webhook {
			return webhook{topology.UserID(column(page, row, "bot")), topology.ChannelID(column(page, row, "channel"))}
		})
	case "channels":
		track(in.channels, page, func(row []any) string { return column(page, row, "name") })
	case "audit_log":
		for _, row := range page.Rows {
			if column(page, row, "action") == "webhook.revoke" {
				in.audited[column(page, row, "target")] = true
			}
		}
	}
}

// revocation is a change after the restore point that ended a credential. Either Webhook or Bot is set.
type revocation struct {
	Webhook string          `json:"webhook,omitempty"`
	Bot     topology.UserID `json:"bot,omitempty"`
	// Rotated holds the hashes of the bot's later tokens. If it is nil, the bot was revoked.
	Rotated *directory.BotHashes `json:"rotated,omitempty"`
	// SigningSecret is the later secret of a rotated app.
	SigningSecret string `json:"signing_secret,omitempty"`
}

// addLaterRevocations compares the credentials of a later point with those of the plan's. A revocation
// is permanent, and of several rotations the last one counts.
func (p *Plan) addLaterRevocations(later integrations) {
	for id, then := range p.integrations.bots {
		earlier, changed := p.revocations[string(id)]
		switch now, exists := later.bots[id]; {
		case then.revoked, !exists, now.hashes.Token == "", changed && earlier.Rotated == nil:
		case now.revoked:
			p.revocations[string(id)] = revocation{Bot: id}
		case now.hashes != then.hashes:
			p.revocations[string(id)] = revocation{Bot: id, Rotated: &now.hashes, SigningSecret: later.secrets[id]}
		}
	}
	for id, w := range p.integrations.webhooks {
		// A webhook that only went with its channel returns with it.
		_, exists := later.webhooks[id]
		_, hasChannel := later.channels[w.channel]
		if !exists && (hasChannel || later.audited[id] || later.bots[w.user].revoked) {
			p.revocations[id] = revocation{Webhook: id}
		}
	}
}

// NamedWebhook identifies a webhook in a Summary.
type NamedWebhook struct {
	ID      string `json:"id"`
	User    string `json:"user"`
	Channel string `json:"channel"`
}

func (p *Plan) summarizeRevocations(s *Summary) {
	name := func(id topology.UserID) string {
		if u := p.users[id]; u != nil {
			return u.name
		}
		return string(id)
	}
	s.RevokedBots, s.RotatedBots, s.RevokedWebhooks = []NamedUser{}, []NamedUser{}, []NamedWebhook{}
	for _, r := range p.sortedRevocations() {
		switch w := p.integrations.webhooks[r.Webhook]; {
		case r.Webhook != "":
			s.RevokedWebhooks = append(s.RevokedWebhooks, NamedWebhook{r.Webhook, name(w.user), p.integrations.channels[w.channel]})
		case r.Rotated != nil:
			s.RotatedBots = append(s.RotatedBots, NamedUser{r.Bot, name(r.Bot)})
		default:
			s.RevokedBots = append(s.RevokedBots, NamedUser{r.Bot, name(r.Bot)})
		}
	}
}

func (p *Plan) sortedRevocations() []revocation {
	return slices.SortedFunc(maps.Values(p.revocations), func(a, b revocation) int {
		return cmp.Or(cmp.Compare(a.Bot, b.Bot), cmp.Compare(a.Webhook, b.Webhook))
	})
}

// revoke repeats a revocation in the restored generation.
func (r *Receiver) revoke(ctx context.Context, p topology.Place, v revocation) error {
	switch dir := r.target.Directory; {
	case v.Webhook != "":
		return dir.RevokeRestoredWebhook(ctx, p, v.Webhook)
	case v.SigningSecret != "" && v.Rotated != nil:
		return dir.RotateRestoredApp(ctx, p, v.Bot, *v.Rotated, v.SigningSecret)
	case v.Rotated != nil:
		return dir.RotateRestoredBot(ctx, p, v.Bot, *v.Rotated)
	default:
		return dir.RevokeRestoredBot(ctx, p, v.Bot)
	}
}
