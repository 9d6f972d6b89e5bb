package api_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// slash sends typed, such as "/me waves", as a command.
func (c *cell) slash(user string, ch topology.ChannelID, typed string, options ...func(*chat.RunCommandRequest)) answered {
	c.t.Helper()
	var r chat.RunCommandRequest
	r.Command, r.Text, _ = strings.Cut(typed, " ")
	for _, option := range options {
		option(&r)
	}
	return c.as(user, "POST", "/api/v1/channels/"+string(ch)+"/commands", r)
}

func withCommandKey(r *chat.RunCommandRequest) { r.ClientMsgID = "key" }

func (a answered) commandResult() chat.CommandResult {
	a.t.Helper()
	var run chat.CommandRun
	a.into(200, &run)
	return *run.Result
}

// checkPosted checks a channel's messages, newest first.
func (c *cell) checkPosted(user string, ch topology.ChannelID, want ...string) {
	c.t.Helper()
	var page chat.MessagePage
	c.as(user, "GET", "/api/v1/channels/"+string(ch)+"/messages", nil).into(200, &page)
	var got []string
	for _, m := range page.Messages {
		got = append(got, m.Text)
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("messages %q, want %q", got, want)
	}
}

func TestCommands_MsgReachesOnlyTheRecipient(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	_, err := c.rows.PutUsers(t.Context(), place, []directory.User{
		{ID: "Uemi", Name: "emi", DisplayName: "Emi Tanaka"},
		{ID: "Ulee", Name: "blee", DisplayName: "Bob Lee"},
		{ID: "Usam1", Name: "sam1", DisplayName: "Sam"},
		{ID: "Usam2", Name: "sam2", DisplayName: "Sam"},
	})
	c.check(err)
	general := c.channel("general", false).ID
	for _, tc := range []struct{ typed, to, text string }{
		{"/msg @emi I think the plan is terrible", "Uemi", "I think the plan is terrible"},
		{"/MSG emi, two\nlines", "Uemi", "two\nlines"},
		{"/dm <@Uemi|Emi Tanaka> hello", "Uemi", "hello"},
		{"/dm @Emi Tanaka hello again", "Uemi", "hello again"},
		{"/msg emi tanaka: @bob is late", "Uemi", "@bob is late"},
		{"/msg @emi @bob is wrong", "Uemi", "@bob is wrong"},
		{"/msg @bob Lee is wrong", "Ubob", "Lee is wrong"},
	} {
		if got := c.slash("Uann", general, tc.typed).commandResult(); got.Text != "Sent your message to <@"+tc.to+">." {
			t.Errorf("%s: %+v", tc.typed, got)
		}
		var page chat.MessagePage
		dm := c.slash("Uann", general, "/dm <@"+tc.to+">").commandResult().OpenChannelID
		c.as(tc.to, "GET", "/api/v1/channels/"+string(dm)+"/messages?limit=1", nil).into(200, &page)
		if m := page.Messages[0]; m.Text != tc.text || m.UserID != "Uann" {
			t.Errorf("%s: %s sent %q, want %q", tc.typed, m.UserID, m.Text, tc.text)
		}
	}
	for typed, want := range map[string]string{
		"/msg":                "usage: /msg @user",
		"/msg @nobody secret": `no user is named "nobody"`,
		"/msg @ secret":       "no user is named",
		"/msg @\x00 secret":   "no user is named",
		"/msg Sam secret":     "could be @sam1 or @sam2",
		"/msg @Bob Lee hello": "could be @bob or @blee",
		"/msg #nowhere hello": "no channel #nowhere",
		"/msg #\x00 hello":    "no channel",
	} {
		if got := c.slash("Uann", general, typed).fails(400, problem.Invalid, "text"); !strings.Contains(got.Detail, want) {
			t.Errorf("%q: %s, want %s", typed, got.Detail, want)
		}
	}
	c.slash("Uann", general, "/mgs @emi secret").fails(404, problem.NotFound, "")
	c.checkPosted("Uann", general)
}

