package localindex

import (
	"cmp"
	"math"
	"slices"

	"parley/cell/store/search"
)

// match is a matching document and its score.
type match struct {
	doc   uint32
	score float64
}

// maxChannelTerms is the maximum number of channels matched as index terms. Longer lists are
// applied as a filter on each hit.
const maxChannelTerms = 64

// matches returns, in ascending order, the segment's documents that match the query's phrases,
// authors and channels, including deleted ones. It returns nil if the query has none of these
// conditions.
func (w *collector) matches(s *segment, idf []float64) []match {
	var must [][]match
	for i, p := range w.All {
		weight := 0.0
		if w.scored {
			weight = idf[i]
		}
		must = append(must, matchPhrase(s, p, weight))
	}
	if len(w.AnyWord) > 0 {
		must = append(must, matchAny(s, keyWord, w.AnyWord))
	}
	if len(w.Authors) > 0 {
		must = append(must, matchAny(s, keyAuthor, w.Authors))
	}
	if n := len(w.Channels); n > 0 && n <= maxChannelTerms {
		must = append(must, matchAny(s, keyChannel, w.Channels))
	}
	if len(must) == 0 && len(w.None) == 0 {
		return nil
	}
	if len(must) == 0 {
		must = append(must, matchAll(s))
	}
	slices.SortFunc(must, func(a, b []match) int { return cmp.Compare(len(a), len(b)) })
	out := must[0]
	w.postings += len(out)
	for _, m := range must[1:] {
		w.postings += len(m)
		out = intersect(out, m)
	}
	for _, p := range w.None {
		out = subtract(out, matchPhrase(s, p, 0))
	}
	if out == nil {
		out = []match{}
	}
	return out
}

func matchAll(s *segment) []match {
	out := make([]match, s.Docs)
	for i := range out {
		out[i].doc = uint32(i)
	}
	return out
}

// intersect returns the documents in both a and b, summing their scores.
func intersect(a, b []match) []match {
	out := a[:0]
	for _, m := range a {
		for len(b) > 0 && b[0].doc < m.doc {
			b = b[1:]
		}
		if len(b) > 0 && b[0].doc == m.doc {
			out = append(out, match{m.doc, m.score + b[0].score})
		}
	}
	return out
}

// union returns the documents in a or b, keeping the higher score.
func union(a, b []match) []match {
	if len(a) == 0 {
		return b
	}
	out := make([]match, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0].doc < b[0].doc:
			out, a = append(out, a[0]), a[1:]
		case a[0].doc > b[0].doc:
			out, b = append(out, b[0]), b[1:]
		default:
			out = append(out, match{a[0].doc, max(a[0].score, b[0].score)})
			a, b = a[1:], b[1:]
		}
	}
	return append(append(out, a...), b...)
}

func subtract(a, b []match) []match {
	out := a[:0]
	for _, m := range a {
		for len(b) > 0 && b[0].doc < m.doc {
			b = b[1:]
		}
		if len(b) == 0 || b[0].doc != m.doc {
			out = append(out, m)
		}
	}
	return out
}

// matchAny returns the documents that contain at least one of the terms.
func matchAny[S ~string](s *segment, kind byte, terms []S) (out []match) {
	for _, t := range terms {
		out = union(out, matchTerm(s, kind, string(t), 0))
	}
	return out
}

// matchTerm returns the documents that contain a term.
func matchTerm(s *segment, kind byte, name string, weight float64) []match {
	t := s.lookup(kind, name)
	out := make([]match, 0, t.docs)
	for c := (cursor{rest: t.list}); c.next(); {
		out = append(out, match{c.doc, weight * tfWeight(c.count())})
	}
	return out
}

// matchPhrase returns the documents that match p.
func matchPhrase(s *segment, p search.Phrase, weight float64) (out []match) {
	switch len(p.Words) {
	case 0:
	case 1:
		out = matchTerm(s, keyWord, p.Words[0], weight)
	default:
		out = matchAdjacent(s, p.Words, weight)
	}
	for _, t := range p.Any {
		out = union(out, matchTerm(s, keyExtra, t, weight))
	}
	if len(p.Chars) > 0 {
		out = union(out, matchAdjacent(s, p.Chars, weight*otherTermWeight))
	}
	if others := otherTerms(s, p); len(others) > 0 {
		out = union(out, matchTerms(others, weight*otherTermWeight))
	}
	return out
}

