package directory

import (
	"context"
	"maps"
	"slices"
	"time"

	"parley/cell/change"
	"parley/cell/store/coalesce"
	"parley/internal/failpoint"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// CacheConfig configures a Cache.
type CacheConfig struct {
	// TTL is the maximum staleness of a cached result, up to 2 s. It bounds how long a user removed
	// from a channel can still read it. The default is 2 s; lower values cause more queries.
	TTL time.Duration
	// EntriesMax limits the entries of each kind. The default is 50,000, about 10 MB. Users'
	// channel lists may hold ten times as many rows in total, about 40 MB.
	EntriesMax int
}

const (
	maxTTL         = 2 * time.Second
	defaultEntries = 50_000
	// listRowsPerEntry is the capacity of the channel list cache in rows, as a multiple of
	// EntriesMax.
	listRowsPerEntry = 10
	// warmQueueSize is the capacity of each cache warming queue. The queues are drained every
	// watchInterval.
	warmQueueSize = 1024
)

// Cache wraps a Directory and briefly caches its most frequent queries. Writes made by this process
// are visible immediately.
//
// While the database is unavailable, the cache serves earlier results for up to Config.StaleMax.
// This does not leak data: every permission change goes through the database, so none happens
// during the outage, and earlier changes by any process are invalidated within a second (see
// watcher), which is less than the TTL. The cache can miss two kinds of change: those that another
// process made in the last second before the outage, and those made while only this process cannot
// reach the database. StaleMax bounds both.
//
//	S1 An entry older than TTL is served only if the database is unreachable, or if
//	   all changes of its kind up to one TTL ago have been received. Changes are
//	   tracked for memberships, workspaces, users and channels.
//	S2 A stale entry is used for at most StaleMax after the last contact with the
//	   database, including any time for which the caller caches it.
//	S3 Only entries that grant access are served stale; a denial is queried again.
//	S4 Entries that other processes changed before the outage are not served.
type Cache struct {
	*Directory

	workspaces *ttlCache[topology.WorkspaceID, Workspace]
	users      *ttlCache[userKey, User]
	channels   *ttlCache[channelKey, Channel]
	members    *ttlCache[memberKey, member]
	// These are normally read from the database, and are cached for use during an outage.
	lists  *ttlCache[userKey, []Membership]
	urevs  *ttlCache[userKey, topology.URev]
	names  *ttlCache[nameKey, nameMatch]
	counts *ttlCache[channelKey, int]
	// Keys to load in the background so that they are available during an outage: channel lists
	// that were invalidated, and uncached channels that appear in lists.
	warmLists    chan userKey
	warmChannels chan channelKey

	mentionIndexes  mentionIndexes
	prefetched      prefetchCache
	subscribers     subscribers
	workspaceReads  *workspaceCoalescer[Workspace]
	writeCountReads *workspaceCoalescer[uint64]
	positionReads   *workspaceCoalescer[Replication]
	completions     coalesce.Group[completionKey, *appliedEntry, struct{}]
	moveWaiters     moveWaiters

	backups Backups // nil without continuous backup
}

type (
	userKey struct {
		topology.Place
		user topology.UserID
	}
	nameKey struct {
		topology.Place
		name string
	}
	channelKey struct {
		topology.Place
		channel topology.ChannelID
	}
	memberKey struct {
		topology.Place
		channel topology.ChannelID
		user    topology.UserID
	}
	member struct {
		Membership
		ok bool
	}
)

func always[V any](V) bool { return true }

// NewCache returns a Cache in front of d.
func NewCache(d *Directory, cfg CacheConfig) *Cache {
	if cfg.TTL <= 0 || cfg.TTL > maxTTL {
		cfg.TTL = maxTTL
	}
	if cfg.EntriesMax <= 0 {
		cfg.EntriesMax = defaultEntries
	}
	rows := cfg
	rows.EntriesMax *= listRowsPerEntry
	c := &Cache{
		Directory:  d,
		workspaces: newTTLCache[topology.WorkspaceID](cfg, d, Workspace.Open),
		users:      newTTLCache[userKey](cfg, d, always[User]),
		channels:   newTTLCache[channelKey](cfg, d, func(c Channel) bool { return !c.Importing && !c.Deleting }),
		members:    newTTLCache[memberKey](cfg, d, func(member) bool { return false }), // see memberFallback
		lists:      newTTLCache[userKey](rows, d, always[[]Membership]),
		urevs:      newTTLCache[userKey](cfg, d, always[topology.URev]),
		names:      newTTLCache[nameKey](cfg, d, always[nameMatch]),
		counts:     newTTLCache[channelKey](cfg, d, always[int]),

		mentionIndexes:  newMentionIndexes(d),
		workspaceReads:  newWorkspaceCoalescer(d.Workspace),
		writeCountReads: newWorkspaceCoalescer(d.Writes),
		positionReads:   newWorkspaceCoalescer(d.replication),
	}
	c.completions.Call, c.completions.WaitError, c.completions.MaxArgs = c.completeBatch, errStoppedWaiting, maxBatchSize
	c.workspaces.tracked = func(Workspace) bool { return d.watcher.syncedWithin(cfg.TTL) }
	c.users.tracked = func(User) bool { return d.watcher.syncedWithin(cfg.TTL) }
	c.channels.tracked = func(ch Channel) bool { return !ch.Importing && !ch.Deleting && d.watcher.syncedWithin(cfg.TTL) }
	c.members.tracked = func(m member) bool { // no invalidation is sent when a pending JoinedSeq is filled in
		return m.JoinedSeq != pendingSeq && d.watcher.syncedWithin(cfg.TTL)
	}
	c.lists.Size = func(e cacheEntry[[]Membership]) int { return 1 + len(e.value) }
	c.warmLists, c.warmChannels = make(chan userKey, warmQueueSize), make(chan channelKey, warmQueueSize)
	d.watcher.listen(c.Invalidate)
	d.caches.add(c.Invalidate)
	d.watcher.spawn(c.warmLoop)
	return c
}

// warmLoop periodically loads entries that would otherwise be missing during an outage: the channel
// list of a user who joined a channel and has been idle since, or a channel that no user of this
// process has opened yet.
func (c *Cache) warmLoop(ctx context.Context) {
	for range sleep.Ticks(ctx, watchInterval) {
		c.warm(ctx)
	}
}

// warm loads the keys queued so far and leaves later ones for the next call. It stops if the
// database is unreachable.
func (c *Cache) warm(ctx context.Context) {
	for range len(c.warmLists) {
		k := <-c.warmLists
		if c.lists.has(k) {
			continue
		}
		if _, err := c.ChannelsOf(ctx, k.Place, k.user); isUnreachable(err) {
			return
		}
	}
	for range len(c.warmChannels) {
		k := <-c.warmChannels
		if c.channels.has(k) {
			continue
		}
		if _, err := c.Channel(ctx, k.Place, k.channel); isUnreachable(err) {
			return
		}
	}
}

// tryEnqueue queues k for cache warming. If the queue is full, k is loaded on demand instead.
func tryEnqueue[K any](queue chan K, k K) {
	select {
	case queue <- k:
	default:
	}
}

// Fresh returns a view of the cache that queries the database on every call, for callers that need
// current data whenever it is available.
func (c *Cache) Fresh() *Fresh { return &Fresh{Cache: c} }

// FreshFor is like Fresh, for a caller that itself caches results for callerTTL, which shortens the time for which
// stale entries are served during an outage.
func (c *Cache) FreshFor(callerTTL time.Duration) *Fresh {
	return &Fresh{Cache: c, callerTTL: callerTTL}
}

// Uncached returns the directory behind the cache. Unlike those of Fresh, its reads fail during a database outage. Use it
// only to read, because its writes may not invalidate this cache.
func (c *Cache) Uncached() *Directory { return c.Directory }

// Workspace returns the workspace's row.
func (c *Cache) Workspace(ctx context.Context, ws topology.WorkspaceID) (Workspace, error) {
	return c.workspaces.get(ws, func() (Workspace, error) { return c.Directory.Workspace(ctx, ws) })
}

// beginWorkspaceWrite bypasses the cache for a workspace row until done is called. Without a
// watcher this process relies on the cache alone, and another cell acts on a fence as soon as it
// sees it. With an external database this is a no-op, because Serving rereads the row.
func (c *Cache) beginWorkspaceWrite(ws topology.WorkspaceID) (done func()) {
	if c.watcher != nil || failpoint.Mutant(failpoint.CachedFence) {
		return func() {}
	}
	return c.workspaces.BeginWrite(ws)
}

// PutWorkspace stores a workspace's row.
func (c *Cache) PutWorkspace(ctx context.Context, w Workspace) error {
	defer c.beginWorkspaceWrite(w.ID)()
	err := c.Directory.PutWorkspace(ctx, w)
	c.invalidateAfter(err, Invalidation{Workspaces: []topology.WorkspaceID{w.ID}})
	return err
}

// Move applies a step of a workspace's move.
func (c *Cache) Move(ctx context.Context, o Order) (Workspace, error) {
	defer c.beginWorkspaceWrite(o.Workspace)()
	w, err := c.Directory.Move(ctx, o)
	_ = failpoint.At(ctx, failpoint.DirectoryMove, string(o.Step)) // only delays: the step is committed
	c.invalidateAfter(err, Invalidation{Workspaces: []topology.WorkspaceID{o.Workspace}})
	return w, err
}

// User returns one user.
func (c *Cache) User(ctx context.Context, p topology.Place, u topology.UserID) (User, error) {
	return c.users.get(userKey{p, u}, func() (User, error) { return c.Directory.User(ctx, p, u) })
}

// Channel returns a channel's row. It rereads a channel that is being imported, so that users can
// open it as soon as any process has finished the import.
func (c *Cache) Channel(ctx context.Context, p topology.Place, ch topology.ChannelID) (Channel, error) {
	k, load := channelKey{p, ch}, func() (Channel, error) { return c.Directory.Channel(ctx, p, ch) }
	if row, err := c.channels.get(k, load); err != nil || !row.Importing {
		return row, err
	}
	return c.channels.refresh(k, 0, load)
}

// FinishImport makes an imported channel visible.
func (c *Cache) FinishImport(ctx context.Context, p topology.Place, ch topology.ChannelID) error {
	err := c.Directory.FinishImport(ctx, p, ch)
	c.invalidateAfter(err, channelChanged(p, ch))
	return err
}

// Member returns a user's membership of a channel.
func (c *Cache) Member(ctx context.Context, p topology.Place, ch topology.ChannelID, u topology.UserID) (Membership, bool, error) {
	k := memberKey{p, ch, u}
	return c.memberFallback(k, 0)(c.members.get(k, c.memberLoader(ctx, k)))
}

func (c *Cache) memberLoader(ctx context.Context, k memberKey) func() (member, error) {
	return func() (member, error) {
		if m, ok := c.sessionLists.findMembership(k); ok {
			return member{m, true}, nil
		}
		if known, ok := c.prefetchedUser(ctx, userKey{k.Place, k.user}); ok {
			if i := slices.IndexFunc(known.memberships, func(m Membership) bool { return m.Channel == k.channel }); i >= 0 {
				return member{known.memberships[i], true}, nil
			}
		}
		m, ok, err := c.Directory.Member(ctx, k.Place, k.channel, k.user)
		return member{m, ok}, err
	}
}

// memberFallback returns a function that passes a membership lookup's result through. If the
// database is unreachable, the function uses the cached membership or the user's cached channel
// list, whichever is newer.
func (c *Cache) memberFallback(k memberKey, callerTTL time.Duration) func(m member, err error) (Membership, bool, error) {
	return func(m member, err error) (Membership, bool, error) {
		if err == nil || !isUnreachable(err) || !c.watcher.mayServeStale(callerTTL) {
			return m.Membership, m.ok, err
		}
		last, _ := c.members.Get(k)
		list, listed := c.lists.Get(userKey{k.Place, k.user})
		if listed && !list.expires.Before(last.expires) {
			i := slices.IndexFunc(list.value, func(m Membership) bool { return m.Channel == k.channel })
			if last.value.ok = i >= 0; i >= 0 {
				last.value.Membership = list.value[i]
			}
		}
		if !last.value.ok {
			return Membership{}, false, err
		}
		return last.value.Membership, true, nil
	}
}

// MemberCount returns the number of members of a channel.
func (c *Cache) MemberCount(ctx context.Context, p topology.Place, ch topology.ChannelID) (int, error) {
	return c.counts.refresh(channelKey{p, ch}, 0, func() (int, error) { return c.Directory.MemberCount(ctx, p, ch) })
}

// ChannelsOf returns a user's memberships, except closed conversations, sorted by channel. The
// caller must not modify the result.
func (c *Cache) ChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]Membership, error) {
	k := userKey{p, u}
	if c.sessionLists != nil {
		_, ms, err := c.ListOf(ctx, p, u)
		return ms, err
	}
	ms, err := c.lists.refresh(k, 0, func() ([]Membership, error) {
		if known, ok := c.prefetchedUser(ctx, k); ok {
			return known.memberships, nil
		}
		return c.Directory.ChannelsOf(ctx, p, u)
	})
	if err != nil {
		return ms, err
	}
	if !c.lists.has(k) { // a concurrent write prevented caching
		tryEnqueue(c.warmLists, k)
	}
	for _, m := range ms {
		if ch := (channelKey{p, m.Channel}); !c.channels.has(ch) {
			tryEnqueue(c.warmChannels, ch)
		}
	}
	return ms, nil
}

