// Package blevedb is the legacy embedded search.Index, built on Bleve's scorch engine with one
// index per workspace, generation and year. It serves the data of earlier builds until package
// upgrade has rebuilt it, and exposes no scorch types.
//
// A document's year comes from its message's timestamp, which never changes, so all versions of a
// document go to the same index.
package blevedb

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

	index "github.com/blevesearch/bleve_index_api"

	"parley/cell/search"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Config configures the legacy index.
type Config struct {
	// Dir is the directory that holds the indexes, created if it does not exist. Required.
	Dir string `yaml:"dir"`
	// OpenMax is the maximum number of open indexes, from 1 to 1,000. Each uses open files and
	// several goroutines, including a merger. A value that is too low causes constant reopening.
	// Zero means the default, 32.
	OpenMax int          `yaml:"open_max"`
	Log     *slog.Logger `yaml:"-"` // optional
}

const (
	defaultOpenMax = 32
	openMaxLimit   = 1_000
	// analysers is the number of documents analyzed concurrently across all indexes.
	analysers = 2
)

// Validate reports all invalid fields.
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

// DB manages all legacy indexes of a cell.
type DB struct {
	cfg   Config
	queue *index.AnalysisQueue

	// mu guards the fields below. It is held while an index is opened or closed, so that none is
	// opened twice. Lock order: mu, then yearIndex.writeMu.
	mu      sync.Mutex
	indexes map[key]*yearIndex
	uses    uint64 // logical clock for yearIndex.lastUsed
	closed  bool
}

var _ search.Index = (*DB)(nil)

// key identifies an index.
type key struct {
	place topology.Place
	year  int
}

// Open creates the directory if necessary. Individual indexes are opened on demand.
func Open(cfg Config) (*DB, error) {
	if cfg.OpenMax == 0 {
		cfg.OpenMax = defaultOpenMax
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot create search index directory %s", cfg.Dir)
	}
	return &DB{cfg: cfg, queue: index.NewAnalysisQueue(analysers), indexes: map[key]*yearIndex{}}, nil
}

// Close waits for in-flight operations and closes all indexes. It must be called only once.
func (d *DB) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	var err error
	for k, p := range d.indexes {
		p.idle.Wait()
		err = errors.Join(err, p.close())
		delete(d.indexes, k)
	}
	d.queue.Close()
	return err
}

func yearOf(us int64) int { return time.UnixMicro(us).UTC().Year() }

func (d *DB) generationDir(p topology.Place) (string, error) {
	ws := url.PathEscape(string(p.Workspace))
	if !filepath.IsLocal(ws) || ws == "." {
		return "", problem.Field("workspace", "%q is not a valid directory name", p.Workspace)
	}
	return filepath.Join(d.cfg.Dir, ws, strconv.FormatUint(uint64(p.Generation), 10)), nil
}

// acquire returns an index and keeps it open until done is called. If the index does not exist, it
// is created when create is set; otherwise p is nil.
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
			return nil, nil, problem.New(problem.Unavailable, "the search index failed and will be reopened when in-flight operations finish; try again")
		}
		d.closeIndex(k, p)
		p = nil
	}
	if p == nil {
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && !create {
			return nil, func() {}, nil
		}
		d.evictIdle()
		if p, err = openIndex(dir, d.queue); err != nil {
			return nil, nil, problem.Wrap(err, problem.Unavailable,
				"cannot open search index %s; if it is corrupt, remove it and run `parley cell search rebuild`", dir)
		}
		d.indexes[k] = p
	}
	d.uses++
	p.lastUsed = d.uses
	p.refs++
	p.idle.Add(1)
	return p, func() { d.release(p) }, nil
}

func (d *DB) release(p *yearIndex) {
	p.idle.Done() // before locking, because Close holds mu while it waits
	d.mu.Lock()
	defer d.mu.Unlock()
	p.refs--
}

// evictIdle closes the least recently used idle indexes until there is room for another. The caller
// must hold mu.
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
			return // all are in use; callers limit their own concurrency
		}
		d.closeIndex(oldest, found)
	}
}

// withIndex acquires an index and calls do with it, if it exists.
//
// Scorch panics when it reads a segment that it failed to write, for example on a full disk. Such
// an index is closed and reopened on its next use.
func (d *DB) withIndex(k key, create bool, do func(p *yearIndex) error) (err error) {
	p, done, err := d.acquire(k, create)
	if err != nil || p == nil {
		return err
	}
	defer done()
	defer func() {
		if failed := recover(); failed != nil {
			p.broken.Store(true)
			err = problem.Wrap(fmt.Errorf("%v", failed), problem.Unavailable, "search index operation failed; the index will be reopened")
		}
	}()
	return do(p)
}

// closeIndex closes an idle index. The caller must hold mu.
func (d *DB) closeIndex(k key, p *yearIndex) {
	delete(d.indexes, k)
	if err := p.close(); err != nil {
		d.cfg.Log.Warn("failed to close search index", "workspace", k.place.Workspace, "err", err)
	}
}

// years returns the years for which a workspace generation has an index, newest first.
func (d *DB) years(p topology.Place) ([]int, error) {
	dir, err := d.generationDir(p)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, problem.Wrap(err, problem.Unavailable, "cannot read search index directory %s", dir)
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

// Put implements search.Index. It never returns *search.Refused.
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
			return problem.Wrap(err, problem.Unavailable, "search index write timed out or was canceled")
		}
		err := d.withIndex(k, true, func(p *yearIndex) error {
			if err := p.put(byIndex[k], now); err != nil {
				return problem.Wrap(err, problem.Unavailable, "cannot write to the search index")
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Sweep implements search.Index.
func (d *DB) Sweep(ctx context.Context, place topology.Place, before time.Time, limit int) (n int, err error) {
	years, err := d.years(place)
	if err != nil {
		return 0, err
	}
	for _, year := range years {
		if err := ctx.Err(); err != nil {
			return n, problem.Wrap(err, problem.Unavailable, "removal of stale search documents timed out or was canceled")
		}
		swept, err := d.sweepIndex(ctx, key{place, year}, before, limit-n)
		if n += swept; err != nil || n >= limit {
			return n, err
		}
	}
	return n, nil
}

func (d *DB) sweepIndex(ctx context.Context, k key, before time.Time, limit int) (int, error) {
	var n int
	var empty bool
	err := d.withIndex(k, false, func(p *yearIndex) (err error) {
		if n, empty, err = p.sweep(ctx, before, limit); err != nil {
			err = problem.Wrap(err, problem.Unavailable, "cannot remove stale documents from the search index")
		}
		return err
	})
	if err != nil {
		return n, err
	}
	if empty {
		d.removeIfEmpty(k)
	}
	return n, nil
}

// removeIfEmpty deletes an index from disk if it is empty and idle.
func (d *DB) removeIfEmpty(k key) {
	dir, err := d.generationDir(k.place)
	if err != nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.indexes[k]
	if p == nil || p.refs > 0 || !p.empty() {
		return
	}
	d.closeIndex(k, p)
	if err := os.RemoveAll(filepath.Join(dir, strconv.Itoa(k.year))); err != nil {
		d.cfg.Log.Warn("failed to remove empty search index", "workspace", k.place.Workspace, "err", err)
	}
	_ = os.Remove(dir) // succeeds only if the directory is empty
}
