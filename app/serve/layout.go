package serve

import (
	"cmp"
	"context"
	"net"
	"path/filepath"
	"strconv"
	"time"

	"parley/app/oneprocess"
	"parley/app/roles"
	"parley/controlplane/node"
	"parley/internal/auth/machinerole"
	"parley/internal/netaddr"
	"parley/internal/topology"
	"parley/internal/transport/freeport"
	"parley/regions"
)

const (
	loopback = "127.0.0.1"
	// drainTimeout is short because the workspaces have left before the roles stop.
	drainTimeout = 2 * time.Second
	// replicaDrainTimeout lets a replica hand its channels to the others.
	replicaDrainTimeout = 20 * time.Second
	// memberElection is the Raft election timeout in a cluster of machines. A user may have to wait for an
	// election and then for a failover.
	memberElection = 500 * time.Millisecond
	// maxConfiguredPeers is the limit of node.Config.Peers.
	maxConfiguredPeers = 9
)

// The ports of a machine that advertises an address, as offsets from cluster_port.
const (
	etcdPort = iota
	linkPort // with UDP; with TCP, it ends a fault
	apiPort
	controlPort
	raftPort // a replica's channel server uses it instead
	relayPort
	// The others are on the loopback address.
	localControlPort
	operatorPort
	etcdPeerPort
	etcdHTTPPort
	clusterPorts
)

// addresses holds the internal listen addresses.
type addresses struct {
	Control  string `json:"control"` // on the loopback address
	Raft     string `json:"raft"`
	Etcd     string `json:"etcd"`
	EtcdPeer string `json:"etcd_peer"`
	Link     string `json:"link"`     // UDP
	API      string `json:"api"`      // UDP
	Operator string `json:"operator"` // the edge's listener for operator commands

	// Only with an advertised address:
	SharedControl string `json:"shared_control,omitempty"`
	Relay         string `json:"relay,omitempty"`
	EtcdHTTP      string `json:"etcd_http,omitempty"`
}

// controlAPI returns the address at which other control nodes reach this machine's.
func (a addresses) controlAPI() string { return cmp.Or(a.SharedControl, a.Control) }

// placeholderAddresses lets the roles validate their settings before ports are assigned.
func placeholderAddresses() addresses {
	const a = loopback + ":1"
	return addresses{Control: a, Raft: a, Etcd: a, EtcdPeer: a, Link: a, API: a, Operator: a}
}

// advertised returns the address of a port that other machines connect to.
func (c Config) advertised(offset int) string {
	return net.JoinHostPort(c.Advertise, strconv.Itoa(c.ClusterPort+offset))
}

// clusterAddresses returns the addresses that follow from advertise and cluster_port, if any.
func (c Config) clusterAddresses() addresses {
	if c.Advertise == "" {
		return addresses{}
	}
	host := loopback
	if netaddr.IsLoopback(c.Advertise) { // nodes on one machine may differ only in that address
		host = c.Advertise
	}
	local := func(offset int) string { return net.JoinHostPort(host, strconv.Itoa(c.ClusterPort+offset)) }
	return addresses{
		Etcd: c.advertised(etcdPort), Link: c.advertised(linkPort), API: c.advertised(apiPort), SharedControl: c.advertised(controlPort),
		Raft: c.advertised(raftPort), Relay: c.advertised(relayPort),
		Control: local(localControlPort), Operator: local(operatorPort), EtcdPeer: local(etcdPeerPort), EtcdHTTP: local(etcdHTTPPort),
	}
}

// publicListeners returns the addresses for users, starting with the main one, and for monitoring.
func (c Config) publicListeners() (all []roles.Address) {
	add := func(setting, addr string) {
		if addr != "" {
			all = append(all, roles.Address{Setting: setting, Protocol: "tcp", Addr: addr})
		}
	}
	if c.runs(machinerole.Edge) {
		if add("listen", c.listen()); c.Listen == "" && c.Join == "" {
			all[0].Setting = "url"
		}
		add("http_listen", c.httpListen())
	}
	add("admin", c.Admin)
	add("metrics_listen", c.MetricsListen)
	return all
}

// clusterListeners returns the addresses that other machines connect to.
func (c Config) clusterListeners() (all []roles.Address) {
	protocols := [...]string{etcdPort: "tcp", linkPort: "udp", apiPort: "udp", controlPort: "tcp", raftPort: "tcp", relayPort: "tcp"}
	used := [...]bool{
		etcdPort: c.runs(machinerole.Control), linkPort: c.runs(machinerole.Cell), apiPort: c.runs(machinerole.Cell), controlPort: true,
		raftPort: !c.isAgent() || c.Cell != "", relayPort: c.runs(machinerole.Edge),
	}
	for offset, protocol := range protocols {
		if c.Advertise != "" && used[offset] {
			all = append(all, roles.Address{Setting: "advertise, cluster_port", Protocol: protocol, Addr: c.advertised(offset)})
		}
	}
	return all
}

