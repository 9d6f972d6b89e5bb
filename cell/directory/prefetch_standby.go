package directory

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// standbyPrefetchTTL is how long a standby keeps its users' data without another call of PrefetchStandby.
const standbyPrefetchTTL = 10 * time.Minute

// PrefetchStandby keeps the accounts and channel lists of us in memory, so that their sessions need no query after a
// failover. It loads only the users that it lacks, passing each batch to pace, and returns their number. It does
// nothing with a shared database, where another process can change the copy.
func (c *Cache) PrefetchStandby(ctx context.Context, p topology.Place, us []topology.UserID, pace func(func() error) error) (loaded int, _ error) {
	if c.sessionLists == nil {
		return 0, nil
	}
	for part := range slices.Chunk(c.prefetched.retain(p, us), maxBatchSize) {
		err := pace(func() error {
			changes := c.prefetched.changeCount(p)
			users, err := c.loadSessionData(ctx, p, part)
			if err != nil {
				return err
			}
			if err = c.checkStandby(ctx, p); err == nil {
				loaded += c.prefetched.add(p, users, changes)
			}
			return err
		})
		if err != nil {
			return loaded, err
		}
	}
	return loaded, nil
}

func (c *Cache) loadSessionData(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]prefetchedUser, error) {
	accounts, err := c.loadUsers(ctx, p, us)
	if err != nil {
		return nil, err
	}
	lists, err := c.loadSessionLists(ctx, p, us)
	out := make(map[topology.UserID]prefetchedUser, len(lists))
	for id, list := range lists {
		if !slices.ContainsFunc(list.memberships, isPendingJoin) {
			out[id] = prefetchedUser{accounts[id], list.urev, list.memberships}
		}
	}
	return out, err
}

// checkStandby returns an error once a promotion has begun, after which ordinary writes change the rows.
func (c *Cache) checkStandby(ctx context.Context, p topology.Place) error {
	row, err := c.Directory.Workspace(ctx, p.Workspace)
	if err != nil || !row.IsStandby() || row.Place() != p {
		return cmp.Or[error](err, problem.New(problem.Conflict, "the workspace is no longer a standby here"))
	}
	return nil
}

// retain keeps the data of only the given users for standbyPrefetchTTL, and returns those without data.
func (f *prefetchCache) retain(p topology.Place, us []topology.UserID) (missing []topology.UserID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	had := f.workspaces[p].users
	// No write counter has this value, so Foresee does not take the data for its own.
	data := prefetchedWorkspace{writes: math.MaxUint64, users: make(map[topology.UserID]prefetchedUser, len(us))}
	for _, u := range us {
		if known, ok := had[u]; ok {
			data.users[u] = known
		} else {
			missing = append(missing, u)
		}
	}
	f.store(p, data, standbyPrefetchTTL)
	return missing
}

// add stores users unless the copy may have changed since changeCount returned changes. It returns their number.
func (f *prefetchCache) add(p topology.Place, users map[topology.UserID]prefetchedUser, changes uint64) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	data, ok := f.workspaces[p]
	if !ok || !f.unchangedSince(p, changes) {
		return 0
	}
	maps.Copy(data.users, users)
	return len(users)
}

// beginJournal evicts the users whom a journal affects, and lets no data be stored until done is called.
func (f *prefetchCache) beginJournal(p topology.Place, j Journal) (done func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.countChange(p, 1)
	if data, ok := f.workspaces[p]; ok && data.channels != nil { // Foresee has also read channel rows
		delete(f.workspaces, p)
	}
	for _, page := range j.Pages {
		for _, u := range page.affectedUsers() {
			delete(f.workspaces[p].users, u)
		}
	}
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.countChange(p, -1)
	}
}

// affectedUsers returns the users whose account or channel list a journal's page changes. Deleting a sign-in only
// shortens User.Ended, whose sessions stay revoked.
func (r TablePage) affectedUsers() (us []topology.UserID) {
	add := func(rows [][]any, column int) {
		for _, row := range rows {
			if column >= 0 && column < len(row) {
				id, _ := row[column].(string)
				us = append(us, topology.UserID(id))
			}
		}
	}
	switch r.Table {
	case "users":
		add(r.Keys, 0)
	case "members":
		add(r.Keys, 1)
	case "signins":
		add(r.Rows, slices.Index(r.Columns, "person"))
	}
	return us
}
