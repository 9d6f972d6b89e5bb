package directory

import (
	"sync/atomic"

	"modernc.org/sqlite"

	"parley/internal/cache"
)

// sqliteUsage adds up the work of a directory's SQLite connections.
type sqliteUsage struct {
	statements atomic.Uint64
	pages      cache.Counter
	pageBytes  atomic.Int64
}

// reportPages adds the connection's page reads since the last call to its usage. SQLite returns an error
// only for an unknown counter, and then reports 0.
func (c *cachingConn) reportPages() {
	hits, _, _ := c.Status(sqlite.DBStatusCacheHit, true)
	misses, _, _ := c.Status(sqlite.DBStatusCacheMiss, true)
	c.usage.pages.Add(uint64(max(hits, 0)), uint64(max(misses, 0)))
	if misses > 0 {
		used, _, _ := c.Status(sqlite.DBStatusCacheUsed, false)
		c.usage.pageBytes.Add(int64(used - c.pageBytes))
		c.pageBytes = used
	}
}

// SQLiteStats returns the number of statements that the directory has run, and the use of SQLite's page
// caches. Both are zero on Postgres.
func (d *Directory) SQLiteStats() (statements uint64, pages cache.Stats) {
	return d.usage.statements.Load(), d.usage.pages.Stats(0, d.usage.pageBytes.Load())
}

// Stats returns the use of the caches for the most frequent queries, by the kind of their rows.
func (c *Cache) Stats() map[string]cache.Stats {
	stats := map[string]cache.Stats{
		"workspaces": c.workspaces.stats(), "users": c.users.stats(), "channels": c.channels.stats(),
		"memberships": c.members.stats(), "channel_lists": c.lists.stats(),
	}
	if c.sessionLists != nil {
		stats["session_lists"] = c.sessionLists.stats()
	}
	return stats
}
