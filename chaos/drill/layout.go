package drill

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"parley/app/engineset"
	"parley/app/roles"
	"parley/cell/blob/s3"
	"parley/internal/detour"
	"parley/internal/pki"
	"parley/internal/rig"
	"parley/internal/topology"
)

// layout lists the processes and addresses of the drill cluster: three control nodes and two
// regions, each with three etcd members, a cell, a spare cell and an edge. Edges reach each gateway
// through a UDP proxy that can delay or block either direction. The first region's cell reaches its
// engines through TCP proxies.
type layout struct {
	rig.Place
	regions []region
	control []controlNode
	mail    mailbox
	token   string
	quota   int64 // posts per second, per workspace and channel server

	oldConfigs bool // the old binary must accept the config files

	// These are set only in a cluster with three sites.
	failoverAfter time.Duration
	backup        *roles.Backup // of the first cell
}

type region struct {
	id    topology.RegionID
	etcd  []rig.Member
	cell  cell
	spare []cell // one on embedded stores, none on engines; see startSpares
	edge  edge
	// etcdVia, if set, is the TCP proxy through which the control plane reaches the only etcd member.
	etcdVia string
}

// cells returns all cells of the region, running or not.
func (r region) cells() []cell { return append([]cell{r.cell}, r.spare...) }

type cell struct {
	id        topology.CellID
	processes []cellProcess
	stores    roles.Engines
	s3        s3.Config     // unset on embedded stores
	proxies   []engineProxy // one per engine node
	gateways  []gateway
	servers   []topology.ServerID
}

// cellProcess describes one process of a cell and the components that it hosts.
type cellProcess struct {
	name, admin string
	gateways    []gateway
	servers     []topology.ServerID
	workers     []string
	serverAddr  string // channel server address for the cell's other processes; "" = none
}

// hosts reports whether a gateway or channel server is in the process.
func (u cellProcess) hosts(part string) bool {
	return slices.Contains(u.servers, topology.ServerID(part)) ||
		slices.ContainsFunc(u.gateways, func(g gateway) bool { return string(g.id) == part })
}

func (c cell) names() (out []string) {
	for _, u := range c.processes {
		out = append(out, u.name)
	}
	return out
}

// gateway holds a gateway's listen addresses and the proxy addresses (linkVia, apiVia) that edges
// dial.
type gateway struct {
	id        topology.GatewayID
	link, api string
	linkVia   string
	apiVia    string
}

type edge struct {
	id            topology.EdgeID
	listen, admin string
	relay         string // "" = it does not relay
}

type controlNode struct{ id, raft, api, admin, site string }

const (
	raftMembers     = 3
	gatewaysPerCell = 2
	serversPerCell  = 2
)

// newLayout allocates ports and looks up the addresses of the cells' engines, if any.
func newLayout(ctx context.Context, dir string, cfg Config) (*layout, error) {
	engines := cfg.Engines
	p := ports{rig.NewPorts(ctx)}
	defer p.Release()
	place, err := rig.Open(dir)
	if err != nil {
		return nil, err
	}
	l := &layout{Place: place, token: "pot_drill", quota: cfg.quota(), oldConfigs: cfg.OldBinary != ""}
	for _, id := range []topology.RegionID{"eu", "us"} {
		r := region{id: id, cell: p.cell(topology.CellID(id + "-1"))}
		for i := range raftMembers {
			r.etcd = append(r.etcd, rig.Member{Name: fmt.Sprintf("etcd-%s-%d", id, i+1), Client: p.TCP(), Peer: p.TCP()})
		}
		if engines == "" {
			r.spare = []cell{p.cell(topology.CellID(id + "-2"))}
		} else if len(l.regions) == 0 {
			r.cell.processes = p.split(r.cell)
		}
		r.edge = edge{id: topology.EdgeID(id + "-edge-1"), listen: p.TCP(), admin: p.TCP()}
		l.regions = append(l.regions, r)
	}
	for i := range raftMembers {
		l.control = append(l.control, controlNode{fmt.Sprintf("control-%d", i+1), p.TCP(), p.TCP(), p.TCP(), ""})
	}
	for i := range l.regions {
		if engines == "" {
			continue
		}
		if err := l.useEngines(ctx, &l.regions[i].cell, engineset.Set{Script: engines, Name: engineSets[i]}); err != nil {
			return nil, err
		}
	}
	if c := &l.regions[0].cell; engines != "" {
		c.proxies = p.engineProxies(c.stores)
		c.stores.Via = detour.Map{}
		for _, w := range c.proxies {
			c.stores.Via[w.target] = w.listen
		}
	}
	return l, p.Err
}

// ports allocates free ports for the cluster's components.
type ports struct{ *rig.Ports }

