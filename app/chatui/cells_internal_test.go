package chatui

import (
	"strings"
	"testing"

	"github.com/charmbracelet/x/ansi"
	"pgregory.net/rapid"

	"parley/app/chatui/typeset"
	"parley/internal/wire/chat"
)

// TestWrap checks that no row exceeds the available width and that wrapping drops only spaces.
func TestWrap(t *testing.T) {
	pieces := []string{"a", "word", " ", "  ", "-", "- ", "• ", "山", "田。", "👩‍👩‍👧‍👦", "🇪🇺", "é", "\u00a0", "\u3000", "`x  y`", "<https://x.org/a-b|c d>", "<@U2>", "> ", "\n", "```\nif  x {\n```"}
	d := &renderer{styles: newStyles(), names: typeset.NewNames("U1")}
	d.names.AddPeople(chat.User{ID: "U2", Name: "山田 さん"})
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(rapid.SliceOf(rapid.SampledFrom(pieces)).Draw(t, "text"), "")
		columns := rapid.IntRange(20, 50).Draw(t, "columns") // a family emoji is 8 columns wide without grapheme clustering
		d.cells = cells{rapid.SampledFrom([]ansi.Method{ansi.WcWidth, ansi.GraphemeWidth}).Draw(t, "method")}
		for _, r := range d.rows("", d.names.Set(text, false), columns) {
			if w := d.StringWidth(r); w > columns {
				t.Fatalf("%d columns of %d: %q", w, columns, r)
			}
		}
		for _, l := range d.names.Set(text, false) {
			if d.hang(l) > columns/2 {
				l.Hang = 0
			}
			var got strings.Builder
			for _, r := range d.wrap(l, columns) {
				got.WriteString(typeset.Line{Letters: r}.String())
			}
			if l.Form == typeset.Block && got.String() != l.String() ||
				strings.Join(strings.Fields(got.String()), "") != strings.Join(strings.Fields(l.String()), "") {
				t.Fatalf("%q became %q", l.String(), got.String())
			}
		}
	})
}
