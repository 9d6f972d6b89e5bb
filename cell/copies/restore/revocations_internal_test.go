package restore

import (
	"fmt"
	"testing"

	"parley/cell/directory"
	"parley/cell/feature/apps"
	"parley/internal/testkit/testutil"
)

func pointOf(channels, bots, webhooks, audit [][]any) records {
	return records{
		{Table: &directory.TablePage{Table: "channels", Columns: []string{"id", "name"}, Rows: channels}},
		{Table: &directory.TablePage{Table: "bots", Columns: []string{"id", "token_hash", "app_hash", "revoked"}, Rows: bots}},
		{Table: &directory.TablePage{Table: "webhooks", Columns: []string{"id", "bot", "channel"}, Rows: webhooks}},
		{Table: &directory.TablePage{Table: "audit_log", Columns: []string{"action", "target"}, Rows: audit}},
	}
}

func TestPlan_RepeatsTheRotationOfASigningSecret(t *testing.T) {
	t.Parallel()
	withApp := func(secret string) records {
		return append(pointOf(nil, [][]any{{"app", secret, secret, 0}}, nil, nil),
			records{{Table: &directory.TablePage{Table: "apps", Columns: []string{"bot", "signing_secret"}, Rows: [][]any{{"app", secret}}}}}...)
	}
	plan, err := NewPlan(t.Context(), withApp("leaked"), func(int64) {})
	testutil.Must(t, err)
	testutil.Must(t, plan.AddLater(t.Context(), withApp("later"), func(int64) {}))
	if got := plan.revocations["app"].SigningSecret; got != "later" {
		t.Errorf("the restore sets the signing secret %q, want the later one", got)
	}
}

func TestPlan_KeepsTheHolderOfRotatedTokens(t *testing.T) {
	t.Parallel()
	plan, err := NewPlan(t.Context(), pointOf(nil, [][]any{{"bot", "a", "a", 0}}, nil, nil), func(int64) {})
	testutil.Must(t, err)
	holder := []any{apps.BotHolderSetting("bot", apps.BotHashes{Token: "b"}), "", "leaver"}
	later := append(pointOf(nil, [][]any{{"bot", "b", "b", 0}}, nil, nil),
		records{{Table: &directory.TablePage{Table: "settings", Columns: []string{"name", "channel", "value"}, Rows: [][]any{holder}}}}...)
	testutil.Must(t, plan.AddLater(t.Context(), later, func(int64) {}))
	if got := plan.revocations["bot"].Holder; got == nil || *got != "leaver" {
		t.Errorf("the restored tokens have the holder %v, want the user who rotated them", got)
	}
}

func TestPlan_RepeatsLaterRevocations(t *testing.T) {
	t.Parallel()
	chosen := pointOf(
		[][]any{{"C1", "kept"}, {"C2", "deleted"}},
		[][]any{{"kept", "a", "a", 0}, {"revoked", "a", "a", 0}, {"rotated", "a", "a", 0}, {"earlier", "a", "a", 1}},
		[][]any{{"H-kept", "U", "C1"}, {"H-revoked", "U", "C1"}, {"H-with-channel", "U", "C2"}, {"H-before-channel", "U", "C2"}}, nil)
	later := pointOf(
		[][]any{{"C1", "kept"}},
		[][]any{{"kept", "a", "a", 0}, {"revoked", "a", "a", 5}, {"rotated", "b", "b", 0}, {"earlier", "a", "a", 1}, {"new", "a", "a", 5}},
		[][]any{{"H-kept", "U", "C1"}}, [][]any{{"webhook.revoke", "H-before-channel"}})
	// A restore with --no-reapply has brought the revoked bot back, and both were rotated afterwards.
	last := pointOf(nil, [][]any{{"revoked", "c", "c", 0}, {"rotated", "c", "c", 0}}, nil, nil)
	plan, err := NewPlan(t.Context(), chosen, func(int64) {})
	testutil.Must(t, err)
	for _, point := range []records{later, last} {
		testutil.Must(t, plan.AddLater(t.Context(), point, func(int64) {}))
	}
	s := plan.Summary()
	got := fmt.Sprint(s.RevokedBots, s.RotatedBots, s.RevokedWebhooks, *plan.revocations["rotated"].Rotated)
	if want := "[{revoked revoked}] [{rotated rotated}] [{H-before-channel U deleted} {H-revoked U kept}] {c c}"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPlan_AWebhookUserReturnsWithItsChannel(t *testing.T) {
	t.Parallel()
	users := func(inactive int) records {
		rows := [][]any{{"unused", inactive}, {"suspended", inactive}}
		return records{{Table: &directory.TablePage{Table: "users", Columns: []string{"id", "inactive"}, Rows: rows}}}
	}
	audit := directory.TablePage{Table: "audit_log", Columns: []string{"id", "ts", "action", "target"}, Rows: [][]any{{1, 1, "user.deactivate", "suspended"}}}
	chosen := append(pointOf([][]any{{"C1", "deleted"}}, nil, [][]any{{"H1", "unused", "C1"}, {"H2", "suspended", "C1"}}, nil), users(0)...)
	for _, undelete := range []bool{false, true} {
		plan, err := NewPlan(t.Context(), chosen, func(int64) {})
		testutil.Must(t, err)
		plan.Undelete = undelete
		testutil.Must(t, plan.AddLater(t.Context(), append(users(1), records{{Table: &audit}}...), func(int64) {}))
		if got := plan.latest.Users; got["unused"].Inactive == undelete || !got["suspended"].Inactive {
			t.Errorf("with Undelete %t, the users are %+v", undelete, got)
		}
	}
}
