package locale_test

import (
	"testing"

	"parley/internal/locale"
)

func TestMatch_ReturnsTheFirstSupportedLanguage(t *testing.T) {
	for accepted, want := range map[string]locale.Language{
		"de": locale.German, "fr, de-CH;q=0.8, en;q=0.5": locale.German, "de;q=0.5, en-GB": locale.English,
		"fr": locale.English, "": locale.English, "not a tag": locale.English,
	} {
		if got := locale.Match(accepted); got != want {
			t.Errorf("%q: got %s, want %s", accepted, got, want)
		}
	}
}

func TestSprintf_FallsBackToEnglish(t *testing.T) {
	if got := locale.German.Sprintf("%d without a translation", 2); got != "2 without a translation" {
		t.Errorf("got %q", got)
	}
}