// LatelyChannelsOf is like ChannelsOf, but may return a cached result up to one TTL old.
func (c *Cache) LatelyChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]Membership, error) {
	k := userKey{p, u}
	if got, ok := c.lists.Get(k); ok && c.lists.now().Before(got.expires) {
		c.lists.lookups.Add(1, 0)
		return got.value, nil
	}
	return c.ChannelsOf(ctx, p, u)
}

// URevs returns the urevs of the given users, omitting unknown users. While the database is
// unavailable, it succeeds only if all of them are cached.
func (c *Cache) URevs(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]topology.URev, error) {
	version := c.urevs.Version()
	out, err := c.loadURevs(ctx, p, us)
	if err == nil {
		for u, r := range out {
			c.urevs.put(userKey{p, u}, r, time.Time{}, version)
		}
		return out, nil
	}
	known := make(map[topology.UserID]topology.URev, len(us))
	for _, u := range us {
		r, ok := c.urevs.stale(userKey{p, u}, 0, err)
		if !ok {
			return nil, err
		}
		known[u] = r
	}
	return known, nil
}

func (c *Cache) loadURevs(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]topology.URev, error) {
	if len(us) == 1 { // typically a user who is opening a session
		if known, ok := c.prefetchedUser(ctx, userKey{p, us[0]}); ok {
			return map[topology.UserID]topology.URev{us[0]: known.urev}, nil
		}
	}
	out := make(map[topology.UserID]topology.URev, len(us))
	var missing []topology.UserID
	for _, u := range us {
		if known, ok := c.sessionLists.find(userKey{p, u}); ok {
			out[u] = known.urev
		} else {
			missing = append(missing, u)
		}
	}
	loaded, err := c.Directory.URevs(ctx, p, missing)
	maps.Copy(out, loaded)
	return out, err
}

