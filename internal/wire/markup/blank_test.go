package markup_test

import (
	"testing"

	"parley/internal/wire/markup"
)

func TestIsBlank(t *testing.T) {
	for text, want := range map[string]bool{
		"": true, "   ": true, "\t\r\n": true, "\u00a0\u2003\u3000": true, "\u2028": true,
		"\u200b": true, "\ufeff": true, "\u2060 \u00ad": true, // zero-width characters
		"\u200e\u200f\u202b\u202c\u2067\u2069": true,                       // only bidirectional controls
		"\ufe0f":                               true, "\u200d\ufe0f": true, // modifiers without a base character
		"\u3164": true, "\u115f\u1160": true, "\u2800": true, // Hangul fillers and the blank Braille pattern
		"\x00\x1b": true, "\U000e0001\U000e0061": true,
		".": false, " a ": false, "\u200b?": false, "\ufffd": false,
		"❤️": false, "👩‍🚀": false, "1️⃣": false, "🏴󠁧󠁢󠁳󠁣󠁴󠁿": false, "🇳🇿": false, "👍🏽": false,
		"שלום": false, "\u200fسلام\u200f": false, "\u0601": false, // U+0601 is a visible format character
		"ᠠ᠋": false, "葛󠄀": false, "\u0301": false, "한": false, "` `": false,
	} {
		if markup.IsBlank(text) != want {
			t.Errorf("%+q: %v, want %v", text, !want, want)
		}
	}
}
