package failover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"parley/controlplane/state"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/wire/cellapi"
	"parley/migration"
)

const (
	pollInterval = 250 * time.Millisecond
	pollTimeout  = 2 * time.Second
	// degradeAfter is how long a primary's heartbeats must fail before its standbys in that cell are
	// degraded.
	degradeAfter = 2 * time.Second
	// newLeaderGrace replaces Config.After for a cell that has never responded to this leader. The
	// standby's report still has to cover the whole period.
	newLeaderGrace = 2 * time.Second
)

// Health is the leader's view of a cell that has a standby relationship.
type Health struct {
	Report       cellapi.ReplicationReport // the latest one
	At           time.Time                 // when it arrived; zero if none has
	FailingSince time.Time                 // zero unless the latest poll failed or found the cell unwritable
	Error        string

	quarantined bool
	rolledBack  bool
	wasUp       bool      // at least once under this leader
	silentSince time.Time // zero unless the latest poll got no response
	slowestPoll peakLatency
}

// Up reports whether the cell passed its latest write probe.
func (h Health) Up() bool { return h.wasUp && h.FailingSince.IsZero() }

// Partner returns the cell's report about another cell.
func (h Health) Partner(cell string) (cellapi.PartnerLag, bool) {
	for _, p := range h.Report.Partners {
		if string(p.Cell) == cell {
			return p, true
		}
	}
	return cellapi.PartnerLag{}, false
}

func (h Health) failedFor(d time.Duration, now time.Time) bool {
	return !h.FailingSince.IsZero() && now.Sub(h.FailingSince) >= d
}

// cutOffFor reports whether a healthy cell's heartbeats to a partner have failed for d.
func (h Health) cutOffFor(partner string, d time.Duration) bool {
	link, _ := h.Partner(partner)
	return h.Up() && link.FailingUS >= d.Microseconds()
}

// Health returns the health of the cells that are being polled.
func (d *Driver) Health() map[string]Health {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.health)
}

// healthWithPending is like Health, but includes the cells whose first poll has not ended.
func (d *Driver) healthWithPending() map[string]Health {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := maps.Clone(d.health)
	for cell, since := range d.watchedSince {
		if _, polled := all[cell]; !polled {
			all[cell] = Health{silentSince: since, Error: "it has not responded to the new leader"}
		}
	}
	return all
}

// watchedCells returns the primaries and standbys of workspaces with a standby, both cells in the move
// of one that should have a standby, and the former copies that are not retained with their primaries. It adds every
// joined machine that has a workspace, because the reports carry the checkpoints that reveal its rollback.
func watchedCells(s *state.State) map[string]bool {
	cells := map[string]bool{}
	for name, m := range s.Machines {
		if placed, _ := s.PlacedIn(name); placed > 0 && m.HasCell() && len(s.Machines) > 1 && !s.Reconciling() {
			cells[name] = true
		}
	}
	for id, r := range s.Replication {
		if s.Reconciling() {
			break
		}
		for _, f := range r.Former {
			if w := s.Workspaces[id]; !f.Retained && w.State == state.WorkspaceActive {
				cells[w.Cell], cells[f.Cell] = true, true
			}
		}
		if r.Standby.Cell != "" {
			cells[s.Workspaces[id].Cell], cells[r.Standby.Cell], cells[r.Newest().Cell] = true, true, true
		}
		if m, _ := s.MoveOf(id); m.Undecided() && r.Policy.Mode != state.StandbyNone {
			cells[m.From], cells[m.To] = true, true
		}
	}
	return cells
}

