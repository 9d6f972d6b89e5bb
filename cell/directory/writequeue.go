package directory

import (
	"context"
	"sync"

	"parley/internal/topology"
)

// writeQueues admits one writer per workspace at a time, in arrival order. The workspace's row lock would serialize them
// too, but each would hold a connection while it waits. The call timeout bounds the queues.
type writeQueues struct {
	mu     sync.Mutex
	queues map[topology.WorkspaceID]*writeQueue
}

type writeQueue struct {
	busy    chan struct{} // capacity 1
	writers int           // admitted or waiting
}

// acquire waits until the workspace has no other writer. On success, the caller must call release.
func (w *writeQueues) acquire(ctx context.Context, ws topology.WorkspaceID) (release func(), _ error) {
	q := w.addWriters(ws, 1)
	select {
	case q.busy <- struct{}{}:
		return func() {
			<-q.busy
			w.addWriters(ws, -1)
		}, nil
	case <-ctx.Done():
		w.addWriters(ws, -1)
		return nil, ctx.Err()
	}
}

func (w *writeQueues) addWriters(ws topology.WorkspaceID, n int) *writeQueue {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.queues == nil {
		w.queues = map[topology.WorkspaceID]*writeQueue{}
	}
	q := w.queues[ws]
	if q == nil {
		q = &writeQueue{busy: make(chan struct{}, 1)}
		w.queues[ws] = q
	}
	if q.writers += n; q.writers == 0 {
		delete(w.queues, ws)
	}
	return q
}
