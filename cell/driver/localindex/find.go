package localindex

import (
	"cmp"
	"context"
	"slices"

	"parley/cell/store/search"
	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/topology"
)

// ctxCheckInterval is the number of documents between checks for cancellation.
const ctxCheckInterval = 4096

// Find implements search.Index. With Newest, it searches backward year by year until it has enough
// hits. With Relevant, it searches all years.
func (d *DB) Find(ctx context.Context, q search.Query) ([]search.Hit, error) {
	if d.isRebuilding(q.Place) {
		return nil, problem.Wrap(search.ErrRebuilding, problem.Unavailable, "cannot search the workspace until its damaged index is rebuilt; try again later")
	}
	err := d.flush(ctx, q.Place)
	if ctx.Err() != nil {
		return nil, searchCanceled(ctx)
	}
	if err != nil { // on a full disk, older messages must stay searchable
		d.cfg.Log.Warn("failed to index a workspace's latest messages; the search omits them", "workspace", q.Place.Workspace, "err", err)
	}
	years, err := d.years(q.Place)
	if err != nil || q.Limit <= 0 {
		return nil, err
	}
	w := newCollector(q)
	if d.cfg.OnRead != nil {
		defer func() { d.cfg.OnRead(w.postings) }()
	}
	for _, year := range years {
		if q.Order == search.Newest && len(w.best) == q.Limit {
			break
		}
		if !q.Reaches(year) {
			continue
		}
		err := d.withIndex(key{q.Place, year}, false, func(p *yearIndex) error {
			return p.view(func(segs []*segment) error { return w.findIn(ctx, segs) })
		})
		if ctx.Err() != nil {
			return nil, searchCanceled(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	return w.best, nil
}

func searchCanceled(ctx context.Context) error {
	return problem.Wrap(ctx.Err(), problem.Unavailable, "the search timed out or was canceled")
}

// collector executes a query and collects its top hits.
type collector struct {
	search.Query
	mine, channels map[topology.ChannelID]bool
	scored         bool

	best     []search.Hit // up to Limit hits, in the query's order
	postings int          // read so far
}

func newCollector(q search.Query) *collector {
	// Without terms, all scores are equal.
	scored := q.Order == search.Relevant && len(q.All) > 0
	return &collector{Query: q, mine: collect.Set(q.Mine), channels: collect.Set(q.Channels), scored: scored}
}

func (w *collector) findIn(ctx context.Context, segs []*segment) error {
	segs = slices.Clone(segs)
	slices.SortFunc(segs, func(a, b *segment) int { return cmp.Compare(b.MaxTS, a.MaxTS) })
	var r scoreStats
	if w.scored {
		r = computeStats(segs, w.All)
	}
	for _, s := range segs {
		if err := ctx.Err(); err != nil {
			return err
		}
		if s.MaxTS < w.From || w.To != 0 && s.MinTS >= w.To || w.isOlder(s) {
			continue
		}
		matches := w.matches(s, r.idf)
		if matches == nil {
			matches = matchAll(s)
			w.postings += len(matches)
		}
		for i, m := range matches {
			if i%ctxCheckInterval == 0 && ctx.Err() != nil {
				return ctx.Err()
			}
			if !s.isDeleted(m.doc) {
				w.collect(s, m, r.avgWords)
			}
		}
	}
	return nil
}

// isOlder reports whether the whole segment is too old to contribute to a full newest-first result.
func (w *collector) isOlder(s *segment) bool {
	return w.Order == search.Newest && len(w.best) == w.Limit && s.MaxTS < w.best[w.Limit-1].TS
}

// collect adds a match to best if it passes the filters and ranks high enough.
func (w *collector) collect(s *segment, m match, avgWords float64) {
	f := parseMeta(s.rawMeta(m.doc))
	score := 0.0
	if w.scored {
		score = m.score * lengthNorm(f.words, avgWords)
	}
	if !w.accepts(&f, score) {
		return
	}
	h := f.hit(score)
	at, _ := slices.BinarySearchFunc(w.best, h, func(a, b search.Hit) int {
		if w.Order.Less(a.Point, b.Point) {
			return -1
		}
		return 1
	})
	if at == w.Limit {
		return
	}
	if len(w.best) == w.Limit {
		w.best = w.best[:w.Limit-1]
	}
	w.best = slices.Insert(w.best, at, h)
}

// accepts reports whether a document passes the metadata filters and ranks within the current page.
func (w *collector) accepts(f *docMeta, score float64) bool {
	switch {
	case f.gone, f.ts < w.From, w.To != 0 && f.ts >= w.To, w.Replies && len(f.root) == 0:
		return false
	case f.private && !w.Everything && !w.mine[topology.ChannelID(f.channel)]:
		return false
	case len(w.channels) > 0 && !w.channels[topology.ChannelID(f.channel)]:
		return false
	case w.After == nil && len(w.best) < w.Limit:
		return true
	}
	p := f.point(score)
	return (w.After == nil || w.Order.Less(*w.After, p)) && (len(w.best) < w.Limit || w.Order.Less(p, w.best[w.Limit-1].Point))
}
