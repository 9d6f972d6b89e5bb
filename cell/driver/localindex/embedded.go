// Package localindex implements search.Index for a single-process cell, as an on-disk inverted index
// per workspace, generation and year. Each write creates an immutable segment file. A background
// merger combines small segments into larger ones and yields to user requests. A write that spans many
// workspaces goes to a shared journal instead. A workspace's documents move from there to a segment
// when it is searched, or at the next checkpoint.
//
// A document's year comes from its message's timestamp, which never changes, so all versions of a
// document go to the same index.
package localindex

import (
	"cmp"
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

	"parley/cell/store/search"
	"parley/internal/disk"
	"parley/internal/problem"
	"parley/internal/server/panics"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// Turn blocks until a time slice of background work may start. The caller must call done when the
// slice ends.
type Turn func(ctx context.Context) (done func(), err error)

// Config configures the index.
type Config struct {
	// Dir is the directory that holds the indexes, created if it does not exist.
	Dir string
	// OpenMax is the maximum number of open indexes, from 1 to 10,000. Each maps on the order of
	// ten files. A value that is too low causes constant reopening. Zero means the default, 256.
	OpenMax int
	Turn    Turn         // throttles merges; nil means no throttling
	Log     *slog.Logger // optional
	// OnDamage, if set, is told when a damaged index has been deleted; see DB.Rebuild.
	OnDamage func(topology.Place)
	// OnRead, if set, is told how many postings a search has read.
	OnRead func(postings int)
}

const (
	defaultOpenMax = 256
	openMaxLimit   = 10_000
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

// DB manages all search indexes of a cell.
type DB struct {
	cfg            Config
	journal        *journal
	limits         journalLimits
	mergeWake      chan struct{} // signals that an index may need a merge
	checkpointWake chan struct{} // signals that a checkpoint may be due
	stop           context.CancelFunc
	background     sync.WaitGroup

	builders builderPool
	damage   damageState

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

// Open creates the directory if necessary, loads the journal and starts the background work.
// Individual indexes are opened on demand.
func Open(cfg Config) (*DB, error) {
	return open(cfg, journalLimits{minPlaces: defaultMinPlaces, checkpointBytes: defaultCheckpointBytes})
}

func open(cfg Config, limits journalLimits) (*DB, error) {
	cfg.OpenMax = cmp.Or(cfg.OpenMax, defaultOpenMax)
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	if cfg.Turn == nil {
		cfg.Turn = func(ctx context.Context) (func(), error) { return func() {}, ctx.Err() }
	}
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot create search index directory %s", cfg.Dir)
	}
	j, err := openJournal(cfg.Dir, cfg.Log)
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot read the search journal in %s", cfg.Dir)
	}
	ctx, cancel := context.WithCancel(context.Background())
	d := &DB{
		cfg: cfg, journal: j, limits: limits, mergeWake: make(chan struct{}, 1), checkpointWake: make(chan struct{}, 1), stop: cancel,
		indexes: map[key]*yearIndex{},
	}
	d.loadDamage()
	d.background.Go(func() { d.mergeLoop(ctx) })
	d.background.Go(func() { d.checkpointLoop(ctx) })
	return d, nil
}

// Close waits for in-flight operations and closes all indexes. It must be called only once.
func (d *DB) Close() error {
	d.stop()
	d.background.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := d.checkpoint(ctx, 0); err != nil {
		d.cfg.Log.Info("left documents in the search journal for the next start", "err", err)
	}
	d.journal.close()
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
		delete(d.indexes, k)
		p = nil
	}
	if p == nil {
		if p, err = d.open(dir, create); errors.Is(err, errCorrupt) {
			d.discard(k)
		}
		if p == nil {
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

// open opens an index. It returns nil if the index does not exist and create is false. The caller
// must hold mu.
func (d *DB) open(dir string, create bool) (*yearIndex, error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if !create {
			return nil, nil //nolint:nilnil // a missing index is not an error
		}
		if err := d.makeDir(dir); err != nil {
			return nil, problem.Wrap(err, problem.Unavailable, "cannot create search index %s", dir)
		}
	}
	d.evictIdle()
	p, err := openIndex(dir)
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "cannot open search index %s", dir)
	}
	return p, nil
}