// ListOf returns a user's channel list, and a urev that is no newer than the list.
func (c *Cache) ListOf(ctx context.Context, p topology.Place, u topology.UserID) (topology.URev, []Membership, error) {
	k := userKey{p, u}
	asOf, version := c.now().Add(c.lists.ttl), c.lists.Version()
	if known, ok := c.prefetchedUser(ctx, k); ok {
		if c.sessionLists == nil {
			c.lists.put(k, known.memberships, asOf, version)
		}
		return known.urev, known.memberships, nil
	}
	if c.sessionLists != nil {
		list, err := c.sessionLists.get(ctx, k)
		return list.urev, list.memberships, err
	}
	urevs, err := c.URevs(ctx, p, []topology.UserID{u})
	if err != nil {
		return 0, nil, err
	}
	ms, err := c.ChannelsOf(ctx, p, u)
	return urevs[u], ms, err
}

// UserChanges returns the changes to a user's channel list after a urev, in ascending order. While
// the database is unavailable, it succeeds only if the caller is already up to date.
func (c *Cache) UserChanges(ctx context.Context, p topology.Place, u topology.UserID, after topology.URev, limit int) ([]UserChange, error) {
	if known, ok := c.prefetchedUser(ctx, userKey{p, u}); ok && after >= known.urev {
		return nil, nil
	}
	if known, ok := c.sessionLists.find(userKey{p, u}); ok && after >= known.urev {
		return nil, nil
	}
	changes, err := c.Directory.UserChanges(ctx, p, u, after, limit)
	if err == nil {
		return changes, nil
	}
	if at, ok := c.urevs.stale(userKey{p, u}, 0, err); ok && after >= at {
		return nil, nil
	}
	return nil, err
}

