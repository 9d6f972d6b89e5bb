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

// Readers wraps a cell's read state store and tracks which users update their read positions in
// workspaces that are being copied. Without it, the final pass would scan all users during the
// write pause, which takes seconds with tens of thousands of users. It sees only the writes that go
// through it, so it works only in single-process cells.
type Readers struct {
	readstate.Store

	instanceID string // identifies tokens issued by this process
	numTracked atomic.Int32
	mu         sync.Mutex
	tracked    map[topology.Place]*dirtyUsers
	used       int // lower set numbers were used by workspaces that are no longer tracked
}

// dirtyUsers holds the users of one workspace whose read positions changed. Each call to Since
// starts a new set.
type dirtyUsers struct {
	first    int // number of the first set
	sets     []map[topology.UserID]struct{}
	lastUsed time.Time
}

const (
	// maxDirtyUsers limits the size of a set. Beyond it, the next pass scans all users.
	maxDirtyUsers = 10_000
	// trackingTTL is how long a workspace is tracked after it was last copied.
	trackingTTL = time.Hour
)

// NewReaders returns a Readers that wraps s.
func NewReaders(s readstate.Store) *Readers {
	return &Readers{Store: s, instanceID: rand.Text(), tracked: map[topology.Place]*dirtyUsers{}}
}

// Put implements readstate.Store. An update recorded after the final pass is not lost: the gateway
// rechecks that this cell serves the workspace before it responds, and otherwise redirects the
// request to the target cell.
func (r *Readers) Put(ctx context.Context, u readstate.User, ch topology.ChannelID, m readstate.Position) (readstate.Position, error) {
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

// untrack stops tracking a workspace. The caller must hold r.mu.
func (r *Readers) untrack(p topology.Place) {
	r.used = max(r.used, r.tracked[p].first+len(r.tracked[p].sets))
	delete(r.tracked, p)
	r.numTracked.Store(int32(len(r.tracked))) //nolint:gosec // few workspaces are tracked
}

// Since returns the users whose read positions changed since token was issued, sorted by ID, and
// the next token. known is false if the token is not recognized.
func (r *Readers) Since(p topology.Place, token string) (users []topology.UserID, known bool, next string) {
	if r == nil {
		return nil, false, ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	dirty := r.tracked[p]
	if dirty == nil {
		for other, was := range r.tracked { // evict expired workspaces, most of which have moved out
			if time.Since(was.lastUsed) > trackingTTL {
				r.untrack(other)
			}
		}
		dirty = &dirtyUsers{first: r.used}
		r.tracked[p] = dirty
		r.numTracked.Store(int32(len(r.tracked))) //nolint:gosec // few workspaces are tracked
	}
	run, number, _ := strings.Cut(token, ".")
	if n, err := strconv.Atoi(number); err == nil && run == r.instanceID && n >= dirty.first && n < dirty.first+len(dirty.sets) {
		dirty.sets = dirty.sets[n-dirty.first:] // earlier tokens will not be used again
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