// makeDir creates dir and syncs its parents, so that it survives a power failure.
func (d *DB) makeDir(dir string) error {
	err := os.MkdirAll(dir, 0o700)
	for ; err == nil && dir != d.cfg.Dir; dir = filepath.Dir(dir) {
		err = disk.SyncDir(filepath.Dir(dir))
	}
	return err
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
		delete(d.indexes, oldest)
	}
}

// withIndex acquires an index and calls do with it, if it exists. Reading a corrupt file panics;
// withIndex recovers, and the index is reopened on its next use, or rebuilt.
func (d *DB) withIndex(k key, create bool, do func(p *yearIndex) error) (err error) {
	p, done, err := d.acquire(k, create)
	if err != nil || p == nil {
		return err
	}
	defer done()
	defer func() {
		if failed := recover(); failed != nil {
			p.broken.Store(true)
			cause := fmt.Errorf("panic: %s", panics.Describe(failed))
			err = problem.Wrap(cause, problem.Unavailable, "search index operation failed; the index will be reopened")
			if damage := p.verify(unpaced); errors.Is(damage, errCorrupt) {
				err = errors.Join(err, damage)
			}
		}
		if errors.Is(err, errCorrupt) {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.discard(k)
		}
	}()
	return do(p)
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

// mergeLoop runs merges one at a time until ctx is done.
func (d *DB) mergeLoop(ctx context.Context) {
	for range sleep.Wakeups(ctx, d.mergeWake) {
		for k := d.nextToMerge(); k != nil && ctx.Err() == nil; k = d.nextToMerge() {
			err := d.withIndex(*k, false, func(p *yearIndex) error {
				_, err := p.merge(&throttle{ctx: ctx, acquire: d.cfg.Turn}, pickMerge)
				return err
			})
			if err != nil && ctx.Err() == nil { // for example, a full disk; the next Put triggers a retry
				d.cfg.Log.Warn("failed to merge search index segments", "workspace", k.place.Workspace, "err", err)
				break
			}
		}
	}
}

// nextToMerge returns the key of an open index that needs a merge, or nil.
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

// deleteDocs deletes up to limit documents that satisfy pred from all indexes of a workspace
// generation.
func (d *DB) deleteDocs(ctx context.Context, place topology.Place, limit int, pred func(*docMeta) bool) (n int, err error) {
	if err := d.flush(ctx, place); err != nil {
		return 0, err
	}
	years, err := d.years(place)
	if err != nil {
		return 0, err
	}
	for _, year := range years {
		if err := ctx.Err(); err != nil {
			return n, problem.Wrap(err, problem.Unavailable, "deletion from the search index timed out or was canceled before it finished")
		}
		empty := false
		err := d.withIndex(key{place, year}, false, func(p *yearIndex) error {
			dropped, err := p.deleteDocs(ctx, limit-n, pred)
			n, empty = n+dropped, p.empty()
			if err != nil {
				return problem.Wrap(err, problem.Unavailable, "cannot delete documents from the search index")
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
	sleep.Wake(d.mergeWake)
	return n, nil
}

// removeIfEmpty deletes an index from disk if it is empty and idle.
func (d *DB) removeIfEmpty(k key) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.indexes[k]; p == nil || p.refs > 0 || !p.empty() {
		return
	}
	if err := d.removeFiles(k); err != nil {
		d.cfg.Log.Warn("failed to remove empty search index", "workspace", k.place.Workspace, "err", err)
	}
}

// removeFiles deletes an idle index from disk, along with any parent directories that become empty.
// The caller must hold mu.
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
