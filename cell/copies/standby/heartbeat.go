package standby

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/server/observe"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/transport/link"
	"parley/internal/transport/pathmtu"
	"parley/internal/wire/cellapi"
)

const (
	heartbeatInterval = 500 * time.Millisecond
	heartbeatTimeout  = 1500 * time.Millisecond // allows for a handshake between continents
	// partnersDelay batches the row changes after which the set of partners is updated.
	partnersDelay = 100 * time.Millisecond
)

// Report returns the health of this cell and of its partners. It does not block.
func (m *Manager) Report() cellapi.ReplicationReport {
	m.mu.Lock()
	cells := slices.Sorted(maps.Keys(m.partners))
	m.mu.Unlock()
	out := cellapi.ReplicationReport{Overdue: m.deps.Sender.overdue(), Unwritable: m.checkWritable(), Repairs: true, Compares: true}
	for _, cell := range cells {
		out.Partners = append(out.Partners, m.deps.Sender.batcher(cell).report())
	}
	return out
}

// Paths returns what the heartbeats have observed of the partner cells.
func (s *Sender) Paths(now time.Time) (paths []cellapi.PathReport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for cell, b := range s.batchers {
		if path := b.path.Load(); path != nil {
			paths = append(paths, path.Report(now, cellapi.GatewayRef{Cell: cell}))
		}
	}
	return paths
}

// changedRows collects the workspace rows that may have changed.
type changedRows struct {
	added chan struct{} // capacity 1

	mu  sync.Mutex
	all bool
	ids []topology.WorkspaceID
}

func (c *changedRows) add(inv directory.Invalidation) {
	const maxIDs = 10_000
	if !inv.All && len(inv.Workspaces) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all = c.all || inv.All || len(c.ids) > maxIDs; !c.all {
		c.ids = append(c.ids, inv.Workspaces...)
	}
	signal(c.added)
}

func (c *changedRows) take() (all bool, ids []topology.WorkspaceID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, ids = c.all, c.ids
	c.all, c.ids = false, nil
	return all, ids
}

// watchPartners sends heartbeats to exactly the cells that the directory's rows name, until ctx is
// done.
func (m *Manager) watchPartners(ctx context.Context) {
	changed := &changedRows{added: make(chan struct{}, 1)}
	defer m.dir.OnChange(changed.add)()
	changed.add(directory.Invalidation{All: true})
	partners := map[topology.WorkspaceID]relation{}
	for delay := time.Duration(0); ; {
		select {
		case <-changed.added:
		case <-ctx.Done():
			return
		}
		if sleep.For(ctx, delay) != nil {
			return
		}
		if err := m.loadPartners(ctx, changed, partners); err != nil { // keep the partners through a directory outage
			changed.add(directory.Invalidation{All: true})
			delay = time.Second
			continue
		}
		delay = partnersDelay
		m.restart.finishLoading()
		m.setPartners(leasesOf(partners))
	}
}

// relation is the part of a row that concerns its partner cells.
type relation struct {
	cells     []topology.CellID
	epoch     topology.Epoch
	isStandby bool
}

func leasesOf(relations map[topology.WorkspaceID]relation) map[topology.CellID]*leases {
	out := map[topology.CellID]*leases{}
	for ws, r := range relations {
		for _, cell := range r.cells {
			if out[cell] == nil {
				out[cell] = &leases{}
			}
			if r.isStandby {
				out[cell].accepted.add(ws, r.epoch)
			} else {
				out[cell].claimed.add(ws, r.epoch)
			}
		}
	}
	return out
}

// partnersOf returns the other cells of a row that is a standby or has one.
func partnersOf(row directory.Workspace) []topology.CellID {
	switch row = row.Replicated(); {
	case row.IsStandby():
		return []topology.CellID{row.Owner}
	case isPrimary(row, row.Place()):
		return slices.DeleteFunc([]topology.CellID{row.Standby.Cell, row.Replacement.Cell}, func(c topology.CellID) bool { return c == "" })
	default:
		return nil
	}
}

func (m *Manager) loadPartners(ctx context.Context, changed *changedRows, partners map[topology.WorkspaceID]relation) error {
	update := func(row directory.Workspace) {
		m.restart.load(row)
		if partners[row.ID] = (relation{partnersOf(row), row.Epoch, row.IsStandby()}); len(partners[row.ID].cells) == 0 {
			delete(partners, row.ID)
		}
	}
	all, ids := changed.take()
	if all {
		clear(partners)
		return eachReplicated(ctx, m.dir, update)
	}
	slices.Sort(ids)
	rows, err := m.dir.Replications(ctx, slices.Compact(ids))
	for _, row := range rows {
		update(row.Workspace)
	}
	return err
}

