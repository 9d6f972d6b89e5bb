package embedded

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/cell/search"
)

// yearIndex is one open index.
type yearIndex struct {
	dir     string
	writeMu sync.Mutex // held while the segments change
	segs    atomic.Pointer[[]*segment]
	number  atomic.Uint64 // of the next file

	broken atomic.Bool // something has panicked: it is opened anew

	refs     int            // under DB.mu
	lastUsed uint64         // under DB.mu
	idle     sync.WaitGroup // counts users, for Close
}

func openIndex(dir string) (*yearIndex, error) {
	segs, next, err := loadSegments(dir)
	if err != nil {
		return nil, err
	}
	p := &yearIndex{dir: dir}
	p.segs.Store(&segs)
	p.number.Store(next)
	return p, nil
}

// view shows what there is now. Files are mapped as long as somebody can reach them, which
// the compiler takes to end before do does.
func (p *yearIndex) view(do func(segs []*segment) error) error {
	segs := *p.segs.Load()
	defer runtime.KeepAlive(segs)
	return do(segs)
}

// replace makes other segments those that count; those that are not among them go. The lock
// is held.
func (p *yearIndex) replace(segs []*segment) error {
	segs = slices.DeleteFunc(segs, func(s *segment) bool { return s.live() == 0 })
	if err := saveManifest(p.dir, p.number.Load(), segs); err != nil {
		return err
	}
	was := *p.segs.Load()
	p.segs.Store(&segs)
	for _, s := range was {
		if !slices.ContainsFunc(segs, func(o *segment) bool { return o.file == s.file }) {
			_ = os.Remove(s.path) // else the next start does it
		}
	}
	return nil
}

// put stores those documents that are not older than what is there.
func (p *yearIndex) put(docs []*search.Doc, builders *sync.Pool, now time.Time) error {
	// Of one id the last counts that has the highest version.
	slices.SortStableFunc(docs, func(a, b *search.Doc) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Version, b.Version)) })
	p.writeMu.Lock()
	defer p.writeMu.Unlock()
	segs := slices.Clone(*p.segs.Load())
	dead := make([][]uint32, len(segs))
	newest := docs[:0]
	for i, d := range docs {
		if i+1 < len(docs) && docs[i+1].ID == d.ID {
			continue
		}
		if at, doc, version, ok := findID(segs, string(d.ID)); ok {
			if uint64(d.Version) < version {
				continue
			}
			dead[at] = append(dead[at], doc)
		}
		newest = append(newest, d)
	}
	if len(newest) == 0 {
		return nil
	}
	f, err := p.write(func(w *writer) error {
		b, _ := builders.Get().(*builder)
		defer builders.Put(b)
		return b.build(w, newest, now)
	})
	if err != nil {
		return err
	}
	for i := range segs {
		segs[i] = segs[i].without(dead[i])
	}
	if err := p.replace(append(segs, &segment{file: f})); err != nil {
		_ = os.Remove(f.path)
		return err
	}
	return nil
}

// findID looks for a document that counts. Ids grow with time: a new one is above all that
// there are, and not looked for.
func findID(segs []*segment, id string) (at int, doc uint32, version uint64, ok bool) {
	for i, s := range segs {
		if doc, ok := s.find(id); ok && !s.isDeleted(doc) {
			f := parseMeta(s.rawMeta(doc))
			return i, doc, f.version, true
		}
	}
	return 0, 0, 0, false
}

// write makes a new file.
func (p *yearIndex) write(do func(*writer) error) (*file, error) {
	n := p.number.Add(1)
	w, err := create(filepath.Join(p.dir, segmentName(n)))
	if err != nil {
		return nil, err
	}
	if err := do(w); err != nil {
		w.abort()
		return nil, err
	}
	return openFile(p.dir, n)
}

// deleteDocs takes out documents, at most limit, and says how many.
func (p *yearIndex) deleteDocs(ctx context.Context, limit int, pred func(*docMeta) bool) (n int, err error) {
	p.writeMu.Lock()
	defer p.writeMu.Unlock()
	segs := slices.Clone(*p.segs.Load())
	for i, s := range segs {
		var dead []uint32
		err := s.each(func(doc uint32) error {
			if f := parseMeta(s.rawMeta(doc)); n < limit && pred(&f) {
				dead = append(dead, doc)
				n++
			}
			if doc%ctxCheckInterval == 0 {
				return ctx.Err()
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
		segs[i] = s.without(dead)
	}
	if n == 0 {
		return 0, nil
	}
	return n, p.replace(segs)
}

func (p *yearIndex) empty() bool { return len(*p.segs.Load()) == 0 }

// merge makes some segments one, if that is due.
func (p *yearIndex) merge(t *throttle) (merged bool, err error) {
	from := pickMerge(*p.segs.Load())
	if from == nil {
		return false, nil
	}
	defer runtime.KeepAlive(from)
	if err := t.begin(); err != nil {
		return false, err
	}
	defer t.end()
	var to []docMap
	f, err := p.write(func(w *writer) (err error) {
		to, err = merge(w, from, t)
		return err
	})
	if err != nil {
		return false, err
	}
	p.writeMu.Lock()
	defer p.writeMu.Unlock()
	segs := slices.Clone(*p.segs.Load())
	var dead []uint32 // since the merge began
	for i, s := range from {
		at := slices.IndexFunc(segs, func(o *segment) bool { return o.file == s.file })
		_ = s.each(func(doc uint32) error {
			if at < 0 || segs[at].isDeleted(doc) {
				dead = append(dead, to[i].remap(doc))
			}
			return nil
		})
		if at >= 0 {
			segs = slices.Delete(segs, at, at+1)
		}
	}
	if err := p.replace(append(segs, (&segment{file: f}).without(dead))); err != nil {
		_ = os.Remove(f.path)
		return false, err
	}
	return true, nil
}
