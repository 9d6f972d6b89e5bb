package roles

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"parley/internal/auth/pki"
	"parley/internal/netaddr"
	"parley/internal/problem"
	"parley/internal/server/admin"
	"parley/internal/server/lifecycle"
	"parley/internal/server/tracing"
	"parley/internal/topology"
	"parley/internal/transport/network"
)

// Process holds the settings common to all roles.
type Process struct {
	Dir           string        `yaml:"dir" doc:"data directory (required)"`
	CertDir       string        `yaml:"cert_dir" doc:"directory with this role's ca.pem, cert.pem and key.pem, or ca.crt, tls.crt and tls.key (required)"`
	Zone          string        `yaml:"zone" doc:"availability zone of this process within its region, such as us-east-1a"`
	Admin         string        `yaml:"admin" doc:"listen address (host:port) for health checks, readiness, metrics and profiles; empty disables the admin server"`
	MetricsListen string        `yaml:"metrics_listen" doc:"listen address (host:port) of a read-only server for health checks, readiness and metrics, which other machines may reach; empty disables it"`
	DrainMax      time.Duration `yaml:"drain_max" doc:"graceful shutdown timeout, 0 to 5m; a low value drops the remaining clients, and a high value slows down deployments"`
	TraceEndpoint string        `yaml:"trace_endpoint" doc:"OTLP/HTTP endpoint of an OpenTelemetry collector, e.g. http://host:4318; if empty, tracing is off unless a standard variable such as OTEL_EXPORTER_OTLP_ENDPOINT is set"`
	CoreDumps     bool          `yaml:"core_dumps" doc:"allow core dumps, and debuggers that run as the same user; a core dump contains private keys and messages"`
	// Net is the network used to reach other roles. The zero value is the OS network.
	Net network.Network `yaml:"-"`
	// Monitor, if set, also receives the role's metrics and readiness check.
	Monitor *Monitor `yaml:"-"`
	// Identity, if set, is the bundle in CertDir. Its owner keeps its revocations current.
	Identity *pki.Bundle `yaml:"-"`
	// EtcdPerMachine sets regions.Config.PerMachine.
	EtcdPerMachine bool `yaml:"-"`
	// MoreEtcd sets regions.Config.MoreEndpoints.
	MoreEtcd func() []string `yaml:"-"`
}

const (
	defaultDrainTimeout = 30 * time.Second
	maxDrainTimeout     = 5 * time.Minute
)

// validator collects configuration errors so that they can be reported together.
type validator struct{ list []error }

func (f *validator) check(ok bool, field, format string, args ...any) {
	if !ok {
		f.list = append(f.list, problem.Field(field, format, args...))
	}
}

func (f *validator) addr(field, addr string) {
	_, _, err := net.SplitHostPort(addr)
	f.check(err == nil, field, "%q must be host:port", addr)
}

func (f *validator) err() error { return errors.Join(f.list...) }

func (p Process) validate(f *validator) {
	f.check(p.Dir != "", "dir", "is required")
	f.check(p.CertDir != "", "cert_dir", "must be a directory with ca.pem, cert.pem and key.pem; create them with `parley pki issue`")
	f.check(p.DrainMax >= 0 && p.DrainMax <= maxDrainTimeout, "drain_max", "must be between 0 and %s", maxDrainTimeout)
	f.check(p.Zone == "" || topology.IsZoneName(p.Zone), "zone", "%.80q must consist of %s", p.Zone, topology.ZoneSyntax)
	if p.Admin != "" {
		f.addr("admin", p.Admin)
	}
	if p.MetricsListen != "" {
		f.addr("metrics_listen", p.MetricsListen)
	}
	if err := tracing.Check(p.TraceEndpoint); err != nil {
		f.check(false, "trace_endpoint", "%v", err)
	}
}

// tracer returns the role's tracer, or nil if no collector is configured. Edges make the sampling
// decision for posts.
func (p Process) tracer(service, instance string, oneIn int, log *slog.Logger) (*tracing.Tracer, error) {
	return tracing.New(tracing.Config{
		Endpoint: p.TraceEndpoint, OneIn: oneIn, Service: "parley-" + service, Instance: instance, Env: os.Getenv, Log: log,
	})
}

// risks returns warnings about valid but potentially unsafe settings.
func (p Process) risks() (out []string) {
	if p.Admin != "" && !netaddr.IsLoopbackAddr(p.Admin) {
		out = append(out, "admin: "+p.Admin+" is reachable from other machines, and any client can stop components of this process and read its memory; bind it to 127.0.0.1 and use metrics_listen for monitoring")
	}
	if p.CoreDumps {
		out = append(out, "core_dumps: a crash may write private keys and messages to disk; turn this off after debugging")
	}
	return out
}

// AllowsCoreDumps reports whether the process may write a core dump when it crashes.
func (p Process) AllowsCoreDumps() bool { return p.CoreDumps }

// Risks returns the configuration warnings shown at startup and by --check-config.
func (c Control) Risks() []string {
	out := c.risks()
	if c.BootstrapTokenFile == "" && !c.initialized() {
		out = append(out, "bootstrap_token_file: not set; if this is the control plane's first start, no operator will be able to authenticate")
	}
	return out
}

// Risks returns the configuration warnings shown at startup and by --check-config.
func (c Cell) Risks() []string {
	out := slices.Concat(c.risks(), c.Stores.risks(), c.Notifications.Risks())
	if len(c.Gateways) == 0 {
		return out
	}
	if !c.hasFileStorage() {
		out = append(out, "files: the cell has no file storage, so uploads fail and workspaces with files cannot move here; "+
			"set files.s3, or files.dir to a directory that all of its processes share")
	}
	return append(out, udpBufferWarnings(linkBuffers)...)
}

// Risks returns the configuration warnings shown at startup and by --check-config.
func (c Edge) Risks() []string {
	out := append(c.risks(), udpBufferWarnings(linkBuffers)...)
	if c.PlainHTTP && !netaddr.IsLoopbackAddr(c.Listen) {
		out = append(out, "plain_http: tokens and messages are sent unencrypted to "+c.Listen+"; restrict access to a TLS-terminating load balancer")
	}
	if slices.Contains(c.Origins, "*") {
		out = append(out, "origins: * lets any website that obtains a token use this edge; list your own origins instead")
	}
	return out
}

// serve starts the admin server and then runs the role's components.
func (p Process) serve(ctx context.Context, ready func(), a *admin.Server, log *slog.Logger, parts []lifecycle.Part) error {
	a.Addr, a.MetricsAddr = p.Admin, p.MetricsListen
	p.Monitor.add(p.Dir, a)
	stop := context.AfterFunc(ctx, a.MarkDraining)
	defer stop()
	all := append([]lifecycle.Part{{Name: "admin", Run: a.Run}}, parts...)
	return lifecycle.Run(ctx, func() { a.MarkReady(); ready() }, p.DrainMax, log, all...)
}

// serveStarting runs a provisional admin server while a role does slow work before it calls serve,
// such as a data migration. Probes then see a process that is alive but not ready. The caller must
// call stop before serve, and may call it again.
func (p Process) serveStarting(ctx context.Context, log *slog.Logger) (stop func()) {
	a := &admin.Server{Addr: p.Admin, MetricsAddr: p.MetricsListen, Metrics: newMetrics()}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := a.Run(ctx, func() {}); err != nil && ctx.Err() == nil {
			log.Warn("failed to serve health checks during startup", "err", err)
		}
	})
	return func() { cancel(); wg.Wait() }
}

// newMetrics returns a registry with the Go runtime and process collectors.
func newMetrics() *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}
