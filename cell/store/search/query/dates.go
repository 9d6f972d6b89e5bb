package query

import (
	"strings"
	"time"

	"parley/cell/store/search/text"
	"parley/internal/problem"
)

// MomentForms lists the formats that MomentAt accepts, for error messages.
const MomentForms = "2026, 2026-03, 2026-03-01 or 2026-03-01T12:00:00Z"

// addDate narrows the query's time range with a before:, after:, on: or during: filter.
func (q *Query) addDate(t term, now time.Time) error {
	first, end, ok := MomentAt(t.value, now)
	if !ok {
		return problem.Field("q", "the value of %s:%s is not a valid date: use today, yesterday, the name of a month, or a format like %s", t.op, shorten(t.value), MomentForms)
	}
	switch t.op {
	case "before":
		first, end = time.Time{}, first
	case "after":
		first, end = end, time.Time{}
	}
	if first.After(q.After) {
		q.After = first
	}
	if !end.IsZero() && (q.Before.IsZero() || end.Before(q.Before)) {
		q.Before = end
	}
	return nil
}

// MomentAt parses a year, month, day, "today", "yesterday" or RFC 3339 time and returns the half-open
// interval that it covers. Dates are in the time zone of now. A month's name means its latest occurrence.
// It also accepts German words, and German dates such as 24.12.2026.
func MomentAt(s string, now time.Time) (first, end time.Time, ok bool) {
	switch strings.ToLower(s) {
	case "today", "heute":
		s = now.Format(time.DateOnly)
	case "yesterday", "gestern":
		s = daysBefore(now, 1)
	case "vorgestern":
		s = daysBefore(now, 2)
	default:
		if month, ok := latestMonth(s, now); ok {
			s = month.Format("2006-01")
		}
	}
	for _, f := range []struct {
		layout              string
		years, months, days int
	}{{layout: "2006", years: 1}, {layout: "2006-01", months: 1}, {layout: time.DateOnly, days: 1}, {layout: "2.1.2006", days: 1}} {
		if t, err := time.Parse(f.layout, s); err == nil {
			return startOfDay(t, now.Location()), startOfDay(t.AddDate(f.years, f.months, f.days), now.Location()), true
		}
	}
	t, err := time.Parse(time.RFC3339Nano, s)
	return t, t.Add(time.Microsecond), err == nil
}

func daysBefore(now time.Time, days int) string {
	return time.Date(now.Year(), now.Month(), now.Day()-days, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
}

// latestMonth returns the latest month up to now that has an English or German name, or its first three letters.
func latestMonth(name string, now time.Time) (time.Time, bool) {
	german := [...]string{"januar", "februar", "marz", "april", "mai", "juni", "juli", "august", "september", "oktober", "november", "dezember"}
	name = text.Fold(name)
	for ago := range time.December {
		t := time.Date(now.Year(), now.Month()-ago, 1, 0, 0, 0, 0, time.UTC)
		for _, full := range []string{strings.ToLower(t.Month().String()), german[t.Month()-1]} {
			if name == full || name == full[:3] {
				return t, true
			}
		}
	}
	return time.Time{}, false
}

// startOfDay returns the first instant of a calendar date in a time zone.
func startOfDay(date time.Time, zone *time.Location) time.Time {
	t := time.Date(date.Year(), date.Month(), date.Day(), 0, 0, 0, 0, zone)
	if t.Day() == date.AddDate(0, 0, -1).Day() { // daylight saving time skipped midnight
		_, t = t.ZoneBounds()
	}
	return t
}
