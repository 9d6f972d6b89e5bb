package directory

import (
	"context"
	"maps"
	"sync"

	"parley/internal/topology"
)

// replicationCache holds the workspace rows that were read since the latest commit. It serves only an
// embedded database, whose commits are all made by this process.
type replicationCache struct {
	mu         sync.Mutex
	committing int
	version    uint64 // counts the starts and ends of commits
	rows       map[topology.WorkspaceID]Replication
}

// beginCommit empties the cache, and keeps it empty until end is called.
func (c *replicationCache) beginCommit() (end func()) {
	c.change(1)
	return func() { c.change(-1) }
}

func (c *replicationCache) change(commits int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.committing, c.version, c.rows = c.committing+commits, c.version+1, nil
}

// CurrentReplications returns the same rows as Replications. An embedded database is queried only for
// those that were not read since its latest commit.
func (d *Directory) CurrentReplications(ctx context.Context, ids []topology.WorkspaceID) (map[topology.WorkspaceID]Replication, error) {
	if d.watcher != nil {
		return d.Replications(ctx, ids)
	}
	c, out := &d.replications, make(map[topology.WorkspaceID]Replication, len(ids))
	var missing []topology.WorkspaceID
	c.mu.Lock()
	version := c.version
	for _, id := range ids {
		if row, ok := c.rows[id]; ok {
			out[id] = row
		} else {
			missing = append(missing, id)
		}
	}
	c.mu.Unlock()
	if len(missing) == 0 {
		return out, nil
	}
	read, err := d.Replications(ctx, missing)
	if err != nil {
		return nil, err
	}
	maps.Copy(out, read)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.version != version || c.committing > 0:
	case c.rows == nil:
		c.rows = read
	default:
		maps.Copy(c.rows, read)
	}
	return out, nil
}
