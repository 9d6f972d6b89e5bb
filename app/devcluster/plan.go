// Package devcluster runs a complete cluster in one process: a three-node control plane and several
// regions, each with etcd, cells and edges. It generates the configurations and runs the production
// roles, which communicate over TLS and QUIC on the loopback interface.
package devcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"parley/app/roles"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Config sets the size, data directory and ports of the cluster.
type Config struct {
	Regions  []topology.RegionID // 1 to 8, in order
	Cells    int                 // per region, 1 to 8
	Edges    int                 // per region, 1 to 8
	Gateways int                 // per cell, 1 to 8
	Servers  int                 // channel servers per cell, 1 to 8
	Data     string              // data directory
	// PortBase is the first port to assign, or 0 for any free ports. Assignments are saved in Data
	// and reused on restart.
	PortBase      int
	PortBaseGiven bool // PortBase was set explicitly and overrides the saved ports
	TLS           bool // serve clients over TLS
	Admin         bool // serve health checks, metrics and profiles on a separate port per role
	// QUIC makes edges reach the cells of their own region over QUIC too, instead of through memory.
	QUIC bool
	// RoundTrip is the simulated round-trip time between regions, 0 to 2 s.
	RoundTrip     time.Duration
	Notifications Notifications
	LinkPreviews  roles.LinkPreviews
	Apps          roles.Apps // loopback addresses are always allowed, because the cluster listens only there
}

// Default returns a configuration of two regions, each with two cells and one edge.
func Default() Config {
	return Config{
		Regions: []topology.RegionID{"eu", "us"}, Cells: 2, Edges: 1, Gateways: 2, Servers: 2,
		Data: "data", PortBase: 8400,
		Notifications: Notifications{PushDelay: time.Second, EmailDelay: 5 * time.Second, MailFrom: DefaultMailFrom},
	}
}

const (
	maxSize      = 8
	maxRoundTrip = 2 * time.Second // enough for a satellite link
)

// Validate returns all configuration errors, joined.
func (c Config) Validate() error {
	var errs []error
	check := func(ok bool, field, format string, args ...any) {
		if !ok {
			errs = append(errs, problem.Field(field, format, args...))
		}
	}
	check(len(c.Regions) >= 1 && len(c.Regions) <= maxSize, "regions", "must list 1 to %d regions", maxSize)
	seen := map[topology.RegionID]bool{}
	for _, r := range c.Regions {
		check(r != "" && strings.Trim(string(r), "abcdefghijklmnopqrstuvwxyz0123456789-") == "", "regions", "%q must have lower-case letters, digits and - only", r)
		check(!seen[r], "regions", "duplicate region %q", r)
		seen[r] = true
	}
	for _, n := range []struct {
		field string
		value int
	}{{"cells", c.Cells}, {"edges", c.Edges}, {"gateways", c.Gateways}, {"servers", c.Servers}} {
		check(n.value >= 1 && n.value <= maxSize, n.field, "must be between 1 and %d, not %d", maxSize, n.value)
	}
	check(c.PortBase == 0 || (c.PortBase >= 1024 && c.PortBase <= 65000), "port-base", "must be 0 or 1024 to 65000")
	check(c.RoundTrip >= 0 && c.RoundTrip <= maxRoundTrip, "round-trip", "must be between 0 and %s", maxRoundTrip)
	check(c.Data != "", "data", "is required")
	return errors.Join(append(errs, c.Notifications.validate()...)...)
}

// controlNodes is the smallest control plane size that tolerates one node failure.
const controlNodes = 3

// plan holds the name and address of every component.
type plan struct {
	control []controlPlan
	regions []regionPlan
	admin   map[string]string // admin address by role name
}

type controlPlan struct {
	id, raft, api string
	region        topology.RegionID
}

type regionPlan struct {
	id                   topology.RegionID
	etcdClient, etcdPeer string
	cells                []cellPlan
	edges                []edgePlan
}

type cellPlan struct {
	id       topology.CellID
	gateways []gatewayPlan
	servers  []topology.ServerID
}

type gatewayPlan struct {
	id        topology.GatewayID
	link, api string // UDP
}

