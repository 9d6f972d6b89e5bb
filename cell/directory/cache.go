package directory

import (
	"context"
	"slices"
	"time"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
)

// CacheConfig is a Cache's.
type CacheConfig struct {
	// TTL is how old an answer may be: 0 to 2 s, the bound on how long a person
	// taken out of a channel may still read. Default 2 s; less costs queries.
	TTL time.Duration
	// EntriesMax bounds each kind of answer. Default 50,000, some 10 MB; lists of
	// channels have ten times as many rows in all, some 40 MB.
	EntriesMax int
}

const (
	maxTTL         = 2 * time.Second
	defaultEntries = 50_000
	// listRowsPerEntry is how many rows of lists are kept for each entry.
	listRowsPerEntry = 10
	// warmQueueSize lists, and as many rows, wait to be asked for, and are in a watchEvery.
	warmQueueSize = 1024
)

// Cache is a Directory whose most asked questions are answered from memory for a
// short time. What this process writes itself shows at once.
//
// While the engine is away (Config.StaleMax bounds it) it answers what it was asked
// before. That leaks nothing: a change of who may read what has to go through the
// engine, so none is made while that is away; and what was changed before that, by
// any process, is dropped from here within a second (see watch), which is sooner
// than an answer may be old at any time. Two things can't be known: what another
// process changed in the last second before, and what others change while it is
// this process alone that can't reach the engine. StaleMax bounds both.
//
//	S1 An answer from memory that is older than TTL is given only when the engine
//	   could not be reached, never when it answered; or when all changes of its kind up
//	   to a TTL ago are known, which goes for memberships, workspaces, people and channels.
//	S2 It is given for at most StaleMax from when the engine was last heard of, also
//	   by those who keep it for a time.
//	S3 Only what allows something is: a refusal is asked for again.
//	S4 What others changed before the outage is not.
type Cache struct {
	*Directory

	workspaces *ttlCache[topology.WorkspaceID, Workspace]
	users      *ttlCache[userKey, User]
	channels   *ttlCache[channelKey, Channel]
	members    *ttlCache[memberKey, member]
	// These are always asked for; they are kept for an outage.
	lists  *ttlCache[userKey, []Membership]
	urevs  *ttlCache[userKey, topology.URev]
	names  *ttlCache[nameKey, nameMatch]
	counts *ttlCache[channelKey, int]
	// What is to be known when the engine goes away, and was not asked for: lists that
	// were known until somebody changed them, and rows of channels that are in lists.
	warmLists    chan userKey
	warmChannels chan channelKey

	prefetched      prefetchCache
	statusListeners statusListeners
	workspaceReads  coalescer[Workspace]
	writeCountReads coalescer[uint64]
	moveWaiters     moveWaiters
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

// NewCache puts a cache before a directory.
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
		members:    newTTLCache[memberKey](cfg, d, func(member) bool { return false }), // see known
		lists:      newTTLCache[userKey](rows, d, always[[]Membership]),
		urevs:      newTTLCache[userKey](cfg, d, always[topology.URev]),
		names:      newTTLCache[nameKey](cfg, d, always[nameMatch]),
		counts:     newTTLCache[channelKey](cfg, d, always[int]),
	}
	c.workspaces.tracked = func(Workspace) bool { return d.watcher.syncedWithin(cfg.TTL) }
	// A channel's row is written once it is shown: there are no changes of it but its deletion.
	c.users.tracked = func(User) bool { return d.watcher.syncedWithin(cfg.TTL) }
	c.channels.tracked = func(ch Channel) bool { return !ch.Importing && !ch.Deleting && d.watcher.syncedWithin(cfg.TTL) }
	c.members.tracked = func(m member) bool { // where somebody joined is not told again when it is known
		return m.JoinedSeq != pendingSeq && d.watcher.syncedWithin(cfg.TTL)
	}
	c.lists.size = func(ms []Membership) int { return 1 + len(ms) }
	c.warmLists, c.warmChannels = make(chan userKey, warmQueueSize), make(chan channelKey, warmQueueSize)
	d.watcher.listen(c)
	d.watcher.spawn(c.warmLoop)
	return c
}

