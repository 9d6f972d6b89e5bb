package backup

import (
	"context"
	"maps"
	"time"

	"parley/cell/change"
	"parley/cell/directory"
	"parley/internal/backoff"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// capture reads the data of one restore point from a cell while users keep writing.
//
// It ends with a round that reads users' read positions and records, then the channels, then the
// directory's journal and its files. Each part is therefore at least as new as what refers to it: no
// read position is beyond its channel's head, and the directory has the author, the channel and the
// files of every message, and every revocation that preceded it.
type capture struct {
	WriterConfig
	Source
	out segmentWriter
	seq uint64

	earlier []Chain // in a base, the workspace's other chains
	reuse   reuse

	next      chainState // the chain's state if this capture is committed
	cursors   cursors
	newHashes userHashes
	readUsers bool
	postponed bool

	start       directory.Position
	asOf        time.Time
	records     int
	chunks      map[chunkID]bool // those that this point has
	unlisted    map[chunkID]bool // those of a base's first pass that no table page has listed
	fileDeleted bool             // in this round, a file was deleted after its row was read
	manifestKey string           // set before the manifest is written

	phase        string
	changesTotal int64
}

// journalKeep is how long after a backup the cell keeps recording changed rows. A later backup is a base.
const journalKeep = 35 * 24 * time.Hour

// base reads the whole workspace. The journal starts after the slow parts, because a directory returns
// only a limited number of changed rows.
func (c *capture) base(ctx context.Context) error {
	c.enter("files")
	if err := c.reuseFiles(ctx); err != nil {
		return err
	}
	if err := c.retry(ctx, func() error {
		return c.client.Table(ctx, chunksTable, func(page directory.TablePage) error { return c.addBlobs(ctx, page) })
	}); err != nil {
		return err
	}
	if err := c.addChanges(ctx); err != nil {
		return err
	}
	c.enter("directory")
	if err := c.retry(ctx, func() (err error) { c.start, err = c.client.StartJournal(ctx, journalKeep); return err }); err != nil {
		return err
	}
	c.next.Position, c.unlisted = c.start, maps.Clone(c.chunks)
	for _, table := range c.state.JournalTables {
		// A retry repeats pages, which is harmless because each replaces a range of keys.
		if err := c.retry(ctx, func() error {
			return c.client.Table(ctx, table, func(page directory.TablePage) error { return c.addPage(ctx, page) })
		}); err != nil {
			return err
		}
	}
	// The journal does not show a file that was deleted between the first pass and its start.
	c.next.Amended = len(c.unlisted) > 0
	if err := c.addJournal(ctx, true); err != nil {
		return err
	}
	return c.finish(ctx)
}

func (c *capture) addPage(ctx context.Context, page directory.TablePage) error {
	if err := c.add(ctx, Record{Table: &page}); err != nil {
		return err
	}
	return c.addBlobs(ctx, page)
}

// increment reads what has changed since the chain's last point.
func (c *capture) increment(ctx context.Context) error {
	// This extends the time for which the cell keeps the journal.
	if err := c.retry(ctx, func() error { _, err := c.client.StartJournal(ctx, journalKeep); return err }); err != nil {
		return err
	}
	return c.finish(ctx)
}

// roundsMax limits the final rounds. A round is repeated only if a file was deleted during it.
const roundsMax = 20

func (c *capture) finish(ctx context.Context) error {
	before := c.out.totals
	if err := c.addUsers(ctx); err != nil {
		return err
	}
	for range roundsMax {
		c.asOf, c.fileDeleted = c.Now(), false
		if err := c.addChanges(ctx); err != nil {
			return err
		}
		if err := c.addJournal(ctx, false); err != nil {
			return err
		}
		if !c.fileDeleted {
			c.next.Amended = c.next.Amended || c.out.totals.Changes > before.Changes
			return nil
		}
	}
	return problem.New(problem.Unavailable, "files are being deleted faster than they can be backed up; try again later")
}

func (c *capture) enter(phase string) {
	c.phase = phase
	c.report()
}

func (c *capture) report() {
	c.Progress(Progress{Phase: c.phase, Totals: c.out.totals, ChangesTotal: c.changesTotal})
}

func (c *capture) add(ctx context.Context, r Record) error {
	c.records++
	defer c.report()
	return c.out.add(ctx, r)
}

// addJournal adds the rows that have changed, and the content of new files. A base needs its first
// journal record even if that is empty.
func (c *capture) addJournal(ctx context.Context, first bool) error {
	var j directory.Journal
	if err := c.retry(ctx, func() (err error) { j, err = c.client.Journal(ctx, c.next.Position); return err }); err != nil {
		return err
	}
	if !first && len(j.Pages) == 0 && j.ToolsSince == c.next.ToolsSince {
		return nil
	}
	if err := c.add(ctx, Record{Journal: &j}); err != nil {
		return err
	}
	c.next.Position, c.next.ToolsSince, c.next.Amended = j.To, j.ToolsSince, c.next.Amended || len(j.Pages) > 0
	for _, page := range j.Pages {
		if err := c.retry(ctx, func() error { return c.addBlobs(ctx, page) }); err != nil {
			return err
		}
	}
	return nil
}

// addChanges brings every channel up to its current head. A retry continues where it stopped.
func (c *capture) addChanges(ctx context.Context) error {
	c.enter("messages")
	return c.retry(ctx, func() error {
		heads, token, err := c.client.Heads(ctx, c.cursors.Heads)
		if err != nil {
			return err
		}
		ranges, n := missingRanges(c.next.Heads, heads)
		c.changesTotal = c.out.totals.Changes + n
		err = c.client.Changes(ctx, ranges, func(ch topology.ChannelID, cs []change.Change) error { return c.addChannel(ctx, ch, cs) })
		if problem.Is(err, problem.Unsupported) { // the log of a channel that was deleted meanwhile has been purged
			return problem.Wrap(err, problem.Unavailable, "%s", problem.Show(err))
		}
		if err == nil {
			c.cursors.Heads = token
		}
		return err
	})
}

func (c *capture) addChannel(ctx context.Context, ch topology.ChannelID, cs []change.Change) error {
	for len(cs) > 0 {
		n, bytes := 0, 0
		for ; n < min(len(cs), changesPerRecord) && bytes < changeBytesPerRecord; n++ {
			if want := c.next.Heads[ch] + 1; cs[n].Rev != want {
				return problem.New(problem.Internal, "the cell sent rev %d of channel %s instead of rev %d", cs[n].Rev, ch, want)
			}
			c.next.Heads[ch]++
			bytes += cs[n].ContentBytes()
		}
		if err := c.add(ctx, Record{Changes: &Changes{ch, cs[:n]}}); err != nil {
			return err
		}
		cs = cs[n:]
	}
	return nil
}

// missingRanges returns the ranges from have to heads, and the number of changes in them.
func missingRanges(have map[topology.ChannelID]topology.Rev, heads []cellapi.CopyHead) (ranges []cellapi.CopyRange, changes int64) {
	for _, h := range heads {
		if at := have[h.Channel]; h.Rev > at {
			ranges = append(ranges, cellapi.CopyRange{Channel: h.Channel, After: at, UpTo: h.Rev})
			changes += int64(h.Rev - at) //nolint:gosec // revs have 39 bits
		}
	}
	return ranges, changes
}

// A step that makes no progress is tried up to attemptsMax times, with delays that add up to about 8 s.
// That covers a shard takeover or an election of the control plane's leader.
const (
	attemptsMax     = 6
	firstRetryDelay = 250 * time.Millisecond
)

// retry repeats a step while the cell is unavailable. The location's driver has retries of its own.
func (c *capture) retry(ctx context.Context, step func() error) error {
	for attempt := 1; ; attempt++ {
		before := c.out.totals
		err := step()
		if c.out.totals.Changes > before.Changes || c.out.totals.Chunks > before.Chunks { // neither is read twice
			attempt = 1
		}
		transient := problem.Is(err, problem.Unavailable) || problem.Is(err, problem.Unknown)
		if !transient || isStoreError(err) || attempt == attemptsMax || sleep.For(ctx, backoff.Policy{First: firstRetryDelay}.Delay(attempt-1)) != nil {
			return err
		}
	}
}
