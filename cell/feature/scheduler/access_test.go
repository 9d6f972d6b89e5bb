package scheduler_test

import (
	"strings"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/cell/feature/apps"
	"parley/cell/feature/scheduler"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func (f *fixture) wantFailed(u topology.UserID, reason string) {
	f.t.Helper()
	if items := f.list(u); len(items) != 1 || items[0].State != chat.ScheduledFailed || !strings.Contains(items[0].Reason, reason) {
		f.t.Errorf("%s has %+v, want one item that failed with %q", u, items, reason)
	}
}

func (f *fixture) wantTold(u topology.UserID, reason string) {
	f.t.Helper()
	if got := f.texts(place, f.conversation(u)); len(got) != 1 || !strings.Contains(got[0], reason) {
		f.t.Errorf("%s was told %q, want %q", u, got, reason)
	}
}

func TestRun_HoldsItemsFromBeforeASignOut(t *testing.T) {
	inBubble(t, func(f *fixture) {
		item := f.create("bob", f.message("before", time.Second))
		_, err := f.Cache.PutStanding(f.t.Context(), place, "bob", directory.SignOut, f.now())
		f.Must(err)
		f.wantFailed("bob", "signed out")
		f.create("bob", f.message("after", time.Second))
		f.start()
		f.wait(3 * time.Second)
		f.expect("C1", "after")
		f.wantTold("bob", "signed out")
		_, err = f.SendNow(f.t.Context(), place, "bob", item.ID)
		f.Must(err)
		f.wait(2 * time.Second)
		f.expect("C1", "after", "before")
	})
}

func TestRun_ChecksABotsTokensAndScope(t *testing.T) {
	inBubble(t, func(f *fixture) {
		ctx := f.t.Context()
		var bots []topology.UserID
		for _, name := range []string{"rotated", "restricted", "extended"} {
			id, err := apps.ReserveBot(ctx, f.Cache, place, name, "")
			f.Must(err)
			_, err = apps.CreateBot(ctx, f.Cache, place, id, "ann", []string{"chat:write"}, apps.BotHashes{Token: name, AppToken: name})
			f.Must(err)
			bots = append(bots, id)
		}
		_, err := f.Roster.Create(ctx, place, directory.Channel{ID: "C2", Name: "bots", CreatedBy: bots[0]}, bots)
		f.Must(err)
		for _, id := range bots {
			f.create(id, chat.ScheduleRequest{Kind: chat.ScheduledMessage, ChannelID: "C2", Text: string(id), At: f.in(time.Second)})
		}
		_, err = apps.RotateApp(ctx, f.Cache, place, bots[0], "ann", apps.BotHashes{Token: "new", AppToken: "new"}, "")
		f.Must(err)
		_, err = apps.SetBotScopes(ctx, f.Cache, place, bots[1], []string{"users:read"})
		f.Must(err)
		_, err = apps.SetBotScopes(ctx, f.Cache, place, bots[2], []string{"chat:write", "users:read"})
		f.Must(err)
		f.start()
		f.wait(3 * time.Second)
		f.expect("C2", string(bots[2]))
		f.wantFailed(bots[0], "rotated")
		f.wantFailed(bots[1], "chat:write")
	})
}

func TestRun_ReportsADeletedChannelBeforeTheItemIsDue(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.create("bob", f.message("my text", 24*time.Hour))
		f.post("", "last")
		f.Must(f.Roster.Delete(f.t.Context(), topology.ChannelRef{Place: place, Channel: "C1"}, f.newest().Rev, "ann"))
		f.start()
		f.wait(5 * time.Second)
		f.wantFailed("bob", "channel was deleted")
		f.wantTold("bob", "channel was deleted, so its text is erased after about 20 minutes.\nOpen Scheduled in the sidebar to copy or delete it.")
	})
}

func TestRun_TellsARemovedAuthorTheCauseTheChannelAndTheText(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.create("bob", f.message("my\ntext", time.Second))
		f.removeBob()
		f.start()
		f.wait(3 * time.Second)
		f.expect(f.conversation("bob"), "A scheduled message in #plans failed: you are no longer a member of the channel.\n"+
			"> my text\nOpen Scheduled in the sidebar to copy or delete it.")
	})
}