func TestCommands_PostOncePerKey(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	general, other := c.channel("general", false).ID, c.channel("other", false).ID
	root := c.post(general, "root").MessageID
	inThread := func(r *chat.RunCommandRequest) { r.ThreadRoot = &root }
	for range 2 {
		for _, typed := range []string{"/me waves\n\n@bob waves back", "/shrug", "/shrug no idea", "/msg #other over here"} {
			c.slash("Uann", general, typed, withCommandKey).commandResult()
		}
		c.slash("Uann", general, "/me replies", withCommandKey, inThread).commandResult()
		c.slash("Uann", general, "/me tells all", withCommandKey, inThread, func(r *chat.RunCommandRequest) { r.Broadcast = true }).commandResult()
	}
	c.checkPosted("Uann", general, "_tells all_", `no idea ¯\_(ツ)_/¯`, `¯\_(ツ)_/¯`, "_waves_\n\n@bob _waves back_", "root")
	c.checkPosted("Uann", other, "over here")
	var replies chat.MessagePage
	c.as("Uann", "GET", "/api/v1/channels/"+string(general)+"/messages/"+string(root)+"/replies", nil).into(200, &replies)
	if len(replies.Messages) != 2 || replies.Messages[0].Text != "_replies_" {
		t.Errorf("replies %+v", replies.Messages)
	}
	c.slash("Uann", general, "/leave", inThread).fails(400, problem.Invalid, "thread_root")
}

func TestCommands_Channels(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	general, secret := c.channel("general", false).ID, c.channel("secret", true).ID
	lobby := c.channel("lobby", false).ID
	checkMembers := func(ch topology.ChannelID, want ...topology.UserID) {
		t.Helper()
		var page chat.MemberPage
		if c.as("Uann", "GET", "/api/v1/channels/"+string(ch)+"/members", nil).into(200, &page); !slices.Equal(page.UserIDs, want) {
			t.Errorf("members %v, want %v", page.UserIDs, want)
		}
	}
	c.slash("Uann", general, "/invite @bob, cid @bob").commandResult()
	checkMembers(general, "Uann", "Ubob", "Ucid")
	c.slash("Ubob", general, "/invite @cid #lobby").fails(403, problem.Denied, "")
	c.slash("Ubob", general, "/msg #lobby hello").fails(403, problem.Denied, "")
	for _, typed := range []string{"/join #secret", "/invite @bob #secret", "/msg <#" + string(secret) + "> hello"} {
		c.slash("Ubob", general, typed).fails(400, problem.Invalid, "text")
	}
	c.slash("Uann", secret, "/leave").fails(409, problem.Conflict, "")
	c.slash("Uann", general, "/invite @cid to #secret").commandResult()
	checkMembers(secret, "Uann", "Ucid")
	if got := c.slash("Ubob", general, "/join Lobby").commandResult(); got.OpenChannelID != lobby {
		t.Errorf("/join: %+v", got)
	}
	checkMembers(lobby, "Uann", "Ubob")
	c.slash("Ubob", lobby, "/leave").commandResult()
	checkMembers(lobby, "Uann")

	var ch chat.Channel
	c.slash("Ubob", general, "/topic Release on Friday").commandResult()
	c.as("Uann", "PATCH", "/api/v1/channels/"+string(general), `{"announcement":true}`).into(200, &ch)
	if ch.Topic != "Release on Friday" {
		t.Errorf("topic %q", ch.Topic)
	}
	for _, typed := range []string{"/topic Mine now", "/me waves", "/shrug"} {
		c.slash("Ubob", general, typed).fails(403, problem.Denied, "")
	}
}

