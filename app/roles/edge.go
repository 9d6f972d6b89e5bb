package roles

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/edge"
	"parley/internal/auth/pki"
	"parley/internal/netaddr"
	"parley/internal/server/admin"
	"parley/internal/server/lifecycle"
	"parley/internal/server/tracing"
	"parley/internal/topology"
	"parley/internal/transport/outbound"
	"parley/regions"
	"parley/slack/importjob"
)

// Edge configures an edge.
type Edge struct {
	Process           `yaml:",inline"`
	ID                topology.EdgeID   `yaml:"id" doc:"name of the edge (required)"`
	Region            topology.RegionID `yaml:"region" doc:"region of the edge (required)"`
	Listen            string            `yaml:"listen" doc:"listen address (host:port) for clients (required)"`
	URL               string            `yaml:"url" doc:"public URL that clients connect to (required)"`
	MachineURL        string            `yaml:"machine_url" doc:"public URL that reaches only this edge, if several share url; clients move there when their edge is silent or farther away. The certificate must cover it"`
	RelayAddr         string            `yaml:"relay_addr" doc:"TCP host:port advertised to the edges of other regions, which relay through this edge when they cannot reach a cell directly; empty disables relaying"`
	RelayListen       string            `yaml:"relay_listen" doc:"listen address (host:port) for relaying, if different from relay_addr"`
	PlainHTTP         bool              `yaml:"plain_http" doc:"serve clients without TLS, for use behind a load balancer or on localhost"`
	PublicCerts       string            `yaml:"public_cert_dir" doc:"directory with the client-facing cert.pem and key.pem, tls.crt and tls.key, or fullchain.pem and privkey.pem; defaults to cert_dir"`
	Etcd              []string          `yaml:"etcd" doc:"addresses (host:port) of the region's etcd members (required)"`
	AcceptCluster     string            `yaml:"accept_cluster_id" doc:"ID of a Parley cluster to switch to; by default the edge follows only the first cluster that it saw"`
	Origins           []string          `yaml:"origins" doc:"web origins to allow in addition to the edge's own"`
	Proxies           []string          `yaml:"trusted_proxies" doc:"IP addresses or CIDR ranges of load balancers whose X-Forwarded-For header is trusted"`
	ProxyProtocolFrom []string          `yaml:"proxy_protocol_from" doc:"IP addresses or CIDR ranges of load balancers that start every connection with a PROXY protocol header (version 1 or 2); empty disables the protocol"`
	DrainSpread       time.Duration     `yaml:"drain_spread" doc:"period over which clients are asked to reconnect elsewhere during shutdown, at most drain_max; 0 selects the default"`
	SocketsMax        int               `yaml:"sockets_max" doc:"maximum concurrent client connections, 1 to 1000000; 0 selects the default"`
	TraceOneIn        int               `yaml:"trace_one_in" doc:"trace one in N posts if tracing is enabled, or none if 0; a lower N puts more load on the collector"`
	ColdCells         []ColdCell        `yaml:"cold_cells" doc:"cells to query if the edge starts with no cached routes while etcd is unavailable"`

	Outbound outbound.Config `yaml:",inline"` // for requests to apps, and the files that an import downloads from Slack
	Apps     Apps            `yaml:",inline"`

	PublicCert PublicCert              `yaml:"-"` // a certificate that renews itself; replaces PublicCerts
	Handlers   map[string]http.Handler `yaml:"-"` // see edge.Config
	Listeners  []net.Listener          `yaml:"-"` // see edge.Config
	CheckHost  func() error            `yaml:"-"` // see edge.Config
	OnStart    func(*edge.Edge)        `yaml:"-"` // receives the edge before it runs
}

// ColdCell holds a cell's static gateway addresses.
type ColdCell struct {
	Cell      topology.CellID `yaml:"cell" doc:"name of the cell"`
	APIAddrs  []string        `yaml:"api_addrs" doc:"the api_addr (host:port) of each of the cell's gateways"`
	LinkAddrs []string        `yaml:"link_addrs" doc:"the link_addr (host:port) of the same gateways, in the same order as api_addrs"`
}

// DefaultEdge returns the default configuration. The caller must set names and addresses.
func DefaultEdge() Edge {
	return Edge{
		DrainMax: defaultDrainTimeout, DrainSpread: 20 * time.Second, SocketsMax: 50_000, TraceOneIn: defaultTraceOneIn,
	}
}

// defaultTraceOneIn yields a few traces per minute for one busy workspace, and a few per second for
// many.
const defaultTraceOneIn = 1000

