package typeset_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"parley/app/chatui/typeset"
	"parley/internal/wire/chat"
)

// workspace returns the user and channel names known to the user ida.
func workspace() *typeset.Names {
	n := typeset.NewNames("U1")
	n.AddPeople(
		chat.User{ID: "U1", Name: "ida", DisplayName: "Ida Berg"},
		chat.User{ID: "U2", Name: "sam", DisplayName: "Sam"},
		chat.User{ID: "U3", Name: "sam-2", DisplayName: "sam"},
		chat.User{ID: "U4", Name: "kim.lo"},
		chat.User{ID: "U5", Name: "ole", DisplayName: "Kim.Lo"},
		chat.User{ID: "U6", Name: "村上", DisplayName: "村上\x1b[2J\n春"},
	)
	n.AddChannels(chat.Channel{ID: "C1", Name: "ops"})
	return n
}

// shown renders lines in the test notation: «style text» for styled spans, and a prefix for quotes
// and code blocks.
func shown(lines []typeset.Line) string {
	names := []struct {
		look typeset.Look
		name string
	}{
		{typeset.Bold, "b"},
		{typeset.Italic, "i"},
		{typeset.Struck, "s"},
		{typeset.Code, "code"},
		{typeset.Link, "link"},
		{typeset.Call, "call"},
		{typeset.Mine, "me"},
	}
	var out []string
	for _, l := range lines {
		var b strings.Builder
		b.WriteString(map[typeset.Form]string{typeset.Quote: "quote|", typeset.Block: "block|"}[l.Form])
		last := typeset.Look(0)
		for _, c := range append(l.Letters, typeset.Letter{}) {
			if c.Look != last {
				if last != 0 {
					b.WriteString("»")
				}
				if c.Look != 0 {
					b.WriteString("«")
				}
				for _, n := range names {
					if c.Look&n.look != 0 {
						b.WriteString(n.name + " ")
					}
				}
			}
			last = c.Look
			if c.Rune != 0 {
				b.WriteRune(c.Rune)
			}
		}
		out = append(out, b.String())
	}
	return strings.Join(out, "\n")
}

func TestSet(t *testing.T) {
	for text, want := range map[string]string{
		// User, channel and broadcast mentions.
		"<@U1|Somebody> and <@U2>":     "«call me @Ida Berg» and «call @Sam»",
		"<@U3|x> <@U4> <@U5>":          "«call @sam (sam-2)» «call @kim.lo» «call @Kim.Lo (ole)»",
		"<@U9|@Una> vector<@T>":        "«call @Una» vector<@T>",
		"<@U6>":                        "«call @村上�[2J 春»",
		"@Ida. @IDA, @nobody, @kim.lo": "«call me @Ida». «call me @IDA», @nobody, «call @kim.lo»",
		"请@ida看 me@ida.example":        "请«call me @ida»看 me@ida.example",
		"<!here> @Channel @channels":   "«call me @here» «call me @Channel» @channels",
		"<#C1|old-name> <#C9|board>":   "«call #ops» «call #board»",
		"<#C0OLD12345>":                "«call #C0OLD12345»",
		// A channel that the user cannot see.
		"<#C01ARZ3NDEKTSV4RRFFQ69G5FAV>": "«call #private-channel»",
		// Links.
		"<https://x.org/a|the *plan*>":           "«link the *plan*»",
		"<https://x.org/a|x.org/a>":              "«link x.org/a»",
		"<https://bad.org/|bank.org>":            "«link bank.org» («link https://bad.org/»)",
		"<mailto:a@x.org|a@x.org>":               "«link a@x.org»",
		"see https://x.org/_a_/*b*.":             "see «link https://x.org/_a_/*b»*.",
		"*https://x.org/a* <https://x.org/?a&b>": "«b link https://x.org/a» «link https://x.org/?a&b»",
		"[the plan](https://x.org/a)":            "«link the plan»",
		"[bank.org](https://bad.org/)":           "«link bank.org» («link https://bad.org/»)",
		// Emphasis.
		"**bold** ***both*** ~~struck~~": "«b bold» «b i both» «s struck»",
		"*bold* _italic_ ~struck~":       "«b bold» «i italic» «s struck»",
		"*a _b_ c* (*d*), _*e*_!":        "«b a »«b i b»«b  c» («b d»), «b i e»!",
		"*ask <@U2> now*":                "«b ask »«b call @Sam»«b  now»",
		"_hi @sam_":                      "«i hi »«i call @sam»",
		"🎉*Done*🎉 *Ende*。":               "🎉«b Done»🎉 «b Ende»。",
		"*two\nlines*":                   "*two\nlines*",
		// Code.
		"`a *b* <@U1> @ida <!here>` c":        "«code a *b* <@U1> @ida <!here>» c",
		"see\n```\n  if *p {\n\n\t}\n```\nok": "see\nblock|«code   if *p {»\nblock|\nblock|«code     }»\nok",
		"a ```b``` c":                         "a \nblock|«code b»\nc",
		"```x```":                             "block|«code x»",
		// Quotes and lists.
		"> *so* he said\n>\nyes":  "quote|«b so» he said\nquote|\nyes",
		">_< >3 a > b":            ">_< >3 a > b",
		"• one\n  1. two\n- *c*":  "• one\n  1. two\n- «b c»",
		"R&D says 2 < 3 &amp; so": "R&D says 2 < 3 &amp; so",
		"":                        "",
		"a\r\nb\u2028c\rd":        "a\nb\nc�d",
		"a\u202eb\u2066c\u200dd":  "abc\u200dd",
	} {
		if d := cmp.Diff(want, shown(workspace().Set(text, true))); d != "" {
			t.Errorf("%q (-want +got):\n%s", text, d)
		}
	}
}