// runDetector polls each watched cell in its own goroutine until ctx is done.
func (d *Driver) runDetector(ctx context.Context) {
	const minScanInterval = 50 * time.Millisecond
	running := map[string]func(){} // cell → function that stops its goroutine and waits for it
	defer func() {
		for _, stop := range running {
			stop()
		}
	}()
	for sleep.For(ctx, minScanInterval) == nil {
		var cells map[string]bool
		changed := d.world.Read(func(s *state.State) { cells = watchedCells(s) })
		for cell := range cells {
			if running[cell] == nil {
				running[cell] = d.startWatching(ctx, cell)
			}
		}
		for cell, stop := range running {
			if !cells[cell] {
				stop()
				delete(running, cell)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (d *Driver) startWatching(ctx context.Context, cell string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	d.mu.Lock()
	d.watchedSince[cell] = time.Now()
	d.mu.Unlock()
	var task sync.WaitGroup
	task.Go(func() {
		for ctx.Err() == nil {
			d.watch(ctx, cell)
			_ = sleep.For(ctx, pollInterval) // the loop checks ctx
		}
	})
	return func() {
		cancel()
		task.Wait()
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.health, cell)
		delete(d.watchedSince, cell)
	}
}

// watch polls a cell once and acts on its fresh report. The report of a cell that cannot write is not
// evidence against its partners.
func (d *Driver) watch(ctx context.Context, cell string) {
	switch h := d.poll(ctx, cell); {
	case ctx.Err() != nil:
	case h.Up():
		d.degrade(ctx, cell, h)
		d.failOverTo(ctx, cell, h)
	case h.failedFor(d.cfg.After, time.Now()):
		d.abortMovesTo(ctx, cell, h)
	}
}

func (d *Driver) poll(ctx context.Context, cell string) Health {
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	report, err := d.world.Report(limited, cell)
	quarantine, rollback := d.world.Quarantine(cell), d.world.Rollbacks()[cell]
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.health[cell]
	if ctx.Err() != nil {
		return h
	}
	h = h.timeRequest(began, time.Now(), err == nil)
	if h.quarantined, h.rolledBack = quarantine != "", rollback.ID != 0; err == nil {
		h.Report, h.At, h.Error = report, time.Now(), cmp.Or(quarantine, report.Unwritable)
	} else {
		h.Error = cmp.Or(quarantine, problem.Show(err))
	}
	switch {
	case h.Error == "":
		if h.wasUp && !h.FailingSince.IsZero() {
			d.log.Info("cell passes its write probe again", "cell", cell)
		}
		h.FailingSince, h.wasUp = time.Time{}, true
	case h.FailingSince.IsZero():
		d.log.Warn("cell failed its write probe", "cell", cell, "err", h.Error)
		h.FailingSince = began
	}
	d.health[cell] = h
	return h
}

// degrade lets a primary stop waiting for the standbys that it reports as overdue or unreachable. Only
// the primary's report counts: if the primary has failed instead, the standby must stay ready.
func (d *Driver) degrade(ctx context.Context, primary string, h Health) {
	var overdue []state.Step
	unreachable := map[string][]state.Step{} // by standby cell
	for _, p := range h.Report.Partners {
		if p.FailingUS >= degradeAfter.Microseconds() {
			unreachable[string(p.Cell)] = nil
		}
	}
	if len(unreachable)+len(h.Report.Overdue) == 0 {
		return
	}
	d.world.Read(func(s *state.State) {
		for id, r := range s.Replication {
			for _, b := range [...]state.Standby{r.Standby, r.Replacement} {
				if steps, failing := unreachable[b.Cell]; failing && b.Waits() && s.Workspaces[id].Cell == primary {
					unreachable[b.Cell] = append(steps, state.Step{ID: id, Standby: b.ID})
				}
			}
		}
		overdue = overdueSteps(s, primary, h.Report.Overdue)
	})
	d.resolveAhead(ctx, primary, h.Report.Overdue)
	d.proposeDegraded(ctx, primary, overdue, "it did not confirm a change in time")
	for _, cell := range slices.Sorted(maps.Keys(unreachable)) {
		d.proposeDegraded(ctx, primary, unreachable[cell], fmt.Sprintf("heartbeats from cell %s to cell %s failed", primary, cell))
	}
}

func overdueSteps(s *state.State, primary string, overdue []cellapi.OverdueStandby) (steps []state.Step) {
	for _, o := range overdue {
		id := string(o.Workspace)
		b := s.Replication[id].Standby
		if next := s.Replication[id].Replacement; next.ID == uint64(o.Standby) {
			b, o.Ahead = next, false // the ready standby reveals a rollback first
		}
		if !o.Ahead && s.Workspaces[id].Cell == primary && b.ID == uint64(o.Standby) && (b.Waits() || o.Diverged && !b.Diverged) {
			steps = append(steps, state.Step{ID: id, Standby: b.ID, Diverged: o.Diverged})
		}
	}
	return steps
}

func (d *Driver) proposeDegraded(ctx context.Context, primary string, all []state.Step, why string) {
	for steps := range slices.Chunk(all, maxSteps) {
		if d.propose(ctx, state.StandbyDegraded, state.StepsBody{Steps: steps, Why: why}) {
			d.log.Warn("degraded standbys; their workspaces cannot fail over automatically", "primary", primary, "workspaces", len(steps), "why", why)
		}
	}
}

// hasFailed reports whether both the leader and a standby's cell have seen a primary cell fail for long
// enough. A quarantined cell reports its own failure, so that needs no second opinion. One that was
// rolled back cannot recover by waiting.
func hasFailed(primary Health, seenByStandby cellapi.PartnerLag, after time.Duration, now time.Time) bool {
	if primary.quarantined && primary.failedFor(after, now) || primary.rolledBack && !failpoint.Mutant(failpoint.KeepsPrimary) {
		return true
	}
	own := after
	if !primary.wasUp {
		own = min(after, newLeaderGrace)
	}
	return primary.failedFor(own, now) && seenByStandby.FailingUS >= after.Microseconds()
}

// failOverTo promotes the ready standbys in a cell whose primaries have failed.
func (d *Driver) failOverTo(ctx context.Context, standby string, h Health) {
	if d.cfg.Manual {
		return
	}
	for cell, primary := range d.healthWithPending() {
		link, _ := h.Partner(cell)
		damage := d.worseDamage(cell, standby)
		timedOut := d.cfg.Adaptive && hasTimedOut(primary, link, time.Now())
		if damage == "" && !timedOut && !hasFailed(primary, link, d.cfg.After, time.Now()) {
			continue
		}
		body := state.FailoverBody{From: cell, To: standby, Automatic: true, Why: describeFailure(cell, standby, primary, link, damage)}
		var ready, unready []state.Workspace
		d.world.Read(func(s *state.State) { ready, unready = s.FailoverCandidates(body) })
		if len(ready) == 0 || !d.propose(ctx, state.Failover, body) {
			continue
		}
		d.log.Warn("failed over automatically", "from", cell, "to", standby, "workspaces", len(ready), "not_ready", len(unready), "err", cmp.Or(primary.Error, damage))
		if d.cfg.FailedOver != nil {
			d.cfg.FailedOver(len(ready))
		}
	}
}

// describeFailure returns the evidence for a failover.
func describeFailure(cell, standby string, primary Health, link cellapi.PartnerLag, damage string) string {
	why := cell + " has failed: " + cmp.Or(primary.Error, damage)
	if link.FailingUS > 0 {
		why += fmt.Sprintf("; heartbeats from %s have failed for %.1f s", standby, float64(link.FailingUS)/1e6)
	}
	return why
}

// worseDamage returns what is damaged in a primary's cell, unless the standby's is damaged too.
func (d *Driver) worseDamage(primary, standby string) (damage string) {
	d.world.Read(func(s *state.State) {
		if s.ScrubOf(standby).Damage == "" {
			damage = s.ScrubOf(primary).Damage
		}
	})
	return damage
}

// abortMovesTo aborts the running moves of workspaces with a standby to a failed cell.
func (d *Driver) abortMovesTo(ctx context.Context, cell string, h Health) {
	var aborts []migration.Advance
	d.world.Read(func(s *state.State) {
		for id, r := range s.Replication {
			m, _ := s.MoveOf(id)
			running := m.Undecided() && !m.Paused && m.NotBefore <= time.Now().UnixMicro()
			if running && m.To == cell && r.Standby.Cell != "" && !s.Reconciling() {
				aborts = append(aborts, migration.Advance{Workspace: id, Number: m.Number, To: migration.Aborted, Why: "cell " + cell + " has failed: " + h.Error})
			}
		}
	})
	for _, a := range aborts {
		d.propose(ctx, state.AdvanceMove, a)
	}
}
