package channel

import (
	"runtime"
	"slices"
	"time"

	"parley/internal/problem"
)

// parkedDraft is a draft that is committed in this cell and waits for the standby. Its channel starts
// no other commit meanwhile, but it occupies no commit worker and does not delay a shard handover.
type parkedDraft struct {
	*draft
	entry    *parked
	began    time.Time  // start of the local commit
	requests []*request // those that wait for the result
	refs     int        // references to the channel, taken over from the batch's requests
}

// setAsideWaiting removes the committed drafts that wait for a standby from p, and marks them to be
// parked.
func (p *shardBatch) setAsideWaiting(began time.Time) {
	p.drafts = slices.DeleteFunc(p.drafts, func(d *draft) bool {
		if d.waits {
			d.parked = &parkedDraft{draft: d, began: began}
			p.count -= len(d.entries)
		}
		return d.waits
	})
}

// endDrafts detaches the drafts of a group commit from their channels and parks those that wait. It
// returns the requests of the other channels, which the commit worker must release.
func (cp *commitPipeline) endDrafts(drafts []*draft, batch []*request) []*request {
	var parked []*parkedDraft
	batch = slices.DeleteFunc(batch, func(r *request) bool {
		d := r.channel.draft
		if d == nil || d.parked == nil {
			return false
		}
		d.parked.refs++
		return true
	})
	for _, d := range drafts {
		if d.channel.draft = nil; d.parked != nil {
			parked = append(parked, d.parked)
		}
	}
	if len(parked) > 0 {
		cp.park(parked)
	}
	return batch
}

// park starts a goroutine for each draft that waits for the standby's confirmation.
func (cp *commitPipeline) park(ds []*parkedDraft) {
	cp.mu.Lock()
	for _, d := range ds {
		d.channel.sh.committing--
		d.channel.sh.signalIfDrained()
	}
	cp.mu.Unlock()
	for _, d := range ds {
		d.entry = cp.s.parking.add(d.channel.ref.Place, d.changes)
		if !cp.group.Go(func() { cp.confirmDraft(d) }) {
			cp.discard(d, notOwner(d.channel.sh.id))
		}
	}
}

// confirmDraft waits for the standby and then releases or discards the draft. The first goroutine to
// be confirmed releases the drafts of the others too, so that they share one publication and their
// channels share the next group commit.
func (cp *commitPipeline) confirmDraft(d *parkedDraft) {
	if err := d.channel.sh.awaitStandby(d.entry, d.channel.ref, d.changes); err != nil {
		cp.discard(d, err)
		return
	}
	cp.mu.Lock()
	cp.releaseQueue = append(cp.releaseQueue, d)
	first := !cp.releasing
	cp.releasing = true
	cp.mu.Unlock()
	if !first {
		return
	}
	runtime.Gosched() // one response of the standby usually confirms many drafts
	for ds := cp.dequeueReleases(); len(ds) > 0; ds = cp.dequeueReleases() {
		cp.release(ds)
	}
}

func (cp *commitPipeline) dequeueReleases() []*parkedDraft {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	ds := cp.releaseQueue
	cp.releaseQueue, cp.releasing = nil, len(ds) > 0
	return ds
}

// release makes confirmed drafts visible, acknowledges them and resumes their channels.
func (cp *commitPipeline) release(ds []*parkedDraft) {
	drafts := make([]*draft, len(ds))
	for i, d := range ds {
		drafts[i] = d.draft
	}
	confirmed := time.Now()
	cp.makeVisible(groupByShard(drafts))
	for _, d := range ds {
		cp.finishParked(d, nil, confirmed)
	}
	cp.mu.Lock()
	defer cp.mu.Unlock()
	for _, d := range ds {
		d.channel.committing = false
		cp.resume(d.channel)
	}
}

// discard gives up a draft because the shard is closed or the cell has lost the workspace. The log is
// now ahead of the tail, so the channel rejects writes until it is evicted and recovered again.
func (cp *commitPipeline) discard(d *parkedDraft, cause error) {
	c, sh, now := d.channel, d.channel.sh, time.Now()
	sh.mu.Lock()
	cp.mu.Lock()
	c.lost = cause
	for _, r := range c.waiting {
		r.fail(cause)
		sh.addQueued(r, -1)
		sh.releaseLocked(c, now)
	}
	c.waiting = nil
	cp.mu.Unlock()
	sh.deleted = append(sh.deleted, c)
	sh.mu.Unlock()
	cp.finishParked(d, problem.Wrap(cause, problem.Unknown, "the standby did not confirm the change, but it may have been applied; retry with the same key"), now)
}

// finishParked responds to the draft's requests and releases its references.
func (cp *commitPipeline) finishParked(d *parkedDraft, err error, now time.Time) {
	for _, r := range d.requests {
		r.finish(err, d.began, now)
	}
	cp.s.parking.remove(d.entry)
	sh := d.channel.sh
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for range d.refs {
		sh.releaseLocked(d.channel, now)
	}
}