// warmLoop asks what an outage would leave unknown: somebody joins a channel and asks
// for nothing since; somebody connects and then is the first here to open a channel.
func (c *Cache) warmLoop(ctx context.Context) {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			c.warm(ctx)
		}
	}
}

// warm asks for what has come so far; what comes meanwhile has the next turn. It
// gives up when the engine is away.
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

// tryEnqueue has something asked ahead, or, if much is, not before it is needed.
func tryEnqueue[K any](queue chan K, k K) {
	select {
	case queue <- k:
	default:
	}
}

// Fresh is the cache for those who must not have an old answer while there is a
// new one: it asks the engine each time.
func (c *Cache) Fresh() *Fresh { return &Fresh{Cache: c} }

// Workspace is the workspace's row.
func (c *Cache) Workspace(ctx context.Context, ws topology.WorkspaceID) (Workspace, error) {
	return c.workspaces.get(ws, func() (Workspace, error) { return c.Directory.Workspace(ctx, ws) })
}

// beginWorkspaceWrite is for a write of a workspace's row. Without a watch the memory is what tells this
// process of it, and another cell that has seen a fence goes by it at once. An engine's row is asked
// for in time: see Serving.
func (c *Cache) beginWorkspaceWrite(ws topology.WorkspaceID) (done func()) {
	if c.watcher != nil {
		return func() {}
	}
	return c.workspaces.beginWrite(ws)
}

// PutWorkspace stores a workspace's row.
func (c *Cache) PutWorkspace(ctx context.Context, w Workspace) error {
	defer c.beginWorkspaceWrite(w.ID)()
	err := c.Directory.PutWorkspace(ctx, w)
	if mayHaveApplied(err) {
		c.workspaces.invalidate(w.ID)
	}
	return err
}

// Move carries out a step of a workspace's move.
func (c *Cache) Move(ctx context.Context, o Order) (Workspace, error) {
	defer c.beginWorkspaceWrite(o.Workspace)()
	w, err := c.Directory.Move(ctx, o)
	if mayHaveApplied(err) {
		c.workspaces.invalidate(o.Workspace)
		c.moveWaiters.changed(o.Workspace)
	}
	return w, err
}

// mayHaveApplied reports whether a write may have changed something: the failed ones
// too, but not those that were refused since the engine is away. Who tries in vain
// to join must not be forgotten as a member.
func mayHaveApplied(err error) bool { return !isUnreachable(err) || problem.Is(err, problem.Unknown) }

// User is one person.
func (c *Cache) User(ctx context.Context, p topology.Place, u topology.UserID) (User, error) {
	return c.users.get(userKey{p, u}, func() (User, error) { return c.Directory.User(ctx, p, u) })
}

// Channel is a channel's row.
func (c *Cache) Channel(ctx context.Context, p topology.Place, ch topology.ChannelID) (Channel, error) {
	return c.channels.get(channelKey{p, ch}, func() (Channel, error) { return c.Directory.Channel(ctx, p, ch) })
}

// FinishImport shows an imported channel.
func (c *Cache) FinishImport(ctx context.Context, p topology.Place, ch topology.ChannelID) error {
	err := c.Directory.FinishImport(ctx, p, ch)
	if mayHaveApplied(err) {
		c.channels.invalidate(channelKey{p, ch})
	}
	return err
}

// Member is a user's membership.
func (c *Cache) Member(ctx context.Context, p topology.Place, ch topology.ChannelID, u topology.UserID) (Membership, bool, error) {
	k := memberKey{p, ch, u}
	return c.memberFallback(k, 0)(c.members.get(k, c.memberLoader(ctx, k)))
}

