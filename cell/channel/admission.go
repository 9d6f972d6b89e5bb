package channel

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// maxAdmissionEntries bounds each kind of remembered answer. They are forgotten all at once.
const maxAdmissionEntries = 1 << 16

// KnownMax is how long a membership is remembered. It is only a backstop: every
// change of one comes through the shard's owner, which forgets it then, and forgets
// all that it knew when it takes a shard. A directory that answers from memory, since
// its engine is away, has to reckon with it.
const KnownMax = time.Minute

// admissionCache asks the directory and remembers what it allowed. What it refused is asked
// again each time: a new member need not wait. Nothing here ends for all posts of a
// busy channel at once, else they would all wait for a directory that is slow.
type admissionCache struct {
	dir Directory
	now func() time.Time

	mu              sync.Mutex
	openPlaces      map[topology.Place]struct{}  // found open since the last take
	infos           map[topology.ChannelRef]Info // not of channels being imported or deleted: all others stay as they are
	members         map[memberID]time.Time
	channelVersions map[topology.ChannelRef]uint64 // of memberships: an answer from before one is not remembered
	version         uint64                         // the same for all channels

	// shutCount counts the workspaces that were shut, ever: who is let in notes it before, and is
	// sent back by the turn if it is another by then.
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

// invalidateAll is for the time after a take: others may have changed anything.
func (c *admissionCache) invalidateAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.version++
	clear(c.openPlaces)
	clear(c.infos)
	clear(c.members)
	clear(c.channelVersions)
}

// invalidateMembers makes a removal count at once here; the directory has it already.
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

// invalidateChannel is for a channel that is being deleted.
func (c *admissionCache) invalidateChannel(ref topology.ChannelRef) {
	c.invalidateMembers(ref, nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.infos, ref)
}

// checkOpen refuses with kind Moved unless the workspace is open here. After a take the
// first answer is fresh; from then on the directory's memory, which follows what changes,
// will do.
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

// writableInfo is the channel's row, for who wants to write there.
func (c *admissionCache) writableInfo(ctx context.Context, ref topology.ChannelRef) (Info, error) {
	info, err := c.cachedInfo(ctx, ref)
	if err == nil && info.Deleting {
		return info, &problem.Error{Kind: problem.Unavailable, Msg: "the channel is being deleted; try again", RetryAfter: time.Second}
	}
	return info, err
}

// cachedInfo is the channel's row.
func (c *admissionCache) cachedInfo(ctx context.Context, ref topology.ChannelRef) (Info, error) {
	c.mu.Lock()
	known, ok := c.infos[ref]
	c.mu.Unlock()
	if ok {
		return known, nil
	}
	return c.freshInfo(ctx, ref)
}

// freshInfo asks the directory in any case.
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

// notMemberError is for who is no member: NotFound of a channel that is private or not there
// yet, whose being there must not show, else Denied.
func (i Info) notMemberError() error {
	if i.Private || i.Importing {
		return problem.New(problem.NotFound, "no such channel")
	}
	return problem.New(problem.Denied, "you are not a member of this channel")
}

// checkMember refuses those who are not members.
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
