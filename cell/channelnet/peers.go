package channelnet

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/cell/channel"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/regions"
)

// PeersConfig is what Peers need to know.
type PeersConfig struct {
	Cell     topology.CellID
	Process  string // this process's name, unique in the cell
	Self     string // where the others reach this one; "" = nowhere
	Identity *pki.Bundle
	// Static are addresses of processes to reach whatever the registry says: for a
	// start without etcd. Wrong ones cost an attempt a second.
	Static  []string
	Log     *slog.Logger
	Metrics prometheus.Registerer // nil = nowhere
}

// Registry says which channel servers the cell has, and where. What it last knew
// stays when it knows nothing new.
type Registry interface {
	Servers(cell topology.CellID) []regions.Server
	Changed() <-chan struct{}
}

// keepaliveConfig is how fast connections are found dead; tests have less time.
type keepaliveConfig struct{ interval, timeout time.Duration }

// Peers keeps a connection to each other process of the cell that has channel
// servers, and their channel servers in a Cluster.
type Peers struct {
	cfg       PeersConfig
	tls       *tls.Config
	cluster   *channel.Cluster
	registry  Registry
	log       *slog.Logger
	metrics   *metrics
	keepalive keepaliveConfig
	version   uint32

	processes map[string]*process // Run's alone
	running   sync.WaitGroup
}

// NewPeers checks its arguments and touches nothing.
func NewPeers(cfg PeersConfig, c *channel.Cluster, r Registry) (*Peers, error) {
	var errs []error
	if cfg.Process == "" {
		errs = append(errs, problem.Field("process", "must name this process"))
	}
	if cfg.Identity == nil || cfg.Identity.Identity().Cell != cfg.Cell {
		errs = append(errs, problem.Field("cert_dir", "the certificate must be of cell %q: issue one with --cell %s", cfg.Cell, cfg.Cell))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	return &Peers{
		cfg: cfg, tls: restrictToCell(cfg.Identity.Client(pki.RoleGateway, pki.RoleCell), cfg.Identity.Identity()), cluster: c, registry: r,
		log: cfg.Log, metrics: newMetrics(cfg.Metrics), keepalive: keepaliveConfig{pingInterval, keepaliveTimeout}, version: Version,
		processes: map[string]*process{},
	}, nil
}

// Run keeps the connections until ctx ends, then ends them all. It is ready when
// the channel servers that the registry names are known, in reach or not.
func (p *Peers) Run(ctx context.Context, ready func()) error {
	defer p.running.Wait()
	for {
		changed := p.registry.Changed()
		p.reconcile(ctx)
		if ready != nil {
			ready()
			ready = nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// reconcile compares the processes with those that the registry and the config name.
func (p *Peers) reconcile(ctx context.Context) {
	desired := map[string][]topology.ServerID{}
	for _, addr := range p.cfg.Static {
		desired[addr] = nil
	}
	for _, s := range p.registry.Servers(p.cfg.Cell) {
		if s.Addr != "" {
			desired[s.Addr] = append(desired[s.Addr], s.ID)
		}
	}
	delete(desired, p.cfg.Self)
	for addr, ids := range desired {
		q := p.processes[addr]
		if q == nil || q.stopped() {
			q = p.start(ctx, addr)
		}
		q.setListed(ids, false)
	}
	for addr, q := range p.processes {
		if _, still := desired[addr]; still {
			continue
		}
		// Silence in the registry is not death: who answers stays.
		q.setListed(nil, true)
		if q.stopped() {
			delete(p.processes, addr)
		}
	}
}

func (p *Peers) start(ctx context.Context, addr string) *process {
	q := newProcess(p, addr)
	ctx, q.stop = context.WithCancel(ctx)
	p.processes[addr] = q
	p.running.Go(func() {
		defer q.stop()
		q.run(ctx)
	})
	return q
}

func (p *process) stopped() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}
