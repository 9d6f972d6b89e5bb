package channel

import (
	"sync"

	"parley/internal/topology"
)

// activityCounter counts what people say in each workspace. Imports and copies don't count: they are over soon,
// and no workspace is busier for them.
type activityCounter struct {
	mu     sync.Mutex
	counts map[topology.WorkspaceID]int
}

func (t *activityCounter) record(ps []shardBatch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range ps {
		for _, d := range p.drafts {
			if n := d.liveChanges(); n > 0 {
				if t.counts == nil {
					t.counts = map[topology.WorkspaceID]int{}
				}
				t.counts[d.channel.ref.Workspace] += n
			}
		}
	}
}

// liveChanges counts the changes that people are told of.
func (d *draft) liveChanges() (n int) {
	for i := range d.entries {
		if d.entries[i].Rev > d.publishAfter {
			n++
		}
	}
	return n
}

// Said is how many changes people have made in each workspace since this was asked last.
func (s *Server) Said() map[topology.WorkspaceID]int {
	t := &s.activity
	t.mu.Lock()
	defer t.mu.Unlock()
	counts := t.counts
	t.counts = nil
	return counts
}