func (c *Cache) memberLoader(ctx context.Context, k memberKey) func() (member, error) {
	return func() (member, error) {
		if known, ok := c.prefetchedUser(ctx, userKey{k.Place, k.user}); ok {
			if i := slices.IndexFunc(known.memberships, func(m Membership) bool { return m.Channel == k.channel }); i >= 0 {
				return member{known.memberships[i], true}, nil
			}
		}
		m, ok, err := c.Directory.Member(ctx, k.Place, k.channel, k.user)
		return member{m, ok}, err
	}
}

// memberFallback answers while the engine is away by what was heard last of a membership:
// itself, or the user's list.
func (c *Cache) memberFallback(k memberKey, callerTTL time.Duration) func(m member, err error) (Membership, bool, error) {
	return func(m member, err error) (Membership, bool, error) {
		if err == nil || !isUnreachable(err) || !c.watcher.mayServeStale(callerTTL) {
			return m.Membership, m.ok, err
		}
		last, _ := c.members.lookup(k)
		list, listed := c.lists.lookup(userKey{k.Place, k.user})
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

// MemberCount is how many members a channel has.
func (c *Cache) MemberCount(ctx context.Context, p topology.Place, ch topology.ChannelID) (int, error) {
	return c.counts.refresh(channelKey{p, ch}, 0, func() (int, error) { return c.Directory.MemberCount(ctx, p, ch) })
}

// ChannelsOf are all of a user's memberships, by channel. The caller does not
// change them.
func (c *Cache) ChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]Membership, error) {
	k := userKey{p, u}
	ms, err := c.lists.refresh(k, 0, func() ([]Membership, error) {
		if known, ok := c.prefetchedUser(ctx, k); ok {
			return known.memberships, nil
		}
		return c.Directory.ChannelsOf(ctx, p, u)
	})
	if err != nil || c.watcher == nil {
		return ms, err
	}
	if !c.lists.has(k) { // something changed meanwhile
		tryEnqueue(c.warmLists, k)
	}
	for _, m := range ms {
		if ch := (channelKey{p, m.Channel}); !c.channels.has(ch) {
			tryEnqueue(c.warmChannels, ch)
		}
	}
	return ms, nil
}

// LatelyChannelsOf is ChannelsOf for who can do with an answer up to a TTL old.
func (c *Cache) LatelyChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]Membership, error) {
	k := userKey{p, u}
	if got, ok := c.lists.lookup(k); ok && c.lists.now().Before(got.expires) {
		return got.value, nil
	}
	return c.ChannelsOf(ctx, p, u)
}

