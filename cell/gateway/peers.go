package gateway

import (
	"slices"
	"sync"

	"parley/internal/problem"
	"parley/internal/topology"
)

// peerSet holds the established links.
type peerSet struct {
	mu    sync.Mutex
	peers []*peer
}

func (ps *peerSet) add(p *peer) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.peers = append(ps.peers, p)
}

func (ps *peerSet) remove(p *peer) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.peers = slices.DeleteFunc(ps.peers, func(other *peer) bool { return other == p })
}

func (ps *peerSet) all() []*peer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return slices.Clone(ps.peers)
}

// flush flushes the queued frames on every link.
func (ps *peerSet) flush() {
	for _, p := range ps.all() {
		p.flush()
	}
}

// closeSuperseded closes the links from earlier incarnations of an edge.
func (ps *peerSet) closeSuperseded(edge topology.EdgeID, incarnation topology.Incarnation) {
	for _, old := range ps.all() {
		if old.edge == edge && old.incarnation < incarnation {
			old.close(problem.New(problem.Conflict, "the edge has restarted and opened a new link"))
		}
	}
}
