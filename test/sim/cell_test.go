//go:build failpoints

package sim_test

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"parley/cell/api"
	"parley/cell/change"
	"parley/cell/channel"
	"parley/cell/directory"
	"parley/cell/gateway"
	"parley/cell/inbox"
	"parley/cell/msglog"
	"parley/cell/pebbledb"
	"parley/cell/presence"
	"parley/cell/readstate"
	"parley/cell/recovery"
	"parley/cell/replica"
	"parley/cell/roster"
	"parley/cell/router"
	"parley/cell/standby"
	"parley/cell/unread"
	"parley/chaos/history"
	"parley/internal/celltest/migrated"
	"parley/internal/failpoint"
	"parley/internal/h3"
	"parley/internal/link"
	"parley/internal/pki"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

const (
	servers  = 3 // per cell
	gateways = 2
)

// cell is a simulated cell: its stores and its current process.
type cell struct {
	*world

	id     topology.CellID
	number int
	joined bool          // servers batch several shards into one write
	writes time.Duration // disk write latency
	// partnerFault alters the requests that this cell sends to its primary or its standby.
	partnerFault atomic.Pointer[requestFault]

	store *weakStore
	db    *pebbledb.DB
	marks readstate.Store
	rows  *directory.Directory
	*process
}

// process is the in-memory state that a cell loses in a crash.
type process struct {
	cached   *directory.Cache
	readers  *replica.Readers
	bus      *router.Local
	cluster  *channel.Cluster
	unread   *unread.Counter
	inbox    *inbox.Service
	roster   *roster.Roster
	presence presence.Store
	source   *replica.Source
	orders   *replica.Orders
	requests *link.Requests

	partners  *link.Requests
	sender    *standby.Sender
	forwarder *standby.Forwarder
	standbys  *standby.Manager
}

func (w *world) newCell(id topology.CellID, number int, joined bool, writes time.Duration) *cell {
	c := &cell{world: w, id: id, number: number, joined: joined, writes: writes}
	c.createStores()
	c.process = c.newProcess()
	return c
}

// createStores gives the cell empty stores. The cell must not be running.
func (c *cell) createStores() {
	dir := c.t.TempDir()
	db, err := pebbledb.Open(pebbledb.Config{Dir: filepath.Join(dir, "store")})
	must(c.t, err)
	c.t.Cleanup(func() { must(c.t, db.Close()) })
	rows, err := directory.Open(c.t.Context(), migrated.File(c.t, dir), time.Now, c.log)
	must(c.t, err)
	c.t.Cleanup(func() { must(c.t, rows.Close()) })
	c.store, c.db, c.marks, c.rows = newWeakStore(c.writes), db, slowMarks{db.ReadState(), c.writes}, rows
}

func (c *cell) newProcess() *process {
	p := &process{
		cached: directory.NewCache(c.rows, directory.CacheConfig{}), bus: router.NewLocal(router.LocalConfig{}), readers: replica.NewReaders(c.marks),
		cluster: channel.NewCluster(channel.ClusterConfig{Cell: c.id, Logger: c.log}), presence: presence.NewMemory(time.Now),
	}
	p.partners = link.NewRequests(c.certificate("standbys", c.host(0)).Client(pki.RoleGateway), c.net.of(c.host(0)))
	p.sender = standby.NewSender(standby.SenderDeps{
		Directory: p.cached, Web: faultyTransport{p.partners, &c.partnerFault}, Gateways: c.leases.apiAddrs, Bus: p.bus, Log: c.log,
	})
	p.cached.SetConfirmer(p.sender.ConfirmDirectory)
	p.forwarder = standby.NewForwarder(p.readers, p.sender)
	p.unread = unread.New(p.cached, p.cluster, p.forwarder, p.bus)
	p.inbox = &inbox.Service{Directory: p.cached, Channels: p.cluster, Store: p.forwarder, Unread: p.unread, Bus: p.bus, Now: time.Now}
	p.roster = roster.New(roster.Config{}, p.cached, p.cluster, p.bus, time.Now, c.log)
	p.source = &replica.Source{Directory: p.cached, Channels: p.cluster, Log: c.store, History: c.db.History(), Marks: p.readers, Readers: p.readers, Presence: p.presence}
	p.requests = link.NewRequests(c.certificate("moves", c.host(0)).Client(pki.RoleGateway), c.net.of(c.host(0)))
	p.orders = replica.NewOrders(replica.Target{
		Directory: p.cached, Channels: p.cluster, Marks: p.readers, Web: p.requests, Own: p.source, Log: c.log,
	}, p.bus)
	p.standbys = standby.NewManager(standby.Deps{
		Cell: c.id, Target: p.orders.Target(), Sender: p.sender, Channels: p.cluster, Bus: p.bus, DrainOutbox: p.roster.Drain, Log: c.log,
		ProbeLog: func(context.Context) error { return nil }, // a weakStore does not fail
		AfterLoss: func(ctx context.Context, a cellapi.Assignment) error {
			return recovery.AfterLoss(ctx, recovery.Deps{Directory: p.cached, Channels: p.cluster, Marks: p.readers, Now: time.Now}, a)
		},
	})
	return p
}

