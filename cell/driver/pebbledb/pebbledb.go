// Package pebbledb stores a cell's data in one Pebble database on local disk. It provides the
// embedded drivers for the message log, history, event log and read state, and is intended for
// single-process cells. Writes that must be durable are synced before they return, and concurrent
// writers share a sync.
package pebbledb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"parley/internal/disk"
	"parley/internal/problem"
	"parley/internal/server/panics"
)

// These sizes allow several databases in one process. A 16 MiB memtable holds about 15,000
// messages, and Pebble keeps up to four before it stalls writes.
const (
	memTableBytes, maxMemTables = 16 << 20, 4
	// l0CompactTables is the number of flushed memtables that accumulate in L0 before they are
	// compacted together. With a value of two, compaction took a tenth of a post's CPU time. A read
	// must check each table or its Bloom filter. Writes stall at l0StallTables.
	l0CompactTables = 8
	l0StallTables   = 6 * l0CompactTables
	// memTablesInCache is the number of memtables that Pebble subtracts from the block cache's size: the
	// current one, and one that it is flushing or keeps for reuse.
	memTablesInCache = 2
	// The defaults of Config.
	defaultBlockCacheBytes    = 32 << 20
	defaultPositionCacheBytes = 8 << 20
	// filterBits is the number of Bloom filter bits per key, for a 1% false positive rate.
	filterBits = 10
)

// Config configures a DB.
type Config struct {
	Dir string       // created if missing; only one process may open it at a time
	FS  vfs.FS       // defaults to the OS file system
	Log *slog.Logger // nil disables logging
	// Now is the clock for event log retention. It defaults to time.Now.
	Now func() time.Time
	// OnDamage, if set, is called whenever a read finds a corrupt file. That read fails, and others continue. If it
	// is nil, the whole database fails.
	OnDamage func(what string)
	// OnRead, if set, is told how many keys a read has visited, and the size of the values that it has used.
	OnRead func(keys, bytes int)

	BlockCacheBytes    int64 // memory for cached blocks, in addition to the memtables; defaults to 32 MiB
	PositionCacheBytes int64 // memory for cached read positions; defaults to 8 MiB
}

// DB is an open database. It is safe for concurrent use.
//
// Invariants:
//  1. A failed write, and any write after it, may or may not survive a restart. The first failure
//     is therefore permanent (see failed), and every later call returns Unavailable.
//  2. A write that Pebble did not accept never returns success. Pebble reports a fatal commit error
//     to its logger and then returns nil, so every write checks for a recorded failure afterwards
//     (see checkWrite).
//  3. A full disk is not a failure. Writes block until space is available (see retryFS), and posts
//     are rejected before the disk fills up (see spaceMonitor).
type DB struct {
	pebble *pebble.DB
	blocks *pebble.Cache // valid until pebble is closed
	log    *slog.Logger
	opts   *pebble.Options
	dir    string

	reads, syncs atomic.Uint64 // see Stats
	onRead       func(keys, bytes int)

	failure atomic.Pointer[error] // the first fatal error; set once
	failed  chan struct{}         // closed when failure is set
	stuck   atomic.Bool           // Pebble panicked and cannot be closed; see safeApply

	applyMu sync.Mutex // see submit; acquired after all other locks

	mu       sync.RWMutex // held for reading by each call, for writing by Close
	closed   bool
	closeErr error

	retrier   *disk.Retrier
	space     *spaceMonitor
	eraser    *eraser
	logStore  *logStore
	history   *historyStore
	events    *eventLog
	readState *readStateStore
	clock     func() time.Time
}

func eventListener(cfg Config) *pebble.EventListener {
	l := &pebble.EventListener{WriteStallBegin: func(info pebble.WriteStallBeginInfo) {
		cfg.Log.Warn("writes wait for the message store to flush or compact; its disk may be too slow", "reason", info.Reason)
	}}
	if cfg.OnDamage != nil {
		l.DataCorruption = func(info pebble.DataCorruptionInfo) { cfg.OnDamage(describeDamage(info.Path, info.Details)) }
	}
	return l
}

