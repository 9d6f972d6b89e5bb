package directory

import (
	"slices"
	"sync"
	"time"

	"parley/internal/topology"
)

const (
	// sessionListTTL covers the resumption of all sessions after a failover.
	sessionListTTL = time.Minute
	// sessionListRows limits the memberships in a sessionLists, which then takes about 30 MB.
	sessionListRows = 500_000
)

// sessionLists caches the channel lists of users who have just opened a session, which reads its list about
// six times. Only an embedded directory has one, and the methods do nothing if it is nil.
//
// Sessions decide from these lists what a user may receive, so they are never stale. Every change to a list
// increments its user's urev (D2), and such a transaction hides the entry from before its commit.
type sessionLists struct {
	*ttlCache[userKey, sessionList]

	mu         sync.Mutex                    // makes workspaces change together with the cache's version
	workspaces map[topology.WorkspaceID]bool // those that may have entries
}

type sessionList struct {
	urev        topology.URev
	memberships []Membership
}

func newSessionLists(d *Directory) *sessionLists {
	l := &sessionLists{
		ttlCache:   newTTLCache[userKey](CacheConfig{TTL: sessionListTTL, EntriesMax: sessionListRows}, d, always[sessionList]),
		workspaces: map[topology.WorkspaceID]bool{},
	}
	l.Size = func(e cacheEntry[sessionList]) int { return 1 + len(e.value.memberships) }
	return l
}

// find returns a user's cached list.
func (l *sessionLists) find(k userKey) (sessionList, bool) {
	if l == nil {
		return sessionList{}, false
	}
	e, ok := l.Get(k)
	if ok = ok && l.now().Before(e.expires); ok {
		l.lookups.Add(1, 0)
	}
	return e.value, ok
}

// load calls read and caches its result, unless a list has changed meanwhile.
func (l *sessionLists) load(k userKey, read func() (sessionList, error)) (sessionList, error) {
	if l == nil {
		return read()
	}
	l.lookups.Add(0, 1)
	l.mu.Lock()
	began, version := l.now(), l.Version()
	l.workspaces[k.Workspace] = true
	l.mu.Unlock()
	list, err := read()
	// Completing a join fills in its position without a new urev.
	pending := slices.ContainsFunc(list.memberships, func(m Membership) bool { return m.JoinedSeq == pendingSeq })
	if err == nil && !pending {
		l.put(k, list, began.Add(l.ttl), version)
	}
	return list, err
}

// beginCommit hides the lists of the given users until done is called, which evicts them.
func (l *sessionLists) beginCommit(users []userKey) (done func()) {
	if l == nil {
		return func() {}
	}
	ends := make([]func(), len(users))
	for i, k := range users {
		ends[i] = l.BeginWrite(k)
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// evict handles the writes that increment no urev, such as those to a copy. A copy's workspace row changes
// before any session can open.
func (l *sessionLists) evict(inv Invalidation) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if inv.All || slices.ContainsFunc(inv.Workspaces, func(ws topology.WorkspaceID) bool { return l.workspaces[ws] }) {
		clear(l.workspaces)
		l.InvalidateAll()
	}
	for _, m := range inv.Members {
		l.Invalidate(userKey{m.Place, m.User})
	}
}