// Validate returns all configuration errors, joined.
func (c Edge) Validate() error {
	var f validator
	c.validate(&f)
	f.check(c.ID != "", "id", "is required")
	f.check(c.Region != "", "region", "is required")
	f.addr("listen", c.Listen)
	if c.RelayAddr != "" || c.RelayListen != "" {
		f.addr("relay_addr", c.RelayAddr)
		f.addr("relay_listen", cmp.Or(c.RelayListen, c.RelayAddr))
	}
	f.check(strings.HasPrefix(c.URL, "http"), "url", "%q must be http://host or https://host", c.URL)
	f.check(c.PlainHTTP || !netaddr.IsRemoteHTTP(c.URL) && !netaddr.IsRemoteHTTP(c.MachineURL), "url",
		"clients would send passwords and messages unencrypted to an http URL; use https, or set plain_http on a trusted network")
	f.check(c.MachineURL == "" || isOriginLike(c.MachineURL, c.URL), "machine_url", "%q must be a URL without a path, with the scheme of url", c.MachineURL)
	f.check(len(c.Etcd) > 0, "etcd", "must list at least one etcd endpoint")
	f.check(c.DrainSpread >= 0 && c.DrainSpread <= c.DrainMax, "drain_spread", "must be between 0 and drain_max (%s)", c.DrainMax)
	f.check(c.SocketsMax >= 0 && c.SocketsMax <= 1_000_000, "sockets_max", "must be between 1 and 1000000, or 0 for the default")
	f.check(c.TraceOneIn >= 0, "trace_one_in", "must be 0 or more")
	_, appsErr := c.Apps.guard(nil)
	f.list = append(f.list, c.Outbound.Validate(), appsErr)
	f.prefixes("trusted_proxies", c.Proxies)
	f.prefixes("proxy_protocol_from", c.ProxyProtocolFrom)
	for _, cell := range c.ColdCells {
		f.check(len(cell.APIAddrs) == len(cell.LinkAddrs), "cold_cells", "cell %s has %d api_addrs and %d link_addrs; the counts must match", cell.Cell, len(cell.APIAddrs), len(cell.LinkAddrs))
	}
	return f.err()
}

// isOriginLike reports whether text is a URL without a path that has the scheme of like.
func isOriginLike(text, like string) bool {
	u, err := url.Parse(strings.TrimSuffix(text, "/"))
	return err == nil && u.Host != "" && *u == url.URL{Scheme: u.Scheme, Host: u.Host} && strings.HasPrefix(like, u.Scheme+"://")
}

func (f *validator) prefixes(field string, list []string) {
	for _, p := range list {
		_, err := parsePrefix(p)
		f.check(err == nil, field, "%q is not an IP address (10.0.0.1) or CIDR range (10.0.0.0/8)", p)
	}
}

// parsePrefixes parses a list that Validate has checked.
func parsePrefixes(list []string) (out []netip.Prefix) {
	for _, s := range list {
		if p, err := parsePrefix(s); err == nil {
			out = append(out, p)
		}
	}
	return out
}

// parsePrefix parses an IP address or CIDR range. It converts an IPv4-mapped one to IPv4, as the edge does with its peers.
func parsePrefix(s string) (netip.Prefix, error) {
	if ip, err := netip.ParseAddr(s); err == nil {
		return netip.PrefixFrom(ip.Unmap(), ip.Unmap().BitLen()), nil
	}
	const mappedBits = 96
	p, err := netip.ParsePrefix(s)
	if p.Addr().Is4In6() && p.Bits() >= mappedBits {
		p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-mappedBits)
	}
	return p, err
}

// RunEdge runs an edge until ctx is done.
func RunEdge(ctx context.Context, ready func(), c Edge, log *slog.Logger) error {
	if err := c.Validate(); err != nil {
		return err
	}
	c.MachineURL = strings.ToLower(strings.TrimSuffix(c.MachineURL, "/"))
	release, err := lockPrivateDir(c.Dir, c.dirOwner(), log)
	if err != nil {
		return err
	}
	defer release()
	if err := checkFree(ctx, c.listeners()); err != nil {
		return err
	}
	tracer, err := c.tracer("edge", string(c.ID), c.TraceOneIn, log)
	if err != nil {
		return err
	}
	identity, err := c.identity(pki.RoleEdge)
	if err != nil {
		return err
	}
	e, registry, metrics, certs, err := c.wire(identity, tracer, log)
	if err != nil {
		return err
	}
	if c.OnStart != nil {
		c.OnStart(e)
	}
	register := untilDone(func(ctx context.Context) (func(), error) {
		self := regions.Edge{ID: c.ID, Region: c.Region, Zone: c.Zone, URL: c.URL, MachineURL: c.MachineURL, RelayAddr: c.RelayAddr, Probes: true}
		g, err := registry.RegisterEdge(ctx, self)
		if err != nil {
			return nil, err
		}
		return func() { <-g.Done() }, nil
	})
	parts := c.followRevocations(identity, registry, log)
	return c.serve(ctx, ready, &admin.Server{Metrics: metrics, Check: e.Ready}, log, append(parts, []lifecycle.Part{
		{Name: "traces", Run: tracer.Run},
		certReloader(certs, log),
		processLoad().part(),
		{Name: "registry", Run: registry.Run},
		{Name: "edge", Run: e.Run, Drain: e.Drain},
		{Name: "registration", Run: register},
	}...))
}