// host returns the address of gateway i, counting from 1. The rest of the process uses host 0.
func (c *cell) host(i int) string { return fmt.Sprintf("10.1.%d.%d", c.number, i) }

// hosts returns all of the cell's addresses.
func (c *cell) hosts() (hs []string) {
	for i := range gateways + 1 {
		hs = append(hs, c.host(i))
	}
	return hs
}

func (c *cell) serverID(i int) topology.ServerID {
	return topology.ServerID(fmt.Sprintf("%s-cs-%d", c.id, i+1))
}

func (c *cell) gatewayID(i int) topology.GatewayID {
	return topology.GatewayID(fmt.Sprintf("%s-gw-%d", c.id, i+1))
}

func (c *cell) certificate(name, host string) *pki.Bundle {
	return c.issue(pki.Identity{Region: "eu", Cell: c.id, Role: pki.RoleGateway, Name: name}, host)
}

func (c *cell) startAll() {
	c.start(string(c.id)+"-standbys", c.runSender, c.forwarder.Run, c.standbys.Run)
	c.start(string(c.id)+"-roster", c.roster.Run)
	c.start(string(c.id)+"-moves", c.carryMoves)
	for i := range servers {
		c.startServer(c.serverID(i))
	}
	for i := range gateways {
		c.startGateway(i)
	}
}

// crash crashes the whole process and restarts it after the given downtime.
func (c *cell) crash(away time.Duration) {
	c.world.crash(string(c.id))
	time.Sleep(away)
	c.restart()
}

func (c *cell) restart() {
	c.process = c.newProcess()
	c.startAll()
}

func (c *cell) runSender(ctx context.Context, ready func()) error {
	defer func() { _ = c.partners.Close() }() // the requests in flight have been canceled
	return c.sender.Run(ctx, ready)
}

func (c *cell) carryMoves(ctx context.Context, ready func()) error {
	defer func() { _ = c.requests.Close() }() // no requests are in flight
	return c.orders.Run(ctx, ready)
}

func (c *cell) startServer(id topology.ServerID) {
	cfg := channel.Default()
	cfg.ID, cfg.Cell = id, c.id
	store := msglog.Store(c.store)
	if c.joined {
		store = joinedStore{c.store}
	}
	s, err := channel.New(cfg, channel.Deps{
		Log: msglog.Breakable(store, id), History: c.db.History(), Events: c.db.Events(), Bus: c.bus,
		Directory: directory.ForChannels(c.cached.Fresh()), Peers: c.cluster, Now: failpoint.Clock(string(id)), Logger: c.log, Tap: c.tap(id),
		Live: func() []topology.ServerID { return c.leases.servers(c.id) }, Standby: c.sender,
	})
	must(c.t, err)
	c.cluster.Add(s)
	p := c.start(string(id), s.Run, c.leases.server(seat{c.id, id}))
	p.drain = s.Drain
}

// tap returns a hook that records a server's committed changes in the history.
func (c *cell) tap(id topology.ServerID) func(topology.ChannelRef, topology.Token, []change.Change, bool) {
	return func(ch topology.ChannelRef, t topology.Token, cs []change.Change, recovered bool) {
		state := ""
		if recovered {
			state = history.Recovered
		}
		for _, one := range cs {
			c.rec.Add(history.Record{
				Kind: history.Append, Workspace: ch.Workspace, Cell: c.id, Epoch: topology.Epoch(ch.Generation), Channel: ch.Channel, Rev: one.Rev, Token: t,
				By: id, MessageID: one.ID, State: state,
			})
		}
	}
}

func (c *cell) startGateway(i int) {
	id, at := c.gatewayID(i), c.host(i+1)
	b := c.certificate(string(id), at)
	entry := regions.Gateway{
		ID: id, Cell: c.id, Incarnation: c.run(), LinkAddr: fmt.Sprintf("%s:%d", at, linkPort), APIAddr: fmt.Sprintf("%s:%d", at, apiPort),
	}
	g, err := gateway.New(gateway.Config{
		ID: id, Cell: c.id, Region: "eu", Incarnation: entry.Incarnation, Listen: entry.LinkAddr, Net: c.net.of(at),
	}, gateway.Deps{
		TLS: b.Server(pki.RoleEdge), Directory: c.cached.Fresh(), Servers: c.cluster, Bus: c.bus, Unread: c.unread, Inbox: c.inbox, Presence: c.presence,
		Now: time.Now, Log: c.log,
	})
	must(c.t, err)
	serve := &h3.Server{
		Addr: entry.APIAddr, TLS: b.Server(pki.RoleEdge, pki.RoleControl, pki.RoleGateway), Log: c.log, Net: c.net.of(at),
		Handler: api.Handler(api.Deps{
			Cell: c.id, Directory: c.cached, Roles: c.cached, Roster: c.roster, Channels: c.cluster, Unread: c.unread, Inbox: c.inbox,
			Marks: c.forwarder, Now: time.Now, Log: c.log, Moves: c.orders, Source: c.source, Standbys: c.standbys, Presence: c.presence,
		}),
	}
	p := c.start(string(id), g.Run, serve.Run, c.leases.gateway(entry))
	p.drain = func(ctx context.Context) error {
		c.leases.forgetGateway(id)
		return g.Drain(ctx)
	}
}
