package serve

import (
	"context"
	"net"
	"path/filepath"
	"strconv"
	"time"

	"parley/app/oneprocess"
	"parley/app/roles"
	"parley/internal/freeport"
	"parley/internal/topology"
	"parley/regions"
)

// Names of the region and its roles. They are recorded in the data directory and cannot change.
const (
	region    topology.RegionID = "main"
	cellID    topology.CellID   = "main-1"
	edgeID    topology.EdgeID   = "main-edge-1"
	controlID                   = "control-1"
	etcdID                      = "etcd-main"
)

const (
	loopback = "127.0.0.1"
	// drainTimeout is short because all roles stop together, so none can take over work.
	drainTimeout = 2 * time.Second
)

// addresses holds the internal listen addresses.
type addresses struct {
	Control  string `json:"control"`
	Raft     string `json:"raft"`
	Etcd     string `json:"etcd"`
	EtcdPeer string `json:"etcd_peer"`
	Link     string `json:"link"`     // UDP
	API      string `json:"api"`      // UDP
	Operator string `json:"operator"` // the edge's listener for operator commands
}

// placeholderAddresses lets the roles validate their settings before ports are assigned.
func placeholderAddresses() addresses {
	const a = loopback + ":1"
	return addresses{a, a, a, a, a, a, a}
}

// advertised returns the address of the nth port that other machines connect to.
func (c Config) advertised(n int) string {
	return net.JoinHostPort(c.Advertise, strconv.Itoa(c.ClusterPort+n))
}

// configuredListeners returns the addresses that the operator has chosen.
func (c Config) configuredListeners() []roles.Address {
	all := []roles.Address{{Setting: "listen", Protocol: "tcp", Addr: c.listen()}}
	add := func(setting, protocol, addr string) {
		if addr != "" {
			all = append(all, roles.Address{Setting: setting, Protocol: protocol, Addr: addr})
		}
	}
	if c.Listen == "" {
		all[0].Setting = "url"
	}
	add("http_listen", "tcp", c.httpListen())
	add("admin", "tcp", c.Admin)
	add("metrics_listen", "tcp", c.MetricsListen)
	if c.Advertise != "" {
		for n, protocol := range []string{"tcp", "udp", "udp"} {
			add("advertise, cluster_port", protocol, c.advertised(n))
		}
	}
	return all
}

// assignAddresses returns the addresses for this run. A loopback port of the previous run is kept
// if it is free and replaced otherwise, because only this process and its operator file name it.
func (c Config) assignAddresses(ctx context.Context, a addresses) (addresses, error) {
	taken := c.configuredListeners()
	if err := roles.CheckFree(ctx, taken...); err != nil {
		return a, err
	}
	type slot struct {
		protocol string
		addr     *string
	}
	slots := []slot{{"tcp", &a.Control}, {"tcp", &a.Raft}, {"tcp", &a.EtcdPeer}, {"tcp", &a.Operator}}
	if c.Advertise == "" {
		slots = append(slots, slot{"tcp", &a.Etcd}, slot{"udp", &a.Link}, slot{"udp", &a.API})
	} else {
		a.Etcd, a.Link, a.API = c.advertised(0), c.advertised(1), c.advertised(2)
	}
	for _, s := range slots {
		taken = append(taken, roles.Address{Protocol: s.protocol, Addr: *s.addr})
		if host, _, _ := net.SplitHostPort(*s.addr); host == loopback && roles.CheckFree(ctx, taken...) == nil {
			continue
		}
		port, err := freeport.Next(ctx)
		if err != nil {
			return a, err
		}
		*s.addr = net.JoinHostPort(loopback, strconv.Itoa(port))
		taken[len(taken)-1].Addr = *s.addr
	}
	return a, nil
}

func (c Config) caDir() string              { return filepath.Join(c.Data, "ca") }
func (c Config) certDir(name string) string { return filepath.Join(c.Data, "certs", name) }

func (c Config) process(name string) roles.Process {
	return roles.Process{Dir: filepath.Join(c.Data, name), CertDir: c.certDir(name), DrainMax: drainTimeout, TraceEndpoint: c.TraceEndpoint}
}

func (c Config) etcd(a addresses) regions.EtcdConfig {
	return regions.EtcdConfig{Dir: filepath.Join(c.Data, etcdID), ClientAddr: a.Etcd, PeerAddr: a.EtcdPeer, TLSDir: c.certDir(etcdID)}
}

func (c Config) control(a addresses) roles.Control {
	r := roles.DefaultControl()
	r.Process, r.ID, r.RaftAddr, r.APIAddr = c.process(controlID), controlID, a.Raft, a.Control
	r.Peers = []roles.Peer{{ID: controlID, RaftAddr: a.Raft, APIURL: "https://" + a.Control}}
	r.BootstrapTokenFile, r.OneProcess, r.PlainHTTP = oneprocess.OperatorTokenFile(c.Data), true, true
	return r
}

func (c Config) cell(a addresses) roles.Cell {
	r := roles.DefaultCell()
	r.Process, r.ID, r.Region, r.Etcd = c.process(string(cellID)), cellID, region, []string{a.Etcd}
	r.Servers = []topology.ServerID{topology.ServerID(cellID + "-cs-1")}
	r.Gateways = []roles.Gateway{{ID: topology.GatewayID(cellID + "-gw-1"), LinkAddr: a.Link, APIAddr: a.API}}
	r.Files, r.Backup, r.Notifications, r.SSO = c.Files, c.backup(), c.notifications(), c.SSO
	r.Outbound, r.Secrets = c.Outbound, c.Secrets
	return r
}

func (c Config) edge(a addresses) roles.Edge {
	r := roles.DefaultEdge()
	r.Process, r.ID, r.Region, r.Etcd = c.process(string(edgeID)), edgeID, region, []string{a.Etcd}
	r.Listen, r.URL, r.PlainHTTP, r.PublicCerts, r.Proxies = c.listen(), c.origin().String(), !c.servesTLS(), c.PublicCerts, c.proxies()
	r.DrainSpread, r.Outbound = drainTimeout/2, c.Outbound
	return r
}
