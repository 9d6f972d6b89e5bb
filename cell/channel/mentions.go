package channel

import (
	"slices"
	"strings"

	"parley/cell/change"
	"parley/internal/topology"
	"parley/internal/wire/markup"
)

// maxMentions bounds the names that one message may have looked up.
const maxMentions = 100

// parsedMentions is what a text may mean by its @s; the directory says which are users.
type parsedMentions struct {
	names    []string // ids and names to look up, each once
	mentions []mention
	all      bool
}

// mention is one @: the first of the names that exists is meant. If none does, orAll says
// that everybody is.
type mention struct {
	names []string
	orAll bool
}

// findMentions reads whom a text calls, as clients draw it; see package markup.
func findMentions(text string) parsedMentions {
	var m parsedMentions
	if strings.IndexByte(text, '@') < 0 && !strings.Contains(text, "<!") {
		return m // as most are
	}
	for s := range markup.Spans(text) {
		switch s.Kind {
		case markup.Everyone:
			m.all = true
		case markup.Person:
			m.add([]string{s.ID}, false)
		case markup.Name:
			if i := slices.IndexFunc(s.Names, markup.IsEveryone); i >= 0 {
				m.add(s.Names[:i], true)
			} else {
				m.add(s.Names, false)
			}
		case markup.Plain, markup.Code, markup.Channel, markup.Link: // call nobody
		}
	}
	return m
}

// add takes one @ in. Of names beyond mentionsMax nobody is found.
func (m *parsedMentions) add(names []string, orAll bool) {
	if len(names) == 0 {
		m.all = m.all || orAll
		return
	}
	m.mentions = append(m.mentions, mention{names, orAll})
	for _, name := range names {
		if len(m.names) < maxMentions && !slices.Contains(m.names, name) {
			m.names = append(m.names, name)
		}
	}
}

// resolve is who is called, sorted, with change.MentionAll first.
func (m *parsedMentions) resolve(found map[string]topology.UserID) []topology.UserID {
	var us []topology.UserID
	all := m.all
	for _, c := range m.mentions {
		i := slices.IndexFunc(c.names, func(name string) bool { return found[name] != "" })
		if i >= 0 {
			us = append(us, found[c.names[i]])
		} else {
			all = all || c.orAll
		}
	}
	slices.Sort(us)
	us = slices.Compact(us)
	if all {
		us = slices.Insert(us, 0, change.MentionAll)
	}
	return us
}
