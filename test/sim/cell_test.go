//go:build failpoints

package sim_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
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
	"parley/cell/replica"
	"parley/cell/roster"
	"parley/cell/router"
	"parley/cell/unread"
	"parley/chaos/history"
	"parley/internal/failpoint"
	"parley/internal/h3"
	"parley/internal/link"
	"parley/internal/pki"
	"parley/internal/topology"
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
	joined bool // servers batch several shards into one write
	store  *weakStore
	db     *pebbledb.DB
	marks  readstate.Store
	rows   *directory.Directory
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
}

func (w *world) newCell(id topology.CellID, number int, dir string, joined bool, writes time.Duration) *cell {
	c := &cell{world: w, id: id, number: number, joined: joined, store: newWeakStore(writes)}
	must(w.t, os.Mkdir(dir, 0o700))
	var err error
	c.db, err = pebbledb.Open(pebbledb.Config{Dir: filepath.Join(dir, "store")})
	must(w.t, err)
	w.t.Cleanup(func() { must(w.t, c.db.Close()) })
	c.marks = slowMarks{c.db.ReadState(), writes}
	c.rows, err = directory.Open(w.t.Context(), filepath.Join(dir, "directory.db"), time.Now, w.log)
	must(w.t, err)
	w.t.Cleanup(func() { must(w.t, c.rows.Close()) })
	c.process = c.newProcess()
	return c
}

func (c *cell) newProcess() *process {
	p := &process{
		cached: directory.NewCache(c.rows, directory.CacheConfig{}), bus: router.NewLocal(router.LocalConfig{}), readers: replica.NewReaders(c.marks),
		cluster: channel.NewCluster(channel.ClusterConfig{Cell: c.id, Logger: c.log}), presence: presence.NewMemory(time.Now),
	}
	p.unread = unread.New(p.cached, p.cluster, p.readers, p.bus)
	p.inbox = &inbox.Service{Directory: p.cached, Channels: p.cluster, Store: p.readers, Unread: p.unread, Bus: p.bus, Now: time.Now}
	p.roster = roster.New(roster.Config{}, p.cached, p.cluster, p.bus, time.Now, c.log)
	p.source = &replica.Source{Directory: p.cached, Channels: p.cluster, Log: c.store, History: c.db.History(), Marks: p.readers, Readers: p.readers, Presence: p.presence}
	p.requests = link.NewRequests(c.certificate("moves", c.host(0)).Client(pki.RoleGateway), c.net.of(c.host(0)))
	p.orders = replica.NewOrders(replica.Target{
		Directory: p.cached, Channels: p.cluster, Marks: p.readers, Web: p.requests, Own: p.source, Log: c.log,
	}, p.bus)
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
	c.process = c.newProcess()
	c.startAll()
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
		Live: func() []topology.ServerID { return c.leases.servers(c.id) },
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
			Marks: c.readers, Now: time.Now, Log: c.log, Moves: c.orders, Source: c.source, Presence: c.presence,
		}),
	}
	p := c.start(string(id), g.Run, serve.Run, c.leases.gateway(entry))
	p.drain = func(ctx context.Context) error {
		c.leases.forgetGateway(id)
		return g.Drain(ctx)
	}
}
