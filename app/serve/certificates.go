package serve

import (
	"context"
	"log/slog"
	"os"
	"syscall"
	"time"

	"parley/app/oneprocess"
	"parley/app/roles"
	"parley/internal/pki"
	"parley/internal/topology"
)

// issuer issues and renews the internal certificates.
type issuer struct {
	Config
	log      *slog.Logger
	bundles  map[string]*pki.Bundle // by directory name
	reloads  []chan os.Signal       // one per role
	onSignal func()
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
	if region := topology.RegionID(machine.Region); !machine.Witness {
		all[machine.etcdName()] = pki.Identity{Role: pki.RoleEtcd, Region: region, Name: machine.etcdName()}
		all[machine.Name] = pki.Identity{Role: pki.RoleGateway, Region: region, Cell: topology.CellID(machine.Name), Name: machine.Name}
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
	tick := time.NewTicker(min(i.CertLifetime/10, time.Minute))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-roles.ReloadRequests(ctx):
			i.reload()
			i.onSignal()
		case <-tick.C:
			if err := i.renew(); err != nil {
				i.log.Error("failed to renew the internal certificates; retrying", "err", err)
			}
		}
	}
}

func (i *issuer) renew() error {
	for name, b := range i.bundles {
		expiry, _ := b.Ends()
		if left := time.Until(expiry); left > i.CertLifetime/2 && left <= i.CertLifetime {
			continue
		}
		ca, err := pki.OpenRenewedAuthority(i.caDir())
		if err != nil {
			return err
		}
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
		i.reload()
	}
	return nil
}

func (i *issuer) reload() {
	for _, r := range i.reloads {
		select {
		case r <- syscall.SIGHUP:
		default: // a reload is already pending
		}
	}
}
