package typeset

import (
	"slices"
	"strings"
	"sync"

	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// Names are the people and channels of a workspace as one of the people knows them. They
// may be used from any goroutine.
type Names struct {
	mu           sync.RWMutex
	me           topology.UserID
	users        map[topology.UserID]chat.User
	byName       map[string]topology.UserID // by name
	folded       map[string]topology.UserID // by name, as names are compared
	displayCount map[string]int             // how many have a display name, as names are compared
	channels     map[topology.ChannelID]string
	newest       topology.UserID
	version      int
}

// NewNames are none yet, for a reader.
func NewNames(me topology.UserID) *Names {
	return &Names{
		me: me, users: map[topology.UserID]chat.User{}, byName: map[string]topology.UserID{}, folded: map[string]topology.UserID{},
		displayCount: map[string]int{}, channels: map[topology.ChannelID]string{},
	}
}

// AddPeople adds people, or gives those that are there other names.
func (n *Names) AddPeople(us ...chat.User) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, u := range us {
		u.Name, u.DisplayName = sanitizeName(u.Name), sanitizeName(u.DisplayName)
		if was, ok := n.users[u.ID]; ok {
			n.displayCount[markup.Fold(was.DisplayName)]--
		}
		n.users[u.ID] = u
		n.byName[u.Name] = u.ID
		if key := markup.Fold(u.Name); n.folded[key] == "" {
			n.folded[key] = u.ID
		}
		n.displayCount[markup.Fold(u.DisplayName)]++
		n.newest = max(n.newest, u.ID)
	}
	n.version++
}

// AddChannels adds channels that the reader may see.
func (n *Names) AddChannels(chs ...chat.Channel) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, ch := range chs {
		if name := sanitizeName(ch.Name); n.channels[ch.ID] != name {
			n.channels[ch.ID] = name
			n.version++
		}
	}
}

// Edition is another number when names have changed: what was drawn may be out of date.
func (n *Names) Edition() int {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.version
}

// Newest is the last person of all, by id: who comes to a workspace comes behind.
func (n *Names) Newest() topology.UserID {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.newest
}

// Person is how somebody is shown: by display name, and where that could be somebody
// else's, by name, too. Who isn't known has their id.
func (n *Names) Person(id topology.UserID) string {
	if name, ok := n.displayName(id); ok {
		return name
	}
	return sanitizeName(string(id))
}

func (n *Names) displayName(id topology.UserID) (string, bool) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	u, ok := n.users[id]
	if !ok || u.DisplayName == "" {
		return u.Name, ok
	}
	key := markup.Fold(u.DisplayName)
	if key == markup.Fold(u.Name) {
		return u.DisplayName, true
	}
	if other := n.folded[key]; n.displayCount[key] > 1 || other != "" {
		return u.DisplayName + " (" + u.Name + ")", true
	}
	return u.DisplayName, true
}

// People are the words that call those whose name, or display name, begins so: the reader
// last, nobody who was deactivated. Who has a name of several words is called by id.
func (n *Names) People(prefix string) []string {
	n.mu.RLock()
	defer n.mu.RUnlock()
	prefix = markup.Fold(prefix)
	var found []chat.User
	for _, u := range n.users {
		if !u.Inactive && (strings.HasPrefix(markup.Fold(u.Name), prefix) || strings.HasPrefix(markup.Fold(u.DisplayName), prefix)) {
			found = append(found, u)
		}
	}
	slices.SortFunc(found, func(a, b chat.User) int {
		switch n.me {
		case a.ID:
			return 1
		case b.ID:
			return -1
		}
		return strings.Compare(a.Name, b.Name)
	})
	words := make([]string, len(found))
	for i, u := range found {
		if words[i] = "@" + u.Name; strings.ContainsRune(u.Name, ' ') {
			words[i] = "<@" + string(u.ID) + ">"
		}
	}
	return words
}

// Channels are the names of the channels that the reader may see.
func (n *Names) Channels() []string {
	n.mu.RLock()
	defer n.mu.RUnlock()
	names := make([]string, 0, len(n.channels))
	for _, name := range n.channels {
		names = append(names, "#"+name)
	}
	return names
}

// Channel is how a channel is shown; false if the reader can't see it.
func (n *Names) Channel(id topology.ChannelID) (string, bool) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	name, ok := n.channels[id]
	return "#" + name, ok
}

// resolveMention is which of the names behind an @ counts, and whether that calls the reader;
// "" = nobody has any.
func (n *Names) resolveMention(names []string) (name string, mine bool) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for _, name := range names {
		if markup.IsEveryone(name) {
			return name, true
		}
		id := n.byName[name]
		if id == "" {
			id = n.folded[markup.Fold(name)]
		}
		if id != "" {
			return name, id == n.me
		}
	}
	return "", false
}

// Strangers are those who aren't known of a message's author and the people it names by id.
func (n *Names) Strangers(m chat.Message) []topology.UserID {
	var ids []topology.UserID
	add := func(id topology.UserID) {
		if !n.Knows(id) {
			ids = append(ids, id)
		}
	}
	add(m.UserID)
	if strings.Contains(m.Text, "<@") {
		for _, s := range markup.Parse(m.Text) {
			if s.Kind == markup.Person {
				add(topology.UserID(s.ID))
			}
		}
	}
	return ids
}

// Calls reports whether a text calls the reader, as the cell finds it.
func (n *Names) Calls(text string) bool {
	if !strings.Contains(text, "@") && !strings.Contains(text, "<!") {
		return false // as most
	}
	return slices.ContainsFunc(n.parts(text, false), func(p part) bool { return p.style&Mine != 0 })
}

// Knows reports whether somebody is known.
func (n *Names) Knows(id topology.UserID) bool {
	_, ok := n.displayName(id)
	return ok
}

// sanitizeName is a name in one line, without what would steer a terminal.
func sanitizeName(name string) string { return strings.Join(strings.Fields(Printable(name)), " ") }
