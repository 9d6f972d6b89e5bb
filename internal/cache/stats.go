package cache

import "sync/atomic"

// Stats describes a cache's use since it was created.
type Stats struct {
	Hits, Misses uint64
	Entries      int64 // 0 if the cache knows only its bytes
	Bytes        int64 // 0 if the cache knows only its entries
}

// Counter counts the hits and misses of a cache. It is separate from Cache, because only the caller
// knows whether it can use an entry.
type Counter struct{ hits, misses atomic.Uint64 }

// Add counts lookups.
func (c *Counter) Add(hits, misses uint64) {
	c.hits.Add(hits)
	c.misses.Add(misses)
}

// Stats returns the counts together with the cache's current size.
func (c *Counter) Stats(entries, bytes int64) Stats {
	return Stats{Hits: c.hits.Load(), Misses: c.misses.Load(), Entries: entries, Bytes: bytes}
}

// Plus returns the statistics of two caches together.
func (s Stats) Plus(other Stats) Stats {
	return Stats{Hits: s.Hits + other.Hits, Misses: s.Misses + other.Misses, Entries: s.Entries + other.Entries, Bytes: s.Bytes + other.Bytes}
}
