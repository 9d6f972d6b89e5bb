package scheduler

import (
	"time"

	"parley/cell/directory"
	"parley/cell/dnd"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// A wall time is the reading of a clock, held in a time.Time in UTC. It occurs when the clocks of a zone
// first reach or pass it: a time that a clock change skips occurs at the change, and a repeated time
// occurs only the first time.

const day = 24 * time.Hour

// wallTime returns what the clocks in zone show at an instant.
func wallTime(at time.Time, zone *time.Location) time.Time {
	_, offset := at.In(zone).Zone()
	return at.UTC().Add(time.Duration(offset) * time.Second)
}

// setTime makes an item due at the time that a request gives as an instant or as a wall time.
func setTime(item *directory.Scheduled, at *chat.Timestamp, local string, zone *time.Location, now time.Time) error {
	var wall, due time.Time
	switch {
	case (at == nil) == (local == ""):
		return problem.Field("at", "send either at or local_time")
	case at != nil:
		due = time.UnixMicro(int64(*at))
		wall = wallTime(due, zone)
	default:
		var err error
		if wall, err = time.Parse(chat.LocalTimeLayout, local); err != nil {
			return problem.Field("local_time", "must be a date and time such as 2027-03-01T09:00")
		}
		due = dnd.FirstInstant(wall, zone)
	}
	if !due.After(now) {
		return problem.New(problem.Invalid, "%s is in the past; choose a later time", formatTime(due, zone))
	}
	if due.After(now.AddDate(chat.ScheduledYearsMax, 0, 0)) {
		return problem.New(problem.Invalid, "%s is more than %d years ahead; choose an earlier time", formatTime(due, zone), chat.ScheduledYearsMax)
	}
	if !occursOn(item.Repeat, wall, wall) {
		due = nextOccurrence(item.Repeat, wall, due, zone)
	}
	item.Wall, item.Due, item.Failure = wall.UnixMicro(), due.UnixMicro(), ""
	return nil
}

// nextOccurrence returns the first instant after a given one at which a recurring item is due. first is
// the wall time of its first occurrence.
func nextOccurrence(repeat string, first, after time.Time, zone *time.Location) time.Time {
	clock := first.Sub(first.Truncate(day))
	for date := wallTime(after, zone).Truncate(day); ; date = date.Add(day) {
		if at := dnd.FirstInstant(date.Add(clock), zone); at.After(after) && occursOn(repeat, first, date) {
			return at
		}
	}
}

// occursOn reports whether an item occurs on a date. A monthly item occurs on the last day of a month
// that is too short.
func occursOn(repeat string, first, date time.Time) bool {
	switch repeat {
	case chat.RepeatWeekdays:
		return date.Weekday() != time.Saturday && date.Weekday() != time.Sunday
	case chat.RepeatWeekly:
		return date.Weekday() == first.Weekday()
	case chat.RepeatMonthly:
		last := time.Date(date.Year(), date.Month()+1, 0, 0, 0, 0, 0, time.UTC)
		return date.Day() == min(first.Day(), last.Day())
	default:
		return true
	}
}

func formatTime(at time.Time, zone *time.Location) string {
	return at.In(zone).Format("Mon, 2 Jan 2006 at 15:04") + " (" + zone.String() + ")"
}
