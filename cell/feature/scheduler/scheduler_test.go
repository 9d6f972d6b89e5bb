package scheduler_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func TestRun_SeveralProcessesPostEachItemOnceAndOnTime(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.start()
		f.start()
		var want []string
		for i := range 150 {
			want = append(want, fmt.Sprint("message ", i))
			f.create("bob", f.message(want[i], 10*time.Second))
		}
		f.wait(9900 * time.Millisecond)
		f.expect("C1")
		f.wait(2 * time.Second)
		if got := f.texts(place, "C1"); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) || len(f.list("bob")) > 0 {
			f.t.Errorf("the channel has %q, and %d items remain", got, len(f.list("bob")))
		}
	})
}

func TestRun_SendsTheEditedItemsInOrder(t *testing.T) {
	inBubble(t, func(f *fixture) {
		ctx := f.t.Context()
		var items []chat.Scheduled
		for _, text := range []string{"first", "secnod", "canceled", "postponed", "third"} {
			r := f.message(text, time.Second)
			r.At, r.ClientMsgID = new(chat.Timestamp(f.now().Truncate(time.Second).Add(2*time.Second).UnixMicro())), text
			items = append(items, f.create("bob", r))
			if again := f.create("bob", r); again != items[len(items)-1] {
				f.t.Errorf("a retry returned %+v", again)
			}
			f.wait(time.Millisecond)
		}
		_, err := f.Update(ctx, place, "bob", items[1].ID, chat.UpdateScheduledRequest{Text: new("second")})
		f.Must(err)
		_, err = f.Update(ctx, place, "bob", items[3].ID, chat.UpdateScheduledRequest{At: f.in(time.Hour)})
		f.Must(err)
		f.Must(f.Cancel(ctx, place, "bob", items[2].ID))
		f.refused(f.Cancel(ctx, place, "ann", items[0].ID), problem.NotFound, "no such")
		f.start()
		f.wait(5 * time.Second)
		f.expect("C1", "first", "second", "third")
		f.refused(f.Cancel(ctx, place, "bob", items[0].ID), problem.NotFound, "may have been sent")
		if left := f.list("bob"); len(left) != 1 || left[0].Text != "postponed" || len(f.list("ann")) > 0 {
			f.t.Errorf("bob has %+v, and ann %+v", left, f.list("ann"))
		}
	})
}

func TestRun_RecoversFromACrashDuringAnAttempt(t *testing.T) {
	t.Parallel()
	for _, posted := range []bool{false, true} {
		for _, outage := range []time.Duration{0, 30 * time.Hour} {
			t.Run(fmt.Sprintf("posted=%t,outage=%s", posted, outage), func(t *testing.T) {
				inBubble(t, func(f *fixture) {
					root := f.post("", "root")
					reply := f.message("reply", time.Millisecond)
					reply.ThreadRoot = root
					item := f.create("bob", f.message("message", time.Millisecond))
					f.create("ann", reply)
					f.crashDuringAttempt(posted)
					_, err := f.Update(f.t.Context(), place, "bob", item.ID, chat.UpdateScheduledRequest{Text: new("other")})
					f.refused(err, problem.Conflict, "being sent")
					f.refused(f.Cancel(f.t.Context(), place, "bob", item.ID), problem.Conflict, "being sent")
					for range 120 { // more than a page of the search
						f.post("", "later")
						f.post(root, "later")
					}
					f.wait(100 * time.Millisecond)
					f.jump(f.now().Add(outage))
					f.start()
					f.wait(3 * time.Second)
					m, err := f.Servers.Get(f.t.Context(), topology.ChannelRef{Place: place, Channel: "C1"}, root)
					if n := len(f.texts(place, "C1")); err != nil || n != 122 || m.ReplyCount != 121 || len(f.list("bob"))+len(f.list("ann")) > 0 {
						f.t.Errorf("%d messages and %d replies, want 122 and 121; %v; %+v remain", n, m.ReplyCount, err, append(f.list("bob"), f.list("ann")...))
					}
				})
			})
		}
	}
}