// otherTermWeight ranks a form, a completion or a part of a word below the word itself.
const otherTermWeight = 0.5

// otherTerms returns the segment's terms that match p as a form or by their prefix.
func otherTerms(s *segment, p search.Phrase) []term {
	out := append(s.lookupAll(keyWord, p.Forms), s.lookupAll(keyExtra, p.Forms)...)
	if p.Prefix && len(p.Words) == 1 {
		for i, end := s.termRange(keyWord, p.Words[0]); i < end; i++ {
			_, t := s.termByIndex(i)
			out = append(out, t)
		}
	}
	return out
}

// matchTerms returns the documents that contain at least one of the terms. A prefix can have
// thousands of terms, for which repeated unions would take quadratic time.
func matchTerms(terms []term, weight float64) (out []match) {
	for _, t := range terms {
		for c := (cursor{rest: t.list}); c.next(); {
			out = append(out, match{c.doc, weight * tfWeight(c.count())})
		}
	}
	slices.SortFunc(out, func(a, b match) int { return cmp.Or(cmp.Compare(a.doc, b.doc), cmp.Compare(b.score, a.score)) })
	return slices.CompactFunc(out, func(a, b match) bool { return a.doc == b.doc })
}

// matchAdjacent returns the documents that contain the words consecutively.
func matchAdjacent(s *segment, words []string, weight float64) (out []match) {
	cs := make([]cursor, len(words))
	for i, word := range words {
		cs[i].rest = s.lookup(keyWord, word).list
		if !cs[i].next() {
			return nil
		}
	}
	var positions, next []uint32
	for align(cs) {
		doc := cs[0].doc
		positions = cs[0].appendPositions(positions[:0])
		for i := 1; i < len(cs) && len(positions) > 0; i++ {
			next = cs[i].appendPositions(next[:0])
			positions = filterByOffset(positions, next, uint32(i))
		}
		if len(positions) > 0 {
			out = append(out, match{doc, weight * tfWeight(len(positions))})
		}
		if !cs[0].next() {
			break
		}
	}
	return out
}

// align advances the cursors to the first document, at or after the current one, that all of them
// contain. It returns false if there is none.
func align(cs []cursor) bool {
	for doc, same := cs[0].doc, 0; same < len(cs); {
		same = 0
		for i := range cs {
			if !cs[i].seek(doc) {
				return false
			}
			if cs[i].doc == doc {
				same++
			}
			doc = max(doc, cs[i].doc)
		}
	}
	return true
}

// filterByOffset keeps each position p for which others contains p+offset.
func filterByOffset(positions, others []uint32, offset uint32) []uint32 {
	out := positions[:0]
	for _, p := range positions {
		for len(others) > 0 && others[0] < p+offset {
			others = others[1:]
		}
		if len(others) > 0 && others[0] == p+offset {
			out = append(out, p)
		}
	}
	return out
}

// Scoring follows BM25, except that length normalization is applied once per document rather than
// per term. The score is the sum over all phrases of IDF times tfWeight, multiplied by lengthNorm.

// tfWeight returns the saturating weight of term frequency n.
func tfWeight(n int) float64 {
	f := float64(max(n, 1))
	return f * 2.2 / (f + 1.2)
}

// lengthNorm returns a factor that favors short documents and is 1 at the mean length.
func lengthNorm(words uint64, mean float64) float64 { return 2 / (1 + (1+float64(words))/(1+mean)) }

// scoreStats holds the inverse document frequency of each query phrase and the mean document
// length.
type scoreStats struct {
	idf      []float64
	avgWords float64
}

func computeStats(segs []*segment, phrases []search.Phrase) (r scoreStats) {
	docs, words := 0.0, 0.0
	for _, s := range segs {
		docs += float64(s.Docs)
		words += float64(s.Words)
	}
	r.avgWords = words / max(docs, 1)
	for _, p := range phrases {
		n := docs
		for _, word := range p.Words {
			n = min(n, docFreq(segs, keyWord, word))
		}
		if len(p.Words) == 0 {
			n = 0
		}
		for _, t := range p.Any {
			n = min(docs, n+docFreq(segs, keyExtra, t))
		}
		r.idf = append(r.idf, math.Log(1+(docs-n+0.5)/(n+0.5)))
	}
	return r
}

// docFreq returns the number of documents that contain a term.
func docFreq(segs []*segment, kind byte, name string) (n float64) {
	for _, s := range segs {
		n += float64(s.lookup(kind, name).docs)
	}
	return n
}
