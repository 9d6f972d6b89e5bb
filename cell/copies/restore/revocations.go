package restore

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"parley/cell/directory"
	"parley/cell/feature/apps"
	"parley/internal/topology"
)

// A restore revokes all other tokens (see package recovery), but those of bots and webhooks must keep
// working. It therefore repeats the revocations that later restore points show.

// integrations holds the bots and webhooks of a restore point.
type integrations struct {
	bots     map[topology.UserID]bot
	secrets  map[topology.UserID]string  // the signing secrets of apps
	holders  map[string]*topology.UserID // the holders of bots' tokens, by apps.BotHolderSetting
	webhooks map[string]webhook
	channels map[topology.ChannelID]string // their names
	audited  map[string]bool               // the webhooks whose revocation is in the audit log
}

type bot struct {
	hashes  apps.BotHashes
	revoked bool
}

type webhook struct {
	user    topology.UserID
	channel topology.ChannelID
}

func newIntegrations() integrations {
	return integrations{
		bots: map[topology.UserID]bot{}, secrets: map[topology.UserID]string{}, holders: map[string]*topology.UserID{},
		webhooks: map[string]webhook{}, channels: map[topology.ChannelID]string{}, audited: map[string]bool{},
	}
}

func (in integrations) addPage(page directory.TablePage) {
	switch page.Table {
	case "bots":
		track(in.bots, page, func(r row) bot {
			return bot{apps.BotHashes{Token: r.text("token_hash"), AppToken: r.text("app_hash")}, r.text("revoked") != "0"}
		})
	case "apps":
		for _, r := range rowsOf(page) { // a row is deleted only with its bot
			in.secrets[topology.UserID(r.text("bot"))] = r.text("signing_secret")
		}
	case "settings":
		for _, r := range rowsOf(page) {
			if name := r.text("name"); strings.HasPrefix(name, directory.SettingBotHolder) {
				in.holders[name] = new(topology.UserID(r.text("value")))
			}
		}
	case "webhooks":
		track(in.webhooks, page, func(r row) webhook {
			return webhook{topology.UserID(r.text("bot")), topology.ChannelID(r.text("channel"))}
		})
	case "channels":
		track(in.channels, page, func(r row) string { return r.text("name") })
	case auditTable:
		for _, r := range rowsOf(page) {
			if r.text("action") == "webhook.revoke" {
				in.audited[r.text("target")] = true
			}
		}
	}
}

// webhookUsers returns the users that have webhooks and no tokens.
func (in integrations) webhookUsers() map[topology.UserID]bool {
	users := map[topology.UserID]bool{}
	for _, w := range in.webhooks {
		if _, hasTokens := in.bots[w.user]; !hasTokens {
			users[w.user] = true
		}
	}
	return users
}

// revocation is a change after the restore point that ended a credential. Either Webhook or Bot is set.
type revocation struct {
	Webhook string          `json:"webhook,omitempty"`
	Bot     topology.UserID `json:"bot,omitempty"`
	// Rotated holds the hashes of the bot's later tokens. If it is nil, the bot was revoked.
	Rotated *apps.BotHashes `json:"rotated,omitempty"`
	// SigningSecret is the later secret of a rotated app.
	SigningSecret string `json:"signing_secret,omitempty"`
	// Holder is the user who holds the later tokens, which are restricted once that user has left. It is empty for a
	// service token, and nil if the point has not recorded it.
	Holder *topology.UserID `json:"holder,omitempty"`
}

// addLaterRevocations compares the credentials of a later point with those of the plan's. A revocation
// is permanent, and of several rotations the last one counts. followed reports whether a difference in a credential
// is a later change, given the audit actions that cause it.
func (p *Plan) addLaterRevocations(later integrations, followed func(id string, actions ...string) bool) {
	for id, then := range p.at.integrations.bots {
		earlier, changed := p.revocations[string(id)]
		switch now, exists := later.bots[id]; {
		case then.revoked, !exists, now.hashes.Token == "", changed && earlier.Rotated == nil:
		case now.revoked:
			p.revocations[string(id)] = revocation{Bot: id}
		case now.hashes != then.hashes && followed(string(id), "bot.rotate"):
			p.revocations[string(id)] = revocation{
				Bot: id, Rotated: &now.hashes, SigningSecret: later.secrets[id],
				Holder: later.holders[apps.BotHolderSetting(id, now.hashes)],
			}
		}
	}
	for id, w := range p.at.integrations.webhooks {
		// A webhook that only went with its channel returns with it.
		_, exists := later.webhooks[id]
		_, hasChannel := later.channels[w.channel]
		if !exists && (hasChannel && followed(id) || later.audited[id] || later.bots[w.user].revoked) {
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
		return cmp.Or(p.at.users[id].name, string(id))
	}
	s.RevokedBots, s.RotatedBots, s.RevokedWebhooks = []NamedUser{}, []NamedUser{}, []NamedWebhook{}
	for _, r := range p.sortedRevocations() {
		switch w := p.at.integrations.webhooks[r.Webhook]; {
		case r.Webhook != "":
			s.RevokedWebhooks = append(s.RevokedWebhooks, NamedWebhook{r.Webhook, name(w.user), p.at.integrations.channels[w.channel]})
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
	dir := r.target.Directory
	if v.Holder != nil && v.Rotated != nil {
		if err := apps.PutRestoredBotHolder(ctx, dir, p, v.Bot, *v.Rotated, *v.Holder); err != nil {
			return err
		}
	}
	switch {
	case v.Webhook != "":
		return apps.RevokeRestoredWebhook(ctx, dir, p, v.Webhook)
	case v.SigningSecret != "" && v.Rotated != nil:
		return apps.RotateRestoredApp(ctx, dir, p, v.Bot, *v.Rotated, v.SigningSecret)
	case v.Rotated != nil:
		return apps.RotateRestoredBot(ctx, dir, p, v.Bot, *v.Rotated)
	default:
		return apps.RevokeRestoredBot(ctx, dir, p, v.Bot)
	}
}
