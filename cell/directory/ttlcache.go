package directory

import (
	"sync"
	"time"

	"parley/internal/problem"
)

// ttlCache keeps answers of one kind: young ones to be given again, older ones for
// the time when the engine is away. A write under way may end between a read and
// its being kept: drop therefore raises the version, and a read that began at an
// older one is not kept.
//
// It holds two halves. When the younger one is full it becomes the older, and what
// was the older is forgotten: what is asked for stays.
type ttlCache[K comparable, V any] struct {
	ttl           time.Duration
	youngCap      int
	now           func() time.Time
	mayServeStale func(callerTTL time.Duration) bool
	// permits reports whether a value allows something: others are not given while the
	// engine is away, since that would keep a refusal up for longer than it may be.
	permits func(V) bool
	size    func(V) int
	// tracked reports whether all changes of such an answer up to a TTL ago are known
	// here: then it is right, however old. nil = they are not followed.
	tracked func(V) bool

	mu         sync.Mutex
	young, old map[K]cacheEntry[V]
	youngSize  int // the sizes in young
	version    uint64
	writing    map[K]int // writes under way: memory does not answer for these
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

// get answers from memory or asks.
func (a *ttlCache[K, V]) get(k K, load func() (V, error)) (V, error) {
	if got, ok := a.lookup(k); ok && (a.now().Before(got.expires) || a.tracked != nil && a.tracked(got.value)) {
		return got.value, nil
	}
	return a.refresh(k, 0, load)
}

// refresh asks. Only while the engine can't be reached it gives what was known then,
// to somebody who will go by it for keptFor.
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

// currentVersion is for who asks and may keep the answer.
func (a *ttlCache[K, V]) currentVersion() (version uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.version
}

// stale is what was known when the engine was last heard of, if err says that it
// can't be reached now.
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

// put keeps an answer. The caller holds mu.
func (a *ttlCache[K, V]) put(k K, v cacheEntry[V]) {
	a.remove(k)
	size := a.size(v.value)
	if a.youngSize+size > a.youngCap {
		a.young, a.old, a.youngSize = map[K]cacheEntry[V]{}, a.young, 0
	}
	a.young[k] = v
	a.youngSize += size
}

// remove is drop for who holds mu.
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

// invalidate forgets an answer, and reports whether there was one.
func (a *ttlCache[K, V]) invalidate(k K) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.version++
	return a.remove(k)
}

// beginWrite has nothing be answered from memory until done is called: others may see what is
// written before who writes it hears that it is.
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
