package markup_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"parley/internal/wire/markup"
)

func TestParse(t *testing.T) {
	type spans = []markup.Span
	plain := func(s string) markup.Span { return markup.Span{Raw: s} }
	code := func(s string) markup.Span { return markup.Span{Kind: markup.Code, Raw: s} }
	name := func(raw string, names ...string) markup.Span {
		return markup.Span{Kind: markup.Name, Raw: raw, Names: names}
	}
	link := func(s string) markup.Span { return markup.Span{Kind: markup.Link, Raw: s, ID: s} }
	for text, want := range map[string]spans{
		"":                   nil,
		"R&D says 2 < 3 > 1": {plain("R&D says 2 < 3 > 1")},
		"<@U1>":              {{Kind: markup.Person, Raw: "<@U1>", ID: "U1"}},
		"hi <@U1|Ann Lee>!":  {plain("hi "), {Kind: markup.Person, Raw: "<@U1|Ann Lee>", ID: "U1", Label: "Ann Lee"}, plain("!")},
		"<#C1|ops>":          {{Kind: markup.Channel, Raw: "<#C1|ops>", ID: "C1", Label: "ops"}},
		"<!here>":            {{Kind: markup.Everyone, Raw: "<!here>", ID: "here"}},
		"<!else> <> <@> <b>": {plain("<!else> <> <@> <b>")},
		"a <https://x.org/?a=1&b=2|note> b": {
			plain("a "), {Kind: markup.Link, Raw: "<https://x.org/?a=1&b=2|note>", ID: "https://x.org/?a=1&b=2", Label: "note"}, plain(" b"),
		},
		"<javascript:alert(1)|x>":       {plain("<javascript:alert(1)|x>")},
		"see https://x.org/@bob/1.":     {plain("see "), link("https://x.org/@bob/1"), plain(".")},
		"(https://x.org/a)":             {plain("("), link("https://x.org/a"), plain(")")},
		"https://x.org/a_(b)":           {link("https://x.org/a_(b)")},
		"[@here](https://x.org/a_(b))!": {{Kind: markup.Link, Raw: "[@here](https://x.org/a_(b))", ID: "https://x.org/a_(b)", Label: "@here"}, plain("!")},
		"[@bob](javascript:x)":          {plain("["), name("@bob", "bob"), plain("](javascript:x)")},
		"[a](https://x.org b)":          {plain("[a]("), link("https://x.org"), plain(" b)")},
		"**@bob**":                      {plain("**"), name("@bob", "bob"), plain("**")},
		"xhttps://y":                    {plain("xhttps://y")},
		"`@channel` x":                  {code("`@channel`"), plain(" x")},
		"```\n@bob\n```":                {code("```\n@bob\n```")},
		"it`s, don`t":                   {plain("it`s, don`t")},
		"`foo' and `bar'":               {plain("`foo' and `bar'")},
		"用`go`写":                        {plain("用"), code("`go`"), plain("写")},
		"*see https://x.org/a_b*":       {plain("*see "), link("https://x.org/a_b"), plain("*")},
		"it`s @bob":                     {plain("it`s "), name("@bob", "bob")},
		"```@bob":                       {plain("```"), name("@bob", "bob")},
		"@bob. yes":                     {name("@bob.", "bob.", "bob"), plain(" yes")},
		"@a.b-c":                        {name("@a.b-c", "a.b-c", "a.b", "a")},
		"me@example.org @@bob":          {plain("me@example.org @@bob")},
		"请@bob看":                        {plain("请"), name("@bob看", "bob看", "bob")},
		"@山田さん":                         {name("@山田さん", "山田さん", "山田さ", "山田", "山")},
		"(@Foo)":                        {plain("("), name("@Foo", "Foo"), plain(")")},
		"@Here.":                        {name("@Here.", "Here.", "Here")},
		"@here/@bob":                    {name("@here", "here"), plain("/"), name("@bob", "bob")},
		"@here看":                        {name("@here看", "here看", "here")},
		"@here-and-now":                 {name("@here-and-now", "here-and-now", "here-and")},
		"Https://x.org/文，@bob":          {{Kind: markup.Link, Raw: "Https://x.org/文", ID: "Https://x.org/文"}, plain("，"), name("@bob", "bob")},
		"npm i @everyone/maps":          {plain("npm i @everyone/maps")},
	} {
		got := markup.Parse(text)
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%q (-want +got):\n%s", text, d)
		}
	}
}

func TestIsEveryone(t *testing.T) {
	for word, want := range map[string]bool{"channel": true, "Here": true, "EVERYONE": true, "hero": false, "": false} {
		if markup.IsEveryone(word) != want {
			t.Errorf("%q: %v", word, !want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, s := range []string{"<@U1|a> `x` @bob看 https://x.org ```y``` <#C1>", "`", "<", "@", "<@", "h", "[a](https://b(c))", "\xff@\xff", strings.Repeat("@a-", 50)} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got := markup.Rewrite(text, func(s markup.Span) string {
			for _, n := range s.Names {
				if !strings.HasPrefix(s.Raw[1:], n) || n == "" {
					t.Errorf("%q is not a valid name prefix of %q", n, s.Raw)
				}
			}
			return s.Raw
		}); got != text {
			t.Errorf("%q became %q", text, got)
		}
	})
}
