package blevedb

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/blevesearch/bleve/v2/analysis"
	"github.com/blevesearch/bleve/v2/document"
	"github.com/blevesearch/bleve/v2/index/scorch"
	index "github.com/blevesearch/bleve_index_api"

	"parley/cell/search"
	"parley/cell/search/text"
)

// The fields of a document.
const (
	fieldID      = "_id"
	fieldWords   = "words"
	fieldExtras  = "extras"
	fieldAuthor  = "author"
	fieldChannel = "channel"
	fieldMeta    = "facts" // the encoded docMeta, which is not searched
)

// yearIndex is the open index for one workspace generation and year.
type yearIndex struct {
	engine *scorch.Scorch
	// writeMu makes the version check and the write atomic, because scorch has no document
	// versions.
	writeMu sync.Mutex

	broken atomic.Bool // scorch panicked, so the index must be reopened

	refs     int            // guarded by DB.mu
	lastUsed uint64         // guarded by DB.mu
	idle     sync.WaitGroup // mirrors refs, so that Close can wait
}

// mergeFloor is the minimum segment size, in documents, that scorch assumes when planning merges.
// It is close to the size of a live indexing batch. With the default of 2,000, a small index is
// fully merged after nearly every batch.
const mergeFloor = 128

func openIndex(dir string, queue *index.AnalysisQueue) (*yearIndex, error) {
	// With unsafe_batch off, a batch is synced to disk before it returns.
	made, err := scorch.NewScorch(scorch.Name, map[string]any{
		"path": dir, "unsafe_batch": false, "bolt_timeout": "5s", "scorchMergePlanOptions": map[string]any{"FloorSegmentSize": mergeFloor},
	}, queue)
	if err != nil {
		return nil, err
	}
	engine, ok := made.(*scorch.Scorch)
	if !ok {
		return nil, errNoScorch
	}
	if err := engine.Open(); err != nil {
		return nil, err
	}
	return &yearIndex{engine: engine}, nil
}

// close closes the index. It recovers from panics, which a broken index can also cause here.
func (p *yearIndex) close() (err error) {
	defer func() {
		if failed := recover(); failed != nil {
			err = fmt.Errorf("%v", failed)
		}
	}()
	return p.engine.Close()
}

// put stores the documents whose version is at least the stored one.
func (p *yearIndex) put(docs []*search.Doc, now time.Time) (err error) {
	p.writeMu.Lock()
	defer p.writeMu.Unlock()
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
	newest := make(map[string]*search.Doc, len(docs))
	for _, d := range docs {
		if had := newest[string(d.ID)]; had == nil || d.Version >= had.Version {
			newest[string(d.ID)] = d
		}
	}
	b := index.NewBatch()
	for id, d := range newest {
		had, ok, err := metas.byID(id)
		if err != nil {
			return err
		}
		if !ok || d.Version >= had.version {
			b.Update(documentOf(d, now))
		}
	}
	if len(b.IndexOps) == 0 {
		return nil
	}
	return p.engine.Batch(b)
}

// sweep deletes up to limit documents that were indexed before the given time.
func (p *yearIndex) sweep(ctx context.Context, before time.Time, limit int) (n int, empty bool, err error) {
	p.writeMu.Lock()
	defer p.writeMu.Unlock()
	b := index.NewBatch()
	err = p.each(ctx, search.Query{Everything: true}, func(f *docMeta, _ float64) {
		if len(b.IndexOps) < limit && f.stamp < before.UnixMilli() {
			b.Delete(string(f.id))
		}
	})
	if err != nil {
		return 0, false, err
	}
	if n = len(b.IndexOps); n > 0 {
		if err := p.engine.Batch(b); err != nil {
			return 0, false, err
		}
	}
	return n, p.empty(), nil
}

// empty reports whether the index has no documents. It returns false on error.
func (p *yearIndex) empty() bool {
	r, err := p.engine.Reader()
	if err != nil {
		return false
	}
	n, err := r.DocCount()
	return r.Close() == nil && err == nil && n == 0
}

// documentOf converts d to a scorch document.
func documentOf(d *search.Doc, now time.Time) *document.Document {
	out := document.NewDocument(string(d.ID))
	f := metaOf(d, now)
	out.AddField(document.NewTextFieldWithIndexingOptions(fieldMeta, nil, f.append(nil), index.IndexField|index.DocValues|index.SkipFreqNorm))
	if d.Gone {
		return out
	}
	t := text.Analyse(d.Text)
	for _, tag := range d.Tags {
		t.Extras = append(t.Extras, text.Token{Term: tag})
	}
	term := index.IndexField | index.SkipFreqNorm
	out.AddField(document.NewTextFieldWithIndexingOptions(fieldAuthor, nil, []byte(d.Author), term))
	out.AddField(document.NewTextFieldWithIndexingOptions(fieldChannel, nil, []byte(d.Channel.Channel), term))
	out.AddField(document.NewTextFieldCustom(fieldWords, nil, joinTerms(t.Words), index.IndexField|index.IncludeTermVectors, spaceAnalyzer{}))
	if len(t.Extras) > 0 {
		out.AddField(document.NewTextFieldCustom(fieldExtras, nil, joinTerms(t.Extras), term, spaceAnalyzer{}))
	}
	return out
}

func joinTerms(ts []text.Token) []byte {
	var b strings.Builder
	for i, t := range ts {
		if i > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(t.Term)
	}
	return []byte(b.String())
}

// spaceAnalyzer splits on spaces the terms that package text has already normalized.
type spaceAnalyzer struct{}

// Analyze implements analysis.Analyzer.
func (spaceAnalyzer) Analyze(in []byte) analysis.TokenStream {
	out := make(analysis.TokenStream, 0, len(in)/6+1)
	for at := 0; at < len(in); {
		end := at
		for end < len(in) && in[end] != ' ' {
			end++
		}
		if end > at {
			out = append(out, &analysis.Token{Term: in[at:end], Start: at, End: end, Position: len(out) + 1, Type: analysis.AlphaNumeric})
		}
		at = end + 1
	}
	return out
}
