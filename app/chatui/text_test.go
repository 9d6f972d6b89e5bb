package chatui_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// said returns the screen rows between the date divider and the input field, without trailing
// spaces.
func said(screen string) string {
	_, rows, _ := strings.Cut(screen, "──\n")
	rows, _, _ = strings.Cut(rows, "\n> ")
	var out []string
	for r := range strings.SplitSeq(rows, "\n") {
		out = append(out, strings.TrimRight(r, " "))
	}
	return strings.TrimRight(strings.Join(out, "\n"), "\n")
}

// TestScreen_Texts checks message layout on a 40-column screen.
func TestScreen_Texts(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"words":        {"*hi* <@U2|x>, see <https://x.org/a|the plan>", "bob hi @bob, see the plan\n       (https://x.org/a)"},
		"list":         {"do:\n1. one thing after the other, slowly\n• _rest_", "bob do:\n       1. one thing after the other,\n          slowly\n       • rest"},
		"a list first": {"- milk", "bob\n       - milk"},
		"quote":        {"> a quote that is longer than a row\nwho said that?", "bob\n       ▎ a quote that is longer than a\n       ▎ row\n       who said that?"},
		"block":        {"```\nif  a {\n\treturn *b, \"a long text\" // c\n}\n```", "bob\n         if  a {\n             return *b, \"a long text\" //\n          c\n         }"},
		"no spaces":    {"今天下午三点开会讨论新版本的发布计划，请看。", "bob 今天下午三点开会讨论新版本的\n       发布计划，请看。"},
		"punctuation":  {"今天下午三点开会讨论新版本的，请看", "bob 今天下午三点开会讨论新版本\n       的，请看"},
		"a long word":  {strings.Repeat("x", 40), "bob\n       " + strings.Repeat("x", 33) + "\n       " + strings.Repeat("x", 7)},
		"hyphens":      {"a well-known-to-everybody hyphen --flag", "bob a well-known-to-everybody\n       hyphen --flag"},
		"steering":     {"a\x1b[5A\rb\u2028c\td\u202e", "bob a�[5A�b\n       c    d"},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEdge(t)
			e.say("C1", c.text)
			s := sit(t, 40, 20, e)
			s.sees("bob")
			if d := cmp.Diff(c.want, strings.TrimSpace(said(s.screen()))[len("00:00 "):]); d != "" {
				t.Errorf("(-want +got):\n%s", d)
			}
		})
	}
}

func TestScreen_Links(t *testing.T) {
	e := newEdge(t)
	e.say("C1", "see <https://x.org/ü|the plan> <https://x.org/b|bank.org>")
	s := sitAt(t, 100, 20, true, e)
	s.until("the plan", func(string) bool { return strings.Contains(s.model.View().Content, "\x1b]8;;https://x.org/%C3%BC\a") })
	links := regexp.MustCompile("\x1b\\]8;[^\a]*\a")
	if got := links.ReplaceAllString(s.screen(), ""); !strings.Contains(got, "bob see the plan bank.org (https://x.org/b)") {
		t.Error(got)
	}
}

// TestScreen_DisplayNames checks that users are shown by display name, including users added after
// startup.
func TestScreen_DisplayNames(t *testing.T) {
	e := newEdge(t)
	e.users = []chat.User{{ID: "U1", Name: "ann", DisplayName: "Ann Lee"}, {ID: "U2", Name: "bob", DisplayName: "Kit"}, {ID: "U3", Name: "kit-2", DisplayName: "Kit"}}
	e.say("C1", "hi <@U1>")
	s := sit(t, 100, 20, e)
	s.sees("you are Ann Lee", "Kit (bob) hi @Ann Lee")
	e.with(func() { e.send(chat.TypingEvent{Type: chat.TypeTyping, ChannelID: "C1", UserID: "U3"}) })
	s.sees("Kit (kit-2) is typing")
	e.with(func() {
		e.users = append(e.users, chat.User{ID: "U4", Name: "eve", DisplayName: "Eve Oh"}, chat.User{ID: "U5", Name: "ann-2", DisplayName: "Ann Lee"})
		e.send(chat.ChannelEvent{Type: chat.TypeChannel, Event: chat.MemberJoined, ChannelID: "C1", UserIDs: []topology.UserID{"U4"}})
	})
	s.sees("Eve Oh joined", "hi @Ann Lee (ann)")
	e.with(func() { e.users = append(e.users, chat.User{ID: "U6", Name: "new"}) })
	e.sayAs("U6", "C1", "hello, <@U7>")
	s.sees("new hello, <@U7>")
}

func TestScreen_Search(t *testing.T) {
	e := newEdge(t)
	e.say("C1", "*before* you came, <@U1>:\n> hm")
	s := sit(t, 100, 20, e)
	s.enters("/search you came")
	s.sees("· 1970-01-01 00:00 #general bob: before you came, @ann:", "▎ hm", "1 found for you came, more available")
}

// TestScreen_Deleted checks that the user gets exactly one notice when the open channel is deleted.
func TestScreen_Deleted(t *testing.T) {
	e := newEdge(t)
	s := sit(t, 100, 20, e)
	s.press(ctrlN)
	s.sees("#ops · 2 members")
	e.with(func() {
		e.send(chat.ChannelEvent{Type: chat.TypeChannel, Event: chat.ChannelDeleted, ChannelID: "C2", Rev: 1})
		e.send(chat.ChannelEvent{Type: chat.TypeChannel, Event: chat.ChannelLost, ChannelID: "C2", URev: 1})
		e.send(chat.TypingEvent{Type: chat.TypeTyping, ChannelID: "C2", UserID: "U2"})
	})
	s.sees("this channel was deleted", "bob is typing")
	s.misses("no longer")
	s.until("no #ops", func(screen string) bool { return !listed("#ops", "")(screen) })
}

// TestScreen_Counts checks that the user's own messages never count as unread and that a mention in
// a thread counts until the user views the thread.
func TestScreen_Counts(t *testing.T) {
	e := newEdge(t)
	root := e.say("C2", "who can help?")
	e.unread["C2"] = chat.ReadState{ChannelID: "C2", LastReadMessageID: &root, UnreadCount: 1}
	s := sit(t, 100, 20, e)
	s.sees("#general · 2 members")
	s.until("#ops 1", listed("#ops", "1"))
	e.sayAs("U1", "C2", "I can, says @ann, and @here")
	e.reply("C2", root, "me, too")
	e.say("C2", "`@ann`")
	s.until("#ops 2", listed("#ops", "2"))
	e.reply("C2", root, "請@Ann看")
	s.until("#ops 2 @1", listed("#ops", "2 @1"))

	s.press(ctrlN)
	s.sees("who can help?", "[2 replies]")
	e.reply("C2", root, "@ann?")
	s.until("#ops @1", listed("#ops", "@1"))
	s.press(up, up, up, up, enter)
	s.sees("thread by bob: who can help?", "請@Ann看")
	s.until("read position update", func(string) bool {
		e.mu.Lock()
		defer e.mu.Unlock()
		return *e.unread["C2"].LastReadMessageID == e.replies[root][2].MessageID
	})
	s.until("nothing unread", listed("#ops", ""))
}
