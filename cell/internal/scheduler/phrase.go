package scheduler

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/olebedev/when/rules"
	"github.com/olebedev/when/rules/en"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// The rules of github.com/olebedev/when recognize the parts of an English time phrase. Its parser is not
// used, because it accepts a part anywhere in a text, treats a day as 24 hours, and turns February 30 into
// March 2. Here a phrase must consist of parts only, and dates are computed on wall times.

// defaultHour is the time of day of a phrase that has none.
const defaultHour = 9

// phrase is a parsed time. It has either a delay or a wall time.
type phrase struct {
	delay  time.Duration
	wall   time.Time
	repeat string
	err    error // set if the words form a time that does not exist
}

// phraseParser parses time phrases.
type phraseParser struct {
	dates, clocks []rules.Rule
	weekday       rules.Rule
	daytime       rules.Rule
	deadline      rules.Rule
}

var (
	bareHour    = regexp.MustCompile(`\bat (\d{1,2})( o'clock)?( [^ap]| a[^m]|$)`)
	isoDate     = regexp.MustCompile(`\b\d{4}-\d\d-\d\d\b`)
	fullYear    = regexp.MustCompile(`\b20\d\d\b`)
	inMonths    = regexp.MustCompile(`\bin (a|\d{1,2}) (month|year)s?\b`)
	shortUnit   = regexp.MustCompile(`^in (\d{1,6}|[a-z ]+?) ?(second|min|hour)`)
	longUnit    = regexp.MustCompile(`\bin (\d{1,4}|[a-z ]+?) ?(day|week)`)
	recurrence  = regexp.MustCompile(`\bevery (day|weekday|week|month)\b|\bevery\b`)
	onlyFillers = regexp.MustCompile(`^(\s|,|\bat\b|\bon\b|\bin\b|\bthe\b)*$`)
	// endsWithFiller keeps "tomorrow at" from being a phrase.
	endsWithFiller = regexp.MustCompile(`\b(at|on|in|the)$`)
	// startsWithFiller keeps the "in" of "check in tomorrow" and the "on" of "turn it on at 9" out of a phrase.
	startsWithFiller = regexp.MustCompile(`^(at [^\dn]|in (on|at|in|today|tomorrow|every|this|next)\b|on (on|at|in|today|tomorrow|every|this|next)\b)`)
)

func newPhraseParser() *phraseParser {
	return &phraseParser{
		weekday: en.Weekday(rules.Override), daytime: en.CasualTime(rules.Override), deadline: en.Deadline(rules.Override),
		dates:  []rules.Rule{en.CasualDate(rules.Override), en.ExactMonthDate(rules.Override)},
		clocks: []rules.Rule{en.HourMinute(rules.Override), en.Hour(rules.Override)},
	}
}

// phraseScan is the state of one parse. It removes each part that it recognizes from rest.
type phraseScan struct {
	rest string
	now  time.Time // a wall time
}

// take applies a rule, and returns its result and the text that it matched, if any.
func (s *phraseScan) take(rule rules.Rule) (c rules.Context, matched string) {
	m := rule.Find(s.rest)
	if m == nil {
		return c, ""
	}
	if ok, err := m.Apply(&c, &rules.Options{Morning: defaultHour}, s.now); !ok || err != nil {
		return rules.Context{}, ""
	}
	s.rest = s.rest[:m.Left] + " " + s.rest[m.Right:]
	return c, strings.TrimSpace(m.Text)
}

// cut removes the first match of an expression, and returns it with its groups, or nil.
func (s *phraseScan) cut(re *regexp.Regexp) []string {
	match := re.FindStringSubmatch(s.rest)
	if at := re.FindStringIndex(s.rest); at != nil {
		s.rest = s.rest[:at[0]] + " " + s.rest[at[1]:]
	}
	return match
}

// parse reports whether text is a time phrase and nothing else. now is a wall time.
func (p *phraseParser) parse(text string, now time.Time) (phrase, bool) {
	text = strings.TrimRight(strings.Join(strings.Fields(strings.ToLower(text)), " "), ",:!")
	text = strings.NewReplacer("a.m.", "am", "p.m.", "pm", "next week", "on monday", "midnight", "12am", "tonight", "today evening").Replace(text)
	if startsWithFiller.MatchString(text) || endsWithFiller.MatchString(text) {
		return phrase{}, false
	}
	s := &phraseScan{rest: bareHour.ReplaceAllString(strings.TrimSuffix(text, "."), "at $1:00$3"), now: now}
	if shortUnit.MatchString(s.rest) {
		if c, matched := s.take(p.deadline); matched != "" {
			return phrase{delay: c.Duration, repeat: chat.RepeatNever}, strings.TrimSpace(s.rest) == ""
		}
	}
	out := phrase{repeat: chat.RepeatNever}
	every, iso := s.cut(recurrence), s.cut(isoDate)
	clock, hasClock := p.takeClock(s)
	date, kind, err := p.takeDate(s, iso)
	if every != nil {
		if out.repeat = repeatOf(every[1], kind, hasClock); out.repeat == "" {
			return out, false
		}
	}
	out.wall, out.err = date.Add(clock), err
	if every != nil || kind == dateNone {
		out.wall = nextOccurrence(out.repeat, out.wall, now, time.UTC)
	}
	return out, onlyFillers.MatchString(s.rest) && (hasClock || kind != dateNone || every != nil)
}

