package cassandra

import (
	"context"

	"parley/cell/change"
	"parley/cell/history"
	"parley/cell/purge"
	"parley/internal/topology"
)

// purgeTimestamp is above every time that a row can carry, a late owner's included
// (tokenMax): nothing comes up again in what was deleted with it.
const purgeTimestamp = int64(tokenMax+1) << 40

const (
	selectThreads    = `SELECT seq, thread FROM message WHERE workspace = ? AND generation = ? AND channel = ? AND bucket = ?`
	deleteReplies    = `DELETE FROM reply USING TIMESTAMP ? WHERE workspace = ? AND generation = ? AND channel = ? AND root = ? AND bucket = ?`
	deleteMessages   = `DELETE FROM message USING TIMESTAMP ? WHERE workspace = ? AND generation = ? AND channel = ? AND bucket = ?`
	deleteDedupeKeys = `DELETE FROM dedupe USING TIMESTAMP ? WHERE workspace = ? AND generation = ? AND channel = ? AND slot = ?`
	deleteCheckpoint = `DELETE applied, emitted FROM mark USING TIMESTAMP ? WHERE workspace = ? AND generation = ? AND channel = ?`
	deleteFloor      = `DELETE floor FROM mark USING TIMESTAMP ? WHERE workspace = ? AND generation = ? AND channel = ?`

	logPartitions        = `SELECT DISTINCT workspace, generation, channel, bucket FROM log`
	messagePartitions    = `SELECT DISTINCT workspace, generation, channel, bucket FROM message`
	replyPartitions      = `SELECT DISTINCT workspace, generation, channel, root, bucket FROM reply`
	dedupePartitions     = `SELECT DISTINCT workspace, generation, channel, slot FROM dedupe`
	checkpointPartitions = `SELECT DISTINCT workspace, generation, channel FROM mark`
)

// threadsMax bounds the threads of a channel that are known to be forgotten: 3 MiB.
// Forgetting one twice does no harm.
const threadsMax = 1 << 16

var (
	_ purge.Channels = (*logStore)(nil)
	_ purge.Channels = (*historyStore)(nil)
)

// channelPurge takes out all rows of a channel, by whole partitions: a deletion each,
// however many rows it has. Requests to one partition are few, so they have several.
//
// It may end anywhere and be done again, since what says where rows are goes after
// them: replies, then the messages that have threads, then how far they go; the log
// from its end down, for it has no gap by which one could miss what is left, then where
// it begins.
type channelPurge struct {
	db      *DB
	ch      topology.ChannelRef
	mark    history.Mark
	threads map[threadBucket]struct{}
	pending mutation // deletions for the next request, in any order
}

// ForgetChannel implements purge.Channels.
func (l *logStore) ForgetChannel(ctx context.Context, ch topology.ChannelRef) error {
	err := l.db.purgeChannel(ctx, ch, (*channelPurge).deleteLog)
	if err == nil {
		l.dirty[ch.Shard()].evict(ch) // false: a write is under way, and is born dead
	}
	return err
}

// ForgetChannel implements purge.Channels.
func (h *historyStore) ForgetChannel(ctx context.Context, ch topology.ChannelRef) error {
	err := h.db.purgeChannel(ctx, ch, (*channelPurge).deleteHistory)
	if err == nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.cache, ch)
	}
	return err
}

func (d *DB) purgeChannel(ctx context.Context, ch topology.ChannelRef, do func(*channelPurge, context.Context) error) error {
	if err := checkRef(ch); err != nil {
		return err
	}
	if err := d.begin(ctx); err != nil {
		return err
	}
	defer d.end()
	mark, err := d.history.loadCheckpoint(ctx, ch)
	if err != nil {
		return err
	}
	return do(&channelPurge{db: d, ch: ch, mark: mark, threads: make(map[threadBucket]struct{})}, ctx)
}

// deleteLog forgets the channel's log, its place on the list of those to recover, and what may
// be on its way into history from it.
func (f *channelPurge) deleteLog(ctx context.Context) error {
	floor, err := f.db.firstBucket(ctx, f.ch)
	if err != nil {
		return err
	}
	from := max(f.mark.Applied+1, topology.Rev(uint64(floor)*f.db.sizes.log)) //nolint:gosec // a bucket that is there
	next, seq, err := f.deletePendingThreads(ctx, from)
	if err != nil {
		return err
	}
	for bucket := f.db.historyBucket(f.mark.Seq) + 1; bucket <= f.db.historyBucket(seq); bucket++ {
		if err := f.add(ctx, deleteMessages, bucket); err != nil {
			return err
		}
	}
	if err := f.flush(ctx); err != nil {
		return err
	}
	// A write of BatchMax changes that was cut off may have left rows in the bucket after
	// the one where the log would go on.
	last := f.db.logBucket(next)
	listed := append([]any{purgeTimestamp, f.db.cell, int(f.ch.Shard())}, partition(f.ch)...)
	f.pending = mutation{f.deletion(logDrop, last+1), f.deletion(logDrop, last), {cql: dirtyDelete, args: listed}}
	if floor == 0 && last == 0 {
		f.pending = append(f.pending, f.deletion(deleteFloor))
		return f.flush(ctx)
	}
	for bucket := last - 1; bucket >= floor; bucket-- {
		if err := f.flush(ctx); err != nil {
			return err
		}
		f.pending = mutation{f.deletion(logDrop, bucket)}
	}
	if err := f.flush(ctx); err != nil {
		return err
	}
	f.pending = mutation{f.deletion(deleteFloor)}
	return f.flush(ctx)
}