func TestRun_DoesNotRepeatAMessageThatWasDeletedBeforeALongOutage(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.create("bob", f.message("message", time.Millisecond))
		f.crashDuringAttempt(true)
		ref := topology.ChannelRef{Place: place, Channel: "C1"}
		_, err := f.Servers.Amend(f.t.Context(), channel.Amendment{Channel: ref, Kind: change.MessageDeleted, User: "bob", Message: f.newest().ID})
		f.Must(err)
		f.wait(time.Second)
		f.jump(f.now().Add(30 * time.Hour))
		f.start()
		f.wait(3 * time.Second)
		f.expect("C1", "")
	})
}

func TestRun_DoesNotReportASentMessageAsFailed(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.create("bob", f.message("message", time.Millisecond))
		f.crashDuringAttempt(true)
		f.removeBob()
		f.start()
		f.wait(3 * time.Second)
		if f.expect("C1", "message"); len(f.list("bob")) > 0 {
			f.t.Errorf("bob still has %+v", f.list("bob"))
		}
	})
}

func TestRun_GivesUpAfterTooManyAttempts(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.create("bob", f.message("message", time.Millisecond))
		f.intercept.Store(new(func(func() error) error { return problem.New(problem.Unavailable, "the store is down") }))
		f.start()
		for range 160 {
			f.jump(f.now().Add(time.Minute))
			f.wait(time.Second)
		}
		if items := f.list("bob"); len(items) != 1 || !strings.Contains(items[0].Reason, "outage") {
			f.t.Errorf("bob has %+v", items)
		}
	})
}

func TestRun_KeepsAnItemWhoseAuthorLostAccess(t *testing.T) {
	t.Parallel()
	for reason, lose := range map[string]func(f *fixture){
		"no longer a member": (*fixture).removeBob,
		"deactivated":        (*fixture).deactivateBob,
		"archived":           func(f *fixture) { f.archive(true) },
		"locked":             (*fixture).lock,
	} {
		t.Run(reason, func(t *testing.T) {
			inBubble(t, func(f *fixture) {
				f.create("bob", f.message("my text", time.Second))
				lose(f)
				f.start()
				f.wait(5 * time.Second)
				f.expect("C1")
				if items := f.list("bob"); len(items) != 1 || items[0].State != chat.ScheduledFailed || items[0].Text != "my text" || !strings.Contains(items[0].Reason, reason) {
					f.t.Errorf("bob has %+v", items)
				}
			})
		})
	}
}

func TestUpdate_RetriesAFailedItem(t *testing.T) {
	inBubble(t, func(f *fixture) {
		item := f.create("bob", f.message("my text", time.Second))
		f.archive(true)
		f.start()
		f.wait(3 * time.Second)
		if got := f.texts(place, f.conversation("bob")); len(got) != 1 || !strings.Contains(got[0], "archived") {
			f.t.Errorf("bob was told %q", got)
		}
		_, err := f.Update(f.t.Context(), place, "bob", item.ID, chat.UpdateScheduledRequest{At: f.in(time.Second)})
		f.refused(err, problem.Conflict, "archived")
		f.archive(false)
		f.wait(3 * time.Second)
		f.expect("C1")
		_, err = f.Update(f.t.Context(), place, "bob", item.ID, chat.UpdateScheduledRequest{At: f.in(time.Second)})
		f.Must(err)
		f.wait(3 * time.Second)
		f.expect("C1", "my text")
	})
}

func TestRun_SendsOnlyWhileTheCellServesTheWorkspace(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.create("bob", f.message("message", time.Second))
		f.start()
		for _, state := range []directory.State{directory.StateCopy, directory.StateFenced} {
			f.setState(state)
			f.wait(3 * time.Second)
			if items := f.list("bob"); len(items) != 1 || items[0].State != chat.ScheduledPending {
				f.t.Errorf("in state %s, bob has %+v", state, items)
			}
		}
		f.setState(directory.StateOpen)
		f.wait(2 * time.Second)
		f.expect("C1", "message")
	})
}

