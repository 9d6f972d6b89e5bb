package replica

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"parley/cell/readstate"
	"parley/internal/topology"
)

// Readers is the read marks of a cell, which notes who has read something in workspaces that are
// copied: to look through those of everybody takes seconds with some ten thousand people, and all wait
// for it at the end of a move. It knows the marks that go through it only, so it is for cells of one process.
type Readers struct {
	readstate.Store

	instanceID string // tokens of another process mean nothing
	numTracked atomic.Int32
	mu         sync.Mutex
	tracked    map[topology.Place]*dirtyUsers
	used       int // numbers below it were sets of workspaces that are watched no more
}

// dirtyUsers are those of one workspace: a set for each time that marks were asked for.
type dirtyUsers struct {
	first    int // number of the first set
	sets     []map[topology.UserID]struct{}
	lastUsed time.Time
}

const (
	// maxDirtyUsers bounds a set. Who has more looks through everybody.
	maxDirtyUsers = 10_000
	// trackingTTL is how long a workspace is watched after it was last copied.
	trackingTTL = time.Hour
)

// NewReaders makes a Readers.
func NewReaders(s readstate.Store) *Readers {
	return &Readers{Store: s, instanceID: rand.Text(), tracked: map[topology.Place]*dirtyUsers{}}
}

// Put implements readstate.Store. Who is noted after a copy has looked is told to ask the other cell: a
// gateway looks whether the workspace is still here before it answers.
func (r *Readers) Put(ctx context.Context, u readstate.User, ch topology.ChannelID, m readstate.Mark) (readstate.Mark, error) {
	now, err := r.Store.Put(ctx, u, ch, m)
	if r.numTracked.Load() > 0 {
		r.markDirty(u)
	}
	return now, err
}

func (r *Readers) markDirty(u readstate.User) {
	r.mu.Lock()
	defer r.mu.Unlock()
	dirty := r.tracked[u.Place]
	if dirty == nil {
		return
	}
	last := dirty.sets[len(dirty.sets)-1]
	if last[u.ID] = struct{}{}; len(last) > maxDirtyUsers {
		r.untrack(u.Place)
	}
}

// untrack ends the watching of a workspace. The caller holds r.mu.
func (r *Readers) untrack(p topology.Place) {
	r.used = max(r.used, r.tracked[p].first+len(r.tracked[p].sets))
	delete(r.tracked, p)
	r.numTracked.Store(int32(len(r.tracked))) //nolint:gosec // few
}

// Since gives who has read something in a workspace since a token was given, if that is known, by id, and
// the next token.
func (r *Readers) Since(p topology.Place, token string) (users []topology.UserID, known bool, next string) {
	if r == nil {
		return nil, false, ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	dirty := r.tracked[p]
	if dirty == nil {
		for other, was := range r.tracked { // those that have left, mostly: nobody reads there any more
			if time.Since(was.lastUsed) > trackingTTL {
				r.untrack(other)
			}
		}
		dirty = &dirtyUsers{first: r.used}
		r.tracked[p] = dirty
		r.numTracked.Store(int32(len(r.tracked))) //nolint:gosec // few
	}
	run, number, _ := strings.Cut(token, ".")
	if n, err := strconv.Atoi(number); err == nil && run == r.instanceID && n >= dirty.first && n < dirty.first+len(dirty.sets) {
		dirty.sets = dirty.sets[n-dirty.first:] // nobody asks for those before any more
		dirty.first, known = n, true
		all := map[topology.UserID]struct{}{}
		for _, set := range dirty.sets {
			maps.Copy(all, set)
		}
		users = slices.Sorted(maps.Keys(all))
	} else {
		dirty.first, dirty.sets = dirty.first+len(dirty.sets), nil
	}
	dirty.sets, dirty.lastUsed = append(dirty.sets, map[topology.UserID]struct{}{}), time.Now()
	return users, known, r.instanceID + "." + strconv.Itoa(dirty.first+len(dirty.sets)-1)
}
