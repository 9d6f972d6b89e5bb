package checkpoint

import (
	"context"
	"log/slog"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/sleep"
)

// Interval is how often a Writer writes a checkpoint to both stores. Without a standby, a shorter
// rollback can go unnoticed.
const Interval = 2 * time.Second

// Config configures a Writer.
type Config struct {
	Directory, Log Store
	StoreID        string
	// Engines is the number of the two stores that are on a database server. With one or more, they can
	// be rolled back separately. With two, a snapshot of this machine includes neither.
	Engines int
	// Intact, if set, reports whether the stores still have StoreID. One that was wiped is not a rollback.
	Intact func(context.Context) bool
	// MayDeclare, if set, is asked before a rollback is declared. If it refuses, the run ends and the stores stay as they are.
	MayDeclare func(context.Context) bool
	// Sole, if set, reports whether the process has recently found that no copy of its stores has replaced it.
	Sole func() bool
	// PreviousStart is when a process last started with these stores. If they have no checkpoints, that was
	// an earlier release, and a rollback before then was the operator's way back to that release.
	PreviousStart time.Time
	Changes       *Changes // nil unless changes are counted
	Logger        *slog.Logger
}

// Writer writes the checkpoints of one run of a process, and compares them with those that witnesses
// have seen. It is safe for concurrent use.
type Writer struct {
	cfg      Config
	run      int32
	first    int64 // below all of the run's checkpoints
	rollback int64 // the value of rollbackKey when the run began
	stopped  chan struct{}
	stop     func()

	inCommits     bool // every commit to the log includes a checkpoint
	logOnly, both lane
	recording     lane
	// The run's checkpoint in each store; guarded by both.
	inDirectory, inLog int64
	verified           Counts // of the latest changes that verifyCounts has found

	mu        sync.Mutex
	allocated int64
	latest    int64 // the highest durable checkpoint
	committed int64 // the highest checkpoint that a commit has included
	witnesses map[string]*witnessState
	// The run's committed changes, those that the log may lack, and those that no checkpoint is known to follow.
	counts, unrecorded, unverified Counts
}

// Open begins a run. It returns no Writer while a rollback is pending.
func Open(ctx context.Context, cfg Config) (*Writer, Rollback, error) {
	stored, err := cfg.Directory.Checkpoints(ctx)
	if err != nil {
		return nil, Rollback{}, err
	}
	if len(stored) == 0 {
		stored[FloorKey] = max(cfg.PreviousStart.UnixMicro(), 1)
		if err := cfg.Directory.RaiseCheckpoints(ctx, stored); err != nil { // a cell must start on a full disk
			cfg.Logger.Warn("failed to write the first checkpoint", "err", err)
		}
	}
	if stored[rollbackKey] > stored[FloorKey] {
		return nil, Rollback{ID: stored[rollbackKey], From: stored[fromKey]}, nil
	}
	w := newWriter(cfg, keysPerRun*(1+rand.Int32N(math.MaxInt32/keysPerRun)))
	w.rollback, w.first = stored[rollbackKey], max(stored[FloorKey], latestBefore(stored, math.MaxInt64), 1)
	w.allocated, w.committed = w.first, w.first
	if log, ok := cfg.Log.(CommitStore); ok && cfg.Engines < 2 { // otherwise other processes may commit too
		w.inCommits = true
		log.CheckpointCommits(w.run+logOnlyOffset, w.allocateForCommit, w.recordDurable)
	}
	return w, Rollback{}, nil
}

func newWriter(cfg Config, run int32) *Writer {
	stopped := make(chan struct{})
	return &Writer{
		cfg: cfg, run: run, stopped: stopped, stop: sync.OnceFunc(func() { close(stopped) }),
		logOnly: lane{busy: make(chan struct{}, 1)}, both: lane{busy: make(chan struct{}, 1)}, witnesses: map[string]*witnessState{},
		recording: lane{busy: make(chan struct{}, 1)}, counts: Counts{}, unrecorded: Counts{countingKey: 1}, unverified: Counts{},
	}
}

// MayPublish reports whether the run may give a checkpoint to a witness that admits any. A copy that has replaced
// this process would lack it.
func (w *Writer) MayPublish() bool { return w.cfg.Sole == nil || w.cfg.Sole() }

// Err returns ErrReopen once the run must end.
func (w *Writer) Err() error {
	select {
	case <-w.stopped:
		return ErrReopen
	default:
		return nil
	}
}

