package drill

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"parley/chaos/fault"
	"parley/internal/testkit/testcluster"
	"parley/internal/topology"
)

// startCluster starts all processes and creates the test workspaces. name is its directory, and sites is
// nil for the cluster that drills share.
func startCluster(ctx context.Context, cfg Config, name string, sites *siteOptions) (w *cluster, err error) {
	dir := filepath.Join(cfg.Dir, name)
	if err := os.RemoveAll(dir); err != nil {
		return nil, err
	}
	etcd := []string{cfg.Binary, "chaos", EtcdCommand}
	if cfg.Etcd != "" {
		etcd = []string{cfg.Etcd}
	}
	launcher := testcluster.Config{
		Binary: cfg.firstBinary(), Dir: dir, Etcd: etcd, Drain: drainTimeout, Grace: drainTimeout + 5*time.Second,
		OwnSessions: cfg.Engines != "", // to compete for the CPU with the engine nodes and Postgres connections, which have one each
	}
	if sites != nil && sites.machines != nil {
		launcher.Grace = machineStopTimeout
	}
	l := &layout{}
	if l.Cluster, err = testcluster.New(launcher); err != nil {
		return nil, err
	}
	if l.mail, err = openMailbox(ctx, dir, cfg); err != nil {
		return nil, err
	}
	w = &cluster{layout: l, cfg: cfg, relays: map[topology.GatewayID]*fault.Relay{}, proxies: map[string]*fault.Wire{}}
	if err := w.boot(ctx, sites); err != nil {
		return nil, errors.Join(err, w.stop())
	}
	return w, nil
}

// boot lays out the cluster, and starts its proxies and processes.
func (w *cluster) boot(ctx context.Context, sites *siteOptions) (err error) {
	switch {
	case sites == nil:
		err = w.layOutShared(ctx, w.cfg)
	case sites.machines != nil:
		return w.bootMachines(ctx, *sites.machines)
	default:
		err = w.layOutSites(ctx, w.cfg, *sites)
	}
	if err != nil {
		return err
	}
	w.addCells(w.cfg)
	if err := errors.Join(w.Err(), w.startProxies(), w.connectAPI()); err != nil {
		return err
	}
	if err := w.Boot(ctx); err != nil {
		return err
	}
	return w.createWorkspaces(ctx)
}

// startProxies puts a UDP proxy in front of each gateway and a TCP proxy in front of each engine
// node of the target cell and each etcd that needs one.
func (w *cluster) startProxies() error {
	for _, n := range w.Nodes(testcluster.Etcd) {
		if n.Proxy == "" {
			continue
		}
		wire, err := fault.NewWire(n.Proxy, n.Addr(testcluster.EtcdClientPort))
		if err != nil {
			return err
		}
		w.proxies[n.Name] = wire
	}
	for _, c := range w.cells() {
		for _, g := range c.gateways {
			relay, err := fault.NewRelay(map[string]string{g.linkVia: g.link, g.apiVia: g.api})
			if err != nil {
				return err
			}
			w.relays[g.id] = relay
		}
		for _, to := range c.proxies {
			wire, err := fault.NewWire(to.listen, to.target)
			if err != nil {
				return err
			}
			w.proxies[to.node] = wire
		}
	}
	return nil
}

// startSpares registers and starts the spare cells. Only drills that move workspaces through all
// cells need them. Those run last, so that the spare cells do not compete with other drills for the
// machine.
func (w *cluster) startSpares(ctx context.Context) error {
	var names []string
	for _, r := range w.regions {
		for _, c := range r.spare {
			names = append(names, c.names()...)
			if _, err := w.cli(ctx, "cell", "show", string(c.id)); err == nil { // registered by an earlier attempt
				continue
			}
			if _, err := w.cli(ctx, "cell", "create", string(c.id), "--region", string(r.id)); err != nil {
				return err
			}
		}
	}
	return w.start(ctx, names...)
}

// createWorkspaces creates the swarm's workspace and its noisy neighbour in the first region, and
// the control group's workspace in the last. It turns rebalancing off, because the drills aim their faults at these cells.
func (w *cluster) createWorkspaces(ctx context.Context) error {
	if err := w.retryCLI(ctx, "policy", "set", "--automatic=false"); err != nil {
		return err
	}
	home := w.regions[0]
	if w.overload {
		home = w.regions[1]
	}
	for slug, r := range map[string]region{swarmWorkspace: home, controlWorkspace: w.controlRegion(), noisyWorkspace: w.regions[0]} {
		if slug == noisyWorkspace && len(w.regions) == siteCount { // it would be lost with the first cell
			continue
		}
		if _, err := w.cli(ctx, "workspace", "create", "--slug", slug, "--region", string(r.id)); err != nil {
			return err
		}
	}
	return nil
}

// stop kills all processes and closes the proxies. The cluster's data is disposable, so no graceful
// shutdown is needed.
func (w *cluster) stop() error {
	errs := []error{w.mail.close(), w.Kill(), w.machines.close()}
	for _, r := range w.relays {
		errs = append(errs, r.Close())
	}
	for _, to := range w.proxies {
		to.Close()
	}
	return errors.Join(errs...)
}
