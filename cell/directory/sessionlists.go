package directory

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"parley/internal/cache"
	"parley/internal/topology"
)

const (
	// sessionListTTL is only a backstop, because every change evicts its list.
	sessionListTTL = time.Hour
	// sessionListRowBytes is the memory of a cached membership.
	sessionListRowBytes = 100
	// defaultListCacheBytes holds the lists of 10,000 typical users.
	defaultListCacheBytes = 32 << 20
)

// sessionLists caches the channel lists of active users. Only an embedded directory has one, and the methods other
// than get do nothing if it is nil.
//
// Sessions decide from these lists what a user may receive, so they are never stale. Every change to a list
// increments its user's urev (D2), and such a transaction hides the entry from before its commit.
type sessionLists struct {
	entries *cache.Cache[userKey, cacheEntry[sessionList]]
	loader  *userBatcher[sessionList]
	lookups cache.Counter
	now     func() time.Time

	mu         sync.Mutex                    // makes workspaces change together with the cache's version
	workspaces map[topology.WorkspaceID]bool // those that may have entries
}

type sessionList struct {
	urev        topology.URev
	memberships []Membership // sorted by channel
}

func newSessionLists(d *Directory, bytes int64) *sessionLists {
	l := &sessionLists{
		entries: cache.New[userKey, cacheEntry[sessionList]](int(cmp.Or(bytes, defaultListCacheBytes) / sessionListRowBytes)),
		loader:  newUserBatcher(d.loadSessionLists), now: d.now, workspaces: map[topology.WorkspaceID]bool{},
	}
	l.entries.Size = func(e cacheEntry[sessionList]) int { return 3 + len(e.value.memberships) }
	return l
}

// find returns a user's cached list.
func (l *sessionLists) find(k userKey) (sessionList, bool) {
	if l == nil {
		return sessionList{}, false
	}
	e, ok := l.entries.Get(k)
	if ok = ok && l.now().Before(e.expires); ok {
		l.lookups.Add(1, 0)
	}
	return e.value, ok
}

// get returns a user's list, and loads it if necessary.
func (l *sessionLists) get(ctx context.Context, k userKey) (sessionList, error) {
	if list, ok := l.find(k); ok {
		return list, nil
	}
	lists, err := l.load(k.Place, []topology.UserID{k.user}, func() (map[topology.UserID]sessionList, error) { return l.loader.Do(ctx, k.Place, k.user) })
	return lists[k.user], err
}

// load calls read and caches the lists of us, unless a list has changed meanwhile.
func (l *sessionLists) load(p topology.Place, us []topology.UserID, read func() (map[topology.UserID]sessionList, error)) (map[topology.UserID]sessionList, error) {
	l.lookups.Add(0, uint64(len(us)))
	l.mu.Lock()
	began, version := l.now(), l.entries.Version()
	l.workspaces[p.Workspace] = true
	l.mu.Unlock()
	lists, err := read()
	if err != nil {
		return nil, err
	}
	for _, u := range us {
		if list, exists := lists[u]; exists && !slices.ContainsFunc(list.memberships, isPendingJoin) {
			l.entries.PutIfCurrent(userKey{p, u}, cacheEntry[sessionList]{list, began.Add(sessionListTTL)}, version)
		}
	}
	return lists, nil
}

// isPendingJoin reports whether a membership must not be cached, because completing a join fills in its position
// without a new urev.
func isPendingJoin(m Membership) bool { return m.JoinedSeq == pendingSeq }

// PreloadSessions returns the current rows of users who are opening sessions, omitting unknown ones. With an embedded
// database, it also caches their channel lists and returns the channels in them, which may repeat.
func (c *Cache) PreloadSessions(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]User, []topology.ChannelID, error) {
	users, err := c.currentUsers(ctx, p, us)
	if err != nil || c.sessionLists == nil {
		return users, nil, err
	}
	var channels []topology.ChannelID
	add := func(ms []Membership) {
		for _, m := range ms {
			channels = append(channels, m.Channel)
		}
	}
	var missing []topology.UserID
	for _, u := range us {
		if list, ok := c.sessionLists.find(userKey{p, u}); ok {
			add(list.memberships)
		} else if known, ok := c.prefetchedUser(ctx, userKey{p, u}); ok {
			add(known.memberships)
		} else {
			missing = append(missing, u)
		}
	}
	for part := range slices.Chunk(missing, maxBatchSize) {
		lists, err := c.sessionLists.load(p, part, func() (map[topology.UserID]sessionList, error) { return c.loadSessionLists(ctx, p, part) })
		if err != nil {
			return nil, nil, err
		}
		for _, list := range lists {
			add(list.memberships)
		}
	}
	return users, channels, nil
}

