package edge

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"parley/edge/relay"
	"parley/internal/auth/pki"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/transport/link"
	"parley/internal/transport/network"
	"parley/internal/transport/pathmtu"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

// relaysPerRegion limits the edges of one region that are tried before the direct path is again.
const relaysPerRegion = 2

// directProbeTimeout limits a check of the direct path to a relayed gateway, including the handshake.
const directProbeTimeout = 4 * time.Second

// paths chooses how to reach each gateway of another region: directly, or through the edge of a
// different region. Each failure advances to the next choice, in a cycle.
type paths struct {
	pool *pool

	mu      sync.Mutex
	relayed map[topology.GatewayID]*relayedPath
	retired []*relayedPath // no longer chosen; requests may still be in flight
}

// relayedPath leads to one gateway through one relay. nil is the direct path.
type relayedPath struct {
	gateway        regions.Gateway
	relay          regions.Edge
	links          network.Network
	requests, bulk *link.Requests
	retiredAt      time.Time
}

// current returns the path to use for a gateway.
func (ps *paths) current(g regions.Gateway) *relayedPath {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p := ps.relayed[g.ID]; p != nil && p.gateway.LinkAddr == g.LinkAddr && p.gateway.APIAddr == g.APIAddr {
		return p
	}
	return nil
}

// failed advances to the path after used, unless another failure has already done so or err shows that the path works.
func (ps *paths) failed(g regions.Gateway, used *relayedPath, err error) {
	if ps.current(g) != used || link.ShowsWorkingPath(err) {
		return
	}
	relays, next := ps.relaysFor(g), 0
	if used != nil {
		next = 1 + slices.Index(relays, used.relay)
	}
	if next == len(relays) {
		ps.set(g.ID, nil)
		return
	}
	cfg, id, via := ps.pool.cfg, ps.pool.identity, relays[next]
	api := relay.Through(cfg.Net, id.Client(pki.RoleEdge), via.RelayAddr, g.APIAddr)
	ps.set(g.ID, &relayedPath{
		gateway: g, relay: via, links: relay.Through(cfg.Net, id.Client(pki.RoleEdge), via.RelayAddr, g.LinkAddr),
		requests: newTransport(id, api), bulk: newTransport(id, api),
	})
}

func (ps *paths) set(id topology.GatewayID, p *relayedPath) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if old := ps.relayed[id]; old != nil {
		old.retiredAt = time.Now()
		ps.retired = append(ps.retired, old)
	}
	if delete(ps.relayed, id); p != nil {
		ps.relayed[id] = p
	}
	ps.pool.metrics.relayed.Set(float64(len(ps.relayed)))
}

// relaysFor returns the edges that may reach g, in the order to try them. Those in g's own region
// come last, because the fault probably affects them too. A gateway in this region has none.
func (ps *paths) relaysFor(g regions.Gateway) (out []regions.Edge) {
	cfg, cells := ps.pool.cfg, ps.pool.routes.Cells()
	i := slices.IndexFunc(cells, func(c regions.Cell) bool { return c.ID == g.Cell })
	if i < 0 || cells[i].Region == cfg.Region {
		return nil
	}
	order := func(e regions.Edge) uint64 { // differs between edges, which spreads their traffic
		score := scoreOf(topology.GatewayID(e.ID), topology.UserID(cfg.ID)) >> 1
		if e.Region == cells[i].Region {
			score |= 1 << 63
		}
		return score
	}
	perRegion := map[topology.RegionID]int{}
	for _, e := range slices.SortedFunc(slices.Values(ps.pool.routes.Edges()), func(a, b regions.Edge) int { return cmp.Compare(order(a), order(b)) }) {
		if e.RelayAddr != "" && e.Region != cfg.Region && perRegion[e.Region] < relaysPerRegion {
			perRegion[e.Region]++
			out = append(out, e)
		}
	}
	return out
}

// closeRetired closes the paths that were retired at least age ago, and returns those in use.
func (ps *paths) closeRetired(age time.Duration) (inUse []*relayedPath) {
	ps.mu.Lock()
	var old []*relayedPath
	for len(ps.retired) > 0 && time.Since(ps.retired[0].retiredAt) >= age {
		old, ps.retired = append(old, ps.retired[0]), ps.retired[1:]
	}
	inUse = slices.AppendSeq(inUse, maps.Values(ps.relayed))
	ps.mu.Unlock()
	for _, p := range old {
		_, _ = p.requests.Close(), p.bulk.Close() // best-effort cleanup
	}
	return inUse
}

// close closes all relayed paths.
func (ps *paths) close() {
	for _, p := range ps.closeRetired(0) {
		ps.set(p.gateway.ID, nil)
	}
	ps.closeRetired(0)
}

// restoreDirectPaths periodically tries the direct path to each relayed gateway, and returns to it
// once it works. Sessions on a relayed link resume on a direct one.
func (c *cellClient) restoreDirectPaths(ctx context.Context, interval time.Duration) {
	for range sleep.Ticks(ctx, interval) {
		var probes sync.WaitGroup
		for _, p := range c.pool.paths.closeRetired(requestTimeout) {
			probes.Go(func() {
				g := p.gateway
				if !c.routes.hasGatewayAt(g.APIAddr) || c.respondsDirectly(ctx, g) {
					c.pool.paths.set(g.ID, nil)
					c.pool.closeRelayedLink(g)
				}
			})
		}
		probes.Wait()
	}
}

func (c *cellClient) respondsDirectly(ctx context.Context, g regions.Gateway) bool {
	ctx, cancel := context.WithTimeout(pathmtu.WithPadding(ctx), directProbeTimeout)
	defer cancel()
	res, err := c.roundTrip(ctx, g, nil, 0, cellRequest{method: http.MethodGet, uri: cellapi.PathKeys, header: http.Header{}})
	if err == nil {
		_ = res.Body.Close() // any response will do
	}
	return err == nil
}

// closeRelayedLink closes the link to g if it goes through a relay.
func (p *pool) closeRelayedLink(g regions.Gateway) {
	q := p.findPeer(g)
	if q == nil {
		return
	}
	if w := q.currentLink(); w != nil && w.path != nil {
		p.log.Info("returning to the direct path", "gateway", string(g.ID))
		w.conn.Close(nil)
	}
}
