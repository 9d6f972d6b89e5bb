package notify_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/feature/notify/push/pushtest"
	"parley/cell/store/presence"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

func TestFailures(t *testing.T) {
	t.Parallel()
	members := []user{"gone", "refused", "flaky"}
	c := newCell(t, members...)
	ch := c.channel("general", members...)
	c.subscribe(members...)
	c.service.Unsubscribe("gone")
	var attempts sync.Map
	c.service.Respond(func(p pushtest.Push) int {
		switch _, again := attempts.LoadOrStore(p.Device.Name, true); {
		case p.Device.Name == "refused":
			return http.StatusBadRequest
		case again:
			return http.StatusCreated
		default:
			return http.StatusTooManyRequests
		}
	})
	c.startWorker()
	m := c.post(ch, "@channel")
	c.expect("flaky", m, "sent", "channel_mention")
	for u, devices := range map[user]int{"gone": 0, "refused": 1} {
		if why := c.expect(u, m, "failed", "channel_mention"); len(why.Deliveries) != 1 || why.Deliveries[0].Error == "" {
			t.Errorf("%s: the explanation has no error: %+v", u, why)
		}
		if list, err := c.Devices(t.Context(), c.place, u); err != nil || len(list.Devices) != devices {
			t.Errorf("%s has the devices %+v, %v; want %d", u, list, err, devices)
		}
	}
	for _, outcome := range []string{"sent", "retried", "failed", "gone"} {
		if n := c.metric("deliveries_total", outcome, "webpush"); n != 1 {
			t.Errorf("%v deliveries with the outcome %s, want 1", n, outcome)
		}
	}
	testutil.Eventually(c.t, "an empty backlog", func() bool { return c.metric("backlog", "webpush") == 0 })
}

// TestBroadcast sends @channel to several pages of members while the push service hangs for all of
// them. Other providers and an incident channel must not wait.
func TestBroadcast(t *testing.T) {
	t.Parallel()
	const size, connected = 450, 50
	var members []user
	for i := range size {
		members = append(members, user(fmt.Sprintf("u%03d", i)))
	}
	c := newCell(t, append([]user{"oncall", "other"}, members...)...)
	ch, incident := c.channel("everyone", append([]user{"other"}, members...)...), c.channel("incident", "oncall")
	c.Must(c.SetIncident(t.Context(), c.ref(incident), true))
	c.subscribe(append([]user{"oncall"}, members...)...)
	healthy := pushtest.Start()
	defer healthy.Close()
	_, err := c.AddDevice(t.Context(), c.place, "other", "", healthy.Subscribe("other", "").Request())
	c.Must(err)
	for _, u := range members[:connected] {
		c.setPresence(u, presence.Online)
	}
	release := make(chan struct{})
	unblock := sync.OnceFunc(func() { close(release) })
	defer unblock()
	c.service.Respond(func(p pushtest.Push) int {
		if p.Device.Name != "oncall" {
			<-release
		}
		return http.StatusCreated
	})
	c.startWorker()

	m := c.post(ch, "@channel all hands")
	testutil.Eventually(c.t, "the backlog", func() bool { return c.metric("backlog", "webpush") >= size-connected })
	c.expect("other", m, "sent", "channel_mention")
	c.expect("oncall", c.post(incident, "@oncall the site is down"), "sent", "mention")
	unblock()
	testutil.Eventually(c.t, "an empty backlog", func() bool { return c.metric("backlog", "webpush") == 0 })
	var got []user
	for _, p := range c.service.Received()[1:] {
		got = append(got, user(p.Device.Name))
	}
	slices.Sort(got)
	if !slices.Equal(slices.Compact(got), members[connected:]) {
		t.Errorf("notified %v, want the %d members who are offline", got, size-connected)
	}
}

func TestDelay_IsSkippedInIncidentChannels(t *testing.T) {
	t.Parallel()
	c := newCell(t, "bob")
	c.cfg.PushDelay = 10 * time.Minute
	ch, incident := c.channel("general", "bob"), c.channel("incident", "bob")
	c.Must(c.SetIncident(t.Context(), c.ref(incident), true))
	c.subscribe("bob")
	c.startWorker()
	c.post(ch, "@bob later")
	urgent := c.post(incident, "@bob now")
	c.expect("bob", urgent, "sent", "mention")
	c.wantPushes("bob", urgent)
}