// deleteHistory forgets what is derived of the channel.
func (f *channelPurge) deleteHistory(ctx context.Context) error {
	if err := f.deleteThreads(ctx); err != nil {
		return err
	}
	last := f.db.historyBucket(f.mark.Seq)
	for bucket := range last + 1 {
		if err := f.add(ctx, deleteMessages, bucket); err != nil {
			return err
		}
	}
	for slot := range dedupeSlots {
		if err := f.add(ctx, deleteDedupeKeys, slot); err != nil {
			return err
		}
	}
	if last > 0 { // else they are found without the mark, too
		if err := f.flush(ctx); err != nil {
			return err
		}
	}
	f.pending = append(f.pending, f.deletion(deleteCheckpoint))
	return f.flush(ctx)
}

// deletePendingThreads forgets the threads of replies that history may not have yet, or have in
// part: their rows may be on their way. It gives the rev and the seq at which the log ends.
func (f *channelPurge) deletePendingThreads(ctx context.Context, from topology.Rev) (next topology.Rev, seq topology.Seq, err error) {
	for {
		rows, err := f.db.logStore.bucketRows(ctx, f.ch, f.db.logBucket(from), from, pageRows)
		if err != nil || len(rows) == 0 {
			return from, seq, err
		}
		for _, r := range rows {
			c, err := change.Decode(r.Blob)
			if err != nil {
				continue // nobody has derived anything from it either
			}
			seq = max(seq, c.HeadSeq)
			if root, err := change.ParseID(c.Root); c.Kind == change.Reply && err == nil {
				if err := f.deleteThread(ctx, root.Seq, c.Seq); err != nil {
					return from, seq, err
				}
			}
		}
		from = rows[len(rows)-1].Rev + 1
	}
}

// deleteThreads forgets the threads that history has.
func (f *channelPurge) deleteThreads(ctx context.Context) error {
	for bucket := range f.db.historyBucket(f.mark.Seq) + 1 {
		it := f.db.get(ctx, selectThreads, partition(f.ch, bucket)...).PageSize(bucketRows).Iter()
		var (
			seq     int64
			summary []byte
		)
		for it.Scan(&seq, &summary) {
			if len(summary) == 0 {
				continue
			}
			count := fieldDecoder{buf: summary}
			if err := f.deleteThread(ctx, topology.Seq(seq), topology.Seq(count.uvarint())); err != nil { //nolint:gosec // it was a Seq
				_ = it.Close() // that deletion's error is the one to tell
				return err
			}
		}
		if err := it.Close(); err != nil {
			return readError(err)
		}
	}
	return f.flush(ctx)
}

// deleteThread forgets a thread up to a reply.
func (f *channelPurge) deleteThread(ctx context.Context, root, last topology.Seq) error {
	for bucket := range f.db.historyBucket(last) + 1 {
		at := threadBucket{root, bucket}
		if _, done := f.threads[at]; done {
			continue
		}
		if len(f.threads) >= threadsMax {
			clear(f.threads)
		}
		f.threads[at] = struct{}{}
		if err := f.add(ctx, deleteReplies, bigint(root), bucket); err != nil {
			return err
		}
	}
	return nil
}

func (f *channelPurge) deletion(cql string, of ...any) stmt {
	return stmt{cql: cql, args: append([]any{purgeTimestamp}, partition(f.ch, of...)...)}
}

// add deletes a partition, together with others.
func (f *channelPurge) add(ctx context.Context, cql string, of ...any) error {
	f.pending = append(f.pending, f.deletion(cql, of...))
	if len(f.pending) < multiBatchPartitions {
		return nil
	}
	return f.flush(ctx)
}

func (f *channelPurge) flush(ctx context.Context) error {
	if len(f.pending) == 0 {
		return nil
	}
	err := f.db.put(ctx, f.pending)
	f.pending = nil
	return err
}

// EachChannel implements purge.Channels. It reads the keys of all partitions.
func (l *logStore) EachChannel(ctx context.Context, found func(topology.ChannelRef) error) error {
	if err := l.db.eachChannel(ctx, found, logPartitions); err != nil {
		return err
	}
	for s := range topology.Shard(topology.Shards) {
		refs, err := l.Dirty(ctx, s)
		if err != nil {
			return err
		}
		for _, ref := range refs {
			if err := found(ref); err != nil {
				return err
			}
		}
	}
	return nil
}

// EachChannel implements purge.Channels. It reads the keys of all partitions.
func (h *historyStore) EachChannel(ctx context.Context, found func(topology.ChannelRef) error) error {
	return h.db.eachChannel(ctx, found, checkpointPartitions, messagePartitions, replyPartitions, dedupePartitions)
}

func (d *DB) eachChannel(ctx context.Context, found func(topology.ChannelRef) error, tables ...string) error {
	if err := d.begin(ctx); err != nil {
		return err
	}
	defer d.end()
	for _, cql := range tables {
		it := d.get(ctx, cql).Iter()
		for row := map[string]any{}; it.MapScan(row); clear(row) {
			ws, _ := row["workspace"].(string)
			generation, _ := row["generation"].(int64)
			ch, _ := row["channel"].(string)
			ref := topology.ChannelRef{
				Place:   topology.Place{Workspace: topology.WorkspaceID(ws), Generation: topology.Generation(generation)}, //nolint:gosec // bits, see partition
				Channel: topology.ChannelID(ch),
			}
			if err := found(ref); err != nil {
				_ = it.Close() // found's error is the one to tell
				return err
			}
		}
		if err := it.Close(); err != nil {
			return readError(err)
		}
	}
	return nil
}