// currentUsers is like UsersByID, and needs no query for the users that an embedded directory has prefetched.
func (c *Cache) currentUsers(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]User, error) {
	out := make(map[topology.UserID]User, len(us))
	var missing []topology.UserID
	for _, u := range us {
		if known, ok := c.prefetched.user(userKey{p, u}); ok && c.watcher == nil {
			out[u] = known.user
		} else {
			missing = append(missing, u)
		}
	}
	loaded, err := c.UsersByID(ctx, p, missing)
	maps.Copy(out, loaded)
	return out, err
}

// withClosedConversations returns a user's cached list and closed conversations, sorted by channel. ok is false if there is no
// such list, or if it has changed between the two reads.
func (c *Cache) withClosedConversations(ctx context.Context, k userKey) (_ []Membership, ok bool) {
	if c.sessionLists == nil {
		return nil, false
	}
	list, err := c.sessionLists.get(ctx, k)
	if err != nil {
		return nil, false
	}
	closed, err := queryAll(ctx, c.Directory, scanMembership,
		`SELECT `+memberColumns+` FROM members WHERE workspace = $1 AND generation = $2 AND member = $3 AND closed = 1`,
		k.Workspace, k.Generation, k.user)
	if current, ok := c.sessionLists.find(k); err != nil || !ok || current.urev != list.urev {
		return nil, false
	}
	if len(closed) == 0 {
		return list.memberships, true
	}
	closed = append(closed, list.memberships...)
	slices.SortFunc(closed, compareChannels)
	return closed, true
}

// findMembership returns a membership if the user's list is cached and has it.
func (l *sessionLists) findMembership(k memberKey) (Membership, bool) {
	list, _ := l.find(userKey{k.Place, k.user})
	i, ok := slices.BinarySearchFunc(list.memberships, Membership{Channel: k.channel}, compareChannels)
	if !ok {
		return Membership{}, false
	}
	return list.memberships[i], true
}

func compareChannels(a, b Membership) int { return cmp.Compare(a.Channel, b.Channel) }

func (l *sessionLists) stats() cache.Stats { return l.lookups.Stats(int64(l.entries.Len()), 0) }

// beginCommit hides the lists of the given users until done is called, which evicts them.
func (l *sessionLists) beginCommit(users []userKey) (done func()) {
	if l == nil {
		return func() {}
	}
	ends := make([]func(), len(users))
	for i, k := range users {
		ends[i] = l.entries.BeginWrite(k)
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
		l.entries.InvalidateAll()
	}
	for _, m := range inv.Members {
		l.entries.Invalidate(userKey{m.Place, m.User})
	}
}

// loadSessionLists returns the lists of the given users, omitting unknown users. It has SQLite pack each list into
// one value, which halves the cost of a row per membership.
func (d *Directory) loadSessionLists(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]sessionList, error) {
	out := make(map[topology.UserID]sessionList, len(us))
	if us = filterStorable(us); len(us) == 0 {
		return out, nil
	}
	const packed = `(SELECT COALESCE(group_concat(concat_ws(' ', joined_seq, joined_rev, direct, closed_seq, closed_rev, channel), char(0)), '')
		FROM members m WHERE m.workspace = $1 AND m.generation = $2 AND member = id AND closed = 0)`
	scan := func(s scanner) (none struct{}, err error) {
		var (
			id   topology.UserID
			list sessionList
			text string
		)
		if err = s.Scan(&id, &list.urev, &text); err == nil {
			list.memberships, err = unpackMemberships(text)
			out[id] = list
		}
		return none, err
	}
	args := []any{p.Workspace, p.Generation}
	query := d.selectUsers(`id, urev, CAST(`+packed+` AS BLOB)`, `id`, placeholders(&args, us))
	_, err := queryAll(ctx, d, scan, query, args...)
	return out, err
}

// unpackMemberships parses a list from loadSessionLists. NUL separates the rows, because no stored text contains it.
func unpackMemberships(text string) (_ []Membership, err error) {
	if text == "" {
		return nil, nil
	}
	ms := make([]Membership, 0, strings.Count(text, "\x00")+1)
	for row := range strings.SplitSeq(text, "\x00") {
		next := func() uint64 {
			var field string
			if field, row, _ = strings.Cut(row, " "); strings.HasPrefix(field, "-") { // the seq of a pending join
				return uint64(pendingSeq)
			}
			n, parseErr := strconv.ParseUint(field, 10, 64)
			err = errors.Join(err, parseErr)
			return n
		}
		m := Membership{JoinedSeq: topology.Seq(next()), JoinedRev: topology.Rev(next()), Direct: next() != 0, ClosedSeq: topology.Seq(next()), ClosedRev: topology.Rev(next())}
		m.Channel = topology.ChannelID(row)
		ms = append(ms, m)
	}
	slices.SortFunc(ms, compareChannels)
	return ms, err
}
