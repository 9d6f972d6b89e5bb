package blevedb

import (
	"context"
	"slices"

	bleve "github.com/blevesearch/bleve/v2/search"
	"github.com/blevesearch/bleve/v2/search/searcher"
	index "github.com/blevesearch/bleve_index_api"

	"parley/cell/search"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Find implements search.Index. With Newest, it searches backward year by year until it has enough
// hits. With Relevant, it searches all years.
func (d *DB) Find(ctx context.Context, q search.Query) ([]search.Hit, error) {
	years, err := d.years(q.Place)
	if err != nil || q.Limit <= 0 {
		return nil, err
	}
	best := topHits{order: q.Order, limit: q.Limit}
	for _, year := range years {
		if q.Order == search.Newest && len(best.hits) == q.Limit {
			break
		}
		if !q.Reaches(year) {
			continue
		}
		if err := d.findIn(ctx, key{q.Place, year}, q, &best); err != nil {
			return nil, err
		}
	}
	return best.hits, nil
}

func (d *DB) findIn(ctx context.Context, k key, q search.Query, best *topHits) error {
	want := newFilter(q)
	return d.withIndex(k, false, func(p *yearIndex) error {
		err := p.each(ctx, q, func(f *docMeta, score float64) {
			if want.accepts(f, score) {
				best.add(search.Hit{Point: f.point(score), Channel: f.channel, Seq: f.seq, Root: f.root})
			}
		})
		if ctx.Err() != nil {
			return problem.Wrap(ctx.Err(), problem.Unavailable, "the search timed out or was canceled")
		}
		if err != nil {
			return problem.Wrap(err, problem.Unavailable, "cannot read the search index")
		}
		return nil
	})
}

// filter applies the query conditions that depend on document metadata.
type filter struct {
	search.Query
	mine, channels map[topology.ChannelID]bool
}

func newFilter(q search.Query) filter {
	return filter{q, set(q.Mine), set(q.Channels)}
}

func set(chs []topology.ChannelID) map[topology.ChannelID]bool {
	m := make(map[topology.ChannelID]bool, len(chs))
	for _, ch := range chs {
		m[ch] = true
	}
	return m
}

func (w *filter) accepts(f *docMeta, score float64) bool {
	switch {
	case f.gone, f.ts < w.From, w.To != 0 && f.ts >= w.To, w.Replies && f.root == "":
		return false
	case f.private && !w.Everything && !w.mine[f.channel]:
		return false
	case len(w.channels) > 0 && !w.channels[f.channel]:
		return false
	default:
		return w.After == nil || w.Order.Less(*w.After, f.point(score))
	}
}

// topHits keeps the first limit hits in the given order.
type topHits struct {
	order search.Order
	limit int
	hits  []search.Hit
}

func (t *topHits) add(h search.Hit) {
	at, _ := slices.BinarySearchFunc(t.hits, h, func(a, b search.Hit) int {
		if t.order.Less(a.Point, b.Point) {
			return -1
		}
		return 1
	})
	if at == t.limit {
		return
	}
	if len(t.hits) == t.limit {
		t.hits = t.hits[:t.limit-1]
	}
	t.hits = slices.Insert(t.hits, at, h)
}

// ctxCheckInterval is the number of documents between checks for cancellation.
const ctxCheckInterval = 512

// each calls visit for every document that matches the query's phrases and authors.
func (p *yearIndex) each(ctx context.Context, q search.Query, visit func(*docMeta, float64)) (err error) {
	r, err := p.engine.Reader()
	if err != nil {
		return err
	}
	defer func() {
		if e := r.Close(); err == nil {
			err = e
		}
	}()
	metas, err := newMetaReader(r)
	if err != nil {
		return err
	}
	ctx = context.WithValue(ctx, bleve.GetScoringModelCallbackKey, bleve.GetScoringModelCallbackFn(func() string { return index.BM25Scoring }))
	b := builder{ctx: ctx, r: r}
	if q.Order != search.Relevant || len(q.All) == 0 { // without terms, all scores are equal
		b.opts.Score = "none"
	}
	s, err := b.query(q)
	if err != nil {
		return err
	}
	defer func() {
		if e := s.Close(); err == nil {
			err = e
		}
	}()
	state := &bleve.SearchContext{DocumentMatchPool: bleve.NewDocumentMatchPool(s.DocumentMatchPoolSize()+1, 0), IndexReader: r}
	for n := 0; ; n++ {
		if n%ctxCheckInterval == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		m, err := s.Next(state)
		if err != nil || m == nil {
			return err
		}
		f, err := metas.byInternalID(m.IndexInternalID)
		if err != nil {
			return err
		}
		visit(&f, m.Score)
		state.DocumentMatchPool.Put(m)
	}
}

// builder builds Bleve searchers and remembers the first error.
type builder struct {
	ctx  context.Context //nolint:containedctx // a builder lives for one call
	r    index.IndexReader
	opts bleve.SearcherOptions
	err  error
}

// maxChannelTerms is the maximum number of channels matched as index terms. Longer lists are
// applied as a filter on each hit.
const maxChannelTerms = 64

func (b *builder) query(q search.Query) (bleve.Searcher, error) { //nolint:ireturn // Bleve composes searchers through this interface
	var must, not []bleve.Searcher
	for _, p := range q.All {
		must = append(must, b.phrase(p))
	}
	if len(q.AnyWord) > 0 {
		must = append(must, b.anyOf(fieldWords, q.AnyWord, 0))
	}
	if len(q.Authors) > 0 {
		must = append(must, b.anyOf(fieldAuthor, toStrings(q.Authors), 0))
	}
	if n := len(q.Channels); n > 0 && n <= maxChannelTerms {
		must = append(must, b.anyOf(fieldChannel, toStrings(q.Channels), 0))
	}
	for _, p := range q.None {
		not = append(not, b.phrase(p))
	}
	if len(must) == 0 {
		must = append(must, b.check(searcher.NewMatchAllSearcher(b.ctx, b.r, 0, b.opts)))
	}
	if b.err != nil {
		return nil, b.err
	}
	all := b.check(searcher.NewConjunctionSearcher(b.ctx, b.r, must, b.opts))
	if len(not) == 0 || b.err != nil {
		return all, b.err
	}
	none := b.check(searcher.NewDisjunctionSearcher(b.ctx, b.r, not, 1, b.opts))
	if b.err != nil {
		return nil, b.err
	}
	return searcher.NewBooleanSearcher(b.ctx, b.r, all, nil, none, b.opts)
}

func toStrings[S ~string](in []S) []string {
	out := make([]string, len(in))
	for i, s := range in {
		out[i] = string(s)
	}
	return out
}

// check records err if it is the first error, and returns s.
func (b *builder) check(s bleve.Searcher, err error) bleve.Searcher { //nolint:ireturn // Bleve composes searchers through this interface
	if b.err == nil {
		b.err = err
	}
	return s
}

func (b *builder) phrase(p search.Phrase) bleve.Searcher { //nolint:ireturn // Bleve composes searchers through this interface
	var either []bleve.Searcher
	switch len(p.Words) {
	case 0:
	case 1:
		either = append(either, b.check(searcher.NewTermSearcher(b.ctx, b.r, p.Words[0], fieldWords, 1, b.opts)))
	default:
		either = append(either, b.check(searcher.NewPhraseSearcher(b.ctx, b.r, p.Words, 0, false, fieldWords, 1, b.opts)))
	}
	if len(p.Any) > 0 {
		either = append(either, b.anyOf(fieldExtras, p.Any, 1))
	}
	if len(either) == 1 || b.err != nil {
		return either[0]
	}
	return b.check(searcher.NewDisjunctionSearcher(b.ctx, b.r, either, 1, b.opts))
}

func (b *builder) anyOf(field string, terms []string, boost float64) bleve.Searcher { //nolint:ireturn // Bleve composes searchers through this interface
	var some []bleve.Searcher
	for _, t := range terms {
		some = append(some, b.check(searcher.NewTermSearcher(b.ctx, b.r, t, field, boost, b.opts)))
	}
	if b.err != nil {
		return nil
	}
	return b.check(searcher.NewDisjunctionSearcher(b.ctx, b.r, some, 1, b.opts))
}