func (c Edge) dirOwner() string { return "edge " + string(c.ID) }

func (c Edge) wire(
	identity *pki.Bundle, tracer *tracing.Tracer, log *slog.Logger,
) (*edge.Edge, *regions.Registry, *prometheus.Registry, []certificate, error) {
	run, err := incarnation(c.Dir, time.Now())
	if err != nil {
		return nil, nil, nil, nil, err
	}
	reset, err := resetKey(c.Dir)
	if err != nil {
		return nil, nil, nil, nil, err
	}
	proxy, err := c.Outbound.Load(log)
	if err != nil {
		return nil, nil, nil, nil, err
	}
	registry, err := regions.Open(regions.Config{
		Region: c.Region, Endpoints: c.Etcd, TLS: identity.Client(pki.RoleEtcd), Dir: c.Dir, Verify: identity.SignedBy(pki.RoleControl),
		AcceptCluster: c.AcceptCluster, PerMachine: c.EtcdPerMachine, MoreEndpoints: c.MoreEtcd, Log: log.With("edge", string(c.ID)),
	})
	if err != nil {
		return nil, nil, nil, nil, err
	}
	cfg := edge.Config{
		ID: c.ID, Region: c.Region, Incarnation: run, Listen: c.Listen, PlainHTTP: c.PlainHTTP, PublicURL: c.URL, MachineURL: c.MachineURL,
		Origins: c.Origins, DrainSpread: c.DrainSpread, SocketsMax: c.SocketsMax, ResetKey: reset, Net: c.Net,
		Proxies: parsePrefixes(c.Proxies), ProxyProtocolFrom: parsePrefixes(c.ProxyProtocolFrom), Handlers: c.Handlers, Listeners: c.Listeners,
		RelayListen: cmp.Or(c.RelayListen, c.RelayAddr), CheckHost: c.CheckHost,
	}
	if cfg.AppDialer, err = c.Apps.guard(proxy); err != nil {
		return nil, nil, nil, nil, err
	}
	certs := certificatesOf(identity)
	if !c.PlainHTTP {
		cert, err := c.loadPublicCert(identity)
		if err != nil {
			return nil, nil, nil, nil, err
		}
		cfg.TLS = cert.Public()
		certs = append(certs, certificate{kind: "clients", setting: "public_cert_dir", expiry: cert.Ends, reload: cert.Renew, automatic: c.PublicCert != nil})
	}
	for _, cell := range c.ColdCells {
		cfg.ColdCells = append(cfg.ColdCells, edge.CellSeed(cell))
	}
	metrics := newMetrics()
	registry.RegisterMetrics(metrics)
	c.registerHostMetrics(metrics, certs)
	imports := importjob.New(&http.Transport{Proxy: proxy.ForRequest, ForceAttemptHTTP2: true, IdleConnTimeout: time.Minute}, log.With("edge", string(c.ID)))
	e, err := edge.New(cfg, edge.Deps{
		Routes: registry, Identity: identity, Metrics: metrics, Log: log, Tracer: tracer, Importer: imports,
		Load: processLoad().monitor, Process: &processLoad().observed,
	})
	return e, registry, metrics, certs, err
}

// PublicCert is a certificate presented to clients.
type PublicCert interface {
	Public() *tls.Config
	Ends() time.Time
	Renew() (renewed bool, err error)
}

// loadPublicCert returns the certificate in public_cert_dir, or the role certificate if that is not
// set.
func (c Edge) loadPublicCert(identity *pki.Bundle) (PublicCert, error) { //nolint:ireturn // returns one of several implementations
	if c.PublicCert != nil {
		return c.PublicCert, nil
	}
	if c.PublicCerts == "" {
		return roleCert{identity}, nil
	}
	s, err := pki.LoadPublicCert(c.PublicCerts)
	if err != nil {
		return nil, withSection("public_cert_dir", err)
	}
	return s, nil
}

// roleCert adapts the role certificate to PublicCert.
type roleCert struct{ *pki.Bundle }

// Ends returns the expiry time of the role certificate.
func (s roleCert) Ends() time.Time { own, _ := s.Bundle.Ends(); return own }
