package emoji_test

import (
	"strings"
	"testing"

	"parley/internal/wire/emoji"
)

func TestName(t *testing.T) {
	longest := strings.Repeat("a", emoji.CustomNameMax)
	for in, want := range map[string]string{
		"thumbsup": "+1", "🎉": "tada", ":PartyParrot:": "partyparrot", "c++_2-0": "c++_2-0", longest: longest,
		longest + "a": "", "": "", "::": "", "a b": "", "a:b": "", "grüße": "", "a\x00b": "", "tada::skin-tone-2": "",
	} {
		if got, ok := emoji.Name(in); got != want || ok != (want != "") {
			t.Errorf("Name(%q) = %q, %t; want %q", in, got, ok, want)
		}
	}
}