// cell lays out a single-process cell.
func (p ports) cell(id topology.CellID) cell {
	c := cell{id: id}
	for i := range gatewaysPerCell {
		c.gateways = append(c.gateways, gateway{
			id: topology.GatewayID(fmt.Sprintf("%s-gw-%d", c.id, i+1)), link: p.UDP(), api: p.UDP(), linkVia: p.UDP(), apiVia: p.UDP(),
		})
	}
	for i := range serversPerCell {
		c.servers = append(c.servers, topology.ServerID(fmt.Sprintf("%s-cs-%d", c.id, i+1)))
	}
	c.processes = []cellProcess{{name: string(c.id), admin: p.TCP(), gateways: c.gateways, servers: c.servers, workers: roles.DefaultCell().Workers}}
	return c
}

// split lays out a cell with one process per gateway, one per channel server and one for all
// workers.
func (p ports) split(c cell) (out []cellProcess) {
	for _, s := range c.servers {
		out = append(out, cellProcess{name: string(s), admin: p.TCP(), servers: []topology.ServerID{s}, serverAddr: p.TCP()})
	}
	for _, g := range c.gateways {
		out = append(out, cellProcess{name: string(g.id), admin: p.TCP(), gateways: []gateway{g}})
	}
	return append(out, cellProcess{name: string(c.id) + "-workers", admin: p.TCP(), workers: roles.DefaultCell().Workers})
}

func (l *layout) process(name, certs, admin string) roles.Process {
	return roles.Process{Dir: filepath.Join(l.Dir, name), CertDir: certs, Admin: admin, DrainMax: drainTimeout}
}

func (l *layout) controlConfig(n controlNode) (string, error) {
	certs, err := l.Certs(pki.Identity{Role: pki.RoleControl, Name: n.id})
	if err != nil {
		return "", err
	}
	tokens, err := l.Secret("operator-token", l.token)
	if err != nil {
		return "", err
	}
	c := roles.DefaultControl()
	c.Process = l.process(n.id, certs, n.admin)
	c.ID, c.RaftAddr, c.APIAddr, c.BootstrapTokenFile = n.id, n.raft, n.api, tokens
	c.Site, c.FailoverAfter = n.site, cmp.Or(l.failoverAfter, c.FailoverAfter)
	for _, p := range l.control {
		c.Peers = append(c.Peers, roles.Peer{ID: p.id, RaftAddr: p.raft, APIURL: "https://" + p.api})
	}
	return l.writeConfig(n.id, c, roles.DefaultControl())
}

func (r region) etcdClients() (out []string) {
	for _, m := range r.etcd {
		out = append(out, m.Client)
	}
	return out
}

func (l *layout) cellConfig(r region, in cell, u cellProcess) (string, error) {
	certs, err := l.Certs(pki.Identity{Region: r.id, Cell: in.id, Role: pki.RoleGateway, Name: u.name})
	if err != nil {
		return "", err
	}
	c := roles.DefaultCell()
	c.Process = l.process(u.name, certs, u.admin)
	c.WorkspacePostsPerS = int(l.quota)
	c.ID, c.Region, c.Etcd, c.Servers, c.Workers = in.id, r.id, r.etcdClients(), u.servers, u.workers
	c.ProcessID, c.ServerAddr = u.name, u.serverAddr
	if !l.oldConfigs {
		c.Stores, c.Files.S3 = in.stores, in.s3
		l.mail.configure(&c.Notifications, l.regions[0].edge.url())
	}
	if l.backup != nil && in.id == l.regions[0].cell.id {
		c.Backup = *l.backup
	}
	for _, g := range u.gateways {
		c.Gateways = append(c.Gateways, roles.Gateway{ID: g.id, LinkAddr: g.linkVia, APIAddr: g.apiVia, LinkListen: g.link, APIListen: g.api})
	}
	return l.writeConfig(u.name, c, roles.DefaultCell())
}

func (l *layout) edgeConfig(r region) (string, error) {
	certs, err := l.Certs(pki.Identity{Region: r.id, Role: pki.RoleEdge, Name: string(r.edge.id)})
	if err != nil {
		return "", err
	}
	c := roles.DefaultEdge()
	c.Process = l.process(string(r.edge.id), certs, r.edge.admin)
	c.ID, c.Region, c.Listen, c.URL, c.PlainHTTP, c.Etcd = r.edge.id, r.id, r.edge.listen, r.edge.url(), true, r.etcdClients()
	c.DrainSpread, c.RelayAddr = drainSpread, r.edge.relay
	for _, other := range l.regions {
		cold := roles.ColdCell{Cell: other.cell.id}
		for _, g := range other.cell.gateways {
			cold.APIAddrs = append(cold.APIAddrs, g.apiVia)
			cold.LinkAddrs = append(cold.LinkAddrs, g.linkVia)
		}
		c.ColdCells = append(c.ColdCells, cold)
	}
	return l.writeConfig(string(r.edge.id), c, roles.DefaultEdge())
}

func (e edge) url() string { return "http://" + e.listen }

func (l *layout) controlURLs() (out []string) {
	for _, n := range l.control {
		out = append(out, "https://"+n.api)
	}
	return out
}
