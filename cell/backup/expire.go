package backup

import (
	"context"
	"slices"
	"strings"
	"time"

	"parley/internal/topology"
)

// abandonedAfter is the least age at which a chain without a base counts as abandoned.
const abandonedAfter = 7 * 24 * time.Hour

// expiry selects the chains of one workspace that a cell may delete.
type expiry struct {
	workspace topology.WorkspaceID
	retention time.Duration
	below     topology.Epoch // chains of this and later epochs belong to another cell
	keep      []string       // chains that the cell is writing
	current   string         // the chain that the cell keeps up to date, if any
	deleted   bool           // the workspace was deleted at epoch below
}

// expire deletes the chains that are not needed to restore any time within the retention period. It
// keeps the newest chain, unless the workspace was deleted a retention period ago. It returns when
// the next chain is due, or zero if none is.
func (l *Location) expire(ctx context.Context, e expiry, now time.Time) (next time.Time, err error) {
	chains, others, err := l.index(ctx, e.workspace)
	if err != nil || !slices.ContainsFunc(chains, e.covers) {
		return next, err
	}
	var deletedAt time.Time
	if e.deleted {
		if deletedAt, err = l.deletionTime(ctx, e, others, now); err != nil {
			return next, err
		}
	}
	if chains, err = l.newestChains(ctx, e.workspace); err != nil {
		return next, err
	}
	for i, c := range chains {
		switch due := e.due(c, chains[i+1:], deletedAt); {
		case due.IsZero():
		case due.After(now):
			next = earliest(next, due)
		default:
			if err := l.removeChain(ctx, c); err != nil {
				return next, err
			}
		}
	}
	if e.deleted && next.IsZero() {
		err = l.removeAll(ctx, chainPath{e.workspace, deletedPrefix}.index())
	}
	return next, err
}

func (e expiry) covers(c Chain) bool { return c.Epoch < e.below && !slices.Contains(e.keep, c.ID) }

// due returns when a chain expires, or zero if it does not. A chain's last point stands for the time
// until the base of a later chain.
func (e expiry) due(c Chain, later []Chain, deletedAt time.Time) (due time.Time) {
	if !e.covers(c) {
		return due
	}
	if e.deleted {
		due = deletedAt.Add(e.retention)
	}
	if len(c.Points) == 0 {
		return earliest(due, c.Started.Add(max(e.retention, abandonedAfter)))
	}
	last := c.Points[len(c.Points)-1].Time
	for _, other := range later {
		if e.supersedes(other, c.Epoch, last) {
			due = earliest(due, slices.MaxFunc([]time.Time{last, other.Points[0].Time}, time.Time.Compare).Add(e.retention))
		}
	}
	return due
}

// supersedes reports whether c can replace an earlier chain with the given epoch and last point. A chain
// that began later can end sooner, because a cell continues its own after `backup create --full`.
//
// The current chain gets no point while the workspace is idle, so it is up to date even if its
// predecessor's last increment ran during the end of its base.
func (e expiry) supersedes(c Chain, epoch topology.Epoch, last time.Time) bool {
	if len(c.Points) == 0 || c.Points[0].Seq != 0 || c.Points[0].Missing {
		return false
	}
	return c.Epoch > epoch || c.ID == e.current || !c.Points[len(c.Points)-1].Time.Before(last)
}

// earliest returns the earlier time. A zero time means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// deletionTime returns when a cell first saw that the workspace was deleted, and records now if none has.
func (l *Location) deletionTime(ctx context.Context, e expiry, entries []string, now time.Time) (time.Time, error) {
	for _, name := range entries {
		if epoch, at, ok := parseName(strings.TrimPrefix(name, deletedPrefix)); ok && epoch == uint64(e.below) {
			return at, nil
		}
	}
	return now, l.put(ctx, chainPath{e.workspace, deletedPrefix + newName(uint64(e.below), now)}.index(), nil)
}

// removeChain deletes the base before the other manifests, and all manifests before the segments, so
// that an interrupted deletion leaves no point that opens but lacks its data. The index entry goes
// last, so that the next call finds the rest.
func (l *Location) removeChain(ctx context.Context, c Chain) error {
	if err := l.remove(ctx, c.path().state()); err != nil {
		return err
	}
	for _, prefix := range []string{c.path().point(basePrefix), c.path().point(""), c.path().root()} {
		if err := l.removeAll(ctx, prefix); err != nil {
			return err
		}
	}
	return l.remove(ctx, c.path().index())
}
