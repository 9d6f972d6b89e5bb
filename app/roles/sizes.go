package roles

import (
	"context"
	"maps"
	"sync"
	"time"

	"parley/cell/replica"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

const (
	// sizeScanInterval is how long a count of what the cell stores is good: it grows slowly.
	sizeScanInterval = 10 * time.Minute
	// sizeScanDelayFactor is how much longer a rest is than the counting before it: it is never in a hurry.
	sizeScanDelayFactor = 20
	sizeScanRetryDelay  = 5 * time.Second
)

// sizes is what the cell stores of each workspace, as it was counted last.
type sizes struct {
	mu       sync.Mutex
	bytes    map[topology.WorkspaceID]int64
	total    int64
	complete bool // all were counted at least once
}

// sum is what the cell stores; false as long as nobody knows.
func (s *sizes) sum() (bytes int64, complete bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total, s.complete
}

// all are the workspaces, once the cell knows what it stores.
func (s *sizes) all() map[topology.WorkspaceID]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.bytes)
}

func (s *sizes) set(bytes map[topology.WorkspaceID]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bytes, s.total, s.complete = bytes, 0, true
	for _, n := range bytes {
		s.total += n
	}
}

// scanSizes counts again and again until ctx ends.
func (w *cell) scanSizes(ctx context.Context, orders *replica.Orders) {
	for ctx.Err() == nil {
		wait := sizeScanInterval
		if bytes, err := w.countBytes(ctx, orders); err == nil {
			w.sizes.set(bytes)
		} else {
			wait = sizeScanRetryDelay
			if ctx.Err() == nil {
				w.log.Debug("what the cell stores is not counted; trying again", "err", err)
			}
		}
		_ = sleep.For(ctx, wait)
	}
}

// countBytes asks how large each workspace is, one after the other, and rests in between.
func (w *cell) countBytes(ctx context.Context, orders *replica.Orders) (map[topology.WorkspaceID]int64, error) {
	out := map[topology.WorkspaceID]int64{}
	rows, err := w.directory.Workspaces(ctx, "", workspacesPage)
	for err == nil && len(rows) > 0 {
		for _, row := range rows {
			if !row.Open() {
				continue
			}
			began := time.Now()
			status, err := orders.Carry(ctx, row.ID, cellapi.MoveOrder{Step: cellapi.StepSize})
			if err != nil {
				return nil, err
			}
			if status.Size != nil {
				out[row.ID] = status.Size.Bytes
			}
			_ = sleep.For(ctx, sizeScanDelayFactor*time.Since(began))
		}
		rows, err = w.directory.Workspaces(ctx, rows[len(rows)-1].ID, workspacesPage)
	}
	return out, err
}
