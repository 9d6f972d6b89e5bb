package directory

import (
	"context"
	"database/sql"
	"log/slog"
	"sync"
	"time"

	"parley/internal/topology"
)

const (
	// watchInterval is how often the engine is asked what has changed: caches follow
	// what other processes write that closely.
	watchInterval = time.Second
	// maxChangesPerPoll bounds the changes that are followed one by one. What has changed
	// more meanwhile forgets everything.
	maxChangesPerPoll = 10_000
)

// watcher asks the engine every second what has changed. The answer keeps caches up
// to date, and it, or its absence, tells whether the engine can be reached: while it
// can't, calls are refused at once, and those under way are ended. A call's own
// fault only has the engine looked at sooner, since one broken connection, or one
// slow query, is no outage.
type watcher struct {
	db          *sql.DB       // a connection of its own: waiting calls must not look like an outage
	callTimeout time.Duration // how long a call may take
	pollTimeout time.Duration // silence for longer than this is an outage
	staleTTL    time.Duration // how long caches may answer without the engine
	closeIdle   func()        // forgets idle connections, which may be dead without knowing
	now         func() time.Time
	log         *slog.Logger
	wake        chan struct{}
	ctx         context.Context //nolint:containedctx // ends with stop
	cancel      context.CancelFunc
	work        sync.WaitGroup

	cursor uint64 // the counter at the last look; the looking goroutine's alone

	mu          sync.Mutex
	outage      error           // nil while the engine can be reached
	reachable   context.Context //nolint:containedctx // ends when it can't be any more
	cancelCalls context.CancelCauseFunc
	asOf        time.Time // when the engine was last asked of those questions that it answered
	listeners   []listener
}

// listener hears of changes that this or another process made.
type listener interface {
	changed(c changes)
	changedAny()
}

// changes are what to ask for again.
type changes struct {
	workspaces []topology.WorkspaceID
	members    []memberKey
	deleted    []channelKey
	users      []userKey // whose standing is another
}

// start looks once, so that the engine's state is known and its statement prepared, and
// then goes on.
func (w *watcher) start(ctx context.Context) error {
	w.wake = make(chan struct{}, 1)
	w.reachable, w.cancelCalls = context.WithCancelCause(context.WithoutCancel(ctx))
	head, err := w.head(ctx)
	if err != nil {
		return err
	}
	w.cursor, w.asOf = head, w.now()
	if err := w.fetchChanges(ctx); err != nil {
		return err
	}
	w.ctx, w.cancel = context.WithCancel(context.WithoutCancel(ctx))
	w.spawn(w.run)
	return nil
}

// spawn has something done until the watch stops.
func (w *watcher) spawn(do func(ctx context.Context)) {
	if w != nil {
		w.work.Go(func() { do(w.ctx) })
	}
}

// stop ends the looking.
func (w *watcher) stop() error {
	if w == nil {
		return nil
	}
	w.cancel()
	w.work.Wait()
	return w.db.Close()
}

func (w *watcher) run(ctx context.Context) {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-w.wake:
		}
		w.poll(ctx)
	}
}

// pollNow has the engine asked now, not at the next second.
func (w *watcher) pollNow() {
	select {
	case w.wake <- struct{}{}:
	default: // it will be
	}
}

func (w *watcher) poll(ctx context.Context) {
	started := w.now()
	pollCtx, cancel := context.WithTimeout(ctx, w.pollTimeout)
	defer cancel()
	err := w.fetchChanges(pollCtx)
	if err != nil && pollCtx.Err() == nil { // the connection may have been dead: a new one tells
		err = w.fetchChanges(pollCtx)
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		w.markUnavailable(err)
	default:
		w.markAvailable(started)
	}
}

func (w *watcher) markUnavailable(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.outage != nil {
		return
	}
	w.log.Warn("the directory can't be reached; what is known is served for a while", "err", err)
	w.outage = unreachable(err)
	w.cancelCalls(w.outage)
}

func (w *watcher) markAvailable(polledAt time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.asOf = polledAt
	if w.outage == nil {
		return
	}
	w.closeIdle()
	w.log.Info("the directory can be reached again")
	w.outage = nil
	w.reachable, w.cancelCalls = context.WithCancelCause(context.WithoutCancel(w.reachable))
}

