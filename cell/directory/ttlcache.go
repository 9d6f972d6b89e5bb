package directory

import (
	"sync"
	"time"

	"parley/internal/problem"
)

// ttlCache caches one kind of query result. Entries within their TTL are served normally, and
// expired ones are kept for use while the database is unavailable. A write can commit between a
// read and the caching of its result, so invalidate increments version and results read at an older
// version are discarded.
//
// Eviction approximates LRU with two maps. When young is full it becomes old, and the previous old
// map is dropped. A hit in old moves the entry to young.
type ttlCache[K comparable, V any] struct {
	ttl           time.Duration
	youngCap      int
	now           func() time.Time
	mayServeStale func(callerTTL time.Duration) bool
	// permits reports whether a value grants access. Other values are not served during an outage,
	// because that would prolong a denial beyond its TTL.
	permits func(V) bool
	size    func(V) int
	// tracked reports whether the watcher has delivered all invalidations for a value up to one TTL
	// ago, in which case the entry is valid regardless of its age. It is nil if changes are not
	// tracked.
	tracked func(V) bool

	mu         sync.Mutex
	young, old map[K]cacheEntry[V]
	youngSize  int // total size of the entries in young
	version    uint64
	writing    map[K]int // in-flight writes; these keys bypass the cache
}

type cacheEntry[V any] struct {
	value   V
	expires time.Time
}

func newTTLCache[K comparable, V any](cfg CacheConfig, d *Directory, permits func(V) bool) *ttlCache[K, V] {
	return &ttlCache[K, V]{
		ttl: cfg.TTL, youngCap: max(cfg.EntriesMax/2, 1), now: d.now, mayServeStale: d.watcher.mayServeStale, permits: permits,
		size:  func(V) int { return 1 },
		young: map[K]cacheEntry[V]{}, old: map[K]cacheEntry[V]{},
	}
}

// get returns the cached value if it is valid, and otherwise calls load.
func (a *ttlCache[K, V]) get(k K, load func() (V, error)) (V, error) {
	if got, ok := a.lookup(k); ok && (a.now().Before(got.expires) || a.tracked != nil && a.tracked(got.value)) {
		return got.value, nil
	}
	return a.refresh(k, 0, load)
}

// refresh calls load and caches the result. It falls back to a stale entry only if the database is
// unreachable. callerTTL is how long the caller will itself cache the value.
func (a *ttlCache[K, V]) refresh(k K, callerTTL time.Duration, load func() (V, error)) (V, error) {
	began, version := a.now(), a.currentVersion()
	v, err := load()
	switch {
	case err == nil:
		a.store(k, cacheEntry[V]{v, began.Add(a.ttl)}, version)
	case problem.Is(err, problem.NotFound):
		a.invalidate(k)
	default:
		if known, ok := a.stale(k, callerTTL, err); ok {
			return known, nil
		}
	}
	return v, err
}

// currentVersion returns the version to pass to store. Call it before reading from the database.
func (a *ttlCache[K, V]) currentVersion() (version uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.version
}

// stale returns the last known value if err indicates that the database is unreachable and the
// value may still be served.
func (a *ttlCache[K, V]) stale(k K, callerTTL time.Duration, err error) (v V, ok bool) {
	if !isUnreachable(err) || !a.mayServeStale(callerTTL) {
		return v, false
	}
	got, ok := a.lookup(k)
	return got.value, ok && a.permits(got.value)
}

func (a *ttlCache[K, V]) lookup(k K) (got cacheEntry[V], ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.writing) > 0 && a.writing[k] > 0 {
		return got, false
	}
	got, ok = a.young[k]
	if !ok {
		if got, ok = a.old[k]; ok {
			a.put(k, got)
		}
	}
	return got, ok
}

func (a *ttlCache[K, V]) has(k K) bool {
	_, ok := a.lookup(k)
	return ok
}

func (a *ttlCache[K, V]) store(k K, v cacheEntry[V], version uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.version == version {
		a.put(k, v)
	}
}

// put adds an entry. The caller must hold mu.
func (a *ttlCache[K, V]) put(k K, v cacheEntry[V]) {
	a.remove(k)
	size := a.size(v.value)
	if a.youngSize+size > a.youngCap {
		a.young, a.old, a.youngSize = map[K]cacheEntry[V]{}, a.young, 0
	}
	a.young[k] = v
	a.youngSize += size
}

// remove deletes an entry and reports whether it existed. The caller must hold mu.
func (a *ttlCache[K, V]) remove(k K) bool {
	got, young := a.young[k]
	if young {
		a.youngSize -= a.size(got.value)
	}
	_, old := a.old[k]
	delete(a.young, k)
	delete(a.old, k)
	return young || old
}

// invalidate deletes an entry and reports whether it existed.
func (a *ttlCache[K, V]) invalidate(k K) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.version++
	return a.remove(k)
}

// beginWrite makes lookups of k bypass the cache until done is called, because other readers can
// see a write before the writer learns that it committed.
func (a *ttlCache[K, V]) beginWrite(k K) (done func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.writing == nil {
		a.writing = map[K]int{}
	}
	a.writing[k]++
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.writing[k]--; a.writing[k] == 0 {
			delete(a.writing, k)
		}
		a.version++
		a.remove(k)
	}
}

func (a *ttlCache[K, V]) invalidateAll() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.young, a.old, a.youngSize = map[K]cacheEntry[V]{}, map[K]cacheEntry[V]{}, 0
	a.version++
}

func (a *ttlCache[K, V]) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.young) + len(a.old)
}
