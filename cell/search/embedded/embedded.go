// Package embedded is the search.Index of a cell that is one process: an inverted index in
// files, one per workspace, generation and year. What is put becomes a file of its own, a
// segment; a merger makes few large ones of many small ones, in turns with what people wait
// for.
//
// A document's year is that of its message's time, which never changes: so every
// version of it meets the former ones in the same index.
package embedded

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"parley/cell/search"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Turn waits until a piece of work that nobody waits for may begin; done is called after it.
type Turn func(ctx context.Context) (done func(), err error)

// Config is the index's settings.
type Config struct {
	// Dir is where the indexes are; it is made if it is not there.
	Dir string
	// OpenMax is how many indexes are open at once: 1 to 10,000, default 256. Each has some
	// ten files mapped; too few are opened and closed all the time.
	OpenMax int
	Turn    Turn         // of merges; nil = always
	Log     *slog.Logger // nil = none
}

const (
	defaultOpenMax = 256
	openMaxLimit   = 10_000
)

// Validate lists every fault at once.
func (c Config) Validate() error {
	var faults []error
	if c.Dir == "" {
		faults = append(faults, problem.Field("dir", "must name a directory for the search indexes"))
	}
	if c.OpenMax < 0 || c.OpenMax > openMaxLimit {
		faults = append(faults, problem.Field("open_max", "must be 1 to %d, not %d", openMaxLimit, c.OpenMax))
	}
	return errors.Join(faults...)
}

// DB is all indexes of a cell.
type DB struct {
	cfg       Config
	mergeWake chan struct{} // an index may have something to merge
	stop      context.CancelFunc
	stopped   chan struct{}

	builders sync.Pool

	// mu guards what follows, and is held while an index is opened or closed, so that
	// none is open twice. Locks are taken in the order mu, part.writes.
	mu      sync.Mutex
	indexes map[key]*yearIndex
	uses    uint64 // counts, for part.used
	closed  bool
}

var _ search.Index = (*DB)(nil)

// key names an index.
type key struct {
	place topology.Place
	year  int
}

// Open opens the directory. Indexes are opened when they are needed.
func Open(cfg Config) (*DB, error) {
	if cfg.OpenMax == 0 {
		cfg.OpenMax = defaultOpenMax
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Turn == nil {
		cfg.Turn = func(ctx context.Context) (func(), error) { return func() {}, ctx.Err() }
	}
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, problem.Wrap(err, problem.Internal, "the directory %s can't be made", cfg.Dir)
	}
	ctx, cancel := context.WithCancel(context.Background())
	d := &DB{cfg: cfg, mergeWake: make(chan struct{}, 1), stop: cancel, stopped: make(chan struct{}), indexes: map[key]*yearIndex{}}
	d.builders.New = func() any { return newBuilder() }
	go d.mergeLoop(ctx)
	return d, nil
}

// Close waits for what is under way and closes all indexes. It is called once.
func (d *DB) Close() error {
	d.stop()
	<-d.stopped
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	for k, p := range d.indexes {
		p.idle.Wait()
		delete(d.indexes, k)
	}
	return nil
}

func yearOf(us int64) int { return time.UnixMicro(us).UTC().Year() }

func (d *DB) generationDir(p topology.Place) (string, error) {
	ws := url.PathEscape(string(p.Workspace))
	if !filepath.IsLocal(ws) || ws == "." {
		return "", problem.Field("workspace", "%q can't name a directory", p.Workspace)
	}
	return filepath.Join(d.cfg.Dir, ws, strconv.FormatUint(uint64(p.Generation), 10)), nil
}

// acquire gives an index that stays open until done is called. One that is not there
// is made, or, without make, is nil.
func (d *DB) acquire(k key, create bool) (p *yearIndex, done func(), err error) {
	dir, err := d.generationDir(k.place)
	if err != nil {
		return nil, nil, err
	}
	dir = filepath.Join(dir, strconv.Itoa(k.year))
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, nil, problem.New(problem.Unavailable, "the search index is closed")
	}
	if p = d.indexes[k]; p != nil && p.broken.Load() {
		if p.refs > 0 {
			return nil, nil, problem.New(problem.Unavailable, "the search index failed, and is opened anew when all have left it")
		}
		delete(d.indexes, k)
		p = nil
	}
	if p == nil {
		if p, err = d.open(dir, create); p == nil {
			return nil, func() {}, err
		}
		d.indexes[k] = p
	}
	d.uses++
	p.lastUsed = d.uses
	p.refs++
	p.idle.Add(1)
	return p, func() { d.release(p) }, nil
}

// open opens an index; nil without one. mu is held.
func (d *DB) open(dir string, create bool) (*yearIndex, error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if !create {
			return nil, nil //nolint:nilnil // there is none
		}
		if err := d.makeDir(dir); err != nil {
			return nil, problem.Wrap(err, problem.Unavailable, "the search index %s can't be made", dir)
		}
	}
	d.evictIdle()
	p, err := openIndex(dir)
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable,
			"the search index %s can't be opened; if it is damaged, remove it and run `parley cell search rebuild`", dir)
	}
	return p, nil
}

// makeDir makes a directory that outlives a loss of power.
func (d *DB) makeDir(dir string) error {
	err := os.MkdirAll(dir, 0o700)
	for ; err == nil && dir != d.cfg.Dir; dir = filepath.Dir(dir) {
		err = syncDir(filepath.Dir(dir))
	}
	return err
}

func (d *DB) release(p *yearIndex) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p.refs--
	p.idle.Done()
}