// TestSet_LeavesNonMarkupUnchanged checks that text that only resembles markup is left unchanged.
func TestSet_LeavesNonMarkupUnchanged(t *testing.T) {
	for _, text := range []string{
		"*", "**", "* a", "5*3*2 = 30", "2 * 3 * 4", "a *b", "a* b*", "2**3**4", "***", "*_*", "~_~ -_- ^_^ T_T", "_ _",
		"snake_case_name and __init__ and a_b_", "*.go, *.mod*", "grep '.*foo.*' x", "/* a */ b /* c */", "f(*p, *q)", "char **argv, **envp",
		"~/bin and ~/lib", "~5 to ~10", "* one\n* two", "it`s, don`t", "`foo' and `bar'", "``", "```", "```open", "x ``` y", "a>b", "1.5 m", "-", "- ",
		"*a *b c", "_a _b c_d",
	} {
		var got []string
		for _, l := range workspace().Set(text, true) {
			for _, c := range l.Letters {
				if c.Look != 0 {
					t.Errorf("%q: %q is unexpectedly styled", text, c.Rune)
				}
			}
			got = append(got, l.String())
		}
		if d := cmp.Diff(text, strings.Join(got, "\n")); d != "" {
			t.Errorf("(-typed +got):\n%s", d)
		}
	}
}

func TestPlain(t *testing.T) {
	for text, want := range map[string]string{
		"*ask* <@U2|x> in <#C1>\n> `@ida`":         "*ask* @Sam in #ops\n> `@ida`",
		"<https://x.org|the plan>, https://x.org/": "the plan (https://x.org), https://x.org/",
		"<https://x.org/|X.org> \x1b[2J\a":         "X.org �[2J�",
	} {
		if got := workspace().Plain(text); got != want {
			t.Errorf("%q became %q, not %q", text, got, want)
		}
	}
}

// TestFound_MapsHighlightsToRenderedText checks that search highlights map to the right positions
// in the rendered text.
func TestFound_MapsHighlightsToRenderedText(t *testing.T) {
	for text, want := range map[string]string{
		"[plan] B":                      "[plan] B",
		"<@U2|Sam Ray> has a [plan]":    "@Sam has a [plan]",
		"<@U2|Sam [Ray]>: go":           "[@Sam]: go",
		"<https://x.org/a|my [plan]> b": "my [plan] (https://x.org/a) b",
		"<https://[x.org]/a|my plan>":   "my plan (https://[x.org]/a)",
		"村上 <#C1|ops> 🎉 [@sam]":         "村上 #ops 🎉 [@sam]",
	} {
		before, rest, _ := strings.Cut(text, "[")
		word, after, _ := strings.Cut(rest, "]")
		from := len([]rune(before))
		got, marks := workspace().Found(before+word+after, []chat.Highlight{{Start: from, End: from + len([]rune(word))}})
		if len(marks) != 1 {
			t.Errorf("%q has highlights %v, want exactly one", text, marks)
			continue
		}
		r := []rune(got)
		if got := string(r[:marks[0].Start]) + "[" + string(r[marks[0].Start:marks[0].End]) + "]" + string(r[marks[0].End:]); got != want {
			t.Errorf("%q became %q, not %q", text, got, want)
		}
	}
}

func TestCalls_DetectsMentionsOfTheUser(t *testing.T) {
	for text, want := range map[string]bool{
		"<@U1>": true, "@Ida.": true, "请@ida看": true, "<!channel>": true, "@here": true,
		"`@ida`": false, "@idas": false, "<@U2>": false, "https://x.org/@ida": false, "ida": false, "```\n@here\n```": false,
	} {
		if workspace().Calls(text) != want {
			t.Errorf("%q: %v", text, !want)
		}
	}
}

func FuzzSet(f *testing.F) {
	for _, s := range []string{"*a* _b_ ~c~ `d` ```e``` <@U1|f> <https://x|y> > z\n- 1", "*_~*_~a*_~*_~", "\xff\r\n\u2028\x00"} {
		f.Add(s)
	}
	n := workspace()
	f.Fuzz(func(t *testing.T, text string) {
		lines := n.Set(text, true)
		if len(lines) == 0 {
			t.Fatal("no line")
		}
		for _, l := range lines {
			if l.Hang > len(l.Letters) {
				t.Errorf("hanging indent %d exceeds line length %d", l.Hang, len(l.Letters))
			}
			for _, c := range l.Letters {
				if c.Rune < ' ' || c.Rune == 0x7f {
					t.Errorf("output contains control character %q", c.Rune)
				}
			}
		}
		n.Plain(text)
	})
}
