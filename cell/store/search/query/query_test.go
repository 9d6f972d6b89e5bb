package query_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"parley/cell/store/search"
	"parley/cell/store/search/query"
	"parley/internal/problem"
)

func word(ws ...string) search.Phrase {
	p := search.Phrase{Words: ws}
	if len(ws) == 1 {
		p.Any = ws
	}
	return p
}

func prefix(w string) search.Phrase {
	p := word(w)
	p.Prefix = true
	return p
}

func day(y int, m time.Month, d int) time.Time { return time.Date(y, m, d, 0, 0, 0, 0, time.UTC) }

func TestParse(t *testing.T) {
	for in, want := range map[string]query.Query{
		"deploy Failed":                 {All: []search.Phrase{word("deploy"), word("failed")}},
		`"Deploy failed" -staging`:      {All: []search.Phrase{word("deploy", "failed")}, None: []search.Phrase{word("staging")}},
		`x -"dry run"`:                  {All: []search.Phrase{word("x")}, None: []search.Phrase{word("dry", "run")}},
		"“curly quotes”":                {All: []search.Phrase{word("curly", "quotes")}},
		"foo_bar.baz() err-42 - a":      {All: []search.Phrase{word("foo", "bar", "baz"), word("err", "42"), word("a")}},
		"from:@ann FROM:bob in:#ops":    {From: []string{"ann", "bob"}, In: []string{"ops"}},
		`from:"ann lee" x`:              {From: []string{"ann lee"}, All: []search.Phrase{word("x")}},
		"x before:2026-03 after:2025":   {All: []search.Phrase{word("x")}, Before: day(2026, 3, 1), After: day(2026, 1, 1)},
		"x after:2026-02-28":            {All: []search.Phrase{word("x")}, After: day(2026, 3, 1)},
		"x before:2026-03-01T12:00:00Z": {All: []search.Phrase{word("x")}, Before: day(2026, 3, 1).Add(12 * time.Hour)},
		"x before:2026 before:2025":     {All: []search.Phrase{word("x")}, Before: day(2025, 1, 1)},
		"https://a.b/c 10.0.0.1":        {All: []search.Phrase{word("https", "a", "b", "c"), word("10", "0", "0", "1")}},
		":tada: @ann 本":                 {All: []search.Phrase{{Any: []string{":tada:"}}, {Any: []string{"@ann"}}, word("本")}},
		`a"b c"d`:                       {All: []search.Phrase{word("a"), word("b", "c"), word("d")}},
		"on:2026-02":                    {After: day(2026, 2, 1), Before: day(2026, 3, 1)},
		"Has:Link is:thread is:dm":      {Link: true, Thread: true, Direct: true},
		"has::thumbsup: has:🎉 has:pin":  {Tags: []string{search.ReactionTag("+1"), search.ReactionTag("tada"), search.TagPin}},
		"in:@ann":                       {With: []string{"ann"}},
		"error is: x":                   {All: []search.Phrase{word("error"), word("is"), word("x")}},
		`to: "to:me"`:                   {All: []search.Phrase{word("to"), word("to", "me")}},
		"note:x":                        {All: []search.Phrase{word("note", "x")}},
		"Deplo* -stag*":                 {All: []search.Phrase{prefix("deplo")}, None: []search.Phrase{prefix("stag")}},
		"dry_run_stag*":                 {All: []search.Phrase{prefix("stag"), {Words: []string{"dry", "run"}}}},
		`de* *bold* "deplo*"`:           {All: []search.Phrase{word("de"), word("bold"), word("deplo")}},
		"x --flag":                      {All: []search.Phrase{word("x"), word("flag")}},
	} {
		got, err := query.Parse(in)
		if d := cmp.Diff(want, got, cmpopts.IgnoreFields(search.Phrase{}, "Forms", "Chars")); err != nil || d != "" {
			t.Errorf("%q: %v %s", in, err, d)
		}
	}
}