func TestRun_ABacklogDoesNotDelayAnotherWorkspace(t *testing.T) {
	inBubble(t, func(f *fixture) {
		other := topology.Place{Workspace: "W2", Generation: 1}
		f.addWorkspace(other)
		for range 100 {
			f.create("bob", f.message("backlog", time.Second))
		}
		_, err := f.Create(f.t.Context(), other, "bob", f.message("message", 2*time.Second))
		f.Must(err)
		f.intercept.Store(new(func(post func() error) error { <-time.After(200 * time.Millisecond); return post() }))
		f.start()
		f.wait(4 * time.Second)
		if got := f.texts(other, "C1"); len(got) != 1 || len(f.list("bob")) == 0 {
			f.t.Errorf("the other workspace has %q, with a backlog of %d", got, len(f.list("bob")))
		}
		f.wait(30 * time.Second)
		if n := len(f.texts(place, "C1")); n != 100 {
			f.t.Errorf("%d of 100 messages were posted", n)
		}
	})
}

func TestReminder_ArrivesAsADirectMessage(t *testing.T) {
	inBubble(t, func(f *fixture) {
		root := f.post("", "secret")
		reply := f.post(root, "secret")
		remind := func(u topology.UserID, r chat.ScheduleRequest, after time.Duration) {
			r.Kind, r.At = chat.ScheduledReminder, f.in(after)
			f.create(u, r)
		}
		remind("gus", chat.ScheduleRequest{Text: "stretch"}, time.Second)
		remind("ann", chat.ScheduleRequest{About: &chat.ReminderSubject{ChannelID: "C1", MessageID: root}}, time.Second)
		remind("ann", chat.ScheduleRequest{Text: "answer", About: &chat.ReminderSubject{ChannelID: "C1", MessageID: reply, Origin: "http://edge:8400"}}, 2*time.Second)
		remind("ann", chat.ScheduleRequest{Text: "lunch", ChannelID: "C1"}, time.Second)
		remind("bob", chat.ScheduleRequest{About: &chat.ReminderSubject{ChannelID: "C1", MessageID: root}}, time.Second)
		f.removeBob()
		f.start()
		f.wait(4 * time.Second)
		f.expect(f.conversation("gus"), "Reminder: stretch")
		f.expect(f.conversation("ann"), "Reminder: https://chat.example.com/w/acme/C1/"+string(root),
			fmt.Sprintf("Reminder: answer\nhttp://edge:8400/w/acme/C1?thread=%s&reply=%s", root, reply))
		f.expect("C1", "secret", "Reminder: lunch")
		if items := f.list("bob"); len(items) != 1 || items[0].State != chat.ScheduledFailed {
			f.t.Errorf("bob has %+v", items)
		}
	})
}

