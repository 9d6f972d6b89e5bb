package chatui_test

import (
	"fmt"
	"strings"
	"testing"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"
	"github.com/google/go-cmp/cmp"

	"parley/app/chatui"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

var (
	tab      = tea.KeyPressMsg{Code: tea.KeyTab}
	altEnter = tea.KeyPressMsg{Code: tea.KeyEnter, Mod: tea.ModAlt}
	back     = tea.KeyPressMsg{Code: tea.KeyBackspace}
	left     = tea.KeyPressMsg{Code: tea.KeyLeft}
	home     = tea.KeyPressMsg{Code: tea.KeyHome}
)

// posted returns the text of every message in a channel.
func (e *edge) posted(ch topology.ChannelID) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	var all []string
	for _, m := range e.messages[ch] {
		all = append(all, m.Text)
	}
	return all
}

// TestScreen_Input checks that typed and pasted text is posted intact.
func TestScreen_Input(t *testing.T) {
	paste := func(text string) func(s *terminal) {
		return func(s *terminal) { s.update(tea.PasteMsg{Content: text}) }
	}
	for name, c := range map[string]struct {
		do   func(s *terminal)
		want string
	}{
		"code":              {paste("\tif x {\r\t\treturn\r\t}\r\n"), "\tif x {\n\t\treturn\n\t}"},
		"a comment":         {paste("\n// first\nsecond\n"), "// first\nsecond"},
		"a line":            {paste("  // words "), "// words"},
		"a path of lines":   {paste("/etc/hosts\n/etc/passwd"), "/etc/hosts\n/etc/passwd"},
		"steering":          {paste("a\x1b[2Jb"), "a[2Jb"},
		"a new line":        {func(s *terminal) { s.types("one"); s.press(altEnter); s.types("two") }, "one\ntwo"},
		"joined emoji":      {func(s *terminal) { s.types("a👩‍👩‍👧‍👦"); s.press(back); s.types("b") }, "ab"},
		"before that":       {func(s *terminal) { s.types("a👩‍👩‍👧‍👦"); s.press(left); s.types("b") }, "ab👩‍👩‍👧‍👦"},
		"up a row":          {func(s *terminal) { paste("abc\n\nd")(s); s.press(up, up); s.types("-") }, "a-bc\n\nd"},
		"Chinese, Hebrew":   {func(s *terminal) { s.types("今天下午 שלום"); s.press(home); s.types("我") }, "我今天下午 שלום"},
		"a slash":           {func(s *terminal) { s.types("//etc/hosts is broken") }, "/etc/hosts is broken"},
		"a path":            {func(s *terminal) { s.types("/usr/bin/env") }, "/usr/bin/env"},
		"a leading space":   {func(s *terminal) { s.types(" /tmp is full") }, "/tmp is full"},
		"slashes and words": {func(s *terminal) { s.types("// is a comment") }, "// is a comment"},
		"the most":          {paste(strings.Repeat("界", chat.TextRunesMax)), strings.Repeat("界", chat.TextRunesMax)},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEdge(t)
			s := sit(t, 80, 24, e)
			c.do(s)
			s.press(enter)
			s.until("the post", func(string) bool { return len(e.posted("C1")) > 0 })
			if d := cmp.Diff([]string{c.want}, e.posted("C1")); d != "" {
				t.Errorf("(-want +got):\n%s", d)
			}
		})
	}
}

func TestScreen_TooLong(t *testing.T) {
	e := newEdge(t)
	s := sit(t, 80, 24, e)
	s.types("see: ")
	s.update(tea.PasteMsg{Content: strings.Repeat("x", chat.TextRunesMax-4)})
	s.sees("Not added: messages are limited to 40000 characters", "> see:")
	s.misses("xxx")
}

// TestScreen_InvalidCommandIsNotPosted checks that an invalid command stays in the input field and
// is not posted.
func TestScreen_InvalidCommandIsNotPosted(t *testing.T) {
	e := newEdge(t)
	s := sit(t, 80, 24, e)
	for typed, why := range map[string]string{
		"/mgs @bob a secret": "Start with // to send as a message",
		"/quit smoking":      "/quit takes no arguments",
		"/join nowhere":      `channel "nowhere" does not exist`,
		"/leave nowhere":     `not a member of channel "nowhere"`,
		"/search":            "requires a query",
	} {
		s.enters(typed)
		s.sees(why, "> "+typed)
		s.press(ctrlU)
	}
	if got := e.posted("C1"); len(got) > 0 || s.left {
		t.Errorf("posted %q", got)
	}
}

