package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"parley/controlplane/state"
	"parley/internal/problem"
)

// Change describes an applied entry to watchers and publishers.
type Change struct {
	Index    uint64
	Kind, ID string
	Action   string
	reset    bool // a snapshot was restored, so anything may have changed
}

// KindCluster is the kind of the change that assigns the cluster ID.
const KindCluster = "cluster"

// KindRevocation is the kind of a change that revokes certificates of a separate process.
const KindRevocation = "revocation"

// kindStandby is the kind of a change to a workspace's standby or former copies.
const kindStandby = "standby"

// kindDrain is the kind of a change to an operator's drain.
const kindDrain = "drain"

// changesMax is the minimum number of changes retained; the maximum is twice that. A reader that
// falls further behind must reload the full state.
const changesMax = 10_000

// FSM implements raft.FSM. It holds the state and notifies watchers of changes.
type FSM struct {
	mu      sync.RWMutex
	state   *state.State
	stopped error         // error that stopped the application of entries (P3)
	halt    chan struct{} // closed when stopped is set
	changed chan struct{} // closed and replaced on each change
	changes []Change      // recent changes in index order
	since   uint64        // changes is complete after this index
}

// NewFSM returns a state machine with an empty state.
func NewFSM() *FSM {
	return &FSM{state: state.New(), halt: make(chan struct{}), changed: make(chan struct{})}
}

// applyResult is the result of applying an entry.
type applyResult struct{ err error }

// Apply implements raft.FSM.
func (f *FSM) Apply(l *raft.Log) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped != nil {
		return applyResult{f.stopped}
	}
	e, err := state.DecodeEntry(l.Data)
	if err != nil {
		f.stopped = fmt.Errorf("entry %d: %w", l.Index, err)
		close(f.halt)
		return applyResult{f.stopped}
	}
	clusterID := f.state.ClusterID()
	if err := f.state.Apply(l.Index, e); err != nil {
		return applyResult{err}
	}
	f.recordRevokedTokens(l.Index, e)
	if e.Type == state.Note {
		if id := f.state.ClusterID(); id != clusterID {
			f.recordChange(Change{Index: l.Index, Kind: KindCluster, Action: "assign", ID: id})
		}
		var b state.NoteBody
		_ = json.Unmarshal(e.Body, &b) // the state has decoded it
		if b.Health != nil || b.Integrity != nil && len(b.Integrity.Damage)+len(b.Integrity.Reports) > 0 {
			f.recordChange() // the failover driver depends on these
		}
		return applyResult{} // audit-only entries are not sent to watchers
	}
	if e.Type == state.PutShared {
		f.recordRevocation(l.Index, e)
		return applyResult{} // the machines poll the other values
	}
	if e.Type == state.AnnounceMachine { // it may have created the machine's cell
		var m state.Machine
		_ = json.Unmarshal(e.Body, &m) // the state has decoded it
		f.recordChange(Change{Index: l.Index, Kind: "cell", Action: "update", ID: m.Name})
		return applyResult{}
	}
	if e.Type == state.RemoveLostCell || e.Type == state.RemoveMachine || e.Type == state.RetireKeys { // readers must reload many objects
		f.changes, f.since = nil, l.Index
		f.recordChange(Change{Index: l.Index, reset: true})
		return applyResult{}
	}
	kind, action, _ := strings.Cut(string(e.Type), ".")
	if kind == kindDrain {
		f.recordChange(f.drainChanges(l.Index, e, action)...)
		return applyResult{}
	}
	if kind == kindStandby {
		f.recordChange(f.standbyChanges(l.Index, e.Type, action)...)
		return applyResult{}
	}
	if e.Type == state.CellRolledBack {
		var b state.RollbackBody
		_ = json.Unmarshal(e.Body, &b) // the state has decoded it
		f.recordChange(append(f.standbyChanges(l.Index, e.Type, action), Change{Index: l.Index, Kind: kind, Action: action, ID: b.Cell})...)
		return applyResult{}
	}
	f.recordChange(Change{Index: l.Index, Kind: kind, Action: action, ID: objectID(e)})
	return applyResult{}
}

// recordRevocation records a change if a PutShared entry revokes certificates. The caller must hold f.mu.
func (f *FSM) recordRevocation(index uint64, e state.Entry) {
	var changes []state.SharedChange
	_ = json.Unmarshal(e.Body, &changes) // the state has decoded it
	if slices.ContainsFunc(changes, func(c state.SharedChange) bool { return strings.HasPrefix(c.Key, state.RevokedPrefix) }) {
		f.recordChange(Change{Index: index, Kind: KindRevocation})
	}
}