func TestParse_RejectsBadQueries(t *testing.T) {
	for in, says := range map[string]string{
		"":                                    "a search term",
		"  -  ()":                             "a search term",
		"-x":                                  "contains only exclusions",
		"with:@bob":                           "with:@bob is not supported; use in:@name",
		"to:me":                               "is:dm for all direct messages",
		"hasmy::eyes:":                        "use has:",
		"during:lunch":                        "the name of a month",
		"has:star":                            "has:star is not supported",
		"has::party.parrot:":                  "is not supported",
		"x -dry_run*":                         "must be a single word",
		"is::tada:":                           "is not supported",
		"x on:soon":                           "is not a valid date",
		`x "open`:                             "not closed",
		"x from: ann":                         "from: needs a value",
		"x -from:ann":                         "can be excluded",
		"x before:soon":                       "before:soon is not a valid date",
		"x after:2026-13":                     "is not a valid date",
		"\xff":                                "UTF-8",
		strings.Repeat("x", 501):              "501 characters",
		strings.Repeat("x ", 31):              "more than 30 words",
		`"` + strings.Repeat("x ", 101):       "not closed",
		`"` + strings.Repeat("x ", 101) + `"`: "more than 100 words",
		strings.Repeat("in:x ", 21):           "more than 20",
	} {
		_, err := query.Parse(in)
		if !problem.Is(err, problem.Invalid) || !strings.Contains(problem.Show(err), says) || !strings.HasPrefix(problem.Show(err), "q: ") {
			t.Errorf("%q: %v; want kind invalid, %q", in, err, says)
		}
	}
}

func TestParseAt_UsesTheTimeZone(t *testing.T) {
	for _, c := range []struct{ zone, query, want string }{
		{"America/Los_Angeles", "on:today", "12-24 08:00 for 24h0m0s"},
		{"America/Los_Angeles", "on:yesterday", "12-23 08:00 for 24h0m0s"},
		{"Europe/Berlin", "on:Heute", "12-24 23:00 for 24h0m0s"},
		{"Europe/Berlin", "on:gestern", "12-23 23:00 for 24h0m0s"},
		{"Europe/Berlin", "on:vorgestern", "12-22 23:00 for 24h0m0s"},
		{"Europe/Berlin", "on:3.02.2026", "02-02 23:00 for 24h0m0s"},
		{"America/Los_Angeles", "on:2026-11-01", "11-01 07:00 for 25h0m0s"},
		{"Asia/Kolkata", "after:2026-12-23 before:2026-12-25", "12-23 18:30 for 24h0m0s"},
		{"America/Sao_Paulo", "on:2018-11-04", "11-04 03:00 for 23h0m0s"}, // this day had no midnight
	} {
		zone, err := time.LoadLocation(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		q, err := query.ParseAt(c.query, day(2026, 12, 25).Add(2*time.Hour).In(zone))
		if got := q.After.UTC().Format("01-02 15:04") + " for " + q.Before.Sub(q.After).String(); err != nil || got != c.want {
			t.Errorf("%+v: got %s, %v", c, got, err)
		}
	}
}

func TestParseAt_MonthNames(t *testing.T) {
	for in, want := range map[string]time.Time{
		"during:january": day(2027, 1, 1), "during:März": day(2027, 3, 1), "on:Apr": day(2026, 4, 1), "during:2025-02": day(2025, 2, 1),
	} {
		if q, err := query.ParseAt(in, day(2027, 3, 31)); err != nil || !q.After.Equal(want) || !q.Before.Equal(want.AddDate(0, 1, 0)) {
			t.Errorf("%q: %v to %v, %v; want the month from %v", in, q.After, q.Before, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, s := range []string{`a "b c" -d from:e in:#f before:2026 after:2025-01-02`, `“x”`, `--`, `deplo* a_bcd* *`, `-"`, "in:", "has::+1: is:dm on:today in:@a", ":tada: 日本語 @x"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		q, err := query.Parse(s)
		if err != nil {
			if !problem.Is(err, problem.Invalid) {
				t.Fatalf("%q: %v", s, err)
			}
			return
		}
		if cmp.Equal(q, query.Query{None: q.None}) {
			t.Fatalf("%q has no search terms", s)
		}
		for _, p := range append(q.All, q.None...) {
			if len(p.Words)+len(p.Any) == 0 {
				t.Fatalf("%q has an empty phrase", s)
			}
		}
	})
}
