// Package cache provides a bounded in-memory cache. It has no clock and no goroutine: a caller whose
// entries expire stores the time in the value, and so can still use an expired entry during an outage.
package cache

import "sync"

// Cache is a map of limited size that is safe for concurrent use.
//
// Eviction approximates LRU with two maps. When young holds half the capacity it becomes old, and the
// previous old map is dropped. A hit in old moves the entry to young.
type Cache[K comparable, V any] struct {
	// Size returns the share of the capacity that a value takes. If it is nil, each takes 1. Set it
	// before the first use.
	Size func(V) int

	youngCap int

	mu         sync.Mutex
	young, old map[K]V
	youngSize  int
	version    uint64
	writing    map[K]int // writes in progress
}

// New returns an empty cache. The capacity is at least 2.
func New[K comparable, V any](capacity int) *Cache[K, V] {
	return &Cache[K, V]{youngCap: max(capacity/2, 1), young: map[K]V{}, writing: map[K]int{}}
}

// Get returns the value of k and marks it as recently used.
func (c *Cache[K, V]) Get(k K) (v V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.writing) > 0 && c.writing[k] > 0 {
		return v, false
	}
	if v, ok = c.young[k]; !ok {
		if v, ok = c.old[k]; ok {
			c.put(k, v)
		}
	}
	return v, ok
}

// GetOrCreate returns the value of k, and first stores the result of create if there is none. It
// calls create with the cache locked, so concurrent callers receive the same value.
func (c *Cache[K, V]) GetOrCreate(k K, create func() V) V {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, ok := c.young[k]
	if !ok {
		if v, ok = c.old[k]; !ok {
			v = create()
		}
		c.put(k, v)
	}
	return v
}

// Put stores v under k.
func (c *Cache[K, V]) Put(k K, v V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.put(k, v)
}

// Version returns the version to pass to PutIfCurrent. Call it before reading from the source.
func (c *Cache[K, V]) Version() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.version
}

// PutIfCurrent stores v unless any key was invalidated since Version returned version. A write can
// commit between a read and the caching of its result, which must then be discarded.
func (c *Cache[K, V]) PutIfCurrent(k K, v V, version uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.version == version {
		c.put(k, v)
	}
}

// Invalidate deletes k and reports whether it was cached.
func (c *Cache[K, V]) Invalidate(k K) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.version++
	return c.remove(k)
}

// InvalidateAll empties the cache.
func (c *Cache[K, V]) InvalidateAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.young, c.old, c.youngSize = map[K]V{}, nil, 0
	c.version++
}

// Retain evicts the values for which keep returns false. It copies the others, because a map does not
// shrink.
func (c *Cache[K, V]) Retain(keep func(V) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	filter := func(from map[K]V) (kept map[K]V, size int) {
		kept = map[K]V{}
		for k, v := range from {
			if keep(v) {
				kept[k] = v
				size += c.sizeOf(v)
			}
		}
		return kept, size
	}
	c.old, _ = filter(c.old)
	c.young, c.youngSize = filter(c.young)
}

// BeginWrite makes Get miss k until done is called, which invalidates k. Use it around a write to the
// source, because other readers can see the write before the writer learns that it committed.
func (c *Cache[K, V]) BeginWrite(k K) (done func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing[k]++
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.writing[k]--; c.writing[k] == 0 {
			delete(c.writing, k)
		}
		c.version++
		c.remove(k)
	}
}

// Len returns the number of entries.
func (c *Cache[K, V]) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.young) + len(c.old)
}

// put adds an entry. The caller must hold mu.
func (c *Cache[K, V]) put(k K, v V) {
	c.remove(k)
	size := c.sizeOf(v)
	if c.youngSize+size > c.youngCap {
		c.young, c.old, c.youngSize = map[K]V{}, c.young, 0
	}
	c.young[k] = v
	c.youngSize += size
}

// remove deletes an entry and reports whether it existed. The caller must hold mu.
func (c *Cache[K, V]) remove(k K) bool {
	if v, ok := c.young[k]; ok {
		c.youngSize -= c.sizeOf(v)
		delete(c.young, k)
		return true
	}
	_, ok := c.old[k]
	delete(c.old, k)
	return ok
}

func (c *Cache[K, V]) sizeOf(v V) int {
	if c.Size == nil {
		return 1
	}
	return c.Size(v)
}