// recordRevokedTokens records a change of every signing key if an entry has revoked operator tokens, because those are published
// with the keys. The caller must hold f.mu.
func (f *FSM) recordRevokedTokens(index uint64, e state.Entry) {
	if len(f.state.RevokedTokens) == 0 || f.state.RevokedAt != e.At {
		return
	}
	for _, k := range state.Sorted(f.state.Keys, "", len(f.state.Keys)) {
		f.recordChange(Change{Index: index, Kind: "signing_key", Action: "update", ID: k.KID})
	}
}

// drainChanges returns the change of a drain, and one for each of its cells. The caller must hold f.mu.
func (f *FSM) drainChanges(index uint64, e state.Entry, action string) []Change {
	var b state.DrainBody
	_ = json.Unmarshal(e.Body, &b) // the state has decoded it
	out := []Change{{Index: index, Kind: kindDrain, Action: action, ID: b.String()}}
	for _, cell := range f.state.CellsOf(state.Drain{DrainTarget: b.DrainTarget}) {
		out = append(out, Change{Index: index, Kind: "cell", Action: "state", ID: cell})
	}
	return out
}

// standbyChanges returns a change for each workspace that an entry for standbys has affected. Its kind
// is "workspace" if the workspace's own record, and so possibly its route, has changed. The caller must
// hold f.mu.
func (f *FSM) standbyChanges(index uint64, t state.Type, action string) (out []Change) {
	if t == state.CellTold {
		return nil
	}
	for _, id := range f.state.ChangedAt(index) {
		c := Change{Index: index, Kind: kindStandby, Action: action, ID: id}
		if f.state.Workspaces[id].Version == index {
			c.Kind = "workspace"
		}
		if t == state.SetStandby || t == state.ChangeStandby || t == state.NameStandby {
			c.Action = "update"
		}
		out = append(out, c)
	}
	return out
}

// recordChange appends the changes of one entry and wakes watchers. The caller must hold f.mu.
func (f *FSM) recordChange(cs ...Change) {
	f.changes = append(f.changes, cs...)
	if over := len(f.changes) - changesMax; over >= changesMax {
		f.since = f.changes[over-1].Index
		f.changes = slices.Clone(f.changes[over:]) // readers may still hold the old slice
	}
	close(f.changed)
	f.changed = make(chan struct{})
}

// Snapshot implements raft.FSM.
//
//nolint:ireturn // required by Raft
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.stopped != nil {
		return nil, f.stopped // the snapshot's index would cover unapplied entries
	}
	return fsmSnapshot{f.state.Clone()}, nil
}

// Restore implements raft.FSM.
func (f *FSM) Restore(r io.ReadCloser) error {
	s, err := state.Read(r)
	if err := errors.Join(err, r.Close()); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state, f.changes, f.since = s, nil, s.Index
	f.recordChange(Change{Index: s.Index, reset: true})
	return nil
}

// stop keeps the state machine from applying further entries.
func (f *FSM) stop(cause error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped == nil {
		f.stopped = cause
		close(f.halt)
	}
}

// err returns the error that stopped the state machine, if any.
func (f *FSM) err() error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.stopped
}

// NextChange returns a channel that is closed on the next change. Call it before reading the state
// to avoid missing a change.
func (f *FSM) NextChange() <-chan struct{} {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.changed
}

// Read calls do with the state under the read lock.
func (f *FSM) Read(do func(s *state.State)) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	do(f.state)
}

// ChangesAfter returns the changes after index and a channel that is closed on the next change. ok
// is false if those changes are no longer retained.
func (f *FSM) ChangesAfter(index uint64) (cs []Change, changed <-chan struct{}, ok bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	i := sort.Search(len(f.changes), func(i int) bool { return f.changes[i].Index > index }) // an entry may have several
	cs = slices.Clip(f.changes[i:])
	return cs, f.changed, index >= f.since && (len(cs) == 0 || !cs[0].reset)
}

type fsmSnapshot struct{ state *state.State }

// Persist implements raft.FSMSnapshot.
func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.state.Write(sink); err != nil {
		return problem.Wrap(errors.Join(err, sink.Cancel()), problem.Internal, "cannot write the snapshot")
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (s fsmSnapshot) Release() {}
