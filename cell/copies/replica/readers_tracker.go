package replica

import (
	"crypto/rand"
	"maps"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/topology"
)

// tracker collects the keys that are written in workspaces that are being copied.
type tracker[K comparable] struct {
	instanceID string // identifies tokens issued by this tracker
	maxKeys    int
	numTracked atomic.Int32
	mu         sync.Mutex
	tracked    map[topology.Place]*dirtySets[K]
	used       int // lower set numbers were used by workspaces that are no longer tracked
}

// dirtySets holds the changed keys of one workspace. Each call to since starts a new set.
type dirtySets[K comparable] struct {
	first    int // number of the first set
	sets     []map[K]struct{}
	lastUsed time.Time
}

const (
	// These limit the size of a set. Beyond them, the next pass scans all users. The limit on positions, about 30 MB,
	// must exceed what users read during such a scan, or every pass would be one, including that of the write pause.
	maxDirtyPositions, maxDirtyRecords = 400_000, 10_000
	// remoteBackupShare divides the limits for the CLI's backups, because the next one may never come.
	remoteBackupShare = 20
	// trackingTTL is how long a workspace is tracked after it was last copied.
	trackingTTL = time.Hour
)

func newTracker[K comparable](maxKeys int) *tracker[K] {
	return &tracker[K]{maxKeys: maxKeys, instanceID: rand.Text(), tracked: map[topology.Place]*dirtySets[K]{}}
}

func (t *tracker[K]) markDirty(p topology.Place, key K) {
	if t.numTracked.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	dirty := t.tracked[p]
	if dirty == nil {
		return
	}
	last := dirty.sets[len(dirty.sets)-1]
	if last[key] = struct{}{}; len(last) > t.maxKeys {
		t.untrack(p)
	}
}

// untrack stops tracking a workspace. The caller must hold t.mu.
func (t *tracker[K]) untrack(p topology.Place) {
	t.used = max(t.used, t.tracked[p].first+len(t.tracked[p].sets))
	delete(t.tracked, p)
	t.numTracked.Store(int32(len(t.tracked))) //nolint:gosec // few workspaces are tracked
}

// stop stops tracking a workspace, if it is tracked.
func (t *tracker[K]) stop(p topology.Place) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tracked[p] != nil {
		t.untrack(p)
	}
}

// all returns the keys that changed since the latest call to since.
func (t *tracker[K]) all(p topology.Place) (_ map[K]struct{}, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if dirty := t.tracked[p]; dirty != nil {
		return maps.Clone(dirty.sets[len(dirty.sets)-1]), true
	}
	return nil, false
}

// since returns the keys that changed since token was issued, and the next token. known is false
// if the token is not recognized.
func (t *tracker[K]) since(p topology.Place, token string) (all map[K]struct{}, known bool, next string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	dirty := t.tracked[p]
	if dirty == nil {
		for other, was := range t.tracked { // evict expired workspaces, most of which have moved out
			if time.Since(was.lastUsed) > trackingTTL {
				t.untrack(other)
			}
		}
		dirty = &dirtySets[K]{first: t.used}
		t.tracked[p] = dirty
		t.numTracked.Store(int32(len(t.tracked))) //nolint:gosec // few workspaces are tracked
	}
	run, number, _ := strings.Cut(token, ".")
	if n, err := strconv.Atoi(number); err == nil && run == t.instanceID && n >= dirty.first && n < dirty.first+len(dirty.sets) {
		dirty.sets = dirty.sets[n-dirty.first:] // earlier tokens will not be used again
		dirty.first, known = n, true
		all = map[K]struct{}{}
		for _, set := range dirty.sets {
			maps.Copy(all, set)
		}
	} else {
		dirty.first, dirty.sets = dirty.first+len(dirty.sets), nil
	}
	dirty.sets, dirty.lastUsed = append(dirty.sets, map[K]struct{}{}), time.Now()
	return all, known, t.instanceID + "." + strconv.Itoa(dirty.first+len(dirty.sets)-1)
}
