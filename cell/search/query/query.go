// Package query parses the search syntax that users type.
//
//	deploy failed            both words, in any order
//	"deploy failed"          the exact phrase
//	-staging -"dry run"      exclude a word or phrase
//	from:ann in:#ops         by a user, in a channel; repeat to match any of several
//	before:2026-03-01        before a day, month (2026-03) or year
//	after:2026-03            after it; both also accept a time, 2026-03-01T12:00:00Z
package query

import (
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"parley/cell/search"
	"parley/internal/problem"
)

// Limits of a query.
const (
	RunesMax   = 500 // characters in the whole query
	PhrasesMax = 30  // words and quoted phrases
	WordsMax   = 100 // total words, including those in phrases
	NamesMax   = 20  // from: filters and in: filters, counted separately
)

// Query is a parsed query whose user and channel names are not resolved yet.
type Query struct {
	All, None []search.Phrase
	From, In  []string // as typed, without @ and #
	After     time.Time
	Before    time.Time // zero means no bound
}

// Parse parses a query. Its errors have kind Invalid and describe the mistake.
func Parse(s string) (Query, error) {
	if n := utf8.RuneCountInString(s); n > RunesMax {
		return Query{}, problem.Field("q", "has %d characters; the limit is %d", n, RunesMax)
	}
	if !utf8.ValidString(s) {
		return Query{}, problem.Field("q", "is not valid UTF-8")
	}
	var q Query
	for p := (parser{rest: s}); ; {
		t, more, err := p.next()
		if err != nil {
			return Query{}, err
		}
		if !more {
			break
		}
		if err := q.add(t); err != nil {
			return Query{}, err
		}
	}
	return q, q.check()
}

func (q *Query) check() error {
	words := 0
	for _, ps := range [][]search.Phrase{q.All, q.None} {
		for _, p := range ps {
			words += max(len(p.Words), 1)
		}
	}
	switch {
	case len(q.All)+len(q.None) > PhrasesMax:
		return problem.Field("q", "has more than %d words and quoted phrases", PhrasesMax)
	case words > WordsMax:
		return problem.Field("q", "has more than %d words, including those in quoted phrases", WordsMax)
	case len(q.From) > NamesMax || len(q.In) > NamesMax:
		return problem.Field("q", "has more than %d from: or in: filters", NamesMax)
	case len(q.All)+len(q.From)+len(q.In) > 0:
		return nil
	case len(q.None) > 0:
		return problem.Field("q", "contains only exclusions; add a search term, or a from: or in: filter")
	default:
		return problem.Field("q", "must contain a search term, or a from: or in: filter")
	}
}

// term is one part of a query.
type term struct {
	negated bool
	op      string // "from", "in", "before" or "after"; empty for a word or phrase
	value   string
	raw     string // original text, for error messages
}

// parser splits a query into terms.
type parser struct{ rest string }

// next returns the next term. more is false at the end of the input.
func (p *parser) next() (t term, more bool, err error) {
	p.rest = strings.TrimLeftFunc(p.rest, unicode.IsSpace)
	if p.rest == "" {
		return t, false, nil
	}
	begin := p.rest
	if len(p.rest) > 1 && p.rest[0] == '-' && p.rest[1] != '-' {
		t.negated, p.rest = true, p.rest[1:]
	}
	for _, op := range []string{"from", "in", "before", "after"} {
		if len(p.rest) > len(op) && p.rest[len(op)] == ':' && strings.EqualFold(p.rest[:len(op)], op) {
			t.op, p.rest = op, p.rest[len(op)+1:]
			break
		}
	}
	t.value, err = p.value()
	t.raw = begin[:len(begin)-len(p.rest)]
	return t, true, err
}

// value consumes a quoted phrase, or the text up to the next space or quote.
func (p *parser) value() (v string, err error) {
	if q, ok := openQuote(p.rest); ok {
		inner := p.rest[len(q):]
		end := strings.IndexFunc(inner, isCloseQuote)
		if end < 0 {
			return "", problem.Field("q", "the quote in %s is not closed", shorten(p.rest))
		}
		_, n := utf8.DecodeRuneInString(inner[end:])
		p.rest = inner[end+n:]
		return inner[:end], nil
	}
	end := strings.IndexFunc(p.rest, func(r rune) bool { return unicode.IsSpace(r) || r == '"' })
	if end < 0 {
		end = len(p.rest)
	}
	v, p.rest = p.rest[:end], p.rest[end:]
	return v, nil
}

// openQuote returns the quotation mark that s starts with. It accepts curly quotes, which phone
// keyboards insert.
func openQuote(s string) (string, bool) {
	for _, q := range []string{`"`, "“", "„", "”"} {
		if strings.HasPrefix(s, q) {
			return q, true
		}
	}
	return "", false
}

func isCloseQuote(r rune) bool { return r == '"' || r == '”' || r == '“' }

const shownMax = 40

// shorten truncates part of a query for an error message.
func shorten(s string) string {
	if r := []rune(s); len(r) > shownMax {
		return string(r[:shownMax]) + "…"
	}
	return s
}

func (q *Query) add(t term) error {
	if t.op != "" && t.negated {
		return problem.Field("q", "%s: only words and quoted phrases can be excluded with -", shorten(t.raw))
	}
	if t.op != "" && strings.TrimSpace(t.value) == "" {
		return problem.Field("q", "%s: needs a value directly after the colon, with no space", t.op)
	}
	switch t.op {
	case "from":
		q.From = append(q.From, strings.TrimPrefix(t.value, "@"))
	case "in":
		q.In = append(q.In, strings.TrimPrefix(t.value, "#"))
	case "before", "after":
		first, end, ok := Moment(t.value)
		switch {
		case !ok:
			return problem.Field("q", "%s:%s is not a valid date: use a format like %s", t.op, shorten(t.value), MomentForms)
		case t.op == "after" && end.After(q.After):
			q.After = end
		case t.op == "before" && (q.Before.IsZero() || first.Before(q.Before)):
			q.Before = first
		}
	default:
		q.addPhrase(t)
	}
	return nil
}

// addPhrase adds a word or quoted phrase. It ignores one without a searchable term, such as a lone
// dash.
func (q *Query) addPhrase(t term) {
	p, ok := search.PhraseOf(t.value)
	switch {
	case !ok:
	case t.negated:
		q.None = append(q.None, p)
	default:
		q.All = append(q.All, p)
	}
}

// Moment parses a year, month, day or RFC 3339 time and returns the half-open interval that it
// covers. Dates are in UTC.
func Moment(s string) (first, end time.Time, ok bool) {
	for _, f := range []struct {
		layout        string
		years, months int
		days          int
	}{{layout: "2006", years: 1}, {layout: "2006-01", months: 1}, {layout: "2006-01-02", days: 1}} {
		if t, err := time.Parse(f.layout, s); err == nil {
			return t, t.AddDate(f.years, f.months, f.days), true
		}
	}
	t, err := time.Parse(time.RFC3339Nano, s)
	return t, t.Add(time.Microsecond), err == nil
}

// MomentForms lists the formats that Moment accepts, for error messages.
const MomentForms = "2026, 2026-03, 2026-03-01 or 2026-03-01T12:00:00Z"