// assignAddresses returns the addresses for this run. It replaces a loopback port that is not free,
// because only this process and its operator file name it. Without an advertised address, it starts
// from the ports of the previous run.
func (c Config) assignAddresses(ctx context.Context, previous addresses) (addresses, error) {
	taken := append(c.publicListeners(), c.clusterListeners()...)
	if err := cmp.Or(c.checkAdvertise(ctx), roles.CheckFree(ctx, taken...)); err != nil {
		return previous, err
	}
	type slot struct {
		protocol string
		addr     *string
	}
	a := c.clusterAddresses()
	slots := []slot{{"tcp", &a.Control}, {"tcp", &a.EtcdPeer}, {"tcp", &a.Operator}}
	if c.Advertise == "" {
		a = previous
		a.SharedControl, a.Relay, a.EtcdHTTP = "", "", ""
		slots = append(slots, slot{"tcp", &a.Raft}, slot{"tcp", &a.Etcd}, slot{"udp", &a.Link}, slot{"udp", &a.API})
	} else {
		slots = append(slots, slot{"tcp", &a.EtcdHTTP})
	}
	for _, s := range slots {
		taken = append(taken, roles.Address{Protocol: s.protocol, Addr: *s.addr})
		if host, _, _ := net.SplitHostPort(*s.addr); (host == loopback || c.Advertise != "") && roles.CheckFree(ctx, taken...) == nil {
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

func (c Config) process(id identity, name string) roles.Process {
	return roles.Process{
		Dir: filepath.Join(c.Data, name), CertDir: c.certDir(name), DrainMax: drainTimeout, TraceEndpoint: c.TraceEndpoint,
		Zone: id.Zone, EtcdPerMachine: id.Member && !c.isAgent(),
	}
}

// etcdEndpoints returns the machine's own etcd or, for an agent, those of the others.
func (id identity) etcdEndpoints(a addresses) []string {
	if len(id.Etcd) > 0 {
		return id.Etcd
	}
	return []string{a.Etcd}
}

func (c Config) etcd(id identity, a addresses) regions.EtcdConfig {
	return regions.EtcdConfig{Dir: filepath.Join(c.Data, id.etcdName()), ClientAddr: a.Etcd, PeerAddr: a.EtcdPeer, HTTPAddr: a.EtcdHTTP, TLSDir: c.certDir(id.etcdName())}
}

func (s *server) control() roles.Control {
	r, id, a := roles.DefaultControl(), s.current(), s.state.Addresses
	r.Process, r.ID, r.RaftAddr, r.APIAddr = s.process(id, firstControlID), id.ControlID, a.Raft, a.controlAPI()
	r.Peers = []roles.Peer{{ID: id.ControlID, RaftAddr: a.Raft, APIURL: "https://" + a.controlAPI()}}
	for _, p := range id.Peers[:min(len(id.Peers), maxConfiguredPeers-1)] {
		r.Peers = append(r.Peers, roles.Peer{ID: p.ControlID, RaftAddr: p.RaftAddr, APIURL: "https://" + p.ControlAddr})
	}
	r.BootstrapTokenFile, r.OneProcess, r.PlainHTTP = oneprocess.OperatorTokenFile(s.Data), s.Advertise == "", true
	r.BootstrapTokenTTL = 0 // it is the machine's own token
	r.Machine = &node.MachineConfig{Build: s.Build, CADir: s.caDir(), Local: s.localServices(), Recover: func() { s.stop(errRecover) }}
	r.Machine.Moved, r.Machine.SetAuthority, r.Machine.CheckFit = s.movedPeer, s.setAuthority, s.checkFit
	r.Machine.ValidateStores, r.Machine.CanWrite, r.Machine.Repaired = s.validateStores, s.canWrite, s.latestRepair
	r.Machine.Started, r.Machine.Duplicate = s.started.Load, func(addr string) { s.stop(s.errDuplicate(addr)) }
	r.Machine.Secrets = func() []string { return secretsOf(s.allSettings()) }
	r.Machine.Expected = func(machine string) { s.expected.Store(&expectation{machine, time.Now()}) }
	if s.Advertise != "" {
		r.Site, r.Election, r.Machine.LocalAddr = id.Region, memberElection, a.Control
		r.FailoverAfter = 0 // selects the adaptive timeout
	}
	return r
}

func (c Config) cell(id identity, a addresses) roles.Cell {
	r := roles.DefaultCell()
	r.Process, r.ID, r.Region, r.Etcd = c.process(id, id.Name), topology.CellID(id.cellID()), topology.RegionID(id.Region), id.etcdEndpoints(a)
	r.Joined, r.Hooks = id.Member, c.Hooks
	r.Servers = []topology.ServerID{topology.ServerID(id.Name + "-cs-1")}
	r.Gateways = []roles.Gateway{{ID: topology.GatewayID(id.Name + "-gw-1"), LinkAddr: a.Link, APIAddr: a.API}}
	r.Files, r.Backup, r.Notifications, r.SSO = c.Files, c.backup(), c.notifications(), c.SSO
	r.Outbound, r.Secrets, r.LinkPreviews, r.CacheBytes = c.Outbound, c.Secrets, c.LinkPreviews, c.CacheBytes
	return r
}

func (c Config) edge(id identity, a addresses) roles.Edge {
	r := roles.DefaultEdge()
	r.Process, r.ID, r.Region, r.Etcd = c.process(id, id.EdgeID), topology.EdgeID(id.EdgeID), topology.RegionID(id.Region), id.etcdEndpoints(a)
	r.Listen, r.URL, r.PlainHTTP, r.PublicCerts, r.Proxies = c.listen(), c.origin().String(), !c.servesTLS(), c.PublicCerts, c.proxies()
	r.DrainSpread, r.Outbound, r.Apps, r.RelayAddr = drainTimeout/2, c.Outbound, c.Apps, a.Relay
	if own, ok := c.machineOrigin(); ok {
		r.MachineURL = own.String()
	} else if own := c.trialURL(); id.Member && own != "" {
		r.URL, r.Origins = own, []string{r.URL}
	}
	return r
}

// trialURL returns the URL of this node's own listener in a trial with several nodes on one machine, or "".
// No DNS record or load balancer leads there, so browsers need that URL to fail over.
func (c Config) trialURL() string {
	o := c.origin()
	host, port, _ := net.SplitHostPort(c.listen())
	if o.secure || c.PlainHTTP || !netaddr.IsLoopback(o.host) || !netaddr.IsLoopback(host) || port == o.port && o.host == "localhost" {
		return ""
	}
	return origin{host: host, port: port}.String()
}
