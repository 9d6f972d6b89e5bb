package apps

import (
	"testing"
	"time"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// TestQueries_Bots checks that every change to a bot revokes its earlier claims, even at the same timestamp.
func TestQueries_Bots(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	d := w.Cache
	w.addUsers(t, "U1")
	_, err := ReserveBot(t.Context(), d, place, "NAME-U1", "")
	wantKind(t, "the name of a person", err, problem.Conflict)
	id := w.addBot(t, "deploy")
	_, err = CreateBot(t.Context(), d, place, id, "", nil, BotHashes{})
	wantKind(t, "the same bot again", err, problem.Conflict)
	w.addChannel(t, "C1", "U1")
	hook, err := CreateWebhook(t.Context(), d, place, Webhook{ID: "H1", User: BotUser{ID: id}, Channel: "C1", Locked: true, Hash: "h"})
	if err != nil || hook.ChannelName != "name-C1" || hook.User.Name != "deploy" || !hook.Locked {
		t.Fatalf("CreateWebhook: %+v, %v", hook, err)
	}
	for i, change := range []func() error{
		func() error { _, err := SetBotScopes(t.Context(), d, place, id, []string{"a", "b"}); return err },
		func() error {
			_, err := RotateApp(t.Context(), d, place, id, "", BotHashes{Token: "t2"}, "")
			return err
		},
		func() error { return RevokeBot(t.Context(), d, place, id) },
	} {
		before, err := LoadBot(t.Context(), d, place, id)
		if err != nil || change() != nil {
			t.Fatalf("change %d failed: %v", i, err)
		}
		if u, err := d.User(t.Context(), place, id); err != nil || u.Admits(time.UnixMicro(before.SignedOut+1)) == nil {
			t.Errorf("change %d did not revoke the claims: %+v, %v", i, u, err)
		}
	}
	if b, err := LoadBot(t.Context(), d, place, id); err != nil || b.Revoked == 0 || !b.Inactive || b.Hashes.Token != "t2" || len(b.Scopes) != 2 {
		t.Errorf("the revoked bot: %+v, %v", b, err)
	}
	_, err = loadWebhook(t.Context(), d, place, "H1")
	wantKind(t, "the revoked bot's webhook", err, problem.NotFound)
	_, err = CreateWebhook(t.Context(), d, place, Webhook{ID: "H2", User: BotUser{ID: id}, Channel: "C1"})
	wantKind(t, "a new webhook for the revoked bot", err, problem.Conflict)
	_, err = CreateBot(t.Context(), d, place, id, "", nil, BotHashes{Token: "t3"})
	wantKind(t, "new tokens for the revoked bot", err, problem.Conflict)

	reserved, err := ReserveBot(t.Context(), d, place, "interrupted", "")
	if all, listErr := listBots(t.Context(), d, place); err != nil || listErr != nil || len(all) != 0 {
		t.Errorf("Bots after ReserveBot: %+v, %v, %v", all, err, listErr)
	}
	want(t, "the user after a repeated request", reserved, w.addBot(t, "Interrupted"))
	if all, err := listBots(t.Context(), d, place); err != nil || len(all) != 1 || all[0].Inactive || all[0].Hashes.Token != "t" {
		t.Errorf("Bots: %+v, %v", all, err)
	}
}

func TestQueries_Webhooks(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	d, user := w.Cache, BotUser{ID: w.addBot(t, "alerts")}
	found, err := EnsureWebhookUser(t.Context(), d, place, "Alerts")
	if err != nil || found != user.ID {
		t.Errorf("EnsureWebhookUser: %s, %v", found, err)
	}
	_, err = CreateWebhook(t.Context(), d, place, Webhook{ID: "H1", User: user, Channel: "C1"})
	wantKind(t, "an unknown channel", err, problem.NotFound)
	w.addUsers(t, "U1")
	w.addChannel(t, "C1", "U1")
	for _, id := range []string{"H1", "H2"} {
		if _, err := CreateWebhook(t.Context(), d, place, Webhook{ID: id, User: user, Channel: "C1"}); err != nil {
			t.Fatal(err)
		}
	}
	testutil.Must(t, revokeWebhook(t.Context(), d, place, "H1"))
	wantKind(t, "an ID that cannot be stored", revokeWebhook(t.Context(), d, place, "H\x00"), problem.NotFound)
	if all, err := ListWebhooks(t.Context(), d, place); err != nil || len(all) != 1 || all[0].ID != "H2" {
		t.Errorf("Webhooks: %+v, %v", all, err)
	}
}

func TestQueries_AWebhookUserIsDeactivatedWithItsLastWebhook(t *testing.T) {
	t.Parallel()
	w, ctx := newFixture(t), t.Context()
	w.addUsers(t, "U1")
	w.addChannel(t, "C1", "U1")
	w.addChannel(t, "C2", "U1")
	add := func(id, name string, ch topology.ChannelID) topology.UserID {
		t.Helper()
		user := succeeds(EnsureWebhookUser(ctx, w.Cache, place, name))(t)
		succeeds(CreateWebhook(ctx, w.Cache, place, Webhook{ID: id, User: BotUser{ID: user}, Channel: ch}))(t)
		return user
	}
	inactive := func(id topology.UserID) bool { return succeeds(w.Cache.User(ctx, place, id))(t).Inactive }

	bot := w.addBot(t, "deploy")
	add("H0", "deploy", "C1")
	testutil.Must(t, revokeWebhook(ctx, w.Cache, place, "H0"))
	want(t, "a bot with tokens is inactive", false, inactive(bot))

	user := add("H1", "alerts", "C1")
	succeeds(replaceWebhook(ctx, w.Cache, place, "H1", Webhook{ID: "H2"}))(t)
	add("H3", "alerts", "C1")
	testutil.Must(t, revokeWebhook(ctx, w.Cache, place, "H2"))
	want(t, "inactive with another webhook", false, inactive(user))
	testutil.Must(t, revokeWebhook(ctx, w.Cache, place, "H3"))
	want(t, "inactive without webhooks", true, inactive(user))

	want(t, "the user of a new webhook", user, add("H4", "alerts", "C2"))
	want(t, "inactive with a new webhook", false, inactive(user))
	deletion := succeeds(w.Cache.DeleteChannel(ctx, place, "C2", 0, "U1", start))(t)
	testutil.Must(t, w.Cache.OutboxDone(ctx, deletion, 1, 0))
	want(t, "inactive after the deletion of the channel", true, inactive(user))

	add("H5", "alerts", "C1")
	succeeds(w.Cache.PutStanding(ctx, place, user, directory.Deactivate, start))(t)
	_, err := EnsureWebhookUser(ctx, w.Cache, place, "alerts")
	wantKind(t, "the name of a suspended user", err, problem.Conflict)
}

func (w *fixture) addBot(t *testing.T, name string) topology.UserID {
	t.Helper()
	id, err := ReserveBot(t.Context(), w.Cache, place, name, "")
	if err == nil {
		_, err = CreateBot(t.Context(), w.Cache, place, id, "", []string{"a"}, BotHashes{Token: "t", AppToken: "a"})
	}
	testutil.Mustf(t, err, "create bot %s", name)
	return id
}