func TestRun_WritesInTheAuthorsLanguage(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.SetPreference(place, "bob", "language", `"de"`)
		f.create("bob", chat.ScheduleRequest{Kind: chat.ScheduledReminder, Text: "tea", At: f.in(time.Second)})
		f.create("bob", f.message("my text", 3*time.Second))
		f.archive(true)
		f.start()
		f.wait(5 * time.Second)
		f.expect(f.conversation("bob"), "Erinnerung: tea",
			"Eine geplante Nachricht in #plans wurde nicht gesendet: Der Kanal ist archiviert und schreibgeschützt. Stelle ihn zuerst wieder her.\n"+
				"> my text\nÖffne „Geplant“ in der Seitenleiste, um den Text zu kopieren oder einen neuen Zeitpunkt zu wählen.")
	})
}

func TestRun_PostsOnceIfTheLanguageChangesBetweenAttempts(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.create("bob", chat.ScheduleRequest{Kind: chat.ScheduledReminder, Text: "tea", At: f.in(time.Second)})
		f.crashDuringAttempt(true)
		f.SetPreference(place, "bob", "language", `"de"`)
		f.start()
		f.wait(5 * time.Second)
		f.expect(f.conversation("bob"), "Reminder: tea")
		if items := f.list("bob"); len(items) != 0 {
			f.t.Errorf("bob has %+v", items)
		}
	})
}

func TestSendNow_PostsTheAuthorsMessageOnce(t *testing.T) {
	inBubble(t, func(f *fixture) {
		send := func(u topology.UserID, item chat.Scheduled) error {
			_, err := f.SendNow(f.t.Context(), place, u, item.ID)
			return err
		}
		item := f.create("bob", f.message("early", 5*time.Second))
		f.refused(send("ann", item), problem.NotFound, "no such")
		f.refused(send("bob", f.create("bob", chat.ScheduleRequest{Kind: chat.ScheduledReminder, Text: "x", At: f.in(time.Hour)})), problem.Invalid, "reminder")
		f.archive(true)
		f.refused(send("bob", item), problem.Conflict, "archived")
		f.archive(false)
		f.Must(send("bob", item))
		f.Must(send("bob", item))
		f.start()
		f.wait(2 * time.Second)
		f.expect("C1", "early")
		f.wait(5 * time.Second)
		f.expect("C1", "early")
	})
}

func TestPage_CountsEscapesAndRefusesABadCursor(t *testing.T) {
	inBubble(t, func(f *fixture) {
		const items = 15
		for range items {
			f.create("bob", f.message(strings.Repeat(`"`, chat.TextRunesMax), time.Hour))
		}
		first, err := f.Page(f.t.Context(), place, "bob", scheduler.Query{})
		f.Must(err)
		second, err := f.Page(f.t.Context(), place, "bob", scheduler.Query{After: first.Next})
		f.Must(err)
		if size := len(chat.Encode(first.Items)); size > chat.PageBytesMax || len(first.Items)+len(second.Items) != items || second.HasMore {
			f.t.Errorf("the pages have %d items in %d bytes, and %d items", len(first.Items), size, len(second.Items))
		}
		_, err = f.Page(f.t.Context(), place, "bob", scheduler.Query{After: "nonsense"})
		f.refused(err, problem.Invalid, "cursor")
	})
}

func TestReminderSender_BelongsToTheSystem(t *testing.T) {
	inBubble(t, func(f *fixture) {
		ctx := directory.WithActor(f.t.Context(), "ann", "192.0.2.1")
		sender, err := scheduler.EnsureReminderSender(ctx, f.Cache, place)
		f.Must(err)
		log, err := f.Cache.AuditLog(ctx, place, directory.AuditFilter{Target: string(sender)}, 0, 10)
		if err != nil || len(log) != 1 || log[0].Actor != "" || log[0].Address != "" {
			f.t.Errorf("the audit log has %+v, %v", log, err)
		}
		_, err = apps.EnsureWebhookUser(ctx, f.Cache, place, "ParleyBot")
		f.refused(err, problem.Conflict, "sends reminders")
	})
}