// Run writes a checkpoint every Interval and then calls publish, until ctx is done or Err is set.
func (w *Writer) Run(ctx context.Context, publish func(context.Context)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		_ = sleep.Until(ctx, w.stopped)
	}()
	for ctx.Err() == nil {
		w.Tick(ctx)
		publish(ctx)
		_ = sleep.For(ctx, Interval) // the loop checks ctx
	}
	return w.Err()
}

// Tick writes a checkpoint to both stores, unless one is unavailable. Other components report that.
func (w *Writer) Tick(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, Interval)
	defer cancel()
	if err := w.both.do(ctx, w.writeBoth); err != nil {
		w.cfg.Logger.Debug("did not write a checkpoint", "err", err)
	}
}

// Write makes a checkpoint durable that follows every change committed before the call (C2). If
// directory is false, it need not follow the directory's changes.
func (w *Writer) Write(ctx context.Context, directory bool) error {
	if err := w.Err(); err != nil {
		return err
	}
	if directory && w.cfg.Engines > 0 {
		return w.both.do(ctx, w.writeBoth)
	}
	if !directory && w.coversCommits() {
		return nil
	}
	return w.logOnly.do(ctx, w.writeLogOnly)
}

func (w *Writer) writeLogOnly(ctx context.Context) error {
	return w.writeLog(ctx, w.run+logOnlyOffset, w.allocate())
}

// coversCommits reports whether a durable checkpoint follows every commit to the log, also those of earlier runs.
func (w *Writer) coversCommits() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.inCommits && w.latest >= w.committed
}

// writeBoth reads the previous checkpoint first, because overwriting it would hide the restore of an
// engine under a running process.
func (w *Writer) writeBoth(ctx context.Context) error {
	directory, err := w.cfg.Directory.Checkpoints(ctx, rollbackKey, w.run)
	if err != nil {
		return err
	}
	if directory[rollbackKey] != w.rollback { // another process has detected a rollback
		w.stop()
	}
	if err := w.requireInDirectory(ctx, directory, directory[w.run], w.inDirectory, w.inLog, "the directory lacks a checkpoint that this process wrote"); err != nil {
		return err
	}
	log, err := w.cfg.Log.Checkpoints(ctx, w.run)
	if err != nil {
		return err
	}
	if err := w.require(ctx, log, log[w.run], w.inLog, "the message log lacks a checkpoint that this process wrote"); err != nil {
		return err
	}
	if err := w.flushCounts(ctx); err != nil {
		return err
	}
	seq, previous, counts := w.allocate(), w.inDirectory, w.cloneCounts(w.unverified)
	if err := w.cfg.Directory.RaiseCheckpoints(ctx, map[int32]int64{w.run: seq, w.run + logSeenOffset: w.inLog}); err != nil {
		return err
	}
	w.inDirectory = seq
	if err := w.verifyCounts(ctx, counts, previous); err != nil {
		return err
	}
	if err := w.writeLog(ctx, w.run, seq); err != nil {
		return err
	}
	w.inLog = seq
	return nil
}

func (w *Writer) writeLog(ctx context.Context, key int32, seq int64) error {
	if err := w.cfg.Log.RaiseCheckpoints(ctx, map[int32]int64{key: seq}); err != nil {
		return err
	}
	w.recordDurable(seq)
	return nil
}

func (w *Writer) recordDurable(seq int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.latest = max(w.latest, seq)
}

func (w *Writer) allocateForCommit() int64 {
	seq := w.allocate()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.committed = max(w.committed, seq)
	return seq
}

// allocate returns the next sequence number. The random part keeps a process that resumes from a
// snapshot from repeating a number, even if its clock was rolled back too.
func (w *Writer) allocate() int64 {
	const spread = 1000
	w.mu.Lock()
	defer w.mu.Unlock()
	w.allocated = max(w.allocated+1, time.Now().UnixMicro()) + rand.Int64N(spread)
	return w.allocated
}

// lane runs one write at a time, and lets the callers that were waiting when it began share it.
type lane struct {
	busy      chan struct{} // capacity 1
	begun     atomic.Uint64
	succeeded uint64 // the number of the latest successful write; guarded by busy
}

func (l *lane) do(ctx context.Context, write func(context.Context) error) error {
	before := l.begun.Load()
	select {
	case l.busy <- struct{}{}:
		defer func() { <-l.busy }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if l.succeeded > before {
		return nil
	}
	number := l.begun.Add(1)
	err := write(ctx)
	if err == nil {
		l.succeeded = number
	}
	return err
}
