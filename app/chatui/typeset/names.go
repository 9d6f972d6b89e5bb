package typeset

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// Names caches the user and channel names visible to the current user. It is safe for concurrent
// use.
type Names struct {
	mu           sync.RWMutex
	me           topology.UserID
	users        map[topology.UserID]chat.User
	byName       map[string]topology.UserID // exact name
	folded       map[string]topology.UserID // case-folded name
	displayCount map[string]int             // number of users per case-folded display name
	channels     map[topology.ChannelID]string
	newest       topology.UserID
	version      int
}

// NewNames returns an empty cache for the user me.
func NewNames(me topology.UserID) *Names {
	return &Names{
		me: me, users: map[topology.UserID]chat.User{}, byName: map[string]topology.UserID{}, folded: map[string]topology.UserID{},
		displayCount: map[string]int{}, channels: map[topology.ChannelID]string{},
	}
}

// AddPeople adds or updates users.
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

// AddChannels adds channels that are visible to the current user.
func (n *Names) AddChannels(chs ...chat.Channel) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, ch := range chs {
		if name := sanitizeName(ch.Name); ch.Kind == "" && n.channels[ch.ID] != name {
			n.channels[ch.ID] = name
			n.version++
		}
	}
}

// Edition returns a version number that changes with the names, for invalidating rendered text.
func (n *Names) Edition() int {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.version
}

// Newest returns the highest known user ID. Users created later have higher IDs.
func (n *Names) Newest() topology.UserID {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.newest
}

// Person returns a user's display name, followed by the user name if it is ambiguous. It returns
// the ID of an unknown user.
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

// FindUser looks up a user by name, preferring an exact match, or by ID.
func (n *Names) FindUser(name string) (topology.UserID, bool) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	id := cmp.Or(n.byName[name], n.folded[markup.Fold(name)], n.users[topology.UserID(name)].ID)
	return id, id != ""
}

// People returns mentions for the active users whose name or display name starts with prefix, with
// the current user last. Users with spaces in their name are mentioned by ID.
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

// Channels returns the names of the channels visible to the current user.
func (n *Names) Channels() []string {
	n.mu.RLock()
	defer n.mu.RUnlock()
	names := make([]string, 0, len(n.channels))
	for _, name := range n.channels {
		names = append(names, "#"+name)
	}
	return names
}

// Channel returns "#name" for a channel and whether it is visible to the current user.
func (n *Names) Channel(id topology.ChannelID) (string, bool) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	name, ok := n.channels[id]
	return "#" + name, ok
}

// resolveMention returns the first candidate name of an @mention that resolves, or "", and whether
// it mentions the current user.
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

// Strangers returns the unknown users among the author of m and the users it mentions by ID.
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

// Calls reports whether text mentions the current user, by the same rules as the server.
func (n *Names) Calls(text string) bool {
	if !strings.Contains(text, "@") && !strings.Contains(text, "<!") {
		return false // fast path
	}
	return slices.ContainsFunc(n.parts(text, false), func(p part) bool { return p.style&Mine != 0 })
}

// Knows reports whether the user is in the cache.
func (n *Names) Knows(id topology.UserID) bool {
	_, ok := n.displayName(id)
	return ok
}

// sanitizeName collapses white space and neutralizes control characters.
func sanitizeName(name string) string { return strings.Join(strings.Fields(Printable(name)), " ") }