// Open opens the database, creating it or recovering from a crash if necessary. It fails if another
// process has the directory open.
func Open(cfg Config) (*DB, error) {
	if cfg.Dir == "" {
		return nil, problem.Field("dir", "must be the path of the database directory")
	}
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	if cfg.FS == nil {
		cfg.FS = vfs.Default
	}
	d := &DB{log: cfg.Log, failed: make(chan struct{}), clock: cfg.Now, onRead: cfg.OnRead}
	d.history, d.events = &historyStore{db: d}, &eventLog{db: d}
	d.readState = &readStateStore{db: d, positions: newPositionCache(cmp.Or(cfg.PositionCacheBytes, defaultPositionCacheBytes))}
	d.blocks = pebble.NewCache(cmp.Or(cfg.BlockCacheBytes, defaultBlockCacheBytes) + memTablesInCache*memTableBytes)
	defer d.blocks.Unref() // Pebble holds its own reference
	d.retrier = disk.NewRetrier(cfg.Log.With("dir", cfg.Dir))
	d.space = newSpaceMonitor(cfg.FS, filepath.Clean(cfg.Dir), d.retrier)
	d.eraser = newEraser(d, retryFS{cfg.FS, d.retrier}, filepath.Clean(cfg.Dir))
	opts := &pebble.Options{
		FS:                 d.eraser.fs,
		Logger:             pebbleLogger{d},
		FormatMajorVersion: pebble.FormatNewest,
		MemTableSize:       memTableBytes,
		Cache:              d.blocks,

		MemTableStopWritesThreshold: maxMemTables,
		L0CompactionThreshold:       2 * l0CompactTables, // Pebble counts each L0 sublevel twice
		L0StopWritesThreshold:       l0StallTables,
	}
	// Most point reads look up a client_msg_id that does not exist, and a Bloom filter resolves
	// those without reading the table. The other levels inherit this setting.
	opts.Levels[0].FilterPolicy = bloom.FilterPolicy(filterBits)
	opts.EventListener = eventListener(cfg)
	opts.EnsureDefaults()
	d.opts, d.dir = opts, filepath.Clean(cfg.Dir)
	p, err := pebble.Open(filepath.Clean(cfg.Dir), opts)
	if err != nil {
		return nil, problem.Wrap(markDamage(err), openKind(err), "cannot open the database in %s", cfg.Dir)
	}
	d.pebble = p
	if err := d.err(); err != nil { // a fatal error during Open was only logged
		_ = p.Close() // report the original error
		return nil, err
	}
	if d.logStore, err = openLog(d); err != nil {
		_ = p.Close() // report the original error
		return nil, err
	}
	d.eraser.resume()
	return d, nil
}

func openKind(err error) problem.Kind {
	if disk.IsFull(err) {
		return problem.Full
	}
	return problem.Unavailable
}

// Close waits for in-flight calls and closes the database. It is idempotent, and other calls after
// it return an error. A failed database cannot always be closed. Close then returns Unavailable,
// and the directory stays locked until the process exits. The same can happen on a full disk,
// because Close aborts writes that are waiting for space.
func (d *DB) Close() error {
	d.eraser.stop()
	d.retrier.End()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return d.closeErr
	}
	d.closed = true
	if d.stuck.Load() {
		d.closeErr = d.err()
		return d.closeErr
	}
	if d.err() == nil {
		if err := d.history.close(); err != nil { // losing checkpoints is safe
			d.log.Warn("failed to save history checkpoints on close", "err", err)
		}
	}
	if d.stuck.Load() { // the checkpoint write may have made Pebble panic
		d.closeErr = d.err()
		return d.closeErr
	}
	if err := d.pebble.Close(); err != nil {
		d.closeErr = problem.Wrap(err, problem.Internal, "failed to close the database cleanly")
	}
	return d.closeErr
}

// Failed returns a channel that is closed when the database has failed permanently and the process
// should be restarted. Err returns the cause.
func (d *DB) Failed() <-chan struct{} { return d.failed }

// Err returns the database's fatal error, or nil if it has not failed.
func (d *DB) Err() error { return d.err() }