// PutPeople finds or creates users.
func (c *Cache) PutPeople(ctx context.Context, p topology.Place, people []Person, dryRun bool) ([]Placed, error) {
	placed, err := c.Directory.PutPeople(ctx, p, people, dryRun)
	c.invalidateNames(err)
	for i := range placed {
		if placed[i].Activated && !dryRun {
			c.Invalidate(userChanged(p, placed[i].ID))
		}
	}
	return placed, err
}

// PutUsers finds users by name, or creates them.
func (c *Cache) PutUsers(ctx context.Context, p topology.Place, us []User) ([]User, error) {
	out, err := c.Directory.PutUsers(ctx, p, us)
	c.invalidateNames(err)
	return out, err
}

// invalidateNames clears the name cache after users were added, because an inexact name may now
// match one of them.
func (c *Cache) invalidateNames(err error) {
	if mayHaveApplied(err) {
		c.names.InvalidateAll()
	}
}

// UsersByName resolves user names or IDs, omitting those without a match. Exact matches stay
// until a workspace row changes. Inexact matches expire after the TTL. While the database is
// unavailable, uncached names are omitted, so that a post loses a mention instead of failing.
func (c *Cache) UsersByName(ctx context.Context, p topology.Place, names []string) (map[string]topology.UserID, error) {
	found := make(map[string]topology.UserID, len(names))
	var unknown []string
	began, version, serves := c.now(), c.names.Version(), c.watcher.mayServeStale(0)
	for _, name := range names {
		if known, ok := c.names.Get(nameKey{p, name}); ok && serves && (known.value.exact || began.Before(known.expires)) {
			found[name] = known.value.id
		} else {
			unknown = append(unknown, name)
		}
	}
	if len(unknown) == 0 {
		return found, nil
	}
	loaded, err := c.resolveNames(ctx, p, unknown)
	if err != nil && (!isUnreachable(err) || !c.watcher.mayServeStale(0)) {
		return nil, err
	}
	for name, n := range loaded {
		c.names.put(nameKey{p, name}, n, began.Add(c.names.ttl), version)
		found[name] = n.id
	}
	if err != nil {
		for _, name := range unknown {
			if known, ok := c.names.Get(nameKey{p, name}); ok {
				found[name] = known.value.id
			}
		}
	}
	return found, nil
}

