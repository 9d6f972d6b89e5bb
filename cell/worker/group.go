package worker

import (
	"context"
	"time"

	"parley/internal/sleep"
	"parley/internal/topology"
)

// maxJoinBackoff is the longest pause before a worker that could not join its group
// tries again.
const maxJoinBackoff = 10 * time.Second

// runAssigned consumes what the event log gives this member of the group, until ctx ends.
func (w *Worker) runAssigned(ctx context.Context, ready func()) error {
	ready()
	for wait := minBackoff; ctx.Err() == nil; wait = min(2*wait, maxJoinBackoff) {
		w.join(ctx, wait)
	}
	// What the log did not take back by itself.
	m := member{w, ctx}
	m.Release(w.partitionIDs())
	return nil
}

// join is a member of the group until ctx ends or the event log won't have it; then
// it pauses.
func (w *Worker) join(ctx context.Context, wait time.Duration) {
	err := w.assigner.Assign(ctx, w.cfg.Group, member{w, ctx})
	if ctx.Err() != nil {
		return // it left
	}
	w.retries.Add(1)
	w.deps.Log.Warn("not a member of the group; joining again", "err", err, "dur", wait)
	_ = sleep.For(ctx, wait)
}

func (w *Worker) partitionIDs() []topology.Shard {
	var ids []topology.Shard
	for _, p := range w.sortedPartitions() {
		ids = append(ids, p.id)
	}
	return ids
}

// member is how the event log tells a worker of its partitions.
type member struct {
	w   *Worker
	ctx context.Context //nolint:containedctx // Run's: the event log's callbacks have none of ours
}

// Gain implements eventlog.Member.
func (m member) Gain(ps []topology.Shard) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	for _, id := range ps {
		if m.w.partitions[id] != nil {
			continue
		}
		p := newPartition(m.w, id)
		ctx, cancel := context.WithCancel(m.ctx)
		p.stop = cancel
		m.w.partitions[id] = p
		go p.consume(ctx) // end waits for it, at the latest in share
	}
	m.w.deps.Log.Info("gained partitions", "count", len(ps), "held", len(m.w.partitions))
}

// Release implements eventlog.Member.
func (m member) Release(ps []topology.Shard) { m.stopPartitions(ps, false) }

// Lose implements eventlog.Member.
func (m member) Lose(ps []topology.Shard) { m.stopPartitions(ps, true) }

// stopPartitions stops work on partitions and waits for that.
func (m member) stopPartitions(ps []topology.Shard, lost bool) {
	var ending []*partition
	m.w.mu.Lock()
	for _, id := range ps {
		if p := m.w.partitions[id]; p != nil {
			ending = append(ending, p)
			p.lost.Store(lost)
			p.stop()
		}
	}
	m.w.mu.Unlock()
	for _, p := range ending {
		<-p.ended
	}
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	for _, p := range ending {
		delete(m.w.partitions, p.id)
	}
	if len(ending) > 0 {
		m.w.deps.Log.Info("gave partitions away", "count", len(ending), "held", len(m.w.partitions))
	}
}
