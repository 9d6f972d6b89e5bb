package cassandra

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"parley/cell/change"
	"parley/internal/ids"
	"parley/internal/topology"
)

const (
	// retention is how long a log is kept at least: whoever comes back later loads
	// afresh.
	retention = 30 * 24 * time.Hour
	// trimQueue channels may wait; one that finds no place is looked at when it enters
	// its next bucket.
	trimQueue = 256
	// trimBuckets are dropped of a channel at a time: more than it has entered since.
	trimBuckets = 8
	// trimTimeout bounds one look.
	trimTimeout = 30 * time.Second
	// dropTime is above every write time: nothing comes back into a dropped bucket.
	dropTime = int64(1) << 62

	logLast   = `SELECT rev, body FROM log WHERE workspace = ? AND generation = ? AND channel = ? AND bucket = ? ORDER BY rev DESC LIMIT 1`
	logDrop   = `DELETE FROM log USING TIMESTAMP ? WHERE workspace = ? AND generation = ? AND channel = ? AND bucket = ?`
	floorRead = `SELECT floor FROM mark WHERE workspace = ? AND generation = ? AND channel = ?`
	floorSet  = `UPDATE mark USING TIMESTAMP ? SET floor = ? WHERE workspace = ? AND generation = ? AND channel = ?`
)

// trimmer drops the log's old buckets as new ones are entered: those whose last
// change is older than the retention and has become history and event. A channel
// younger than that has none, whatever its changes say: those of an import have the
// times that they had elsewhere, and workers are yet to read them.
//
// Rejected: a time to live on the rows. It runs while a cell is off or its history
// is behind, and would take changes that are nowhere else.
type trimmer struct {
	db     *DB
	queue  chan trimRequest
	ctx    context.Context //nolint:containedctx // ends with the DB
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// trimRequest is a channel whose log has come to a new bucket.
type trimRequest struct {
	ch  topology.ChannelRef
	rev topology.Rev
}

func newTrimmer(d *DB) *trimmer {
	t := &trimmer{db: d, queue: make(chan trimRequest, trimQueue)}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.wg.Add(1)
	return t
}

func (t *trimmer) run() {
	defer t.wg.Done()
	for {
		select {
		case e := <-t.queue:
			ctx, cancel := context.WithTimeout(t.ctx, trimTimeout)
			if err := t.trim(ctx, e); err != nil && t.ctx.Err() == nil {
				t.db.log.Warn("old log buckets were not dropped", "channel", string(e.ch.Channel), "err", err)
			}
			cancel()
		case <-t.ctx.Done():
			return
		}
	}
}

// stop ends run and waits for it.
func (t *trimmer) stop() {
	t.cancel()
	t.wg.Wait()
}

// enqueue asks for a channel to be looked at, unless too many are.
func (t *trimmer) enqueue(ch topology.ChannelRef, rev topology.Rev) {
	select {
	case t.queue <- trimRequest{ch, rev}:
	default:
	}
}

func (t *trimmer) trim(ctx context.Context, e trimRequest) error {
	oldest := t.db.now().Add(-retention)
	if made, ok := ids.Made(ids.Channel, string(e.ch.Channel)); ok && made.After(oldest) {
		return nil
	}
	mark, err := t.db.history.loadCheckpoint(ctx, e.ch)
	if err != nil {
		return err
	}
	done := min(mark.Applied, mark.Emitted)
	if done == 0 {
		return nil
	}
	bucket, err := t.db.firstBucket(ctx, e.ch)
	if err != nil {
		return err
	}
	for n, newest := 0, t.db.logBucket(e.rev); n < trimBuckets && bucket < newest; n++ {
		old, err := t.canDrop(ctx, e.ch, bucket, newest, done, oldest)
		if err != nil || !old {
			return err
		}
		if err := t.db.put(ctx, mutation{{cql: logDrop, args: append([]any{dropTime}, partition(e.ch, bucket)...)}}); err != nil {
			return err
		}
		bucket++
		if err := t.db.put(ctx, mutation{{cql: floorSet, args: append([]any{bucket, bucket}, partition(e.ch)...)}}); err != nil {
			return err
		}
	}
	return nil
}

// canDrop says whether a bucket may go: all of it is derived, and out of the retention.
func (t *trimmer) canDrop(ctx context.Context, ch topology.ChannelRef, bucket, newest int64, done topology.Rev, oldest time.Time) (bool, error) {
	if end := topology.Rev(uint64(bucket+1)*t.db.sizes.log) - 1; end > done { //nolint:gosec // a bucket that is there
		return false, nil
	}
	ts, err := writtenBy(bucket, newest, func(bucket int64) (c change.Change, found bool, err error) {
		body, found, err := t.db.lastRow(ctx, ch, bucket)
		if err == nil && found {
			c, err = change.Decode(body)
		}
		return c, found, err
	})
	return ts < oldest.UnixMicro(), err
}

// writtenBy is a time by which all of a bucket was written: that of its last change. What
// an import writes has times of its own, long past when search has yet to read it: then a
// later bucket's last change tells, of those below newest.
func writtenBy(bucket, newest int64, last func(bucket int64) (change.Change, bool, error)) (ts int64, err error) {
	for at, step := bucket, int64(1); at < newest; at, step = at+step, 2*step {
		c, found, err := last(at)
		switch {
		case err != nil:
			return math.MaxInt64, err
		case !found && at == bucket:
			return math.MinInt64, nil // dropped before, and the floor was not noted
		case found && !imported(&c):
			return c.TS, nil
		}
	}
	return math.MaxInt64, nil // nothing tells yet
}

// imported: what is posted has a client_msg_id, and so have changes of membership.
func imported(c *change.Change) bool { return c.ClientMsgID == "" }

// firstBucket is the oldest bucket that was not noted as dropped.
func (d *DB) firstBucket(ctx context.Context, ch topology.ChannelRef) (int64, error) {
	var floor *int64
	err := d.get(ctx, floorRead, partition(ch)...).Scan(&floor)
	if errors.Is(err, gocql.ErrNotFound) || err == nil && floor == nil {
		return 0, nil
	}
	if err != nil {
		return 0, readError(err)
	}
	return *floor, nil
}

// lastRow is a bucket's last row.
func (d *DB) lastRow(ctx context.Context, ch topology.ChannelRef, bucket int64) (body []byte, found bool, err error) {
	var rev int64
	err = d.get(ctx, logLast, partition(ch, bucket)...).Scan(&rev, &body)
	if errors.Is(err, gocql.ErrNotFound) {
		return nil, false, nil
	}
	return body, err == nil, readError(err)
}

// Oldest is where a channel's log begins (clause 7).
func (l *logStore) Oldest(ctx context.Context, ch topology.ChannelRef) (topology.Rev, error) {
	if err := checkRef(ch); err != nil {
		return 0, err
	}
	if err := l.db.begin(ctx); err != nil {
		return 0, err
	}
	defer l.db.end()
	bucket, err := l.db.firstBucket(ctx, ch)
	if err != nil {
		return 0, err
	}
	for _, next := range []int64{bucket, bucket + 1} { // one may be dropped whose floor was not noted
		_, found, err := l.db.lastRow(ctx, ch, next)
		if err != nil {
			return 0, err
		}
		if found {
			bucket = next
			break
		}
	}
	return topology.Rev(max(uint64(bucket)*l.db.sizes.log, 1)), nil //nolint:gosec // a bucket that is there
}