// URevs are the urevs of users; who is not known is left out. While the engine is
// away all have to have been asked for before.
func (c *Cache) URevs(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]topology.URev, error) {
	version := c.urevs.currentVersion()
	out, err := c.loadURevs(ctx, p, us)
	if err == nil {
		for u, r := range out {
			c.urevs.store(userKey{p, u}, cacheEntry[topology.URev]{value: r}, version)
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
	if len(us) == 1 { // who opens a session
		if known, ok := c.prefetchedUser(ctx, userKey{p, us[0]}); ok {
			return map[topology.UserID]topology.URev{us[0]: known.urev}, nil
		}
	}
	return c.Directory.URevs(ctx, p, us)
}

// ListOf is a user's list of channels, and a urev that is not above its own.
func (c *Cache) ListOf(ctx context.Context, p topology.Place, u topology.UserID) (topology.URev, []Membership, error) {
	k := userKey{p, u}
	asOf, version := c.now().Add(c.lists.ttl), c.lists.currentVersion()
	if known, ok := c.prefetchedUser(ctx, k); ok {
		c.lists.store(k, cacheEntry[[]Membership]{known.memberships, asOf}, version)
		return known.urev, known.memberships, nil
	}
	urevs, err := c.URevs(ctx, p, []topology.UserID{u})
	if err != nil {
		return 0, nil, err
	}
	ms, err := c.ChannelsOf(ctx, p, u)
	return urevs[u], ms, err
}

// UserChanges are the changes of a user's list of channels after a urev, rising.
// Who has had all of them can be told so while the engine is away.
func (c *Cache) UserChanges(ctx context.Context, p topology.Place, u topology.UserID, after topology.URev, limit int) ([]UserChange, error) {
	if known, ok := c.prefetchedUser(ctx, userKey{p, u}); ok && after >= known.urev {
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

// PutPeople finds people, or adds them.
func (c *Cache) PutPeople(ctx context.Context, p topology.Place, people []Person, dryRun bool) ([]Placed, error) {
	placed, err := c.Directory.PutPeople(ctx, p, people, dryRun)
	c.invalidateNames(err)
	return placed, err
}

// PutUsers finds people by their names, or adds them.
func (c *Cache) PutUsers(ctx context.Context, p topology.Place, us []User) ([]User, error) {
	out, err := c.Directory.PutUsers(ctx, p, us)
	c.invalidateNames(err)
	return out, err
}

// invalidateNames is for the time after people were added: another spelling of a name may mean
// one of them.
func (c *Cache) invalidateNames(err error) {
	if mayHaveApplied(err) {
		c.names.invalidateAll()
	}
}

// UsersByName finds people by name or by id; who is not found is left out. A name as it is
// spelled is its user's for good, so only those are asked for that are not known; whom
// another spelling means is asked for after a TTL. While the engine is away they are left
// out: a post goes on without a mention rather than not at all.
func (c *Cache) UsersByName(ctx context.Context, p topology.Place, names []string) (map[string]topology.UserID, error) {
	found := make(map[string]topology.UserID, len(names))
	var unknown []string
	began, version, serves := c.now(), c.names.currentVersion(), c.watcher.mayServeStale(0)
	for _, name := range names {
		if known, ok := c.names.lookup(nameKey{p, name}); ok && serves && (known.value.exact || began.Before(known.expires)) {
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
		c.names.store(nameKey{p, name}, cacheEntry[nameMatch]{n, began.Add(c.names.ttl)}, version)
		found[name] = n.id
	}
	if err != nil {
		for _, name := range unknown {
			if known, ok := c.names.lookup(nameKey{p, name}); ok {
				found[name] = known.value.id
			}
		}
	}
	return found, nil
}

// CreateChannel makes a channel.
func (c *Cache) CreateChannel(ctx context.Context, p topology.Place, ch Channel, members []topology.UserID) (Channel, Entry, error) {
	row, e, err := c.Directory.CreateChannel(ctx, p, ch, members)
	c.invalidateMembers(p, ch.ID, members, err)
	return row, e, err
}

// AddMembers makes users members.
func (c *Cache) AddMembers(ctx context.Context, p topology.Place, ch topology.ChannelID, us []topology.UserID, by topology.UserID, now time.Time) (Entry, error) {
	e, err := c.Directory.AddMembers(ctx, p, ch, us, by, now)
	c.invalidateMembers(p, ch, us, err)
	return e, err
}

// RemoveMember takes a user out.
func (c *Cache) RemoveMember(ctx context.Context, p topology.Place, ch topology.ChannelID, u, by topology.UserID, now time.Time) (Entry, error) {
	e, err := c.Directory.RemoveMember(ctx, p, ch, u, by, now)
	c.invalidateMembers(p, ch, []topology.UserID{u}, err)
	return e, err
}

// OutboxDone takes an entry out of the outbox.
func (c *Cache) OutboxDone(ctx context.Context, e Entry, rev topology.Rev, seq topology.Seq) error {
	err := c.Directory.OutboxDone(ctx, e, rev, seq)
	if e.Kind == change.Deleted && mayHaveApplied(err) {
		c.invalidateChannel(channelKey{e.Place, e.Channel})
	}
	c.invalidateMembers(e.Place, e.Channel, e.Subjects, err) // where they joined
	return err
}

// DropMembers takes people out of a channel that is gone.
func (c *Cache) DropMembers(ctx context.Context, ch topology.ChannelRef, limit int) ([]topology.UserID, error) {
	us, err := c.Directory.DropMembers(ctx, ch, limit)
	c.invalidateMembers(ch.Place, ch.Channel, us, err)
	return us, err
}

func (c *Cache) invalidateChannel(k channelKey) {
	c.channels.invalidate(k)
	c.counts.invalidate(k)
}

// invalidateMembers follows every write.
func (c *Cache) invalidateMembers(p topology.Place, ch topology.ChannelID, us []topology.UserID, err error) {
	if !mayHaveApplied(err) {
		return
	}
	for _, u := range us {
		c.invalidateMember(memberKey{p, ch, u})
	}
}

func (c *Cache) invalidateMember(k memberKey) {
	c.members.invalidate(k)
	c.prefetched.invalidate(userKey{k.Place, k.user})
	if u := (userKey{k.Place, k.user}); c.lists.invalidate(u) {
		tryEnqueue(c.warmLists, u)
	}
	c.urevs.invalidate(userKey{k.Place, k.user})
	c.counts.invalidate(channelKey{k.Place, k.channel})
}

// changed drops what this or another process changed (S4).
func (c *Cache) changed(what changes) {
	for _, ws := range what.workspaces {
		c.workspaces.invalidate(ws)
	}
	for _, k := range what.members {
		c.invalidateMember(k)
	}
	for _, k := range what.deleted {
		c.invalidateChannel(k)
	}
	for _, k := range what.users {
		c.notifyStatusChange(k)
	}
}

// changedAny drops all that can change.
func (c *Cache) changedAny() {
	c.workspaces.invalidateAll()
	c.users.invalidateAll()
	c.notifyStatusChange(userKey{})
	c.channels.invalidateAll()
	c.members.invalidateAll()
	c.lists.invalidateAll()
	c.urevs.invalidateAll()
	c.counts.invalidateAll()
}

// Fresh is a Cache that asks the engine each time, and has an old answer only while
// that is away.
type Fresh struct {
	*Cache

	callerTTL time.Duration // how long whoever asks goes by the answer
}

// Workspace is the workspace's row. Hundreds of sessions may ask for it at once.
func (f *Fresh) Workspace(ctx context.Context, ws topology.WorkspaceID) (Workspace, error) {
	if f.watcher == nil { // all changes come through this cache
		return f.Cache.Workspace(ctx, ws)
	}
	return f.workspaces.refresh(ws, f.callerTTL, func() (Workspace, error) { return f.workspaceReads.do(ctx, ws, f.Directory.Workspace) })
}

// User is one person.
func (f *Fresh) User(ctx context.Context, p topology.Place, u topology.UserID) (User, error) {
	k := userKey{p, u}
	return f.users.refresh(k, f.callerTTL, func() (User, error) {
		if known, ok := f.prefetchedUser(ctx, k); ok {
			return known.user, nil
		}
		return f.Directory.User(ctx, p, u)
	})
}

// Channel is a channel's row.
func (f *Fresh) Channel(ctx context.Context, p topology.Place, ch topology.ChannelID) (Channel, error) {
	return f.channels.refresh(channelKey{p, ch}, f.callerTTL, func() (Channel, error) {
		if known, ok := f.prefetchedChannel(ctx, p, ch); ok {
			return known, nil
		}
		return f.Directory.Channel(ctx, p, ch)
	})
}

// Member is a user's membership.
func (f *Fresh) Member(ctx context.Context, p topology.Place, ch topology.ChannelID, u topology.UserID) (Membership, bool, error) {
	k := memberKey{p, ch, u}
	return f.memberFallback(k, f.callerTTL)(f.members.refresh(k, f.callerTTL, f.memberLoader(ctx, k)))
}

// ensureListCached sees to it that the user's list of channels is known. It is for an outage:
// without one a failure tells nothing.
func (f *Fresh) ensureListCached(ctx context.Context, p topology.Place, u topology.UserID) {
	if _, known := f.lists.lookup(userKey{p, u}); f.watcher == nil || known {
		return
	}
	_, _ = f.ChannelsOf(ctx, p, u)
}