func TestCommands_RetryDoesNotReverseAToggle(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	general := c.channel("general", false).ID
	for _, key := range []string{"on", "on", "off", "off"} {
		for _, typed := range []string{"/away", "/mute"} {
			c.slash("Uann", general, typed, func(r *chat.RunCommandRequest) { r.ClientMsgID = key }).commandResult()
		}
		var presence chat.AwaySetting
		var inbox chat.Inbox
		c.as("Uann", "GET", "/api/v1/users/me/presence", nil).into(200, &presence)
		c.as("Uann", "GET", "/api/v1/inbox", nil).into(200, &inbox)
		if want := key == "on"; presence.Away != want || slices.Contains(inbox.MutedChannelIDs, general) != want {
			t.Errorf("key %s: away %t, muted %v", key, presence.Away, inbox.MutedChannelIDs)
		}
	}
}

func TestCommands_StatusAndDoNotDisturb(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	general := c.channel("general", false).ID
	for text, want := range map[string][2]string{
		":palm_tree: On vacation": {"palm_tree", "On vacation"},
		"🌴 Back on Monday":        {"palm_tree", "Back on Monday"},
		"coffee break":            {"", "coffee break"},
		"clear":                   {"", ""},
	} {
		var me chat.User
		c.slash("Uann", general, "/status "+text).commandResult()
		if c.as("Uann", "GET", "/api/v1/users/me", nil).into(200, &me); [2]string{me.StatusEmoji, me.StatusText} != want {
			t.Errorf("/status %s: %q %q", text, me.StatusEmoji, me.StatusText)
		}
	}
	c.as("Uann", "PUT", "/api/v1/users/me/dnd", `{"schedule":{"days":[1],"start":"22:00","end":"07:00"}}`).into(200, &chat.DND{})
	for text, want := range map[string]time.Duration{"90": 90 * time.Minute, "for 2 Hours": 2 * time.Hour, "1h30m": 90 * time.Minute, "3 days": 72 * time.Hour, "off": 0} {
		var got chat.DND
		before := time.Now().Truncate(time.Second)
		c.slash("Uann", general, "/dnd "+text).commandResult()
		c.as("Uann", "GET", "/api/v1/users/me/dnd", nil).into(200, &got)
		end := got.SnoozeUntilTS
		if got.Schedule == nil || (end == nil) != (want == 0) || end != nil && (end.Time().Before(before.Add(want)) || end.Time().After(time.Now().Add(want))) {
			t.Errorf("/dnd %s: %+v", text, got)
		}
	}
	for _, typed := range []string{"/dnd", "/dnd 0", "/dnd soon", "/dnd 999 days", "/status", "/status " + strings.Repeat("x", 101), "/away now", "/topic", "/me", "/invite", "/join"} {
		c.slash("Uann", general, typed).fails(400, problem.Invalid, "text")
	}
}

func TestCommands_BotKeepsItsName(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	general := c.channel("general", false).ID
	var bot chat.BotTokens
	c.as("Uroot", "POST", "/api/v1/admin/bots", `{"name":"pager"}`).into(201, &bot)
	c.as("Uroot", "PUT", "/api/v1/admin/commands/shrug", chat.PutCommandRequest{BotUserID: bot.Bot.ID}).into(200, &chat.Command{})
	var ofBots, all chat.CommandList
	c.as("Uann", "GET", "/api/v1/commands", nil).into(200, &ofBots)
	c.as("Uann", "GET", "/api/v1/commands?builtin=true", nil).into(200, &all)
	notBuiltin := slices.DeleteFunc(slices.Clone(all.Commands), func(c chat.Command) bool { return c.Builtin && c.Name != "shrug" })
	if len(ofBots.Commands) != 1 || len(all.Commands) == 1 || !slices.Equal(notBuiltin, ofBots.Commands) {
		t.Errorf("commands %+v and %+v", ofBots, all)
	}
	if got := c.slash("Uann", general, "/shrug").fails(409, problem.Conflict, ""); !strings.Contains(got.Detail, "bot is offline") {
		t.Error(got.Detail)
	}
	c.slash("Uann", general, "/shrug", func(r *chat.RunCommandRequest) { r.Builtin = true }).commandResult()
	c.checkPosted("Uann", general, `¯\_(ツ)_/¯`)
}