// TestStalePresence lets a user's presence end after the first check, as after a lost connection.
func TestStalePresence(t *testing.T) {
	t.Parallel()
	c := newCell(t, "left", "stays")
	ch := c.channel("general", "left", "stays")
	c.subscribe("left", "stays")
	c.setAddress("left")
	c.setPresence("stays", presence.Online)
	c.cfg.PushDelay = 50 * time.Millisecond
	c.deps.Presence = &staleAtFirst{Store: c.Presence, user: "left"}
	c.startWorker()
	m := c.post(ch, "@left @stays hello")
	testutil.Eventually(c.t, "the push", func() bool { return len(c.pushes("left")) == 1 })
	testutil.Eventually(c.t, "the email", func() bool { return c.mail.count(m.Text) == 1 })
	testutil.Eventually(c.t, "the second check", func() bool { return c.metric("deliveries_total", "suppressed", "webpush") == 1 })
	c.expect("stays", m, "active", "mention")
	c.wantPushes("stays")
}

// staleAtFirst reports a user as online in the first read for a digest and in the first for pushes,
// which is the read that includes other users.
type staleAtFirst struct {
	presence.Store
	user user
	seen sync.Map
}

func (s *staleAtFirst) Read(ctx context.Context, p topology.Place, us []user) (map[user]presence.Status, error) {
	statuses, err := s.Store.Read(ctx, p, us)
	if _, again := s.seen.LoadOrStore(len(us), true); !again && err == nil {
		statuses[s.user] = presence.Online
	}
	return statuses, err
}

func TestDigest(t *testing.T) {
	t.Parallel()
	c := newCell(t, "bob")
	general, random := c.channel("general", "bob"), c.channel("random", "bob")
	c.setAddress("bob")
	c.update("bob", chat.NotificationSettingsRequest{Level: new(chat.NotifyAll)})
	_, err := c.Cache.UpdateProfile(t.Context(), c.place, "ann", func(u *directory.User) { u.DisplayName = "<i>Ann</i>\nBcc: x" })
	c.Must(err)
	c.mail.hold.Lock() // the next digest collects messages until this one is finished
	unblock := sync.OnceFunc(c.mail.hold.Unlock)
	defer unblock()
	c.startWorker()
	c.post(general, "@bob first")
	testutil.Eventually(c.t, "the first digest", func() bool { return c.mail.attempts.Load() == 1 })
	read, unread := c.post(general, "@bob seen"), c.post(general, "@bob <script>alert(1)</script>\nsecond line")
	chatter, other := c.post(random, "chatter"), c.post(random, "@bob & more")
	_, err = c.inbox.Unread.MarkRead(t.Context(), c.place, "bob", general, read.ID)
	c.Must(err)
	testutil.Eventually(c.t, "the second digest", func() bool { return c.metric("backlog", "email") == 4 })
	unblock()

	c.expect("bob", read, "read", "mention")
	c.expect("bob", unread, "sent", "mention")
	c.expect("bob", other, "sent", "mention")
	c.expect("bob", chatter, "no_devices", "all_messages")
	accepted := c.mail.messages()
	if len(accepted) != 2 {
		t.Fatalf("sent %+v, want two digests", accepted)
	}
	m, link := accepted[1], "https://chat.example.com/w/acme/general/"+string(unread.ID)
	for _, want := range []struct {
		in, text string
		present  bool
	}{
		{m.Subject, "[Acme] 2 unread messages", true},
		{m.ToAddress, "bob@example.com", true},
		{m.Text, "> @bob <script>alert(1)</script>\n> second line\n" + link, true},
		{m.Text, m.UnsubscribeURL, true},
		{m.Text, "seen", false},
		{m.Text, "\nBcc", false},
		{m.HTML, `href="` + link + `"`, true},
		{m.HTML, "@bob &amp; more", true},
		{m.HTML, "<script", false},
		{m.HTML, "<i>", false},
	} {
		if strings.Contains(want.in, want.text) != want.present {
			t.Errorf("presence of %q is not %v in:\n%s", want.text, want.present, want.in)
		}
	}

	unsubscribe := parseLink(t, m.UnsubscribeURL)
	forged := unsubscribe
	forged.User = "ann"
	if err := c.Unsubscribe(t.Context(), c.place, forged); !problem.Is(err, problem.Unauthentic) {
		t.Errorf("unsubscribing another user: %v", err)
	}
	c.Must(c.Unsubscribe(t.Context(), c.place, unsubscribe))
	c.expect("bob", c.post(general, "@bob again"), "no_devices", "mention")
}

