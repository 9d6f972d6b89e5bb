package directory

import (
	"sync/atomic"
	"time"

	"parley/internal/cache"
	"parley/internal/problem"
)

// ttlCache caches one kind of query result. Entries within their TTL are served normally, and
// expired ones are kept for use while the database is unavailable. An embedded database is always
// available, so its expired entries are evicted.
type ttlCache[K comparable, V any] struct {
	*cache.Cache[K, cacheEntry[V]]

	ttl           time.Duration
	now           func() time.Time
	mayServeStale func(callerTTL time.Duration) bool
	// permits reports whether a value grants access. Other values are not served during an outage,
	// because that would prolong a denial beyond its TTL.
	permits func(V) bool
	// tracked reports whether the watcher has delivered all invalidations for a value up to one TTL
	// ago, in which case the entry is valid regardless of its age. It is nil if changes are not
	// tracked.
	tracked func(V) bool

	lookups        cache.Counter // every call of refresh is a miss
	embedded       bool
	sweepScheduled atomic.Bool
}

// sweepInterval is how often an embedded database's cache evicts expired entries, while it has any.
const sweepInterval = 5 * time.Second

type cacheEntry[V any] struct {
	value   V
	expires time.Time
}

func newTTLCache[K comparable, V any](cfg CacheConfig, d *Directory, permits func(V) bool) *ttlCache[K, V] {
	return &ttlCache[K, V]{
		Cache: cache.New[K, cacheEntry[V]](cfg.EntriesMax), ttl: cfg.TTL, now: d.now, mayServeStale: d.watcher.mayServeStale, permits: permits,
		embedded: d.watcher == nil,
	}
}

// put stores a value unless any key was invalidated since Version returned version. A value with the
// zero expiry is only for use during an outage.
func (a *ttlCache[K, V]) put(k K, v V, expires time.Time, version uint64) {
	if a.embedded && expires.IsZero() {
		return
	}
	a.PutIfCurrent(k, cacheEntry[V]{v, expires}, version)
	if a.embedded {
		a.scheduleSweep()
	}
}

func (a *ttlCache[K, V]) scheduleSweep() {
	if a.sweepScheduled.CompareAndSwap(false, true) {
		time.AfterFunc(sweepInterval, a.sweep)
	}
}

func (a *ttlCache[K, V]) sweep() {
	now := a.now()
	a.Retain(func(e cacheEntry[V]) bool { return now.Before(e.expires) })
	a.sweepScheduled.Store(false)
	if a.Len() > 0 {
		a.scheduleSweep()
	}
}

// get returns the cached value if it is valid, and otherwise calls load.
func (a *ttlCache[K, V]) get(k K, load func() (V, error)) (V, error) {
	if got, ok := a.Get(k); ok && (a.now().Before(got.expires) || a.tracked != nil && a.tracked(got.value)) {
		a.lookups.Add(1, 0)
		return got.value, nil
	}
	return a.refresh(k, 0, load)
}

// refresh calls load and caches the result. It falls back to a stale entry only if the database is
// unreachable. callerTTL is how long the caller will itself cache the value.
func (a *ttlCache[K, V]) refresh(k K, callerTTL time.Duration, load func() (V, error)) (V, error) {
	a.lookups.Add(0, 1)
	began, version := a.now(), a.Version()
	v, err := load()
	switch {
	case err == nil:
		a.put(k, v, began.Add(a.ttl), version)
	case problem.Is(err, problem.NotFound):
		a.Invalidate(k)
	default:
		if known, ok := a.stale(k, callerTTL, err); ok {
			return known, nil
		}
	}
	return v, err
}

// stale returns the last known value if err indicates that the database is unreachable and the
// value may still be served.
func (a *ttlCache[K, V]) stale(k K, callerTTL time.Duration, err error) (v V, ok bool) {
	if !isUnreachable(err) || !a.mayServeStale(callerTTL) {
		return v, false
	}
	got, ok := a.Get(k)
	return got.value, ok && a.permits(got.value)
}

func (a *ttlCache[K, V]) stats() cache.Stats { return a.lookups.Stats(int64(a.Len()), 0) }

func (a *ttlCache[K, V]) has(k K) bool {
	_, ok := a.Get(k)
	return ok
}
