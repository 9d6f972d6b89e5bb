// Package upgrade migrates from an earlier build's search index to a new one. Searches use both
// indexes until the new one has been rebuilt from the messages. The old one is then emptied.
package upgrade

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"parley/cell/purge"
	"parley/cell/search"
	"parley/internal/progress"
	"parley/internal/topology"
)

// Store is a search index that supports purging.
type Store interface {
	search.Index
	purge.Index
}

// Index combines the new index with the old one until the migration finishes.
type Index struct {
	Store
	Log *slog.Logger // receives the progress of Finish; New sets one that discards it

	old      Store
	finished atomic.Bool // the old index is no longer used
}

var _ Store = (*Index)(nil)

// New returns an Index that reads from both indexes and writes to the new one.
func New(index, old Store) *Index {
	return &Index{Store: index, Log: slog.New(slog.DiscardHandler), old: old}
}

// Find implements search.Index by merging the hits of both indexes. Hits from the old index may be
// stale, as with any lagging index.
func (x *Index) Find(ctx context.Context, q search.Query) ([]search.Hit, error) {
	hits, err := x.Store.Find(ctx, q)
	if err != nil || x.finished.Load() {
		return hits, err
	}
	more, err := x.old.Find(ctx, q)
	if err != nil {
		return nil, err
	}
	had := make(map[topology.MessageID]bool, len(hits))
	for _, h := range hits {
		had[h.ID] = true
	}
	for _, h := range more {
		if !had[h.ID] {
			hits = append(hits, h)
		}
	}
	slices.SortFunc(hits, func(a, b search.Hit) int {
		switch {
		case q.Order.Less(a.Point, b.Point):
			return -1
		case q.Order.Less(b.Point, a.Point):
			return 1
		default:
			return 0
		}
	})
	return hits[:min(len(hits), max(q.Limit, 0))], nil
}

// Sweep implements search.Index.
func (x *Index) Sweep(ctx context.Context, p topology.Place, before time.Time, limit int) (int, error) {
	n, err := x.Store.Sweep(ctx, p, before, limit)
	if err != nil || n >= limit || x.finished.Load() {
		return n, err
	}
	more, err := x.old.Sweep(ctx, p, before, limit-n)
	return n + more, err
}

// Expunge implements search.Expunger for the new index. Finish removes the files of the old one.
func (x *Index) Expunge(ctx context.Context) error {
	if e, ok := x.Store.(search.Expunger); ok {
		return e.Expunge(ctx)
	}
	return nil
}

// ForgetDocs implements purge.Index.
func (x *Index) ForgetDocs(ctx context.Context, p topology.Place, chs []topology.ChannelID) error {
	if !x.finished.Load() {
		if err := x.old.ForgetDocs(ctx, p, chs); err != nil {
			return err
		}
	}
	return x.Store.ForgetDocs(ctx, p, chs)
}

// EachIndexed implements purge.Index.
func (x *Index) EachIndexed(ctx context.Context, found func(topology.ChannelRef) error) error {
	if x.finished.Load() {
		return x.Store.EachIndexed(ctx, found)
	}
	had := map[topology.ChannelRef]bool{}
	once := func(ch topology.ChannelRef) error {
		if had[ch] {
			return nil
		}
		had[ch] = true
		return found(ch)
	}
	if err := x.Store.EachIndexed(ctx, once); err != nil {
		return err
	}
	return x.old.EachIndexed(ctx, once)
}

// Finish rebuilds each workspace generation of the old index in the new one and then deletes it
// from the old one. The caller should retry after an error. A retry, also after a crash, skips the
// generations that are complete.
func (x *Index) Finish(ctx context.Context, rebuild func(context.Context, topology.Place) error) error {
	var places []topology.Place
	seen := map[topology.Place]bool{}
	err := x.old.EachIndexed(ctx, func(ch topology.ChannelRef) error {
		if !seen[ch.Place] {
			seen[ch.Place] = true
			places = append(places, ch.Place)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return progress.Run(x.Log, "search index of each workspace", len(places), func(advance func(int)) error {
		for _, p := range places {
			if err := rebuild(ctx, p); err != nil {
				return err
			}
			if err := x.old.ForgetDocs(ctx, p, nil); err != nil {
				return err
			}
			advance(1)
		}
		x.finished.Store(true)
		return nil
	})
}
