package channel

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

const (
	// maxListMembers bounds the members of one channel's roll. Of a larger channel each member
	// is asked for, as before there were rolls.
	maxListMembers = 2000
	// maxMembershipEntries bounds all rolls of a shard: members, and one for each channel. Some 100
	// bytes each, so 50 MB in a server that holds all shards, and they are full.
	maxMembershipEntries = 4096
	// memberLoadQueueSize channels of a server may wait for their rolls; more are asked for again.
	memberLoadQueueSize = 1024
	// memberLoadTimeout bounds one load.
	memberLoadTimeout = 5 * time.Second
	// memberListTTL is how long a roll is kept before it is loaded again. It is exact without
	// that, unless somebody puts a backup of the directory in.
	memberListTTL = 10 * time.Minute
	// memberLoadRetryDelay is when a load that failed, or found no room, may be tried again.
	memberLoadRetryDelay = time.Second
	// maxPendingUpdates bounds the changes of membership while one load is under way.
	maxPendingUpdates = 256
	// maxTrackedRemovals bounds the removals that are remembered for posts under way.
	maxTrackedRemovals = 1024
)

// membershipCache are who is in the channels of a shard, for as long as this server holds it:
// who may post is then known without the directory, also while that is away.
//
// A roll is the directory's list of members, and after that the channel's own log. It is
// never behind either:
//
//  1. What the log had before the list was asked for, the directory had before that:
//     it is in the list.
//  2. What comes into the log since then is numbered by this server, or finds the
//     shard lost; numbering notes it, in the log's order. While a list is under way it
//     is noted beside it, and done to it afterwards.
//  3. What an older owner wrote and this one found on opening the channel was numbered
//     by neither: if there is a change of membership in it, the roll is forgotten.
//  4. A post is checked against what is numbered before it, so nobody posts above the
//     rev of their own removal. (That goes for every post, whatever let it in.)
//
// A roll may be ahead of the log: the list has what the directory has. So who is not in
// it is asked for, unless the log has just had them leave: then an answer from memory,
// of a directory that is away, may be older.
type membershipCache struct {
	removals atomic.Uint64 // removals numbered so far

	mu        sync.Mutex
	lists     map[topology.ChannelRef]*memberList
	size      int
	fullUntil time.Time           // until then there is no room for another
	removed   map[memberID]uint64 // by which of the leaves
	untracked uint64              // removals up to this one are not in gone
}

// memberList is one channel's. members is nil until there is a list, and in a channel with
// too many.
type memberList struct {
	members map[topology.UserID]struct{}
	loading bool
	pending []memberUpdate
	due     time.Time // of the next load
	used    bool      // since room was last looked for
}

// memberUpdate is who came or went.
type memberUpdate struct {
	joined bool
	users  []topology.UserID
}

// lookup reports whether a user is known to be a member, or known to have left.
func (mc *membershipCache) lookup(ref topology.ChannelRef, u topology.UserID) (in, left bool) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if r := mc.lists[ref]; r != nil {
		_, in = r.members[u]
		r.used = true
	}
	return in, mc.removed[memberID{ref, u}] > 0
}

// recordChange notes a change of membership that has got its rev. Turns call it, in
// the channel's order. Should the commit fail, the directory still has the change.
func (mc *membershipCache) recordChange(ref topology.ChannelRef, kind change.Kind, us []topology.UserID) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	m := memberUpdate{joined: kind != change.Left, users: us}
	if m.joined {
		for _, u := range us {
			delete(mc.removed, memberID{ref, u})
		}
	} else {
		mc.recordRemoval(ref, us)
	}
	r := mc.lists[ref]
	if r == nil {
		return
	}
	if r.loading {
		r.pending = append(r.pending, m)
	}
	if r.members != nil {
		mc.size += r.apply(m)
	}
	if len(r.pending) > maxPendingUpdates || len(r.members) > maxListMembers {
		mc.invalidateLocked(ref)
	}
}

func (mc *membershipCache) recordRemoval(ref topology.ChannelRef, us []topology.UserID) {
	n := mc.removals.Add(1)
	if len(mc.removed)+len(us) > maxTrackedRemovals {
		mc.removed, mc.untracked = nil, n
		return
	}
	if mc.removed == nil {
		mc.removed = map[memberID]uint64{}
	}
	for _, u := range us {
		mc.removed[memberID{ref, u}] = n
	}
}

// removedSince reports whether a user was taken out after so many leaves; unsure if it may
// have been.
func (mc *membershipCache) removedSince(ref topology.ChannelRef, u topology.UserID, removals uint64) (left, unsure bool) {
	if mc.removals.Load() == removals {
		return false, false
	}
	mc.mu.Lock()
	defer mc.mu.Unlock()
	return mc.removed[memberID{ref, u}] > removals, mc.untracked > removals
}

// apply carries out a change, and gives by how much the roll grew.
func (r *memberList) apply(m memberUpdate) int {
	before := len(r.members)
	for _, u := range m.users {
		if m.joined {
			r.members[u] = struct{}{}
		} else {
			delete(r.members, u)
		}
	}
	return len(r.members) - before
}

// beginLoad reports whether a channel's roll should be loaded now, and if so notes what
// happens meanwhile: end must be called. One that is only of use later is not loaded
// at the cost of others.
func (mc *membershipCache) beginLoad(ref topology.ChannelRef, now time.Time, prefetch bool) (*memberList, bool) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	r := mc.lists[ref]
	switch {
	case r == nil && prefetch && mc.size > maxMembershipEntries/2:
		return nil, false
	case r == nil && !mc.makeRoom(1, now):
		return nil, false
	case r == nil:
		r = &memberList{used: true}
		if mc.lists == nil {
			mc.lists = map[topology.ChannelRef]*memberList{}
		}
		mc.lists[ref] = r
		mc.size++
	case r.loading || now.Before(r.due):
		return nil, false
	}
	r.loading, r.pending = true, nil
	return r, true
}