// CreateChannel creates a channel.
func (c *Cache) CreateChannel(ctx context.Context, p topology.Place, ch Channel, members []topology.UserID) (Channel, Entry, error) {
	row, e, err := c.Directory.CreateChannel(ctx, p, ch, members)
	c.invalidateAfter(err, membersChanged(p, ch.ID, members))
	return row, e, err
}

// AddMembers adds users to a channel.
func (c *Cache) AddMembers(ctx context.Context, p topology.Place, ch topology.ChannelID, us []topology.UserID, by topology.UserID, now time.Time) (Entry, error) {
	e, err := c.Directory.AddMembers(ctx, p, ch, us, by, now)
	c.invalidateAfter(err, membersChanged(p, ch, us))
	return e, err
}

// RemoveMember removes a user from a channel.
func (c *Cache) RemoveMember(ctx context.Context, p topology.Place, ch topology.ChannelID, u, by topology.UserID, now time.Time) (Entry, error) {
	e, err := c.Directory.RemoveMember(ctx, p, ch, u, by, now)
	c.invalidateAfter(err, membersChanged(p, ch, []topology.UserID{u}))
	return e, err
}

// OutboxDone removes a completed entry from the outbox. Concurrent calls for a workspace share a transaction.
func (c *Cache) OutboxDone(ctx context.Context, e Entry, rev topology.Rev, seq topology.Seq) error {
	_, err := c.completions.Do(ctx, completionKey{e.Place, ctx.Value(withoutWaitingKey{}) != nil}, &appliedEntry{e, rev, seq})
	return err
}

