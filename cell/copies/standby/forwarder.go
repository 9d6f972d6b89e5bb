package standby

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"parley/cell/copies/replica"
	"parley/cell/directory"
	"parley/cell/store/presence"
	"parley/cell/store/readstate"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

const (
	forwardInterval = 250 * time.Millisecond
	forwardTimeout  = 10 * time.Second
	// The limits on unsent updates. Beyond them, the standby compares all read state instead.
	maxWorkspaceBytes = 2 << 20
	maxUnsentBytes    = 32 << 20
	updateBytes       = 200 // approximate size of an update, without a record's value
)

// Forwarder wraps a read state store, and sends the read positions and authored records that are
// written through it to the standbys in the background. It sends only while a workspace waits for
// its standby, which therefore has every change that they refer to. A join compares all of them.
type Forwarder struct {
	readstate.Store

	sender   *Sender
	presence presence.Store // nil unless the standbys are told who is online
	added    chan struct{}  // capacity 1

	writes *semaphore.Weighted // each write holds 1 until it is queued

	mu             sync.Mutex
	comparedAt     map[topology.Place]topology.Epoch // see recordCompared
	reportedOnline map[topology.Place]bool           // in the last onlineInterval
	unsent         map[queueKey]*updates
	sending        map[queueKey]*updates
	bytes          int
}

// queueKey separates a workspace's request for a comparison, which may take long, from its updates.
type queueKey struct {
	place  topology.Place
	resync bool
}

// updates holds the unsent writes of one workspace.
type updates struct {
	marks   map[topology.UserID][]cellapi.CopyMark
	records []cellapi.CopyRecord
	bytes   int
	resync  uint64        // see readState.Resync
	done    chan struct{} // closed when they are confirmed or replaced by a comparison; nil for a comparison
}

// NewForwarder returns a Forwarder that wraps store.
func NewForwarder(store readstate.Store, s *Sender) *Forwarder {
	return &Forwarder{
		writes: semaphore.NewWeighted(allWrites),
		Store:  store, sender: s, added: make(chan struct{}, 1),
		unsent: map[queueKey]*updates{}, sending: map[queueKey]*updates{}, comparedAt: map[topology.Place]topology.Epoch{},
		reportedOnline: map[topology.Place]bool{},
	}
}

// Put implements readstate.Store.
func (f *Forwarder) Put(ctx context.Context, u readstate.User, ch topology.ChannelID, m readstate.Position) (readstate.Position, error) {
	if err := f.writes.Acquire(ctx, 1); err != nil {
		return readstate.Position{}, err
	}
	defer f.writes.Release(1)
	now, err := f.Store.Put(ctx, u, ch, m)
	if err == nil && f.hasStandby(ctx, u.Place) {
		f.addPosition(u, ch, now)
	}
	return now, err
}

// PutPositions implements readstate.Batcher.
func (f *Forwarder) PutPositions(ctx context.Context, us []readstate.Update) ([]readstate.Position, error) {
	if err := f.writes.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer f.writes.Release(1)
	stored, err := readstate.PutPositions(ctx, f.Store, us)
	if err != nil {
		return nil, err
	}
	replicated := map[topology.Place]bool{}
	for i, u := range us {
		if _, known := replicated[u.User.Place]; !known {
			replicated[u.User.Place] = f.hasStandby(ctx, u.User.Place)
		}
		if replicated[u.User.Place] {
			f.addPosition(u.User, u.Channel, stored[i])
		}
	}
	return stored, nil
}

func (f *Forwarder) addPosition(u readstate.User, ch topology.ChannelID, m readstate.Position) {
	f.add(u.Place, updateBytes, func(to *updates) {
		to.marks[u.ID] = append(to.marks[u.ID], cellapi.CopyMark{Channel: ch, Version: m.Version, Seq: m.Seq, Rev: m.Rev, Message: m.Message})
	})
}

// PutRecords implements readstate.Store.
func (f *Forwarder) PutRecords(ctx context.Context, rs []readstate.Record) error {
	if err := f.writes.Acquire(ctx, 1); err != nil {
		return err
	}
	defer f.writes.Release(1)
	if err := f.Store.PutRecords(ctx, rs); err != nil {
		return err
	}
	for _, r := range rs {
		if r.Kind.Authored() && f.hasStandby(ctx, r.User.Place) {
			f.add(r.User.Place, updateBytes+len(r.Value), func(to *updates) { to.records = append(to.records, replica.WireRecord(r)) })
		}
	}
	return nil
}