// finishLoad takes the list that was asked for, or what is left without one.
func (mc *membershipCache) finishLoad(ref topology.ChannelRef, r *memberList, us []topology.UserID, all bool, err error, now time.Time) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if mc.lists[ref] != r {
		return // forgotten meanwhile
	}
	pending := r.pending
	r.pending, r.due = nil, now.Add(memberListTTL)
	defer func() { r.loading = false }() // until then it is not dropped to make room
	if err != nil {
		r.due = now.Add(memberLoadRetryDelay) // what there was is as exact as before
		return
	}
	mc.size -= len(r.members)
	r.members = nil
	if !all || !mc.makeRoom(len(us), now) {
		return // each is asked for
	}
	r.members = make(map[topology.UserID]struct{}, len(us))
	mc.size += r.apply(memberUpdate{joined: true, users: us})
	for _, m := range pending {
		mc.size += r.apply(m)
	}
}

// invalidate drops a channel's roll, also one that is being loaded.
func (mc *membershipCache) invalidate(ref topology.ChannelRef) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	mc.invalidateLocked(ref)
}

// makeRoom makes room for so many more, if there are rolls that were not used since it was
// last looked for. Those in use stay: two large channels would else have each other's
// roll dropped, and theirs loaded, with every post. The lock is held.
func (mc *membershipCache) makeRoom(n int, now time.Time) bool {
	if mc.size+n > maxMembershipEntries && now.Before(mc.fullUntil) {
		return false
	}
	for ref, r := range mc.lists {
		if mc.size+n <= maxMembershipEntries {
			return true
		}
		if !r.used && !r.loading {
			mc.invalidateLocked(ref)
		}
		r.used = false
	}
	if mc.size+n > maxMembershipEntries {
		mc.fullUntil = now.Add(memberLoadRetryDelay)
		return false
	}
	return true
}

// invalidateLocked is forget for who holds the lock.
func (mc *membershipCache) invalidateLocked(ref topology.ChannelRef) {
	if r := mc.lists[ref]; r != nil {
		mc.size -= 1 + len(r.members)
		delete(mc.lists, ref)
	}
}

// memberLoad is a roll to be loaded.
type memberLoad struct {
	sh   *shard
	ref  topology.ChannelRef
	list *memberList
}

// scheduleMemberLoad has a channel's roll loaded, unless it is there. later says that nobody
// posts yet: somebody's socket follows the channel.
func (sh *shard) scheduleMemberLoad(ref topology.ChannelRef, prefetch bool) {
	r, due := sh.members.beginLoad(ref, time.Now(), prefetch)
	if !due {
		return
	}
	queue := sh.s.memberLoads
	if prefetch {
		queue = sh.s.memberPrefetches
	}
	select {
	case queue <- memberLoad{sh, ref, r}:
	default:
		sh.members.invalidate(ref)
	}
}

// maxPrefetchDelay bounds how long loading rests after a roll that nobody waits for, else as long as that took:
// hundreds are wanted at once when a workspace or a gateway's people come. It is short, since somebody may
// post there before it is loaded.
const maxPrefetchDelay = 5 * time.Millisecond

// memberLoadLoop loads rolls, one at a time, until ctx ends. With a roll comes all that a
// post there needs to be let in while the directory is away.
func (s *Server) memberLoadLoop(ctx context.Context) {
	for {
		select {
		case w := <-s.memberLoads:
			s.loadMembers(ctx, w)
			continue
		default:
		}
		select {
		case <-ctx.Done():
			return
		case w := <-s.memberLoads:
			s.loadMembers(ctx, w)
		case w := <-s.memberPrefetches:
			began := time.Now()
			s.loadMembers(ctx, w)
			if sleep.For(ctx, min(time.Since(began), maxPrefetchDelay)) != nil {
				return
			}
		}
	}
}

func (s *Server) loadMembers(ctx context.Context, w memberLoad) {
	us, all, err := s.fetchMembers(ctx, w.ref)
	w.sh.members.finishLoad(w.ref, w.list, us, all, err, time.Now())
}

func (s *Server) fetchMembers(ctx context.Context, ref topology.ChannelRef) (us []topology.UserID, all bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, memberLoadTimeout)
	defer cancel()
	if err := s.admission.checkOpen(ctx, ref.Place); err != nil {
		return nil, false, err
	}
	if _, err := s.admission.freshInfo(ctx, ref); err != nil {
		return nil, false, err
	}
	return s.deps.Directory.Members(ctx, ref, maxListMembers)
}

// checkMember refuses who is no member.
func (sh *shard) checkMember(ctx context.Context, ref topology.ChannelRef, info Info, u topology.UserID) error {
	in, left := sh.members.lookup(ref, u)
	switch {
	case left:
		return info.notMemberError()
	case in:
		return nil
	}
	sh.scheduleMemberLoad(ref, false)
	return sh.s.admission.checkMember(ctx, ref, info, u)
}

// checkStillMember refuses who was taken out after the post was let in.
func (sh *shard) checkStillMember(ref topology.ChannelRef, info Info, u topology.UserID, removals uint64) error {
	switch left, unsure := sh.members.removedSince(ref, u, removals); {
	case left:
		return info.notMemberError()
	case unsure:
		return problem.New(problem.Unavailable, "many members are leaving at the moment; try again")
	}
	return nil
}

// hasMembershipChange reports whether a change of membership is among changes.
func hasMembershipChange(cs []change.Change) bool {
	return slices.ContainsFunc(cs, func(c change.Change) bool {
		return c.Kind == change.Created || c.Kind == change.Joined || c.Kind == change.Left
	})
}
