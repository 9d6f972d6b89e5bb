package channel

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// maxAdmissionEntries limits each map in an admissionCache. A full map is cleared.
const maxAdmissionEntries = 1 << 16

// KnownMax is the TTL of a cached membership check. It is only a backstop: every membership change
// passes through the shard owner, which invalidates the entry, and a server clears its whole cache
// when it acquires a shard. A directory that serves cached results during a database outage must
// allow for this additional staleness.
const KnownMax = time.Minute

// admissionCache caches the directory lookups that authorize a write. Denials are not cached, so a
// new member can post immediately. No entry that all posts to a channel depend on has a TTL,
// because its expiry would block every post to a busy channel on a slow directory.
type admissionCache struct {
	dir Directory
	now func() time.Time

	mu              sync.Mutex
	openPlaces      map[topology.Place]struct{}  // workspaces found open since the last shard acquisition
	infos           map[topology.ChannelRef]Info // rows are immutable, except during an import or deletion, when they are not cached
	members         map[memberID]time.Time
	channelVersions map[topology.ChannelRef]uint64 // incremented on a membership change, so that older in-flight lookups are not cached
	version         uint64                         // like channelVersions, but for all channels

	// shutCount counts how many times a workspace has been closed to writes for a move. A request
	// reads it before admission. If it has changed by commit time, the request must be admitted
	// again.
	shutCount atomic.Uint64
}

type memberID struct {
	ref  topology.ChannelRef
	user topology.UserID
}

func newAdmissionCache(d Directory, now func() time.Time) *admissionCache {
	return &admissionCache{
		dir: d, now: now, openPlaces: map[topology.Place]struct{}{}, infos: map[topology.ChannelRef]Info{},
		members: map[memberID]time.Time{}, channelVersions: map[topology.ChannelRef]uint64{},
	}
}

// invalidateAll clears the cache. It is called after acquiring shards, because their previous
// owners may have changed anything.
func (c *admissionCache) invalidateAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.version++
	clear(c.openPlaces)
	clear(c.infos)
	clear(c.members)
	clear(c.channelVersions)
}

// invalidateMembers drops cached memberships so that a removal takes effect immediately. The
// directory has already applied the removal.
func (c *admissionCache) invalidateMembers(ref topology.ChannelRef, us []topology.UserID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.channelVersions) >= maxAdmissionEntries {
		clear(c.channelVersions)
		c.version++
	}
	c.channelVersions[ref]++
	for _, u := range us {
		delete(c.members, memberID{ref, u})
	}
}

// invalidateChannel drops the cached row of a channel that is being deleted.
func (c *admissionCache) invalidateChannel(ref topology.ChannelRef) {
	c.invalidateMembers(ref, nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.infos, ref)
}

// checkOpen returns a Moved error unless the workspace is open in this cell. The first check after
// a shard acquisition reads the database. Later checks use the directory's own cache, which tracks
// updates.
func (c *admissionCache) checkOpen(ctx context.Context, p topology.Place) error {
	c.mu.Lock()
	_, known := c.openPlaces[p]
	version := c.version
	c.mu.Unlock()
	ok, err := c.dir.Open(ctx, p, !known)
	if err != nil {
		return err
	}
	if !ok {
		return problem.New(problem.Moved, "the workspace is not open in this cell")
	}
	if known {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.version == version {
		putBounded(c.openPlaces, p, struct{}{})
	}
	return nil
}

// writableInfo returns the channel's directory row, or Unavailable if the channel is being deleted.
func (c *admissionCache) writableInfo(ctx context.Context, ref topology.ChannelRef) (Info, error) {
	info, err := c.cachedInfo(ctx, ref)
	if err == nil && info.Deleting {
		return info, &problem.Error{Kind: problem.Unavailable, Msg: "the channel is being deleted; try again", RetryAfter: time.Second}
	}
	return info, err
}

// cachedInfo returns the channel's directory row, from the cache if possible.
func (c *admissionCache) cachedInfo(ctx context.Context, ref topology.ChannelRef) (Info, error) {
	c.mu.Lock()
	known, ok := c.infos[ref]
	c.mu.Unlock()
	if ok {
		return known, nil
	}
	return c.freshInfo(ctx, ref)
}

// freshInfo reads the channel's row from the directory and updates the cache.
func (c *admissionCache) freshInfo(ctx context.Context, ref topology.ChannelRef) (Info, error) {
	c.mu.Lock()
	channelVersion, version := c.channelVersions[ref], c.version
	c.mu.Unlock()
	info, err := c.dir.ChannelInfo(ctx, ref)
	if err != nil && !problem.Is(err, problem.NotFound) {
		return Info{}, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil || info.Importing || info.Deleting {
		delete(c.infos, ref)
		return info, err
	}
	if c.channelVersions[ref] == channelVersion && c.version == version {
		putBounded(c.infos, ref, info)
	}
	return info, nil
}

// notMemberError returns the error for a non-member. It is NotFound if the channel is private or
// still being imported, so that its existence is not revealed, and Denied otherwise.
func (i Info) notMemberError() error {
	if i.Private || i.Importing {
		return problem.New(problem.NotFound, "no such channel")
	}
	return problem.New(problem.Denied, "you are not a member of this channel")
}

// checkMember returns an error unless u is a member of the channel.
func (c *admissionCache) checkMember(ctx context.Context, ref topology.ChannelRef, info Info, u topology.UserID) error {
	id, now := memberID{ref, u}, c.now()
	c.mu.Lock()
	at, ok := c.members[id]
	channelVersion, version := c.channelVersions[ref], c.version
	c.mu.Unlock()
	if ok && now.Sub(at) < KnownMax {
		return nil
	}
	ok, err := c.dir.IsMember(ctx, ref, u)
	switch {
	case err != nil:
		return err
	case !ok:
		return info.notMemberError()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.channelVersions[ref] == channelVersion && c.version == version {
		putBounded(c.members, id, now)
	}
	return nil
}

func putBounded[K comparable, V any](m map[K]V, k K, v V) {
	if len(m) >= maxAdmissionEntries {
		clear(m)
	}
	m[k] = v
}

// admit checks that the author may post to the channel and returns the channel's row.
func (s *Server) admit(ctx context.Context, sh *shard, p Post) (Info, error) {
	if err := s.admission.checkOpen(ctx, p.Channel.Place); err != nil {
		return Info{}, err
	}
	info, err := s.admission.writableInfo(ctx, p.Channel)
	if err != nil {
		return Info{}, err
	}
	if err := sh.checkMember(ctx, p.Channel, info, p.Author); err != nil {
		return Info{}, err
	}
	if info.Importing {
		return Info{}, problem.New(problem.Conflict, "the channel is being imported; post when the import is finished")
	}
	return info, nil
}