func (m *Manager) setPartners(cells map[topology.CellID]*leases) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for cell, stop := range m.partners {
		if cells[cell] == nil {
			stop()
			delete(m.partners, cell)
			p := m.deps.Sender.batcher(cell)
			p.lease.Store(nil)
			p.refused.Store(nil)
			p.leases.Store(nil)
		}
	}
	var leased time.Time
	if m.partnersLoaded.Load() { // a new partner comes with a current assignment
		leased = time.Now()
	}
	for cell, l := range cells {
		p := m.deps.Sender.batcher(cell).partner
		if p.leases.Store(l); m.partners[cell] == nil {
			ctx, stop := context.WithCancel(m.ctx)
			m.partners[cell] = stop
			p.lease.Store(&leased)
			m.work.Go(func() { m.sendHeartbeats(ctx, p) })
			m.work.Go(func() { m.verifyAfterRestart(ctx, p) })
		}
	}
	m.partnersLoaded.Store(true)
}

// errUnwritable marks the failure of a heartbeat that got a response.
var errUnwritable = errors.New("the write probe failed")

func (m *Manager) sendHeartbeats(ctx context.Context, p *partner) {
	label, path := string(p.cell), &observe.Path{}
	p.path.Store(path)
	defer func() {
		p.setHealth(time.Time{}, false, "")
		p.path.CompareAndSwap(path, nil)
		m.metrics.lag.DeleteLabelValues(label)
		m.metrics.failing.DeleteLabelValues(label)
	}()
	var failingSince time.Time
	for silent := 0; ; {
		began := time.Now()
		path.Begin(began)
		beat, err := p.heartbeat(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil || heartbeatCause(err) != "" {
			path.Responded(time.Now(), 0)
		}
		if silent++; err == nil || errors.Is(err, errUnwritable) {
			silent = 0
			m.renewLeases(ctx, p, beat, began)
		}
		switch {
		case err == nil && !failingSince.IsZero():
			m.deps.Log.Info("heartbeats to the partner cell succeed again", "partner", p.cell)
			failingSince = time.Time{}
		case err != nil && failingSince.IsZero():
			m.deps.Log.Warn("heartbeat to the partner cell failed", "partner", p.cell, "err", err)
			failingSince = began
		}
		gateways := len(p.addrs())
		p.setHealth(failingSince, silent > gateways, heartbeatCause(err))
		m.metrics.lag.WithLabelValues(label).Set(time.Duration(p.lag.Load()).Seconds())
		m.metrics.failing.WithLabelValues(label).Set(p.failingFor().Seconds())
		if untried := silent > 0 && silent < gateways; !untried && sleep.For(ctx, heartbeatInterval-time.Since(began)) != nil {
			return
		}
	}
}

func (p *partner) heartbeat(ctx context.Context) (beat cellapi.Heartbeat, _ error) {
	ctx, cancel := context.WithTimeout(pathmtu.WithPadding(ctx), heartbeatTimeout)
	defer cancel()
	began := time.Now()
	read := func(body io.Reader) error {
		if err := json.NewDecoder(io.LimitReader(body, 4*maxMessageBytes)).Decode(&beat); err != nil {
			return err
		}
		p.observe(time.Since(began))
		if beat.Unwritable != "" {
			return problem.Wrap(errUnwritable, problem.Unavailable, "cell %s cannot write: %s", p.cell, beat.Unwritable)
		}
		return nil
	}
	err := p.call(ctx, func(addr, claim string) error {
		return p.request(ctx, addr, http.MethodGet, cellapi.PathHeartbeat, http.NoBody, claim, read)
	})
	return beat, err
}

// heartbeatCause converts the result of a heartbeat to cellapi.PartnerLag.Error.
func heartbeatCause(err error) string {
	_, noResponse := errors.AsType[noResponseError](err)
	switch {
	case errors.Is(err, link.ErrRefused):
		return "the TLS handshake failed, so check the certificates"
	case err == nil, noResponse, errors.Is(err, context.DeadlineExceeded):
		return ""
	default:
		return problem.Show(err)
	}
}

func (p *partner) setHealth(failingSince time.Time, unreachable bool, cause string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failingSince, p.unreachable, p.cause = failingSince, unreachable, cause
}

func (p *partner) report() cellapi.PartnerLag {
	out := cellapi.PartnerLag{Cell: p.cell, FailingUS: p.failingFor().Microseconds(), LagUS: time.Duration(p.lag.Load()).Microseconds()}
	p.mu.Lock()
	defer p.mu.Unlock()
	out.Error = p.cause
	return out
}

func (p *partner) failingFor() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failingSince.IsZero() {
		return 0
	}
	return max(time.Since(p.failingSince), time.Microsecond)
}

func (p *partner) isUnreachable() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unreachable
}
