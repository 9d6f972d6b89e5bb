package gateway

import (
	"sync"
	"sync/atomic"

	"parley/internal/topology"
)

// deliveryCounts counts what sessions are told, by workspace. A counter stays for as long as the gateway: followers
// hold it, so that nobody looks it up for a message.
type deliveryCounts struct{ byWorkspace sync.Map }

func (t *deliveryCounts) counter(ws topology.WorkspaceID) *atomic.Int64 {
	n, _ := t.byWorkspace.LoadOrStore(ws, new(atomic.Int64))
	c, _ := n.(*atomic.Int64) // there is nothing else in it
	return c
}

// drain gives the counts since it was called last.
func (t *deliveryCounts) drain() map[topology.WorkspaceID]int64 {
	out := map[topology.WorkspaceID]int64{}
	t.byWorkspace.Range(func(ws, n any) bool {
		if id, ok := ws.(topology.WorkspaceID); ok {
			if c, ok := n.(*atomic.Int64); ok {
				if count := c.Swap(0); count > 0 {
					out[id] = count
				}
			}
		}
		return true
	})
	return out
}
