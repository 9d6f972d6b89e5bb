package roles

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"parley/internal/admin"
	"parley/internal/lifecycle"
	"parley/internal/network"
	"parley/internal/problem"
	"parley/internal/tracing"
)

// Process is what the configs of all roles have.
type Process struct {
	Dir     string `yaml:"dir" doc:"directory for what the role keeps"`
	CertDir string `yaml:"cert_dir" doc:"directory with ca.pem, cert.pem and key.pem of this role"`
	Admin   string `yaml:"admin" doc:"host:port for health, readiness, metrics and profiles; empty serves none"`
	// DrainMax bounds the orderly part of a stop: 0 to 5 min. Less cuts who has not
	// left yet, more makes a deployment wait.
	DrainMax time.Duration `yaml:"drain_max" doc:"how long a stop may hand work over"`
	// TraceEndpoint is beside the standard variables, OTEL_EXPORTER_OTLP_ENDPOINT and others.
	TraceEndpoint string `yaml:"trace_endpoint" doc:"an OpenTelemetry collector that takes OTLP over HTTP, as http://host:4318; empty sends no traces"`
	// Net is what the role talks to others by; the zero one is the system's.
	Net network.Network `yaml:"-"`
}

const (
	defaultDrainTimeout = 30 * time.Second
	maxDrainTimeout     = 5 * time.Minute
)

// validator collects what is wrong with a config, so that all of it is told at once.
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
	f.check(p.Dir != "", "dir", "must name a directory")
	f.check(p.CertDir != "", "cert_dir", "must name the directory of ca.pem, cert.pem and key.pem; `parley pki issue` makes them")
	f.check(p.DrainMax >= 0 && p.DrainMax <= maxDrainTimeout, "drain_max", "must be 0 to %s", maxDrainTimeout)
	if p.Admin != "" {
		f.addr("admin", p.Admin)
	}
	if err := tracing.Check(p.TraceEndpoint); err != nil {
		f.check(false, "trace_endpoint", "%v", err)
	}
}

// tracer is how a role tells of its part in what is traced; nil if an operator named no
// collector. Of posts the edges decide which those are.
func (p Process) tracer(service, instance string, oneIn int, log *slog.Logger) (*tracing.Tracer, error) {
	return tracing.New(tracing.Config{
		Endpoint: p.TraceEndpoint, OneIn: oneIn, Service: "parley-" + service, Instance: instance, Env: os.Getenv, Log: log,
	})
}

// risks says what is not wrong, but opens more than most people mean to.
func (p Process) risks() (out []string) {
	if p.Admin != "" && !isLoopback(p.Admin) {
		out = append(out, "admin: "+p.Admin+" can be reached from other machines, and whoever reaches it can stop parts of this process and read its memory: 127.0.0.1 is for this machine alone")
	}
	return out
}

// isLoopback reports whether only this machine reaches an address.
func isLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && (host == "localhost" || ip != nil && ip.IsLoopback())
}

// Risks implements what --check-config and a start tell of.
func (c Control) Risks() []string {
	out := c.risks()
	if c.BootstrapTokenFile == "" && !c.initialized() {
		out = append(out, "bootstrap_token_file: is not given: if this is the first start of the control plane, no operator will ever get in")
	}
	return out
}

// Risks does the same for a cell.
func (c Cell) Risks() []string {
	if len(c.Gateways) == 0 {
		return c.risks()
	}
	return append(c.risks(), udpBufferWarnings(linkBuffers)...)
}

// Risks does the same for an edge.
func (c Edge) Risks() []string {
	out := append(c.risks(), udpBufferWarnings(linkBuffers)...)
	if c.PlainHTTP && !isLoopback(c.Listen) {
		out = append(out, "plain_http: tokens and messages travel in the clear to "+c.Listen+": only a load balancer that ends TLS may reach it")
	}
	if slices.Contains(c.Origins, "*") {
		out = append(out, "origins: with * pages of every website may use this edge with a token that they get hold of: name your own")
	}
	return out
}

// serve runs a role's parts below its admin listener.
func (p Process) serve(ctx context.Context, ready func(), a *admin.Server, log *slog.Logger, parts []lifecycle.Part) error {
	a.Addr = p.Admin
	stop := context.AfterFunc(ctx, a.MarkDraining)
	defer stop()
	all := append([]lifecycle.Part{{Name: "admin", Run: a.Run}}, parts...)
	return lifecycle.Run(ctx, func() { a.MarkReady(); ready() }, p.DrainMax, log, all...)
}

// newMetrics is a registry that tells of the process, too.
func newMetrics() *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}
