package serve

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"parley/app/oneprocess"
	"parley/app/roles"
	"parley/internal/auth/machinerole"
	"parley/internal/auth/pki"
	"parley/internal/topology"
)

// issuer issues and renews the internal certificates. On an agent, it installs those that the cluster has issued.
type issuer struct {
	Config
	log      *slog.Logger
	bundles  map[string]*pki.Bundle // by directory name
	reloads  []chan os.Signal       // one per role
	onSignal func()

	mu sync.Mutex // serializes renewals
}

// newIssuer issues new certificates with new keys. A start therefore never depends on the previous
// ones, which may have expired or name another address, or on another machine. onSignal is called on SIGHUP.
func newIssuer(c Config, machine identity, log *slog.Logger, onSignal func()) (*issuer, error) {
	ca, err := pki.OpenRenewedAuthority(c.caDir())
	if err != nil {
		return nil, err
	}
	hosts := []string{"localhost", loopback}
	if c.Advertise != "" {
		hosts = append(hosts, c.Advertise)
	}
	i := &issuer{Config: c, log: log, bundles: map[string]*pki.Bundle{}, onSignal: onSignal}
	all := map[string]pki.Identity{firstControlID: {Role: pki.RoleControl, Name: machine.ControlID}}
	region := topology.RegionID(machine.Region)
	if c.runs(machinerole.Control) {
		all[machine.etcdName()] = pki.Identity{Role: pki.RoleEtcd, Region: region, Name: machine.Name}
	}
	if c.runs(machinerole.Cell) {
		all[machine.Name] = pki.Identity{Role: pki.RoleGateway, Region: region, Cell: topology.CellID(machine.Name), Name: machine.Name}
	}
	if c.runs(machinerole.Edge) {
		all[machine.EdgeID] = pki.Identity{Role: pki.RoleEdge, Region: region, Name: machine.EdgeID}
	}
	for dir, id := range all {
		b, err := ca.IssueFor(id, hosts, c.CertLifetime)
		if err != nil {
			return nil, err
		}
		if err := b.Write(c.certDir(dir)); err != nil {
			return nil, err
		}
		if i.bundles[dir], err = pki.LoadBundle(c.certDir(dir)); err != nil {
			return nil, err
		}
	}
	return i, nil
}

// reloading returns a runner whose role reloads its certificates after each renewal and on SIGHUP.
// Call it before run. etcd does not need it, because it reads its files at every handshake.
func (i *issuer) reloading(role oneprocess.Runner) oneprocess.Runner {
	reload := make(chan os.Signal, 1)
	i.reloads = append(i.reloads, reload)
	return func(ctx context.Context, ready func()) error { return role(roles.WithReload(ctx, reload), ready) }
}

// run renews certificates until ctx is done. It compares expiry with the wall clock at short
// intervals, so it also recovers from a suspended machine or a corrected clock.
func (i *issuer) run(ctx context.Context, ready func()) error {
	ready()
	tick := time.NewTicker(i.interval())
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-roles.ReloadRequests(ctx):
			i.reload()
			i.onSignal()
		case <-tick.C:
			if err := i.renew(); err != nil && ctx.Err() == nil {
				i.log.Error("failed to renew the internal certificates; retrying", "err", err)
			}
		}
	}
}

// interval returns the least time between two renewals. With a wrong clock, one is always due.
func (i *issuer) interval() time.Duration { return min(i.CertLifetime/10, time.Minute) }

// due reports whether a certificate has passed half of its lifetime.
func (i *issuer) due() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(i.bundles)), func(b *pki.Bundle) bool {
		expiry, _ := b.Ends()
		left := time.Until(expiry)
		return left <= i.CertLifetime/2 || left > i.CertLifetime
	})
}

func (i *issuer) renew() error {
	if i.isAgent() || !i.due() {
		return nil
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.reissue()
}

// reissue replaces all certificates with ones from the CA's current files. The control node's comes last, because it
// reports the machine's progress in a rotation. The caller must hold i.mu.
func (i *issuer) reissue() error {
	ca, err := pki.OpenRenewedAuthority(i.caDir())
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Collect(maps.Keys(i.bundles)), func(name string) bool { return name == firstControlID })
	for _, name := range append(others, firstControlID) {
		b := i.bundles[name]
		next, err := ca.Extend(b, i.CertLifetime)
		if err != nil {
			return err
		}
		if err := next.Write(i.certDir(name)); err != nil {
			return err
		}
		if _, err := b.Renew(); err != nil {
			return err
		}
	}
	return nil
}

// install applies the certificates of an agent that store writes.
func (i *issuer) install(store func() error) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if err := store(); err != nil {
		return err
	}
	defer i.reload()
	for name, b := range i.bundles {
		if name == agentCertDir { // it comes last, as in reissue
			continue
		}
		if _, err := b.Renew(); err != nil {
			return err
		}
	}
	_, err := i.bundles[agentCertDir].Renew()
	return err
}

func (i *issuer) reload() {
	for _, r := range i.reloads {
		select {
		case r <- syscall.SIGHUP:
		default: // a reload is already pending
		}
	}
}