// TestScreen_OpensAtUnread checks that a channel opens at its first unread message, however many
// are unread, and that only displayed messages are marked as read.
func TestScreen_OpensAtUnread(t *testing.T) {
	for _, c := range []struct{ all, unread int }{{10, 3}, {90, 60}, {400, 250}} {
		t.Run(fmt.Sprintf("%d of %d", c.unread, c.all), func(t *testing.T) {
			e := newEdge(t)
			for n := range c.all {
				e.say("C2", fmt.Sprintf("number %d.", n+1))
			}
			read := topology.MessageID(fmt.Sprintf("C2-%06d", c.all-c.unread))
			e.unread["C2"] = chat.ReadState{ChannelID: "C2", UnreadCount: uint64(min(c.unread, 101)), LastReadMessageID: &read}
			s := sit(t, 80, 24, e)
			s.press(ctrlN)
			first := fmt.Sprintf("number %d.", c.all-c.unread+1)
			s.sees(fmt.Sprintf("number %d.", c.all-c.unread), "── new ──", first)
			s.misses("loading")
			rows := strings.Split(s.screen(), "\n")
			for n, r := range rows {
				if strings.Contains(r, "── new ──") && !strings.Contains(rows[n+1], first) {
					t.Errorf("first unread message is not directly below the divider:\n%s", s.screen())
				}
			}
			last := fmt.Sprintf("number %d.", c.all)
			for !strings.Contains(s.screen(), last) {
				e.with(func() {
					if at := *e.unread["C2"].LastReadMessageID; at > e.messages["C2"][c.all-1].MessageID {
						t.Errorf("read position %s is past the last message", at)
					}
				})
				s.press(pgDown)
				s.misses("loading")
			}
			s.until("read position update", func(string) bool {
				e.mu.Lock()
				defer e.mu.Unlock()
				return *e.unread["C2"].LastReadMessageID == e.messages["C2"][c.all-1].MessageID
			})
			e.say("C2", "and on.")
			s.sees("and on.")
		})
	}
}

// TestScreen_OpensASearchResult checks that a search result opens with its surrounding messages, in a
// channel or a thread.
func TestScreen_OpensASearchResult(t *testing.T) {
	e := newEdge(t)
	first := e.say("C1", "you came to the first")
	for n := range 300 {
		e.say("C1", fmt.Sprintf("number %d.", n+2))
	}
	s := sit(t, 80, 24, e)
	s.sees("number 301.")
	s.enters("/search you came")
	s.sees("1 found for")
	s.press(up)
	s.sees("Enter jump to message")
	s.press(enter)
	s.sees("▌00:00 bob you came to the first", "number 2.", "number 12.")
	s.press(esc, esc)
	s.sees("number 301.")

	for n := range 5 {
		e.reply("C1", first, fmt.Sprintf("reply %d.", n+1))
	}
	s.enters("/search you came")
	s.sees("reply 5.", "1 found for")
	s.press(up, enter)
	s.sees("thread by bob: you came to the first", "▌00:00 bob reply 5.", "reply 1.")
}

// TestScreen_ShowsCachedMessagesOffline checks that previously opened channels and threads stay
// readable offline and catch up after a reconnect.
func TestScreen_ShowsCachedMessagesOffline(t *testing.T) {
	e := newEdge(t)
	root := e.say("C1", "in general")
	e.reply("C1", root, "in its thread")
	e.say("C2", "in ops")
	s := sit(t, 80, 24, e)
	s.sees("bob in general")
	s.press(up, enter)
	s.sees("in its thread")
	s.press(esc, esc, ctrlN)
	s.sees("bob in ops")
	e.fall()
	s.sees("not connected")
	s.press(ctrlN)
	s.sees("bob in general")
	s.press(up, enter)
	s.sees("in its thread")
	s.press(esc, esc, ctrlN)
	s.sees("bob in ops")
	e.say("C2", "meanwhile")
	e.rise()
	s.sees("bob meanwhile")
	if n := strings.Count(s.screen(), "bob in ops"); n != 1 {
		t.Errorf("message is shown %d times, want 1\n%s", n, s.screen())
	}
}

