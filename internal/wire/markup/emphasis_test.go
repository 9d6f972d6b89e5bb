package markup_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"parley/internal/wire/markup"
)

func TestWithoutEmphasis(t *testing.T) {
	for text, want := range map[string]string{
		"*a* _b_ ~c~ **d** ***e*** ~~f~~":    "a b c d e f",
		"**ask @bob, _now_**\n_thanks @bob_": "ask @bob, now\nthanks @bob",
		"**https://x.org/_a_/b** `*c*`":      "https://x.org/_a_/b `*c*`",
		"很**好**的":                            "很好的",
	} {
		if got := markup.WithoutEmphasis(text); got != want {
			t.Errorf("WithoutEmphasis(%q) = %q, want %q", text, got, want)
		}
	}
	for text := range strings.SplitSeq("2**3**4|f(**a, **b)|**/*.go|**a*|****a****|__init__|* a\n* b|**two\nlines**|```\n**a**\n```|长*2*宽", "|") {
		if got := markup.WithoutEmphasis(text); got != text {
			t.Errorf("WithoutEmphasis(%q) = %q, want it unchanged", text, got)
		}
	}
}

func FuzzReplaceEmphasis(f *testing.F) {
	f.Add("***a** _b* ~~c_~~ @d_ `*`*\n很*好")
	f.Fuzz(func(t *testing.T, text string) {
		got := markup.ReplaceEmphasis(text, func(e markup.Emphasis) string { return e.Marker })
		if utf8.ValidString(text) && got != text {
			t.Errorf("%q became %q", text, got)
		}
	})
}