// beginCall begins a call that ends when the engine goes away; done is to be called.
func (w *watcher) beginCall(ctx context.Context) (_ context.Context, done func(), _ error) {
	w.mu.Lock()
	outage, reachable := w.outage, w.reachable
	w.mu.Unlock()
	if outage != nil {
		return nil, nil, outage
	}
	ctx, cancel := context.WithTimeout(ctx, w.callTimeout)
	ctx, cancelCause := context.WithCancelCause(ctx)
	unhook := context.AfterFunc(reachable, func() { cancelCause(context.Cause(reachable)) })
	return ctx, func() {
		unhook()
		cancelCause(nil)
		cancel()
	}, nil
}

// outageCause is the outage that ended a call, if one did.
func (w *watcher) outageCause(ctx context.Context) error {
	if err := context.Cause(ctx); isUnreachable(err) {
		return err
	}
	return nil
}

// mayServeStale reports whether what was known when the engine was last heard of may be
// an answer still, also to somebody who keeps it for a time.
func (w *watcher) mayServeStale(callerTTL time.Duration) bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.now().Sub(w.asOf)+callerTTL <= w.staleTTL
}

// syncedWithin reports whether the listeners have been told of all changes up to d ago.
func (w *watcher) syncedWithin(d time.Duration) bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.outage == nil && w.now().Sub(w.asOf) < d
}

func (w *watcher) listen(l listener) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.listeners = append(w.listeners, l)
}

func (w *watcher) notify(do func(l listener)) {
	w.mu.Lock()
	ls := w.listeners
	w.mu.Unlock()
	for _, l := range ls {
		do(l)
	}
}

func (w *watcher) head(ctx context.Context) (head uint64, err error) {
	err = w.db.QueryRowContext(ctx, `SELECT value FROM counters WHERE name = 'outbox'`).Scan(&head)
	return head, err
}

// fetchChanges tells the listeners what has changed since it last did. A number is seen by
// everybody when it is committed, and they are committed in order: up to a head that
// was read, none is missing. It asks once, however much has changed: of a server whose
// answers are slow, more questions would take longer than answers may be old.
func (w *watcher) fetchChanges(ctx context.Context) error {
	rows, err := queryRows(ctx, w.db, scanFeedRow, feedQuery, clampInt64(w.cursor), maxChangesPerPoll+1)
	if err != nil {
		return err
	}
	var head uint64
	var c changes
	for _, n := range rows {
		switch n.kind {
		case feedHead:
			head = n.number
		case feedWorkspace:
			c.workspaces = append(c.workspaces, n.member.Workspace)
		case feedMember:
			c.members = append(c.members, n.member)
		case feedDeleted:
			c.deleted = append(c.deleted, channelKey{n.member.Place, n.member.channel})
		case feedUser:
			c.users = append(c.users, userKey{n.member.Place, n.member.user})
		}
	}
	largest, itemized := max(len(c.members), len(c.workspaces), len(c.deleted), len(c.users)), len(c.members)+len(c.workspaces)+len(c.deleted)+len(c.users) > 0
	switch {
	case head == w.cursor:
		return nil
	case head > w.cursor && head-w.cursor <= maxChangesPerPoll && largest <= maxChangesPerPoll && itemized:
		w.notify(func(l listener) { l.changed(c) })
	default: // too much, or the database is from a backup
		w.notify(listener.changedAny)
	}
	w.cursor = head
	return nil
}

// The kinds of news.
const (
	feedHead = iota
	feedWorkspace
	feedMember
	feedDeleted
	feedUser
)

// feedQuery is one statement, so that all its rows are of one moment.
const feedQuery = `SELECT 0, '', 0, '', '', value FROM counters WHERE name = 'outbox'
	UNION ALL SELECT 1, id, 0, '', '', changed FROM (SELECT id, changed FROM workspaces WHERE changed > $1 LIMIT $2) AS w
	UNION ALL SELECT 2, workspace, generation, channel, member, entry FROM
		(SELECT workspace, generation, channel, member, entry FROM user_changes WHERE entry > $1 LIMIT $2) AS m
	UNION ALL SELECT 3, workspace, generation, channel, '', entry FROM
		(SELECT workspace, generation, channel, entry FROM purges WHERE entry > $1 LIMIT $2) AS p
	UNION ALL SELECT 4, workspace, generation, '', id, entry FROM
		(SELECT workspace, generation, id, entry FROM users WHERE entry > 0 AND entry > $1 LIMIT $2) AS u`

type feedRow struct {
	kind   int
	member memberKey
	number uint64
}

func scanFeedRow(s scanner) (n feedRow, err error) {
	err = s.Scan(&n.kind, &n.member.Workspace, &n.member.Generation, &n.member.channel, &n.member.user, &n.number)
	return n, err
}
