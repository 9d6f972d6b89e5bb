package jsontext_test

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"parley/internal/jsontext"
	"parley/internal/problem"
)

func TestCounter(t *testing.T) {
	limits := &jsontext.Limits{Members: map[string]*jsontext.Limits{
		"a": {Items: 2, Elements: &jsontext.Limits{Members: map[string]*jsontext.Limits{"b": {Items: 1}}}},
	}}
	for text, want := range map[string]string{
		`{"a":[1,2]}`:                                   "",
		`{"a":[1,2,3]}`:                                 "a: has too many items; the maximum is 2",
		`{"a":[{"b":[]},{"b":[1,2]}]}`:                  "a[1].b: has too many items; the maximum is 1",
		`{"a":["1,2,3\",4,[","\\"],"c":[1,2,3]}`:        "",
		`{"a":["\\",2,3]}`:                              "a: has too many items; the maximum is 2",
		`]},,{"a":[`:                                    "",
		`{"c":[` + strings.Repeat("0,", 10_000) + `0]}`: "c: has too many items; the maximum is 10000",
		`[` + strings.Repeat("[0,0,0,0],", 5000) + `0]`: "the body: has more than 20000 JSON values; send fewer at a time",
		strings.Repeat("[", 10_001):                     "the body: is nested too deeply",
	} {
		got := ""
		if _, err := io.Copy(&jsontext.Counter{Limits: limits, TotalMax: 20_000}, iotest.OneByteReader(strings.NewReader(text))); err != nil {
			got = problem.Show(err)
		}
		if got != want {
			t.Errorf("%.50s: got %q, want %q", text, got, want)
		}
	}
}

func TestCount(t *testing.T) {
	for text, valid := range map[string]bool{
		"[" + strings.Repeat("0,", 19_999) + "0]": true,
		"[" + strings.Repeat("0,", 20_000) + "0]": false,
		strings.Repeat("[", 100):                  true,
		strings.Repeat("[", 101):                  false,
		`"` + strings.Repeat("[,", 30_000) + `"`:  true,
	} {
		if err := jsontext.Count("", []byte(text), 20_000); (err == nil) != valid {
			t.Errorf("%.10s, %d bytes: got %v", text, len(text), err)
		}
	}
}
