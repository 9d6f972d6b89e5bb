package finder

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"parley/cell/change"
	"parley/cell/search"
	"parley/cell/search/text"
	"parley/internal/topology"
)

// Limits of a degraded search. It scans at most 5,000 messages, which takes about 50 ms.
const (
	recentChannels = 50 // number of most recently active channels to scan
	// recentChanges is the number of changes scanned per channel, fewer than its channel server
	// caches. Searches degrade when the cell is slow, and log reads would add to the load.
	recentChanges  = 100
	headsMax       = 500 // channels whose last activity is checked
	headsBatchSize = 25
)

// searchRecent scans the recent changes of the caller's channels. Results are always newest first.
// A search by relevance gets only one page, since the outage is temporary.
func (f *Finder) searchRecent(ctx context.Context, p *plan) (Page, error) {
	p.query.Order = search.Newest
	chs, err := f.recentlyActive(ctx, p)
	if err != nil {
		return Page{}, err
	}
	scanCtx, cancel := context.WithTimeout(ctx, fallbackTimeout)
	defer cancel()
	w := recentCollector{p: p}
	g, scanCtx := errgroup.WithContext(scanCtx)
	g.SetLimit(readConcurrency)
	for _, ch := range chs {
		g.Go(func() error {
			w.add(ch, f.lastChanges(scanCtx, ch))
			return nil // skip channels that cannot be read
		})
	}
	_ = g.Wait() // never fails
	slices.SortFunc(w.hits, func(a, b search.Hit) int {
		return cmp.Or(cmp.Compare(b.TS, a.TS), cmp.Compare(b.ID, a.ID))
	})
	out := Page{Degraded: true, CoveredFrom: w.from}
	more := len(w.hits) > p.limit
	if out.Found, err = f.verify(ctx, p, w.hits[:min(len(w.hits), p.limit)]); err != nil {
		return Page{}, err
	}
	if more && p.asOf == 0 {
		p.advance(w.hits[p.limit-1].Point, 0)
		out.Next = p.cursor()
	}
	return out, nil
}

// channelHead is a channel with the rev and timestamp of its last change.
type channelHead struct {
	ref topology.ChannelRef
	rev topology.Rev
	ts  int64
}

// recentlyActive returns the most recently active of the query's channels or, if it has no channel
// filter, of the caller's channels.
func (f *Finder) recentlyActive(ctx context.Context, p *plan) ([]channelHead, error) {
	ids := p.query.Channels
	if len(ids) == 0 {
		ids = p.query.Mine
	}
	if len(ids) == 0 && p.caller.Admin {
		rows, err := f.Directory.ListChannels(ctx, p.caller.Place, p.caller.User, true, "", headsMax)
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			ids = append(ids, row.ID)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, fallbackTimeout)
	defer cancel()
	var mu sync.Mutex
	var found []channelHead
	var g errgroup.Group
	g.SetLimit(readConcurrency)
	for batch := range slices.Chunk(ids[:min(len(ids), headsMax)], headsBatchSize) {
		g.Go(func() error {
			refs := make([]topology.ChannelRef, len(batch))
			for i, id := range batch {
				refs[i] = topology.ChannelRef{Place: p.caller.Place, Channel: id}
			}
			heads, err := f.Messages.Heads(ctx, refs)
			if err != nil {
				return nil // skip channels whose heads are unavailable
			}
			mu.Lock()
			defer mu.Unlock()
			for i, h := range heads {
				found = append(found, channelHead{refs[i], h.Rev, h.TS})
			}
			return nil
		})
	}
	_ = g.Wait() // never fails
	slices.SortFunc(found, func(a, b channelHead) int { return cmp.Compare(b.ts, a.ts) })
	return found[:min(len(found), recentChannels)], nil
}

// lastChanges returns a channel's most recent changes in ascending order.
func (f *Finder) lastChanges(ctx context.Context, ch channelHead) (out []change.Change) {
	after := ch.rev - min(ch.rev, recentChanges)
	for after < ch.rev {
		es, err := f.Messages.Changes(ctx, ch.ref, after, int(ch.rev-after)) //nolint:gosec // at most recentChanges
		if err != nil || len(es) == 0 {
			return nil // a partial result would contain an undetectable gap
		}
		for i := range es {
			out = append(out, es[i].Change)
		}
		after = es[len(es)-1].Rev
	}
	return out
}

// recentCollector collects the hits of a degraded search.
type recentCollector struct {
	p    *plan
	mu   sync.Mutex
	hits []search.Hit
	from int64
}

func (w *recentCollector) add(ch channelHead, cs []change.Change) {
	var hits []search.Hit
	for i := range cs {
		c := &cs[i]
		if c.Kind != change.Message && c.Kind != change.Reply || !w.p.allows(ch.ref.Channel, c) {
			continue
		}
		at := search.Point{TS: c.TS, ID: c.ID}
		if w.p.query.After != nil && !search.Newest.Less(*w.p.query.After, at) || !w.p.query.MayMatch(c.Text) {
			continue
		}
		if _, ok := w.p.query.Match(text.Analyse(c.Text)); ok {
			hits = append(hits, search.Hit{Point: at, Channel: ch.ref.Channel, Seq: c.Seq, Root: c.Root})
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hits = append(w.hits, hits...)
	if len(cs) > 0 && cs[0].Rev > 1 {
		w.from = max(w.from, cs[0].TS)
	}
}
