package standby

import (
	"context"
	"time"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

// A standby is promoted when its primary is unreachable or cannot write. Such a primary may never learn of it, so it
// stops serving reads by itself. Writes need no clock, because they wait for the standby.

// LeaseDuration is how long a primary with a ready standby serves while it cannot reach that standby or cannot write.
// After a start, it first has to reach it.
const LeaseDuration = 10 * time.Second

// renewLease records a heartbeat that got a response, unless the partner has reason to take over from this cell.
func (m *Manager) renewLease(p *partner, sent time.Time) {
	if m.checkWritable() == "" {
		p.lease.Store(&sent)
	}
}

// checkLease returns an error if the standby of a row that this cell serves may have been promoted.
func (m *Manager) checkLease(row directory.Workspace) error {
	if row.Standby.Status != cellapi.StandbyReady {
		return nil
	}
	loaded := m.partnersLoaded.Load()
	renewed := m.deps.Sender.batcher(row.Standby.Cell).lease.Load()
	if renewed == nil && loaded || renewed != nil && time.Since(*renewed) < LeaseDuration { // the former is a new partner
		return nil
	}
	return &problem.Error{Kind: problem.Unavailable, RetryAfter: partnersDelay, Msg: "this server cannot tell whether its copy of the workspace is current; try again"}
}

// CheckWritable returns an error once the cell's write probe has failed for LeaseDuration. It does not block.
func (m *Manager) CheckWritable() error {
	why := m.checkWritable()
	m.probe.mu.Lock()
	defer m.probe.mu.Unlock()
	if since := m.probe.failingSince; why == "" || since.IsZero() || time.Since(since) < LeaseDuration {
		return nil
	}
	return problem.New(problem.Unavailable, "cell %s cannot write: %s", m.deps.Cell, why)
}

// WritesAlone reports whether the cell serves a workspace that does not wait for a standby.
func (m *Manager) WritesAlone(ctx context.Context) (alone bool, _ error) {
	err := m.eachWorkspace(ctx, func(row directory.Workspace) { alone = alone || row.Open() && !row.Waits() })
	return alone, err
}