func parseLink(t *testing.T, url string) cellapi.Unsubscribe {
	t.Helper()
	link, ok := cellapi.ParseUnsubscribe(strings.TrimPrefix(url, "https://chat.example.com/unsubscribe/"))
	if !ok {
		t.Fatalf("cannot parse the unsubscribe link %s", url)
	}
	return link
}

func TestDeliveryLogIsBounded(t *testing.T) {
	t.Parallel()
	c := newCell(t, "bob")
	ch := c.channel("general", "bob")
	c.subscribe("bob")
	var ms []change.Change
	for i := range 60 {
		ms = append(ms, c.post(ch, fmt.Sprint("@bob ", i)))
	}
	c.startWorker()
	testutil.Eventually(c.t, "all pushes", func() bool { return c.metric("deliveries_total", "sent", "webpush") == 60 })
	c.expect("bob", ms[59], "sent", "mention")
	testutil.Eventually(c.t, "the eviction", func() bool { return c.explain("bob", ms[39]).Reason == "too_old" })

	c.crashed.Store(true)
	c.stopWorker()
	c.startWorker()
	last := c.post(ch, "@bob last")
	c.expect("bob", last, "sent", "mention")
	c.wantPushes("bob", append(ms, last)...)
}

func TestDevicesAreLimited(t *testing.T) {
	t.Parallel()
	c := newCell(t, "bob")
	var added []chat.Device
	for i := range chat.DevicesMax + 2 {
		d, err := c.AddDevice(t.Context(), c.place, "bob", "", c.service.Subscribe(fmt.Sprint("browser", i), "").Request())
		c.Must(err)
		added = append(added, d)
	}
	if list, err := c.Devices(t.Context(), c.place, "bob"); err != nil || !slices.Equal(list.Devices, added[2:]) {
		t.Errorf("devices = %+v, %v; want the newest %d", list, err, chat.DevicesMax)
	}
}

func TestSendTest(t *testing.T) {
	t.Parallel()
	c := newCell(t, "bob")
	c.subscribe("bob")
	c.setAddress("bob")
	c.setPresence("bob", presence.Online)
	c.mail.down.Store(true)
	got, err := c.SendTest(t.Context(), c.place, "bob")
	c.Must(err)
	email := chat.Delivery{Kind: "email", Name: "bob@example.com", Status: "failed", Error: "the mail server is down"}
	if len(got.Deliveries) != 2 || got.Deliveries[0].Status != "sent" || got.Deliveries[1] != email || len(c.pushes("bob")) != 1 {
		t.Errorf("deliveries = %+v, pushes = %+v", got, c.pushes("bob"))
	}
	for i := 0; i < 30 && err == nil; i++ {
		_, err = c.SendTest(t.Context(), c.place, "bob")
	}
	if !problem.Is(err, problem.Exhausted) {
		t.Errorf("after many tests: %v", err)
	}
}

func TestNotifications_UseTheRecipientsLanguage(t *testing.T) {
	t.Parallel()
	c := newCell(t, "bob", "eve", "kim")
	c.SetPreference(c.place, "bob", "browserLanguage", `"de"`)
	c.SetPreference(c.place, "eve", "browserLanguage", `"de"`)
	c.SetPreference(c.place, "eve", "language", `"en"`)
	c.SetPreference(c.place, "kim", "language", `7`)
	ch := c.channel("general", "bob", "eve", "kim")
	c.subscribe("bob", "eve", "kim")
	c.setAddress("bob")
	c.startWorker()
	c.send(ch, channel.Post{Author: "ann", Root: c.post(ch, "root").ID, Text: "@bob @eve @kim"})
	for u, want := range map[user]string{"bob": "Ann antwortete in #general", "eve": "Ann replied in #general", "kim": "Ann replied in #general"} {
		testutil.Eventually(t, "the push", func() bool { return len(c.pushes(u)) == 1 })
		if got := c.pushes(u)[0].Title; got != want {
			t.Errorf("%s got the title %q, want %q", u, got, want)
		}
	}
	testutil.Eventually(t, "the digest", func() bool { return len(c.mail.messages()) == 1 })
	if got := c.mail.messages()[0]; !strings.Contains(got.Text, "Abbestellen: ") || !strings.Contains(got.HTML, `<html lang="de">`) {
		t.Errorf("bob got %+v", got)
	}
}
