package scheduler

import (
	"strings"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/internal/testutil"
)

func berlin(tb testing.TB) *time.Location {
	tb.Helper()
	zone, err := time.LoadLocation("Europe/Berlin")
	testutil.Must(tb, err)
	return zone
}

// resolve returns the time, recurrence and text of a reminder, or its error.
func resolve(p *phraseParser, args string, now time.Time) string {
	r, err := p.parseReminder(args, now, now.Location())
	item := directory.Scheduled{Repeat: r.Repeat}
	if err == nil {
		err = setTime(&item, r.At, r.LocalTime, now.Location(), now)
	}
	if err != nil {
		return err.Error()
	}
	return time.UnixMicro(item.Due).In(now.Location()).Format("2006-01-02 15:04 MST") + " " + r.Repeat + ": " + r.Text
}

func TestParseReminder(t *testing.T) {
	t.Parallel()
	p, now := newPhraseParser(), time.Date(2027, 3, 27, 10, 15, 0, 0, berlin(t)) // the Saturday before clocks go forward
	for args, want := range map[string]string{
		"in 20 minutes to call Ann":                   "2027-03-27 10:35 CET never: call Ann",
		"in half an hour stretch":                     "2027-03-27 10:45 CET never: stretch",
		"to call Ann in an hour":                      "2027-03-27 11:15 CET never: call Ann",
		"in 24 hours to x":                            "2027-03-28 11:15 CEST never: x",
		"to call Ann tomorrow at 9":                   "2027-03-28 09:00 CEST never: call Ann",
		"Tomorrow at 3 to call Ann":                   "2027-03-28 15:00 CEST never: call Ann",
		"at 9 tomorrow about the plan":                "2027-03-28 09:00 CEST never: the plan",
		"tomorrow at 02:30 to x":                      "2027-03-28 03:00 CEST never: x",
		"on October 31 at 2:30am to x":                "2027-10-31 02:30 CEST never: x",
		"at 12am to x":                                "2027-03-28 00:00 CET never: x",
		"at 12 p.m. to x":                             "2027-03-27 12:00 CET never: x",
		"at noon to x":                                "2027-03-27 12:00 CET never: x",
		"at 8am to x":                                 "2027-03-28 08:00 CEST never: x",
		"to x tonight at 8":                           "2027-03-27 20:00 CET never: x",
		"to x tomorrow at 5 in the morning":           "2027-03-28 05:00 CEST never: x",
		"to x in 3 days":                              "2027-03-30 09:00 CEST never: x",
		"to x in 2 weeks at 14:30":                    "2027-04-10 14:30 CEST never: x",
		"to x in 12 months":                           "2028-03-27 09:00 CEST never: x",
		"to x next week":                              "2027-03-29 09:00 CEST never: x",
		"to x on Friday at 4:30 pm.":                  "2027-04-02 16:30 CEST never: x",
		"to x on 3rd of February":                     "2028-02-03 09:00 CET never: x",
		"to x on May 5, 2028 at 10am":                 "2028-05-05 10:00 CEST never: x",
		"on 2027-04-10 at 17:00 to x":                 "2027-04-10 17:00 CEST never: x",
		"every weekday at 9am to post\nan update":     "2027-03-29 09:00 CEST weekdays: post\nan update",
		"to x every day at 11":                        "2027-03-27 11:00 CET daily: x",
		"to x every morning":                          "2027-03-28 09:00 CEST daily: x",
		"to x every Saturday at 11am":                 "2027-03-27 11:00 CET weekly: x",
		"to x every Saturday":                         "2027-04-03 09:00 CEST weekly: x",
		"to x every month":                            "2027-04-27 09:00 CEST monthly: x",
		"to check in tomorrow":                        "2027-03-28 09:00 CEST never: check in",
		"to turn it on at 5pm":                        "2027-03-27 17:00 CET never: turn it on",
		"to water every plant tomorrow":               "2027-03-28 09:00 CEST never: water every plant",
		"to prepare for Friday tomorrow":              "2027-03-28 09:00 CEST never: prepare for Friday",
		"in 5 min to book the room for Monday at 3pm": "2027-03-27 10:20 CET never: book the room for Monday at 3pm",
		`to "move the 3pm call to Friday" tomorrow`:   "2027-03-28 09:00 CEST never: move the 3pm call to Friday",
		`to read "Dune" tomorrow`:                     `2027-03-28 09:00 CEST never: read "Dune"`,
	} {
		if got := resolve(p, args, now); got != want {
			t.Errorf("%q: got %q, want %q", args, got, want)
		}
	}
	for want, all := range map[string][]string{
		"is in the past": {"today at 9 to x", "to x yesterday", "to x on 2020-01-01", "in 0 minutes to x"},
		"does not exist": {"to x on February 30 at 9", "on 2027-13-01 to x"},
		"years ahead":    {"to x in 5 years"},
		"has no text":    {"tomorrow at 9", "in 5 minutes to"},
		"cannot find a time": {
			"", "to call Ann", "to ask May", "to fix items 10-15", "tomorrow at 25:00 to x", "to x tomorrow at 25", "in 1 hour 30 minutes to x",
			"every Monday and Thursday to x", "to x every Monday and Thursday at 9", "to x every 2 weeks at 9", "to x every other Friday", "to x on 3/4 at 9",
			"at 9am PST to x", "to x the day after tomorrow", "in 99999999999999 hours to x", "to x on the 15th at 9",
		},
	} {
		for _, args := range all {
			if got := resolve(p, args, now); !strings.Contains(got, want) {
				t.Errorf("%q: got %q, want an error with %q", args, got, want)
			}
		}
	}
}

func FuzzParseReminder(f *testing.F) {
	for _, seed := range []string{"in 20 minutes to x", `to "x" every Monday at 9:30pm`, "to x on May 5, 2028", "İ tomorrow"} {
		f.Add(seed)
	}
	p, now := newPhraseParser(), time.Date(2027, 3, 27, 10, 15, 0, 0, berlin(f))
	f.Fuzz(func(t *testing.T, args string) {
		r, err := p.parseReminder(args, now, now.Location())
		if err == nil && (r.Text == "" || !strings.Contains(args, r.Text) || (r.At == nil) == (r.LocalTime == "")) {
			t.Errorf("%q gives %+v", args, r)
		}
	})
}
