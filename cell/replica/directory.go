package replica

import (
	"context"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"

	"parley/cell/channel"
	"parley/cell/directory"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

// copyDirectory brings the copy's directory up to the source cell's write counter. After the first
// pass it copies only the changed rows, if the source cell records them.
func (c *copier) copyDirectory(ctx context.Context, source cellapi.CopySource) (err error) {
	switch {
	case source.Format > 0 && c.hasOutdatedProcess(source.Format):
		return problem.New(problem.Unsupported, "the processes of the target cell run different releases; finish upgrading it, then start the move again")
	case source.Format < c.dirFormat:
		return errPartlyUpgraded()
	case !c.dirCopied, source.Format > c.dirFormat: // an upgrade changes rows without counting a write
		err = c.copyTables(ctx, source)
	case source.Writes == c.dirWrites, failpoint.Mutant(failpoint.LeaveRows):
		return nil
	case source.Format == 0:
		err = c.copyTables(ctx, source)
	default:
		err = c.copyChangedRows(ctx, source.Writes)
	}
	if err == nil {
		c.dirCopied, c.dirWrites, c.dirFormat = true, source.Writes, source.Format
	}
	return err
}

// hasOutdatedProcess reports whether this cell has a process that is too old for the source cell's
// format. It would treat guests as members, drop attachments, or serve direct conversations as
// ordinary private channels.
func (c *copier) hasOutdatedProcess(format int) bool {
	if cluster, ok := c.Channels.(*channel.Cluster); ok && format > 1 {
		if format > 2 {
			return cluster.CheckLevel(channel.LevelRich) != nil
		}
		return cluster.CheckLevel(channel.LevelFiles) != nil
	}
	cluster, ok := c.Channels.(interface{ CheckUpgraded() error })
	return ok && cluster.CheckUpgraded() != nil
}

// errPartlyUpgraded returns the error for a source process that is older than its cell's data, and
// would omit the parts that it does not know.
func errPartlyUpgraded() error {
	return problem.New(problem.Unsupported, "the processes of the source cell run different releases; finish upgrading it, then start the move again")
}

// copyTables compares all of the source cell's tables. A table that it lacks stays empty.
func (c *copier) copyTables(ctx context.Context, source cellapi.CopySource) error {
	for _, t := range source.Tables {
		if !slices.Contains(directory.CopiedTables(), t) {
			return problem.New(problem.Unsupported, "the source cell has directory table %s, which the target cell's version does not support; upgrade the target cell first", t)
		}
		if err := c.copyTable(ctx, t, source.Format); err != nil {
			return err
		}
	}
	return nil
}

func (c *copier) copyTable(ctx context.Context, name string, format int) error {
	query := url.Values{"table": {name}}
	for {
		rows, size, err := get[directory.TablePage](ctx, c.remote, cellapi.CopyRows, query)
		if err != nil {
			return err
		}
		if migratedBeyond(format, rows) {
			return errPartlyUpgraded()
		}
		if err := c.putPages(ctx, size, rows); err != nil {
			return err
		}
		last, err := rows.Last()
		if err != nil || !rows.More || last == nil {
			return err
		}
		after, err := json.Marshal(last)
		if err != nil {
			return err
		}
		query.Set("after", string(after))
	}
}

// migratedBeyond reports whether a page has a column that was added after format, which means that a
// newer process has migrated the source cell's schema.
func migratedBeyond(format int, page directory.TablePage) bool {
	return format < 1 && page.Table == "channels" && slices.Contains(page.Columns, "participants") ||
		format < 2 && page.Table == "users" && slices.Contains(page.Columns, "avatar") ||
		format < 3 && page.Table == "users" && slices.Contains(page.Columns, "owner")
}

// copyChangedRows copies the rows last changed by the writes in (c.dirWrites, upTo].
func (c *copier) copyChangedRows(ctx context.Context, upTo uint64) error {
	for next := (&directory.RowCursor{Writes: c.dirWrites + 1}); next != nil; {
		after, err := json.Marshal(next)
		if err != nil {
			return err
		}
		changes, size, err := get[directory.RowChanges](ctx, c.remote, cellapi.CopyChangedRows, url.Values{"after": {string(after)}, "up_to": {strconv.FormatUint(upTo, 10)}})
		if err != nil {
			return err
		}
		if err := c.putPages(ctx, size, changes.Pages...); err != nil {
			return err
		}
		next = changes.Next
	}
	return nil
}

// putPages writes the pages of a response of the given size in bytes.
func (c *copier) putPages(ctx context.Context, size int64, pages ...directory.TablePage) error {
	c.updateProgress(func(p *cellapi.CopyProgress) { p.Bytes += size })
	for _, page := range pages {
		changed, err := c.Directory.PutTable(ctx, c.place, c.claim, page)
		if err != nil {
			return err
		}
		c.updateProgress(func(p *cellapi.CopyProgress) { p.Rows += int64(changed) })
	}
	return nil
}
