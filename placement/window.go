package placement

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Window is a weekly recurring time window in UTC.
type Window struct {
	days     [7]bool // weekdays on which the window opens
	from, to int     // minutes since midnight; if to <= from, the window closes the next day
}

const minutesPerDay = 24 * 60

// ParseWindow parses a daily window such as "22:00-06:00", or one for specific days such as
// "Sat,Sun 00:00-24:00".
func ParseWindow(s string) (w Window, err error) {
	days, hours, hasDays := strings.Cut(strings.TrimSpace(s), " ")
	if !hasDays {
		days, hours = "", days
	}
	from, to, hasRange := strings.Cut(strings.TrimSpace(hours), "-")
	w.from, err = parseTimeOfDay(from)
	if err == nil {
		w.to, err = parseTimeOfDay(to)
	}
	if !hasRange || err != nil || w.from == minutesPerDay || w.from == w.to {
		return w, fmt.Errorf("invalid window %.40q: use a form such as 22:00-06:00 or Sat,Sun 00:00-24:00, in UTC", s)
	}
	for name := range strings.SplitSeq(days, ",") {
		if days == "" {
			w.days = [7]bool{true, true, true, true, true, true, true}
			break
		}
		i := -1
		for d := time.Sunday; d <= time.Saturday; d++ {
			if strings.EqualFold(name, d.String()) || strings.EqualFold(name, d.String()[:3]) {
				i = int(d)
			}
		}
		if i < 0 {
			return w, fmt.Errorf("invalid day %.40q: use Mon, Tue, Wed, Thu, Fri, Sat or Sun", name)
		}
		w.days[i] = true
	}
	return w, nil
}

func parseTimeOfDay(s string) (int, error) {
	h, m, _ := strings.Cut(strings.TrimSpace(s), ":")
	hours, err := strconv.ParseUint(h, 10, 8)
	if err != nil {
		return 0, err
	}
	minutes, err := strconv.ParseUint(m, 10, 8)
	if err != nil {
		return 0, err
	}
	if at := int(hours*60 + minutes); len(m) == 2 && minutes < 60 && at <= minutesPerDay {
		return at, nil
	}
	return 0, strconv.ErrRange
}

// Open reports whether a time is in the window.
func (w Window) Open(at time.Time) bool {
	at = at.UTC()
	now, today := at.Hour()*60+at.Minute(), int(at.Weekday())
	if w.to > w.from {
		return w.days[today] && now >= w.from && now < w.to
	}
	return w.days[today] && now >= w.from || w.days[(today+6)%7] && now < w.to
}