// evictIdle closes the index that was not used for longest, if there are too many
// and one is idle. mu is held.
func (d *DB) evictIdle() {
	for len(d.indexes) >= d.cfg.OpenMax {
		var oldest key
		var found *yearIndex
		for k, p := range d.indexes {
			if p.refs == 0 && (found == nil || p.lastUsed < found.lastUsed) {
				oldest, found = k, p
			}
		}
		if found == nil {
			return // all are at work: their users are bounded elsewhere
		}
		delete(d.indexes, oldest)
	}
}

// withIndex does something with an index, as use gives it. Reading a damaged file panics: such
// an index is opened anew.
func (d *DB) withIndex(k key, create bool, do func(p *yearIndex) error) (err error) {
	p, done, err := d.acquire(k, create)
	if err != nil || p == nil {
		return err
	}
	defer done()
	defer func() {
		if failed := recover(); failed != nil {
			p.broken.Store(true)
			err = problem.Wrap(fmt.Errorf("%v", failed), problem.Unavailable, "the search index failed; it is opened anew")
		}
	}()
	return do(p)
}

// years are those that a place has indexes of, newest first.
func (d *DB) years(p topology.Place) ([]int, error) {
	dir, err := d.generationDir(p)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, problem.Wrap(err, problem.Unavailable, "the search index %s can't be read", dir)
	}
	var years []int
	for _, e := range entries {
		if y, err := strconv.Atoi(e.Name()); err == nil && e.IsDir() {
			years = append(years, y)
		}
	}
	slices.Sort(years)
	slices.Reverse(years)
	return years, nil
}

// Put implements search.Index. It refuses nothing.
func (d *DB) Put(ctx context.Context, docs []search.Doc) error {
	var order []key
	byIndex := map[key][]*search.Doc{}
	for i := range docs {
		k := key{docs[i].Channel.Place, yearOf(docs[i].TS)}
		if byIndex[k] == nil {
			order = append(order, k)
		}
		byIndex[k] = append(byIndex[k], &docs[i])
	}
	now := time.Now()
	for _, k := range order {
		if err := ctx.Err(); err != nil {
			return problem.Wrap(err, problem.Unavailable, "the index was not written in the time there was")
		}
		err := d.withIndex(k, true, func(p *yearIndex) error {
			if err := p.put(byIndex[k], &d.builders, now); err != nil {
				return problem.Wrap(err, problem.Unavailable, "the search index can't be written")
			}
			if pickMerge(*p.segs.Load()) != nil {
				d.scheduleMerge()
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *DB) scheduleMerge() {
	select {
	case d.mergeWake <- struct{}{}:
	default:
	}
}

// mergeLoop is the merger: it makes one merge after the other.
func (d *DB) mergeLoop(ctx context.Context) {
	defer close(d.stopped)
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.mergeWake:
		}
		for k := d.nextToMerge(); k != nil && ctx.Err() == nil; k = d.nextToMerge() {
			err := d.withIndex(*k, false, func(p *yearIndex) error {
				_, err := p.merge(&throttle{ctx: ctx, acquire: d.cfg.Turn})
				return err
			})
			if err != nil && ctx.Err() == nil { // as on a full disk; the next put has it tried again
				d.cfg.Log.Warn("search indexes were not merged", "workspace", k.place.Workspace, "err", err)
				break
			}
		}
	}
}

// nextToMerge is an open index that has something to merge; nil = none.
func (d *DB) nextToMerge() *key {
	d.mu.Lock()
	defer d.mu.Unlock()
	for k, p := range d.indexes {
		if !p.broken.Load() && pickMerge(*p.segs.Load()) != nil {
			return &k
		}
	}
	return nil
}

// Sweep implements search.Index.
func (d *DB) Sweep(ctx context.Context, place topology.Place, before time.Time, limit int) (int, error) {
	return d.deleteDocs(ctx, place, limit, func(f *docMeta) bool { return f.stamp < before.UnixMilli() })
}

// deleteDocs takes documents out of all years of a place, at most limit.
func (d *DB) deleteDocs(ctx context.Context, place topology.Place, limit int, pred func(*docMeta) bool) (n int, err error) {
	years, err := d.years(place)
	if err != nil {
		return 0, err
	}
	for _, year := range years {
		if err := ctx.Err(); err != nil {
			return n, problem.Wrap(err, problem.Unavailable, "not all was taken out in the time there was")
		}
		empty := false
		err := d.withIndex(key{place, year}, false, func(p *yearIndex) error {
			dropped, err := p.deleteDocs(ctx, limit-n, pred)
			n, empty = n+dropped, p.empty()
			if err != nil {
				return problem.Wrap(err, problem.Unavailable, "nothing can be taken out of the search index")
			}
			return nil
		})
		if err != nil {
			return n, err
		}
		if empty {
			d.removeIfEmpty(key{place, year})
		}
		if n >= limit {
			return n, nil
		}
	}
	d.scheduleMerge()
	return n, nil
}

// removeIfEmpty takes an empty index off the disk, unless somebody uses it.
func (d *DB) removeIfEmpty(k key) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.indexes[k]; p == nil || p.refs > 0 || !p.empty() {
		return
	}
	if err := d.removeFiles(k); err != nil {
		d.cfg.Log.Warn("an empty search index was not removed", "workspace", k.place.Workspace, "err", err)
	}
}

// removeFiles takes an index that nobody uses off the disk, and the directories above it as
// far as nothing is in them. mu is held.
func (d *DB) removeFiles(k key) error {
	dir, err := d.generationDir(k.place)
	if err != nil {
		return err
	}
	delete(d.indexes, k)
	if err := os.RemoveAll(filepath.Join(dir, strconv.Itoa(k.year))); err != nil {
		return err
	}
	if os.Remove(dir) == nil {
		_ = os.Remove(filepath.Dir(dir))
	}
	return nil
}