// begin starts an operation. It returns an error if the database is closed or has failed, or if ctx
// is done. On success the caller must call end.
func (d *DB) begin(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return problem.Wrap(err, problem.Unavailable, "the request timed out or was canceled; try again")
	}
	d.mu.RLock()
	if d.closed {
		d.mu.RUnlock()
		return problem.New(problem.Unavailable, "the database is closed")
	}
	if err := d.err(); err != nil {
		d.mu.RUnlock()
		return err
	}
	return nil
}

func (d *DB) end() { d.mu.RUnlock() }

// commit writes and closes a batch. If sync is true, it waits until the batch is on disk. An error
// means that the outcome is unknown and that the database has failed.
func (d *DB) commit(b *pebble.Batch, sync bool) error {
	if sync {
		if err := d.apply(b); err != nil {
			return err
		}
		return d.waitSync(b)
	}
	if err := d.submit(b, pebble.NoSync); err != nil {
		return err
	}
	return d.checkWrite(b.Close())
}

// apply makes a batch visible and queues it for the next sync without waiting. On success, the
// caller must release its locks and call waitSync. Batches reach the disk in the order they were
// applied.
func (d *DB) apply(b *pebble.Batch) error { return d.submit(b, pebble.Sync) }

// submit passes a batch to Pebble. After a failed write, Pebble's commit pipeline blocks new
// batches forever. Batches are therefore submitted one at a time, each after a check for failure
// (invariant 2). This is cheap, because Pebble serializes them anyway and callers wait for syncs
// outside the lock. A failed batch is left to the garbage collector, because Pebble may still be
// using it.
func (d *DB) submit(b *pebble.Batch, o *pebble.WriteOptions) error {
	d.applyMu.Lock()
	defer d.applyMu.Unlock()
	if err := d.err(); err != nil {
		return err
	}
	return d.checkWrite(d.safeApply(b, o))
}

// safeApply applies a batch and converts a panic into an error. Pebble panics if it cannot write
// its WAL, and leaves its commit pipeline locked, so the database can then no longer be closed.
func (d *DB) safeApply(b *pebble.Batch, o *pebble.WriteOptions) (err error) {
	defer func() {
		if p := recover(); p != nil {
			d.stuck.Store(true)
			d.log.Error("the database panicked", "err", panics.Describe(p))
			cause, _ := p.(error)
			err = errors.Join(fmt.Errorf("pebble panicked while applying a batch: %v", p), cause)
		}
	}()
	if o.Sync {
		d.syncs.Add(1)
		return d.pebble.ApplyNoSyncWait(b, o)
	}
	return d.pebble.Apply(b, o)
}

// waitSync waits until an applied batch is on disk, and closes it.
func (d *DB) waitSync(b *pebble.Batch) error {
	if err := d.checkWrite(b.SyncWait()); err != nil {
		return err
	}
	return d.checkWrite(b.Close())
}

func (d *DB) checkWrite(err error) error {
	d.fail(err)
	cause := d.failure.Load()
	if cause == nil {
		return nil
	}
	return problem.Wrap(*cause, problem.Unknown, "database write failed and may not have reached the disk")
}

// readError wraps a read error as Unavailable. The caller must handle pebble.ErrNotFound first.
func (d *DB) readError(err error) error {
	if err == nil {
		return nil
	}
	if IsDamaged(err) {
		return problem.Wrap(err, problem.Unavailable, "the stored messages are damaged; if this persists, ask the operator to run parley status")
	}
	return problem.Wrap(err, problem.Unavailable, "failed to read from the database")
}

func (d *DB) err() error {
	cause := d.failure.Load()
	switch {
	case cause == nil:
		return nil
	case disk.IsFull(*cause): // the disk was full during a sync or during shutdown
		return problem.Wrap(*cause, problem.Unavailable, "the database failed because the disk was full: free space, then restart the process")
	default:
		return problem.Wrap(*cause, problem.Unavailable, "the database has failed; restart the process")
	}
}

// fail permanently marks the database as failed (invariant 1).
func (d *DB) fail(cause error) {
	if cause == nil {
		return
	}
	if d.failure.CompareAndSwap(nil, &cause) {
		close(d.failed)
		d.log.Error("database failed", "err", cause)
	}
}
