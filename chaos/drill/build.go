package drill

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"parley/chaos/fault"
	"parley/internal/process"
	"parley/internal/topology"
)

// startCluster starts all processes and creates the test workspaces. name is its directory, and sites is
// nil for the cluster that drills share.
func startCluster(ctx context.Context, cfg Config, name string, sites *siteOptions) (w *cluster, err error) {
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	dir := filepath.Join(cfg.Dir, name)
	if err := os.RemoveAll(dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	w = &cluster{
		cfg: cfg, procs: map[string]*process.Process{}, relays: map[topology.GatewayID]*fault.Relay{}, proxies: map[string]*fault.Wire{},
		web:         &http.Client{Timeout: adminTimeout},
		procConfigs: map[string]process.Config{}, cliBinary: cfg.firstBinary(),
	}
	mail, err := openMailbox(ctx, dir, cfg) // first, so that the layout avoids its ports
	if err != nil {
		return nil, err
	}
	if sites == nil {
		w.layout, err = newLayout(ctx, dir, cfg)
	} else {
		w.layout, err = newSiteLayout(ctx, dir, cfg, *sites)
	}
	if err != nil {
		return nil, errors.Join(err, mail.close())
	}
	w.mail = mail
	defer func() {
		if err != nil {
			err = errors.Join(err, w.stop())
		}
	}()
	return w, w.boot(ctx)
}

// boot starts the processes and proxies of the layout.
func (w *cluster) boot(ctx context.Context) error {
	if err := errors.Join(w.defineProcesses(), w.startProxies(), w.connectAPI()); err != nil {
		return err
	}
	var etcd []string
	for _, r := range w.regions {
		etcd = append(etcd, w.etcdNames(r.id)...)
	}
	for _, step := range []func(context.Context) error{
		func(ctx context.Context) error { return w.start(ctx, etcd...) },
		func(ctx context.Context) error { return w.start(ctx, w.controlNames()...) },
		w.createRegions,
		func(ctx context.Context) error { return w.start(ctx, w.servingNames()...) },
		w.createWorkspaces,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// defineProcesses configures every process without starting it.
func (w *cluster) defineProcesses() error {
	for _, r := range w.regions {
		if err := w.defineEtcd(r); err != nil {
			return err
		}
		for _, c := range r.cells() {
			for _, u := range c.processes {
				file, err := w.cellConfig(r, c, u)
				if err != nil {
					return err
				}
				w.defineProcess(u.name, "cell", file, u.admin)
			}
		}
		file, err := w.edgeConfig(r)
		if err != nil {
			return err
		}
		w.defineProcess(string(r.edge.id), "edge", file, r.edge.admin)
	}
	for _, n := range w.control {
		file, err := w.controlConfig(n)
		if err != nil {
			return err
		}
		w.defineProcess(n.id, "control", file, n.admin)
	}
	return nil
}

// ownSessions reports whether each process needs its own Unix session to get its share of the CPU. Every
// engine node and every Postgres connection has one.
func (w *cluster) ownSessions() bool { return w.cfg.Engines != "" }

func (w *cluster) defineProcess(name, role, file, admin string) {
	w.procConfigs[name] = process.Config{
		Name: name, Binary: w.cfg.firstBinary(), Args: []string{role, "--config", file}, LogFile: filepath.Join(w.Dir, name+".log"),
		Ready: process.URL("http://" + admin + "/readyz"), Grace: drainTimeout + 5*time.Second, OwnSession: w.ownSessions(),
	}
	w.procs[name] = process.New(w.procConfigs[name])
}

// defineEtcd configures the etcd members of a region.
func (w *cluster) defineEtcd(r region) error {
	for _, m := range r.etcd {
		file, err := w.etcdConfig(r, m)
		if err != nil {
			return err
		}
		args := []string{"--config-file", file}
		if w.cfg.Etcd == "" {
			args = append([]string{"chaos", EtcdCommand}, args...)
		}
		w.procs[m.Name] = process.New(process.Config{
			Name: m.Name, Binary: cmp.Or(w.cfg.Etcd, w.cfg.Binary), LogFile: filepath.Join(w.Dir, m.Name+".log"), Args: args, Ready: process.Port(m.Client),
			OwnSession: w.ownSessions(),
		})
	}
	return nil
}

// startProxies puts a UDP proxy in front of each gateway and a TCP proxy in front of each engine
// node of the target cell and each etcd that needs one.
func (w *cluster) startProxies() error {
	for _, r := range w.regions {
		if r.etcdVia == "" {
			continue
		}
		wire, err := fault.NewWire(r.etcdVia, r.etcd[0].Client)
		if err != nil {
			return err
		}
		w.proxies[r.etcd[0].Name] = wire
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

// createRegions registers each region and its first cell with the control plane.
func (w *cluster) createRegions(ctx context.Context) error {
	for _, r := range w.regions {
		if _, err := w.cli(ctx, "region", "create", string(r.id), "--etcd", cmp.Or(r.etcdVia, strings.Join(r.etcdClients(), ","))); err != nil {
			return err
		}
		if _, err := w.cli(ctx, "cell", "create", string(r.cell.id), "--region", string(r.id)); err != nil {
			return err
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
// the control group's workspace in the last.
func (w *cluster) createWorkspaces(ctx context.Context) error {
	for slug, r := range map[string]region{swarmWorkspace: w.regions[0], controlWorkspace: w.controlRegion(), noisyWorkspace: w.regions[0]} {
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
	errs := []error{w.mail.close()}
	for _, p := range w.procs {
		errs = append(errs, p.Kill())
	}
	for _, r := range w.relays {
		errs = append(errs, r.Close())
	}
	for _, to := range w.proxies {
		to.Close()
	}
	w.web.CloseIdleConnections()
	return errors.Join(errs...)
}
