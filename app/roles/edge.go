package roles

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/edge"
	"parley/internal/admin"
	"parley/internal/lifecycle"
	"parley/internal/pki"
	"parley/internal/topology"
	"parley/internal/tracing"
	"parley/regions"
)

// Edge is an edge's config.
type Edge struct {
	Process     `yaml:",inline"`
	ID          topology.EdgeID   `yaml:"id" doc:"the edge's name"`
	Region      topology.RegionID `yaml:"region" doc:"the region it is in"`
	Listen      string            `yaml:"listen" doc:"host:port for clients"`
	URL         string            `yaml:"url" doc:"where clients reach it"`
	PlainHTTP   bool              `yaml:"plain_http" doc:"clients speak plain HTTP: behind a load balancer, or on one machine"`
	PublicCerts string            `yaml:"public_cert_dir" doc:"directory with cert.pem and key.pem for clients; empty takes cert_dir's"`
	Etcd        []string          `yaml:"etcd" doc:"the region's etcd: host:port, comma-separated"`
	Origins     []string          `yaml:"origins" doc:"web origins allowed beside its own, comma-separated"`
	Proxies     []string          `yaml:"trusted_proxies" doc:"load balancers whose X-Forwarded-For is believed: addresses or networks, comma-separated"`
	DrainSpread time.Duration     `yaml:"drain_spread" doc:"over which a stop asks sockets to go elsewhere; below drain_max"`
	SocketsMax  int               `yaml:"sockets_max" doc:"clients' sockets at once, up to 1000000; more are refused"`
	// TraceOneIn is 0, none, or more; less tells more, and costs a collector more.
	TraceOneIn int `yaml:"trace_one_in" doc:"of how many posts one is traced, if there is a trace_endpoint; 0 traces none"`
	// ColdCells are whom it asks that starts without routes and without etcd.
	ColdCells []ColdCell `yaml:"cold_cells"`
}

// ColdCell is a cell's gateways; both lists name the same ones in the same order.
type ColdCell struct {
	Cell      topology.CellID `yaml:"cell"`
	APIAddrs  []string        `yaml:"api_addrs"`
	LinkAddrs []string        `yaml:"link_addrs"`
}

// DefaultEdge is an Edge without names and addresses.
func DefaultEdge() Edge {
	return Edge{
		Process: Process{DrainMax: defaultDrainTimeout}, DrainSpread: 20 * time.Second, SocketsMax: 50_000, TraceOneIn: defaultTraceOneIn,
	}
}

// defaultTraceOneIn leaves a few traces a minute of a busy community, and some each second of many.
const defaultTraceOneIn = 1000

// Validate lists every fault at once.
func (c Edge) Validate() error {
	var f validator
	c.validate(&f)
	f.check(c.ID != "", "id", "must name the edge")
	f.check(c.Region != "", "region", "must name the region")
	f.addr("listen", c.Listen)
	f.check(strings.HasPrefix(c.URL, "http"), "url", "%q must be http://host or https://host", c.URL)
	f.check(len(c.Etcd) > 0, "etcd", "must name the region's etcd")
	f.check(c.DrainSpread >= 0 && c.DrainSpread <= c.DrainMax, "drain_spread", "must be 0 to drain_max, %s", c.DrainMax)
	f.check(c.SocketsMax >= 0 && c.SocketsMax <= 1_000_000, "sockets_max", "must be 1 to 1000000")
	f.check(c.TraceOneIn >= 0, "trace_one_in", "must be 0 or more")
	for _, p := range c.Proxies {
		_, err := parsePrefix(p)
		f.check(err == nil, "trusted_proxies", "%q is no address like 10.0.0.1 or network like 10.0.0.0/8", p)
	}
	for _, cell := range c.ColdCells {
		f.check(len(cell.APIAddrs) == len(cell.LinkAddrs), "cold_cells", "cell %s has %d api_addrs and %d link_addrs", cell.Cell, len(cell.APIAddrs), len(cell.LinkAddrs))
	}
	return f.err()
}

// parsePrefix reads an address or a network.
func parsePrefix(s string) (netip.Prefix, error) {
	if ip, err := netip.ParseAddr(s); err == nil {
		return netip.PrefixFrom(ip, ip.BitLen()), nil
	}
	return netip.ParsePrefix(s)
}