type edgePlan struct {
	id    topology.EdgeID
	addr  string
	relay string // empty if there is only one region
}

// newPlan assigns names and ports to all components, starting with the user-facing ports.
func newPlan(ctx context.Context, c Config, log *slog.Logger) (plan, error) {
	ports, err := openPorts(ctx, c)
	if err != nil {
		return plan{}, err
	}
	var p plan
	p.regions = make([]regionPlan, len(c.Regions))
	for i, r := range c.Regions {
		p.regions[i].id = r
		for n := range c.Edges {
			id := fmt.Sprintf("%s-edge-%d", r, n+1)
			p.regions[i].edges = append(p.regions[i].edges, edgePlan{id: topology.EdgeID(id), addr: ports.tcp(id)})
		}
	}
	for n := range controlNodes {
		id := fmt.Sprintf("control-%d", n+1)
		p.control = append(p.control, controlPlan{id: id, api: ports.tcp(id + "/api"), region: c.Regions[n%len(c.Regions)]})
	}
	for n := range p.control {
		p.control[n].raft = ports.tcp(p.control[n].id + raftSuffix)
	}
	for i := range p.regions {
		r := &p.regions[i]
		r.etcdClient, r.etcdPeer = ports.tcp(string(r.id)+etcdSuffix), ports.tcp(string(r.id)+"/etcd-peer")
		for n := range c.Cells {
			r.cells = append(r.cells, planCell(c, fmt.Sprintf("%s-%d", r.id, n+1), ports))
		}
	}
	p.admin = map[string]string{}
	if c.Admin {
		for _, name := range p.names() {
			p.admin[name] = ports.tcp(name + "/admin")
		}
	}
	p.assignRelays(ports)
	if err := ports.save(); err != nil {
		return plan{}, err
	}
	if ports.moved {
		log.Warn("--port-base changed; reassigning all ports except those of Raft and etcd", "port_base", c.PortBase, "file", ports.file())
	}
	return p, nil
}

// assignRelays gives each edge a port at which it relays for other regions. These ports come last, so
// that the others do not depend on them.
func (p plan) assignRelays(ports *ports) {
	if len(p.regions) == 1 {
		return
	}
	for _, r := range p.regions {
		for i, e := range r.edges {
			r.edges[i].relay = ports.tcp(string(e.id) + "/relay")
		}
	}
}

// names returns the names of all edges, cells and control nodes.
func (p plan) names() (out []string) {
	for _, r := range p.regions {
		for _, e := range r.edges {
			out = append(out, string(e.id))
		}
		for _, c := range r.cells {
			out = append(out, string(c.id))
		}
	}
	for _, n := range p.control {
		out = append(out, n.id)
	}
	return out
}

func planCell(c Config, id string, ports *ports) cellPlan {
	cell := cellPlan{id: topology.CellID(id)}
	for n := range c.Gateways {
		g := fmt.Sprintf("%s-gw-%d", id, n+1)
		cell.gateways = append(cell.gateways, gatewayPlan{topology.GatewayID(g), ports.udp(g + linkSuffix), ports.udp(g + "/api")})
	}
	for n := range c.Servers {
		cell.servers = append(cell.servers, topology.ServerID(fmt.Sprintf("%s-cs-%d", id, n+1)))
	}
	return cell
}

// edgeURLs returns the URLs of all edges in region order.
func (p plan) edgeURLs(c Config) []EdgeInfo {
	scheme := "http"
	if c.TLS {
		scheme = "https"
	}
	var out []EdgeInfo
	for _, r := range p.regions {
		for _, e := range r.edges {
			out = append(out, EdgeInfo{Region: r.id, URL: scheme + "://" + e.addr})
		}
	}
	return out
}

// adminURLs returns the URLs of the roles' admin servers.
func (p plan) adminURLs() (out []AdminInfo) {
	for _, name := range p.names() {
		if addr, ok := p.admin[name]; ok {
			out = append(out, AdminInfo{name, "http://" + addr})
		}
	}
	return out
}

func (p plan) controlURLs() []string {
	out := make([]string, 0, len(p.control))
	for _, n := range p.control {
		out = append(out, "https://"+n.api)
	}
	return slices.Clip(out)
}