// repeatOf returns the recurrence of a phrase with "every" and a unit, or "" if it is not supported.
func repeatOf(unit string, kind dateKind, hasClock bool) string {
	switch {
	case kind == dateWeekday && (unit == "" || unit == "week"):
		return chat.RepeatWeekly
	case kind != dateNone:
		return ""
	case unit == "" && hasClock: // "every morning"
		return chat.RepeatDaily
	default:
		return map[string]string{"day": chat.RepeatDaily, "weekday": chat.RepeatWeekdays, "week": chat.RepeatWeekly, "month": chat.RepeatMonthly}[unit]
	}
}

// takeClock returns the time of day. Without "am" or "pm", 1 to 6 o'clock is in the afternoon.
func (p *phraseParser) takeClock(s *phraseScan) (_ time.Duration, found bool) {
	daytime, word := s.take(p.daytime)
	for _, rule := range p.clocks {
		before := s.rest
		c, matched := s.take(rule)
		if matched == "" || strings.Contains(matched, "-") { // "10-15" is rarely a time
			s.rest = before
			continue
		}
		hour := *c.Hour
		switch meridiem := strings.ContainsAny(matched, "ap"); {
		case hour == 12 && strings.Contains(matched, "a"): // the library takes 12am for noon
			hour = 0
		case meridiem || hour >= 12 || matched[0] == '0':
		case word != "" && *daytime.Hour >= 12, word == "" && hour <= 6:
			hour += 12
		}
		return time.Duration(hour)*time.Hour + time.Duration(*c.Minute)*time.Minute, true
	}
	if word != "" {
		return time.Duration(*daytime.Hour) * time.Hour, true
	}
	return defaultHour * time.Hour, false
}

// dateKind states how a phrase gives its date.
type dateKind int

const (
	dateNone dateKind = iota
	dateWeekday
	dateOther
)

// takeDate returns the midnight that starts the phrase's date, which is today if it has none. iso is the match
// of isoDate.
func (p *phraseParser) takeDate(s *phraseScan, iso []string) (time.Time, dateKind, error) {
	today := s.now.Truncate(day)
	if iso != nil {
		date, err := time.Parse(time.DateOnly, iso[0])
		if err != nil {
			return today, dateOther, errNoSuchDate(iso[0])
		}
		return date, dateOther, nil
	}
	if m := s.cut(inMonths); m != nil { // the library loses the year
		n, _ := strconv.Atoi(strings.Replace(m[1], "a", "1", 1)) // the expression allows only numbers
		if m[2] == "year" {
			n *= 12
		}
		month := today.AddDate(0, n, 1-today.Day())
		return month.AddDate(0, 0, min(today.Day(), month.AddDate(0, 1, -1).Day())-1), dateOther, nil
	}
	if longUnit.MatchString(s.rest) {
		if c, matched := s.take(p.deadline); matched != "" {
			return today.Add(c.Duration.Truncate(day)), dateOther, nil
		}
	}
	if c, matched := s.take(p.weekday); matched != "" {
		return today.Add(c.Duration), dateWeekday, nil
	}
	return p.takeCalendarDate(s)
}

// takeCalendarDate handles dates such as "tomorrow" and "March 3". A date without a year is the next such date.
func (p *phraseParser) takeCalendarDate(s *phraseScan) (time.Time, dateKind, error) {
	today, before := s.now.Truncate(day), s.rest
	year := s.cut(fullYear)
	for _, rule := range p.dates {
		c, matched := s.take(rule)
		switch {
		case matched == "" || matched == "now":
		case c.Month == nil && year == nil:
			return today.Add(c.Duration), dateOther, nil
		case c.Month != nil && c.Day != nil:
			y := today.Year()
			if year != nil {
				y, _ = strconv.Atoi(year[0]) // the expression allows only numbers
			} else if *c.Month*100+*c.Day < int(today.Month())*100+today.Day() {
				y++
			}
			date := time.Date(y, time.Month(*c.Month), *c.Day, 0, 0, 0, 0, time.UTC)
			if date.Day() != *c.Day {
				return today, dateOther, errNoSuchDate(matched)
			}
			return date, dateOther, nil
		}
	}
	s.rest = before
	return today, dateNone, nil
}

func errNoSuchDate(text string) error {
	return problem.New(problem.Invalid, "the date %q does not exist", text)
}
