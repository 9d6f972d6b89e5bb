package scheduler

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// phraseWordsMax is the number of words in the longest time phrase.
const phraseWordsMax = 10

var (
	word       = regexp.MustCompile(`\S+`)
	quoted     = regexp.MustCompile(`(?s)^(.*?)["“](.+)["”](.*)$`)
	leadingTo  = regexp.MustCompile(`(?i)^(to|that|about)(\s+|$)`)
	trailingTo = regexp.MustCompile(`(?i)(^|\s+)(to|that|about)$`)
	// A text that starts or ends like this next to a time phrase is the rest of a time that is not supported.
	timeAtStart = regexp.MustCompile(`(?i)^(and\b|or\b|every\b|(at |in |on |the |on the )?\d|(utc|gmt|[a-z]{1,2}[sd]t|cet)\s+to\b)`)
	timeAtEnd   = regexp.MustCompile(`(?i)(\bevery( other| \d+)?( \w+day| days| weeks?| months?| hours?| year)?(,| and| or)?|\b\d+[/.]\d+([/.]\d*)?|\bthe \d+(st|nd|rd|th)|\bafter|\bin \d+ \w+ and)$`)
)

// parseReminder converts the arguments of /remind after the recipient. The time is at the start or at the
// end, or around a text in quotation marks.
func (p *phraseParser) parseReminder(args string, now time.Time, zone *time.Location) (chat.ScheduleRequest, error) {
	text, when, ok := p.split(args, wallTime(now, zone))
	r := chat.ScheduleRequest{Kind: chat.ScheduledReminder, Text: text, Repeat: when.repeat}
	switch {
	case !ok:
		return r, problem.New(problem.Invalid, `cannot find a time in the reminder; start or end it with one such as "in 20 minutes", "tomorrow at 9", "on March 3 at 14:30" or "every weekday at 9am"`)
	case when.err != nil:
		return r, when.err
	case text == "":
		return r, problem.New(problem.Invalid, "the reminder has no text; add what to remind you of, such as: in 20 minutes to call Ann")
	case when.wall.IsZero():
		r.At = new(chat.Timestamp(now.Add(when.delay).UnixMicro()))
	default:
		r.LocalTime = when.wall.Format(chat.LocalTimeLayout)
	}
	return r, nil
}

// split separates the text from the longest time phrase.
func (p *phraseParser) split(args string, now time.Time) (text string, when phrase, ok bool) {
	if m := quoted.FindStringSubmatch(args); m != nil {
		around := trailingTo.ReplaceAllString(strings.TrimSpace(m[1]), "") + " " + m[3]
		if when, ok = p.parse(around, now); ok {
			return m[2], when, true
		}
	}
	words := word.FindAllStringIndex(args, -1)
	n := min(len(words), phraseWordsMax)
	for _, last := range slices.Backward(words[:n]) {
		if when, ok = p.parse(args[:last[1]], now); ok {
			text = strings.TrimSpace(args[last[1]:])
			return leadingTo.ReplaceAllString(text, ""), when, !timeAtStart.MatchString(text)
		}
	}
	for _, first := range words[len(words)-n:] {
		if when, ok = p.parse(args[first[0]:], now); ok {
			text = strings.TrimSpace(args[:first[0]])
			return leadingTo.ReplaceAllString(text, ""), when, !timeAtEnd.MatchString(text)
		}
	}
	return "", when, false
}
