package emoji_test

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"parley/internal/wire/emoji"
)

func TestCanonical(t *testing.T) {
	for in, want := range map[string]string{
		"+1": "+1", "thumbsup": "+1", ":ThumbsUp:": "+1", "👍": "+1", "❤": "heart", "❤️": "heart", "Ⓜ️": "m",
		":thumbsup::skin-tone-3:": "+1::skin-tone-3", "👍🏿": "+1::skin-tone-6", "🫱🏻‍🫲🏼": "handshake::skin-tone-2-3",
		"": "", "::": "", "partyparrot": "", "tada::skin-tone-2": "", "+1::skin-tone-7": "", "+1::": "", "👍👍": "",
		"👍🏿::skin-tone-2": "", "+1 ": "", "1": "", "\xff": "",
	} {
		got, ok := emoji.Canonical(in)
		if got != want || ok != (want != "") || ok != (emoji.Symbol(in) != "") {
			t.Errorf("Canonical(%q) = %q, %v, want %q", in, got, ok, want)
		}
	}
	if got := emoji.Symbol("thumbsup::skin-tone-3"); got != "👍🏼" {
		t.Errorf("Symbol = %q", got)
	}
}

func TestTable_EveryEntryRoundTrips(t *testing.T) {
	table, err := os.ReadFile("table.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(table)) {
		name, ok := emoji.Canonical(strings.Fields(line)[0])
		if again, _ := emoji.Canonical(emoji.Symbol(name)); !ok || again != name {
			t.Errorf("%q: name %q, name of its symbol %q", line, name, again)
		}
	}
}

func TestTable_MatchesWebClientVersion(t *testing.T) {
	var lock struct {
		Packages map[string]struct{ Version string }
	}
	b, err := os.ReadFile("../../../web/package-lock.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, &lock); err != nil {
		t.Fatal(err)
	}
	credit, err := os.ReadFile("table.LICENSE")
	if err != nil {
		t.Fatal(err)
	}
	if v := lock.Packages["node_modules/emojibase-data"].Version; !strings.Contains(string(credit), " "+v+".\n") {
		t.Errorf("the web client uses emojibase-data %s; run go generate ./internal/wire/emoji", v)
	}
}

func FuzzCanonical(f *testing.F) {
	f.Add(":thumbsup::skin-tone-3:")
	f.Add("❤️")
	f.Fuzz(func(t *testing.T, s string) {
		name, ok := emoji.Canonical(s)
		again, _ := emoji.Canonical(name)
		if again != name || ok != (emoji.Symbol(s) != "") {
			t.Errorf("Canonical(%q) = %q, %v, which resolves to %q", s, name, ok, again)
		}
	})
}
