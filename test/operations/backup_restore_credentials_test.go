//go:build e2e

package operations_test

import (
	"io"
	"net/http"
	"strings"

	"parley/client"
	"parley/internal/wire/chat"
)

// restoredCredentials are bots and webhooks whose credentials change after a restore point.
type restoredCredentials struct {
	w                         *backedUp
	keptHook, revokedHook     chat.NewWebhook
	revoked, rotated, renewed chat.BotTokens
}

func (w *backedUp) createCredentials(admin *client.Client) *restoredCredentials {
	w.c.t.Helper()
	r, ctx := &restoredCredentials{w: w}, w.c.t.Context()
	var err error
	for _, hook := range []*chat.NewWebhook{&r.keptHook, &r.revokedHook} {
		*hook, err = admin.CreateWebhook(ctx, chat.CreateWebhookRequest{ChannelID: w.general})
		w.c.must(err)
	}
	for name, bot := range map[string]*chat.BotTokens{"revoked": &r.revoked, "rotated": &r.rotated} {
		*bot, err = admin.CreateBot(ctx, chat.CreateBotRequest{Name: name})
		w.c.must(err)
	}
	return r
}

func (r *restoredCredentials) revoke(admin *client.Client) {
	c := r.w.c
	c.t.Helper()
	c.must(admin.RevokeWebhook(c.t.Context(), r.revokedHook.ID))
	c.must(admin.RevokeBot(c.t.Context(), r.revoked.ID))
	var err error
	r.renewed, err = admin.RotateBotTokens(c.t.Context(), r.rotated.ID)
	c.must(err)
}

// requireRevoked checks that only the credentials that were valid before the restore are valid after it.
func (r *restoredCredentials) requireRevoked() {
	c, edge := r.w.c, r.w.client("")
	c.t.Helper()
	accepts := func(url, token string) bool {
		req, err := http.NewRequestWithContext(c.t.Context(), http.MethodPost, url, strings.NewReader(`{"text": "hello"}`))
		c.must(err)
		req.Header.Set("Content-Type", "application/json")
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
		res, err := (&http.Client{}).Do(req)
		c.must(err)
		defer func() { _ = res.Body.Close() }()
		body, err := io.ReadAll(res.Body)
		c.must(err)
		return string(body) == "ok" || strings.Contains(string(body), `"ok":true`)
	}
	authTest := edge.SlackAPIURL() + "auth.test"
	c.until("the webhook that was not revoked posts", func() bool { return accepts(edge.WebhookURL(r.keptHook), "") })
	c.until("the bot's later token works", func() bool { return accepts(authTest, r.renewed.Token) })
	for what, valid := range map[string]bool{
		"revoked webhook": accepts(edge.WebhookURL(r.revokedHook), ""), "revoked bot": accepts(authTest, r.revoked.Token), "rotated token": accepts(authTest, r.rotated.Token),
	} {
		if valid {
			c.t.Errorf("the %s works again", what)
		}
	}
}