// RunEdge runs an edge until ctx ends.
func RunEdge(ctx context.Context, ready func(), c Edge, log *slog.Logger) error {
	if err := c.Validate(); err != nil {
		return err
	}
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
	e, registry, metrics, certs, err := c.wire(tracer, log)
	if err != nil {
		return err
	}
	register := untilDone(func(ctx context.Context) (func(), error) {
		g, err := registry.RegisterEdge(ctx, regions.Edge{ID: c.ID, Region: c.Region, URL: c.URL})
		if err != nil {
			return nil, err
		}
		return func() { <-g.Done() }, nil
	})
	return c.serve(ctx, ready, &admin.Server{Metrics: metrics, Check: e.Ready}, log, []lifecycle.Part{
		{Name: "traces", Run: tracer.Run},
		certReloader(certs, log),
		{Name: "registry", Run: registry.Run},
		{Name: "edge", Run: e.Run, Drain: e.Drain},
		{Name: "registration", Run: register},
	})
}

func (c Edge) dirOwner() string { return "edge " + string(c.ID) }

func (c Edge) wire(tracer *tracing.Tracer, log *slog.Logger) (*edge.Edge, *regions.Registry, *prometheus.Registry, []certificate, error) {
	run, err := incarnation(c.Dir, time.Now())
	if err != nil {
		return nil, nil, nil, nil, err
	}
	reset, err := resetKey(c.Dir)
	if err != nil {
		return nil, nil, nil, nil, err
	}
	identity, err := c.identity(pki.RoleEdge)
	if err != nil {
		return nil, nil, nil, nil, err
	}
	registry, err := regions.Open(regions.Config{
		Region: c.Region, Endpoints: c.Etcd, TLS: identity.Client(pki.RoleEtcd), Dir: c.Dir, Verify: identity.SignedBy(pki.RoleControl),
		Log: log.With("edge", string(c.ID)),
	})
	if err != nil {
		return nil, nil, nil, nil, err
	}
	cfg := edge.Config{
		ID: c.ID, Region: c.Region, Incarnation: run, Listen: c.Listen, PlainHTTP: c.PlainHTTP, PublicURL: c.URL,
		Origins: c.Origins, DrainSpread: c.DrainSpread, SocketsMax: c.SocketsMax, ResetKey: reset, Net: c.Net,
	}
	certs := certificatesOf(identity)
	if !c.PlainHTTP {
		cert, err := c.loadPublicCert(identity)
		if err != nil {
			return nil, nil, nil, nil, err
		}
		cfg.TLS = cert.Public()
		certs = append(certs, certificate{"clients", "public_cert_dir", cert.Ends, cert.Renew})
	}
	for _, p := range c.Proxies {
		if in, err := parsePrefix(p); err == nil { // Validate has looked
			cfg.Proxies = append(cfg.Proxies, in)
		}
	}
	for _, cell := range c.ColdCells {
		cfg.ColdCells = append(cfg.ColdCells, edge.CellSeed(cell))
	}
	metrics := newMetrics()
	c.registerHostMetrics(metrics, certs)
	e, err := edge.New(cfg, edge.Deps{Routes: registry, Identity: identity, Metrics: metrics, Log: log, Tracer: tracer})
	return e, registry, metrics, certs, err
}

// publicCert is a certificate that clients see.
type publicCert interface {
	Public() *tls.Config
	Ends() time.Time
	Renew() (renewed bool, err error)
}

// loadPublicCert is what clients see: a certificate of their own authorities, or the
// role's own.
func (c Edge) loadPublicCert(identity *pki.Bundle) (publicCert, error) { //nolint:ireturn // one of two
	if c.PublicCerts == "" {
		return roleCert{identity}, nil
	}
	s, err := pki.LoadShown(c.PublicCerts)
	if err != nil {
		return nil, withSection("public_cert_dir", err)
	}
	return s, nil
}

// roleCert is the role's certificate, where clients see that.
type roleCert struct{ *pki.Bundle }

// Ends implements shown.
func (s roleCert) Ends() time.Time { own, _ := s.Bundle.Ends(); return own }
