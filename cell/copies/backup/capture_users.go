package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// A cell cannot always tell which read positions and records have changed, and then lists them all.
// Hashes keep the unchanged ones out of the backup.

// userHashes maps a user's read positions, and separately their records, to a hash of what the chain
// last stored for them. Restoring merges both, so skipping an exact repeat is always safe.
type userHashes map[uint64]uint64

// sum returns a hash of all entries. If a full listing has the same sum, the chain has all of it.
func (h userHashes) sum() (sum uint64) {
	for _, hash := range h {
		sum += hash
	}
	return sum
}

const (
	// marksPerRecord and userRecordsPerRecord limit the size of a Marks and a Records record.
	marksPerRecord       = 8192
	userRecordsPerRecord = 256
	// scanShare limits the time that continuous backup spends on a workspace's users to 1/scanShare.
	scanShare = 10
)

// addUsers adds the read positions and records that have changed.
func (c *capture) addUsers(ctx context.Context) error {
	began := c.Now()
	if c.Continuous && began.Before(c.cursors.usersDue) {
		c.postponed = true
		return nil
	}
	c.enter("read positions")
	scanning := time.Now() // a step of c.Now during the scan must not postpone the next one
	err := c.retry(ctx, func() error {
		if c.seq > 0 && c.cursors.hashes == nil { // an earlier process has stored some or all of them
			from := c.cursors.tokens
			err := c.scanUsers(ctx, func(context.Context, Record) error { return nil })
			if err != nil || len(c.newHashes) == 0 || c.newHashes.sum() == c.next.UsersSum {
				return err
			}
			c.cursors.tokens = from
		}
		return c.scanUsers(ctx, c.add)
	})
	c.readUsers, c.cursors.usersDue = true, began.Add(scanShare*time.Since(scanning))
	return err
}

// scanUsers passes on what the chain lacks, and advances the cursors if it succeeds.
func (c *capture) scanUsers(ctx context.Context, add func(context.Context, Record) error) error {
	clear(c.newHashes)
	marks, err := c.client.Marks(ctx, c.cursors.Marks, func(users []cellapi.CopyUser) error {
		return addMarks(ctx, slices.DeleteFunc(users, c.hasMarks), add)
	})
	if err != nil {
		return err
	}
	records, err := c.client.Records(ctx, c.cursors.Records, func(rs []cellapi.CopyRecord) error {
		for part := range slices.Chunk(c.newRecords(rs), userRecordsPerRecord) {
			if err := add(ctx, Record{Records: part}); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		c.cursors.Marks, c.cursors.Records = marks, records
	}
	return err
}

func addMarks(ctx context.Context, users []cellapi.CopyUser, add func(context.Context, Record) error) error {
	for len(users) > 0 {
		n, marks := 0, 0
		for ; n < len(users) && marks < marksPerRecord; n++ {
			marks += len(users[n].Marks)
		}
		if err := add(ctx, Record{Marks: users[:n]}); err != nil {
			return err
		}
		users = users[n:]
	}
	return nil
}

// has reports whether the chain already has the data with this hash, and otherwise notes it.
func (c *capture) has(kind string, u topology.UserID, hash uint64) bool {
	key := xxhash.Sum64String(kind + string(u))
	if c.cursors.hashes[key] == hash {
		return true
	}
	c.newHashes[key] = hash
	return false
}

func (c *capture) hasMarks(u cellapi.CopyUser) bool {
	var hash uint64
	var b []byte
	for _, m := range u.Marks {
		b = fmt.Appendf(b[:0], "%s %s %d %d %d %s", u.User, m.Channel, m.Version, m.Seq, m.Rev, m.Message)
		hash += xxhash.Sum64(b)
	}
	return len(u.Marks) == 0 || c.has("marks", u.User, hash)
}

// newRecords returns the records of the users whose records the chain lacks.
func (c *capture) newRecords(rs []cellapi.CopyRecord) []cellapi.CopyRecord {
	hashes := map[topology.UserID]uint64{}
	var b []byte
	for _, r := range rs {
		b = fmt.Appendf(b[:0], "%s %s %d %q %d %s", r.User, r.Channel, r.Kind, r.Item, r.Version, r.Value)
		hashes[r.User] += xxhash.Sum64(b)
	}
	stored := map[topology.UserID]bool{}
	for u, hash := range hashes {
		stored[u] = c.has("records", u, hash)
	}
	return slices.DeleteFunc(rs, func(r cellapi.CopyRecord) bool { return stored[r.User] })
}