// TestScreen_Bell checks that the bell rings only for a mention in another channel.
func TestScreen_Bell(t *testing.T) {
	e := newEdge(t)
	s := sit(t, 80, 24, e)
	e.say("C1", "here, @ann")
	e.say("C2", "there")
	s.sees("here, @ann")
	s.until("#ops 1", listed("#ops", "1"))
	if s.bells > 0 {
		t.Error("bell rang for a visible message or one without a mention")
	}
	e.say("C2", "there, @ann")
	s.until("a bell", func(string) bool { return s.bells == 1 })
}

func TestScreen_Completes(t *testing.T) {
	e := newEdge(t)
	e.users = append(e.users, chat.User{ID: "U3", Name: "bella", DisplayName: "Zoë"}, chat.User{ID: "U4", Name: "gone", Inactive: true}, chat.User{ID: "U5", Name: "two words"})
	s := sit(t, 80, 24, e)
	for _, c := range []struct {
		typed string
		tabs  int
		want  string
	}{
		{"ask @b", 1, "ask @bella "},
		{"ask @b", 2, "ask @bob "},
		{"ask @b", 3, "ask @bella "},
		{"(@ZO", 1, "(@bella "},
		{"请@bo", 1, "请@bob "},
		{"@go", 1, "@go"},
		{"@tw", 1, "<@U5> "},
		{"see #g", 1, "see #general "},
		{"/ch", 1, "/channel "},
		{"/join r", 1, "/join #random "},
		{"word", 1, "word"},
		{"", 1, ""},
	} {
		s.types(c.typed)
		for range c.tabs {
			s.press(tab)
		}
		if got := chatui.Typed(s.model); got != c.want {
			t.Errorf("%q and %d × Tab: %q, want %q", c.typed, c.tabs, got, c.want)
		}
		s.press(ctrlU)
	}
}

// TestScreen_Members checks that joins and leaves update the member count and that their notices
// appear after earlier messages.
func TestScreen_Members(t *testing.T) {
	e := newEdge(t)
	e.users = append(e.users, chat.User{ID: "U3", Name: "cat"})
	e.say("C3", "long ago")
	s := sit(t, 80, 24, e)
	s.enters("/join random")
	s.sees("#random · 3 members", "long ago")
	event := func(event string, rev topology.Rev, who ...topology.UserID) {
		e.with(func() {
			e.send(chat.ChannelEvent{Type: chat.TypeChannel, Event: event, ChannelID: "C3", Rev: rev, UserIDs: who})
		})
	}
	event(chat.MemberJoined, 2, "U1")
	event(chat.MemberJoined, 3, "U3")
	s.sees("#random · 4 members", "cat joined")
	if got := s.screen(); strings.Index(got, "cat joined") < strings.Index(got, "long ago") {
		t.Error(got)
	}
	event(chat.MemberLeft, 4, "U3")
	s.sees("#random · 3 members", "cat left")
}

// TestScreen_Footers checks that every footer fits the screen and starts with the primary action.
func TestScreen_Footers(t *testing.T) {
	for _, size := range []struct{ width, height int }{{80, 24}, {120, 40}, {40, 12}} {
		t.Run(fmt.Sprintf("%d × %d", size.width, size.height), func(t *testing.T) {
			e := newEdge(t)
			for n := range 60 {
				e.say("C1", fmt.Sprintf("number %d.", n+1))
			}
			s := sit(t, size.width, size.height, e)
			s.sees("number 60.")
			footer := func(begins string) {
				t.Helper()
				rows := strings.Split(s.screen(), "\n")
				last := rows[len(rows)-1]
				if len(rows) != size.height || !strings.HasPrefix(last, begins) || ansi.StringWidth(last) > size.width || strings.HasSuffix(last, "·") {
					t.Errorf("%d rows, the last is %q", len(rows), last)
				}
			}
			footer("Enter send · ")
			s.press(pgUp)
			footer("PgDn scroll · ")
			s.press(esc, up)
			footer("Enter open the thread · ")
			s.press(enter)
			footer("Enter reply · ")
			s.update(tea.PasteMsg{Content: strings.Repeat("a line\n", 50)})
			footer("Enter reply · ")
			s.press(esc, esc)
			s.enters("/no/such/command/at/all/" + strings.Repeat("x", 200))
			footer("Enter send · ")
		})
	}
}