func TestReminder_RecursAcrossClockChanges(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		repeat, first string
		want          []string // in UTC; ann is in Berlin
	}{
		"weekdays":      {chat.RepeatWeekdays, "2027-03-26T09:00", []string{"2027-03-26 08:00", "2027-03-29 07:00", "2027-03-30 07:00"}},
		"skipped hour":  {chat.RepeatDaily, "2027-03-27T02:30", []string{"2027-03-27 01:30", "2027-03-28 01:00", "2027-03-29 00:30"}},
		"repeated hour": {chat.RepeatDaily, "2027-10-30T02:30", []string{"2027-10-30 00:30", "2027-10-31 00:30", "2027-11-01 01:30"}},
		"weekly":        {chat.RepeatWeekly, "2027-10-26T23:30", []string{"2027-10-26 21:30", "2027-11-02 22:30"}},
		"two weekdays":  {"weekly;interval=2;days=mon,thu", "2027-03-18T09:00", []string{"2027-03-18 08:00", "2027-03-29 07:00", "2027-04-01 07:00"}},
		"monthly":       {chat.RepeatMonthly, "2027-01-31T09:00", []string{"2027-01-31 08:00", "2027-02-28 08:00", "2027-03-31 07:00"}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(f *fixture) {
				f.jump(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
				f.create("ann", chat.ScheduleRequest{Kind: chat.ScheduledReminder, ChannelID: "C1", Text: "x", LocalTime: c.first, Repeat: c.repeat})
				f.start()
				for i, want := range c.want {
					due := f.list("ann")[0].At.Time()
					f.jump(due)
					f.wait(2 * time.Second)
					if got, n := due.Format("2006-01-02 15:04"), len(f.texts(place, "C1")); got != want || n != i+1 {
						f.t.Fatalf("occurrence %d was due at %s, want %s; %d were posted", i+1, got, want, n)
					}
				}
				f.jump(f.now().AddDate(0, 3, 0))
				f.wait(5 * time.Second)
				if n := len(f.texts(place, "C1")); n != len(c.want)+1 {
					f.t.Errorf("%d reminders were posted after an outage, want 1", n-len(c.want))
				}
			})
		})
	}
}

func TestCreate_RefusesBadInput(t *testing.T) {
	inBubble(t, func(f *fixture) {
		try := func(u topology.UserID, edit func(*chat.ScheduleRequest)) error {
			r := f.message("text", time.Hour)
			edit(&r)
			_, err := f.Create(f.t.Context(), place, u, r)
			return err
		}
		about := func(origin string) func(*chat.ScheduleRequest) {
			return func(r *chat.ScheduleRequest) {
				r.Kind, r.ChannelID, r.About = chat.ScheduledReminder, "", &chat.ReminderSubject{ChannelID: "C1", MessageID: f.post("", "x"), Origin: origin}
			}
		}
		for want, edit := range map[string]func(*chat.ScheduleRequest){
			"(Europe/Berlin) is in the past": func(r *chat.ScheduleRequest) { r.At = f.in(-time.Second) },
			"2 years ahead":                  func(r *chat.ScheduleRequest) { r.At = f.in(3 * 365 * 24 * time.Hour) },
			"either at or local_time":        func(r *chat.ScheduleRequest) { r.At = nil },
			"local_time: must be":            func(r *chat.ScheduleRequest) { r.At, r.LocalTime = nil, "2001-02-30T09:00" },
			"visible text":                   func(r *chat.ScheduleRequest) { r.Text = " " },
			"40,000":                         func(r *chat.ScheduleRequest) { r.Text = strings.Repeat("ä", 40_001) },
			"NUL":                            func(r *chat.ScheduleRequest) { r.Text = "a\x00" },
			"repeat: applies only":           func(r *chat.ScheduleRequest) { r.Repeat = chat.RepeatDaily },
			"thread_root: must be":           func(r *chat.ScheduleRequest) { r.ThreadRoot = "M1" },
			"about.origin":                   about("https://example.com/path"),
		} {
			f.refused(try("ann", edit), problem.Invalid, want)
		}
		f.refused(try("gus", func(*chat.ScheduleRequest) {}), problem.NotFound, "no such channel")
		f.refused(try("gus", about("")), problem.NotFound, "no such channel")
		for i := range chat.ScheduledPerUserMax {
			f.Must(try("ann", func(r *chat.ScheduleRequest) { r.ClientMsgID = strconv.Itoa(i) }))
		}
		f.refused(try("ann", func(r *chat.ScheduleRequest) { r.ClientMsgID, r.Text = "0", "other" }), problem.Conflict, "already used")
		f.refused(try("ann", func(*chat.ScheduleRequest) {}), problem.Conflict, "limit of 200")
	})
}