func TestCommands_Guest(t *testing.T) {
	t.Parallel()
	w := newGuestFixture(t)
	for _, text := range []string{"@{user_name} hi", "<@{user_id}> hi", "#{channel_name} hi", "<#{channel_id}> hi"} {
		w.checkIndistinguishable("POST", "/api/v1/channels/"+string(w.shared.ID)+"/commands", `{"command":"msg","text":"`+text+`"}`)
	}
	if got := w.slash("Ugus", w.shared.ID, "/msg Ann Concealed hi").commandResult(); got.Args[0] != "<@Uann>" {
		t.Errorf("a hidden user's display name changed the result: %+v", got)
	}
	var list chat.CommandList
	w.as("Ugus", "GET", "/api/v1/commands?builtin=true", nil).into(200, &list)
	for _, name := range []string{"topic", "invite", "join"} {
		w.slash("Ugus", w.shared.ID, name+" ann").fails(403, problem.Denied, "")
		if slices.ContainsFunc(list.Commands, func(c chat.Command) bool { return c.Name == name }) {
			t.Errorf("the guest's list has /%s", name)
		}
	}
}

func TestCalls(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	general := c.channel("general", false).ID
	c.addMembers(general, "Uroot")
	for user, want := range map[string]string{"Uann": "ask a workspace admin", "Uroot": "workspace settings"} {
		if got := c.slash(user, general, "/call").fails(409, problem.Conflict, "link_template"); !strings.Contains(got.Detail, want) {
			t.Errorf("%s: %s", user, got.Detail)
		}
	}
	set := func(template string) answered {
		return c.as("Uroot", "PUT", "/api/v1/admin/calls", chat.CallSettings{LinkTemplate: template})
	}
	for _, template := range []string{
		"https://meet.example.com/", "meet.example.com/{room}", "javascript:alert('{room}')", "https:///{room}", "https://a:b@meet.example.com/{room}",
		"https://meet.example.com/{room}|x", "https://meet.example.com/{team}/{room}", "https://meet.example.com/a {room}", "https://meet.example.com/\u202e{room}",
	} {
		set(template).fails(400, problem.Invalid, "link_template")
	}
	for range 2 {
		set("https://meet.example.com/{room}").into(200, &chat.CallSettings{})
		c.slash("Uann", general, "/call", withCommandKey).commandResult()
	}
	link := c.slash("Uann", general, "/call").commandResult().OpenURL
	var page chat.MessagePage
	c.as("Ubob", "GET", "/api/v1/channels/"+string(general)+"/messages", nil).into(200, &page)
	call := regexp.MustCompile(`^Started a call\s+<https://meet\.example\.com/[a-z2-7]{26}\|Join call>$`)
	if m := page.Messages; len(m) != 2 || m[0].Text == m[1].Text || !call.MatchString(m[0].Text) || m[0].Rich == nil || m[0].UserID != "Uann" {
		t.Errorf("calls %+v", m)
	}
	if !slices.ContainsFunc(page.Messages, func(m chat.Message) bool { return strings.Contains(m.Text, "<"+link+"|") }) {
		t.Errorf("the caller got the link %q, which was not posted", link)
	}
	set("").into(200, &chat.CallSettings{})
	c.slash("Uann", general, "/call").fails(409, problem.Conflict, "link_template")
	var log chat.AuditPage
	c.as("Uroot", "GET", "/api/v1/admin/audit", nil).into(200, &log)
	var actions []string
	for _, e := range log.Entries {
		if strings.HasPrefix(e.Action, "calls.") {
			actions = append(actions, e.Action+" "+e.Detail)
		}
	}
	if want := []string{"calls.turn_off ", "calls.set_template https://meet.example.com/{room}"}; !slices.Equal(actions, want) {
		t.Errorf("audit log %q, want %q", actions, want)
	}
}
