// Package alert decides when to tell an operator about a problem: once when it has lasted, again daily, and when it
// has ended.
package alert

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"parley/internal/operator"
)

const (
	reminderInterval = 24 * time.Hour
	// maxListed limits the problems in each section of a message, and maxProblemBytes the length of one.
	maxListed       = 20
	maxProblemBytes = 600
	// maxOpen limits the problems that a State remembers.
	maxOpen = 200
)

// Tracker filters out the problems, and the recoveries, that do not last.
type Tracker struct {
	After time.Duration

	began time.Time
	seen  map[string]sighting
}

type sighting struct {
	text        string
	first, last time.Time // of the latest run of checks that found it
	present     bool
}

// Observe records the problems that a check has found.
func (t *Tracker) Observe(problems []string, now time.Time) {
	if t.seen == nil {
		t.began, t.seen = now, map[string]sighting{}
	}
	found := map[string]bool{}
	for _, text := range problems {
		key := operator.ProblemKey(text)
		s := t.seen[key]
		if !s.present {
			s.first = now
		}
		if !found[key] {
			s.text = strings.ToValidUTF8(text[:min(len(text), maxProblemBytes)], "")
		}
		s.last, s.present, found[key] = now, true, true
		t.seen[key] = s
	}
	for key, s := range t.seen {
		s.present = found[key]
		if t.seen[key] = s; !s.present && now.Sub(s.last) >= t.After {
			delete(t.seen, key)
		}
	}
}

// Reset forgets all observations, because checks have been interrupted.
func (t *Tracker) Reset() { t.seen = nil }

// State is what one destination has been told.
type State struct {
	Open map[string]string `json:"open,omitempty"` // the problems' texts, by key
	Sent time.Time         `json:"sent,omitzero"`
}

// Message is an alert in plain text.
type Message struct{ Subject, Text string }

// Next returns the message that is due for a destination, and the state after it has been delivered. site names the
// installation.
func (t *Tracker) Next(was State, site string, now time.Time) (m Message, next State, due bool) {
	next = State{Open: map[string]string{}, Sent: now}
	var added, lasting, ended []string
	for _, key := range slices.Sorted(maps.Keys(was.Open)) {
		s, seen := t.seen[key]
		if !seen && now.Sub(t.began) >= t.After {
			ended = append(ended, key)
			continue
		}
		if next.Open[key] = was.Open[key]; seen {
			next.Open[key] = s.text
		}
		lasting = append(lasting, next.Open[key])
	}
	for _, key := range slices.Sorted(maps.Keys(t.seen)) {
		if s := t.seen[key]; s.present && s.last.Sub(s.first) >= t.After && was.Open[key] == "" && len(next.Open) < maxOpen {
			next.Open[key], added = s.text, append(added, s.text)
		}
	}
	switch {
	case len(added) > 0:
		m.Subject = fmt.Sprintf("Parley at %s has a problem: %s", site, operator.ProblemKey(added[0]))
	case len(ended) > 0 && len(lasting) == 0:
		m.Subject = fmt.Sprintf("Parley at %s has recovered", site)
	case len(ended) > 0:
		m.Subject = fmt.Sprintf("Parley at %s has partly recovered", site)
	case len(lasting) > 0 && now.Sub(was.Sent) >= reminderInterval:
		m.Subject = fmt.Sprintf("Parley at %s still has a problem: %s", site, operator.ProblemKey(lasting[0]))
	default:
		return m, was, false
	}
	m.Text = section("New", added) + section("Ended", ended) + section("Continuing", lasting) + "For details, run on a machine of the cluster: parley status\n"
	return m, next, true
}

func section(title string, problems []string) string {
	if len(problems) == 0 {
		return ""
	}
	listed := slices.Clone(problems[:min(len(problems), maxListed)])
	if more := len(problems) - len(listed); more > 0 {
		listed = append(listed, fmt.Sprintf("and %d more", more))
	}
	return title + ":\n- " + strings.Join(listed, "\n- ") + "\n\n"
}
