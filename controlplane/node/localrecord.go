package node

import (
	"crypto/rand"
	"encoding/json"
	"sync"

	"github.com/hashicorp/raft"

	"parley/controlplane/state"
	"parley/internal/problem"
)

// localRecord is what a node stores about its own membership, beside Raft's term and vote. Unlike
// the replicated state, it is available before the log is replayed, and older builds preserve it.
type localRecord struct {
	// DirID is random and distinguishes this data directory from earlier ones of the same node.
	DirID string `json:"dir_id"`
	// Founders are the nodes that were all empty when the cluster was bootstrapped.
	Founders []founder `json:"founders,omitempty"`
	// CatchingUp is set from the time that the leader admits an empty node until it has the log.
	CatchingUp bool `json:"catching_up,omitempty"`
	// Cluster is a copy of State.Cluster without the members' details.
	Cluster state.Cluster `json:"cluster"`
}

// founder is a voter of the initial Raft configuration.
type founder struct {
	ID       string `json:"id"`
	RaftAddr string `json:"raft_addr"`
	DirID    string `json:"dir_id"`
}

const localRecordKey = "parley.membership"

func readLocalRecord(store raft.StableStore) (r localRecord, err error) {
	b, err := store.Get([]byte(localRecordKey))
	if err == nil && len(b) > 0 {
		err = json.Unmarshal(b, &r)
	}
	if err != nil {
		return r, problem.Wrap(err, problem.Internal, "cannot read the node's membership record")
	}
	return r, nil
}

func (r localRecord) write(store raft.StableStore) error {
	b, err := json.Marshal(r)
	if err == nil {
		err = store.Set([]byte(localRecordKey), b)
	}
	if err != nil {
		return problem.Wrap(err, problem.Internal, "cannot store the node's membership record")
	}
	return nil
}

// phase is a node's progress toward membership.
type phase int

const (
	phaseEmpty      phase = iota // has no Raft state, and refuses Raft connections
	phaseCatchingUp              // admitted as a non-voter; never starts an election
	phaseMember
	phaseRemoved // has the cluster's data, but the leader does not list it
)

// LocalMembership holds the node's record and phase. Only the membership task changes them.
type LocalMembership struct {
	store raft.StableStore

	mu     sync.Mutex
	record localRecord
	phase  phase
	reason string // why the node is not a member
}

// load reads the record, or creates it on the first start.
func (m *LocalMembership) load(store raft.StableStore, hasRaftState bool) error {
	r, err := readLocalRecord(store)
	if err != nil {
		return err
	}
	m.store = store
	switch {
	case r.CatchingUp:
		m.setPhase(phaseCatchingUp, "this node is catching up with the leader")
	case hasRaftState:
		m.setPhase(phaseMember, "")
	default:
		m.setPhase(phaseEmpty, "this node has no data and is looking for its cluster")
	}
	if r.DirID == "" {
		r.DirID = rand.Text()
		return m.save(r)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.record = r
	return nil
}

func (m *LocalMembership) get() (localRecord, phase) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.record, m.phase
}

func (m *LocalMembership) save(r localRecord) error {
	if err := r.write(m.store); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.record = r
	return nil
}

func (m *LocalMembership) setPhase(p phase, reason string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.phase, m.reason = p, reason
}

// Check returns an Unavailable error unless the node is a member with a usable copy of the state.
func (m *LocalMembership) Check() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.phase == phaseMember {
		return nil
	}
	return problem.New(problem.Unavailable, "%s", m.reason)
}

// Cluster returns the identity of the cluster to which the data directory belongs.
func (m *LocalMembership) Cluster() state.Cluster {
	r, _ := m.get()
	return r.Cluster
}

// IsRemoved reports whether the node has found that it is no longer a member.
func (m *LocalMembership) IsRemoved() bool {
	_, p := m.get()
	return p == phaseRemoved
}