// hasStandby ignores the standby's status, which the cached row may not have yet.
func (f *Forwarder) hasStandby(ctx context.Context, p topology.Place) bool {
	row, err := f.sender.deps.Directory.Workspace(ctx, p.Workspace)
	if err == nil && row.Restoring() && row.Place() == p { // the standby has the generation that was set aside
		return false
	}
	if row = row.Replicated(); err == nil && row.Standby.ID != 0 && !row.Waits() {
		f.recordCompared(row)
	}
	return err != nil || row.Standby.ID != 0
}

func (f *Forwarder) add(p topology.Place, bytes int, update func(*updates)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	to := f.unsent[queueKey{place: p}]
	if to == nil {
		to = &updates{marks: map[topology.UserID][]cellapi.CopyMark{}, done: make(chan struct{})}
	}
	if to.bytes+bytes > maxWorkspaceBytes || f.bytes+bytes > maxUnsentBytes {
		f.resync(p)
		return
	}
	f.unsent[queueKey{place: p}], to.bytes, f.bytes = to, to.bytes+bytes, f.bytes+bytes
	update(to)
	signal(f.added)
}

// resync makes the standby compare all read state. The caller must hold mu.
func (f *Forwarder) resync(p topology.Place) {
	f.unsent[queueKey{p, true}] = &updates{resync: newToken()}
	signal(f.added)
}

func newToken() uint64 { return rand.Uint64() | 1 }

// Run sends updates until ctx is done. It starts with a comparison for every workspace that waits,
// because the previous run of the process may have lost updates.
func (f *Forwarder) Run(ctx context.Context, ready func()) error {
	var work sync.WaitGroup
	defer work.Wait()
	ready()
	f.resyncAll(ctx)
	for {
		select {
		case <-f.added:
		case <-ctx.Done():
			return nil
		}
		if sleep.For(ctx, forwardInterval) != nil {
			return nil
		}
		for key, u := range f.take() {
			work.Go(func() { f.send(ctx, key, u) })
		}
	}
}

func (f *Forwarder) resyncAll(ctx context.Context) {
	visit := func(row directory.Workspace) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if row = row.Replicated(); row.Waits() {
			f.resync(row.Place())
		}
	}
	for {
		err := eachReplicated(ctx, f.sender.deps.Directory, visit)
		if err == nil || sleep.For(ctx, forwardTimeout) != nil {
			return
		}
		f.sender.deps.Log.Warn("failed to list the workspaces that have a standby; retrying", "err", err)
	}
}

// take removes the queues that have no request in flight.
func (f *Forwarder) take() map[queueKey]*updates {
	f.mu.Lock()
	defer f.mu.Unlock()
	due := map[queueKey]*updates{}
	for key, u := range f.unsent {
		if f.sending[key] == nil {
			due[key], f.sending[key] = u, u
			delete(f.unsent, key)
		}
	}
	return due
}

func (f *Forwarder) send(ctx context.Context, key queueKey, u *updates) {
	state := readState{Records: u.records, Resync: u.resync}
	for user, marks := range u.marks {
		state.Users = append(state.Users, cellapi.CopyUser{User: user, Marks: marks})
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	if !key.resync {
		state.Online = f.onlineIfDue(ctx, key.place)
	}
	payload, _ := json.Marshal(state) // cannot fail for this type
	row, rowErr := f.sender.deps.Directory.Workspace(ctx, key.place.Workspace)
	err := f.sender.confirm(ctx, key.place, kindReadState, payload)
	switch {
	case !key.resync:
		defer close(u.done)
	case err == nil && rowErr == nil:
		f.recordCompared(row)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case err == nil, problem.Is(err, problem.Moved):
	case !key.resync:
		f.resync(key.place)
	case f.unsent[key] == nil: // the same token keeps waiting for the same comparison
		f.unsent[key] = u
	}
	delete(f.sending, key)
	if f.bytes -= u.bytes; f.unsent[key] != nil {
		signal(f.added)
	}
}

// eachReplicated calls visit for each row that is a standby or has one.
func eachReplicated(ctx context.Context, d *directory.Cache, visit func(directory.Workspace)) error {
	const page = 1000
	for after := topology.WorkspaceID(""); ; {
		rows, err := d.Replicated(ctx, after, page)
		for _, row := range rows {
			visit(row)
			after = row.ID
		}
		if err != nil || len(rows) < page {
			return err
		}
	}
}