// completionKey identifies the calls of OutboxDone that can share a transaction.
type completionKey struct {
	topology.Place

	withoutWaiting bool
}

func (c *Cache) completeBatch(ctx context.Context, k completionKey, entries []*appliedEntry) (struct{}, error) {
	err := c.completeEntries(ctx, k.Place, entries)
	for _, e := range entries {
		if e.Kind == change.Deleted || e.Blocks {
			c.invalidateAfter(err, channelChanged(e.Place, e.Channel))
		}
		c.invalidateAfter(err, membersChanged(e.Place, e.Channel, e.Subjects)) // their join positions are now set
	}
	return struct{}{}, err
}

// DropMembers removes members from a deleted channel.
func (c *Cache) DropMembers(ctx context.Context, ch topology.ChannelRef, limit int) ([]topology.UserID, error) {
	us, err := c.Directory.DropMembers(ctx, ch, limit)
	c.invalidateAfter(err, membersChanged(ch.Place, ch.Channel, us))
	return us, err
}

// Fresh is a view of a Cache that queries the database on every call, and serves stale entries only
// while the database is unavailable.
type Fresh struct {
	*Cache

	callerTTL time.Duration // how long the caller caches a result
}

// Workspace returns the workspace's row. Concurrent calls, which may come from hundreds of
// sessions, share a query.
func (f *Fresh) Workspace(ctx context.Context, ws topology.WorkspaceID) (Workspace, error) {
	if f.watcher == nil { // all writes go through this cache
		return f.Cache.Workspace(ctx, ws)
	}
	return f.workspaces.refresh(ws, f.callerTTL, func() (Workspace, error) { return f.workspaceReads.Do(ctx, ws) })
}

// User returns one user.
func (f *Fresh) User(ctx context.Context, p topology.Place, u topology.UserID) (User, error) {
	k := userKey{p, u}
	return f.users.refresh(k, f.callerTTL, func() (User, error) {
		if known, ok := f.prefetchedUser(ctx, k); ok {
			return known.user, nil
		}
		return f.Directory.User(ctx, p, u)
	})
}

// Channel returns a channel's row.
func (f *Fresh) Channel(ctx context.Context, p topology.Place, ch topology.ChannelID) (Channel, error) {
	return f.channels.refresh(channelKey{p, ch}, f.callerTTL, func() (Channel, error) {
		if known, ok := f.prefetchedChannel(ctx, p, ch); ok {
			return known, nil
		}
		return f.Directory.Channel(ctx, p, ch)
	})
}

// Member returns a user's membership of a channel.
func (f *Fresh) Member(ctx context.Context, p topology.Place, ch topology.ChannelID, u topology.UserID) (Membership, bool, error) {
	k := memberKey{p, ch, u}
	return f.memberFallback(k, f.callerTTL)(f.members.refresh(k, f.callerTTL, f.memberLoader(ctx, k)))
}

// EnsureListCached loads the user's channel list unless it is cached. It only prepares for an
// outage, so it ignores errors.
func (f *Fresh) EnsureListCached(ctx context.Context, p topology.Place, u topology.UserID) {
	if _, known := f.lists.Get(userKey{p, u}); f.watcher == nil || known {
		return
	}
	_, _ = f.ChannelsOf(ctx, p, u)
}
