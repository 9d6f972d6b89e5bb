package roles

import (
	"cmp"
	"slices"
	"strings"

	"parley/cell/chat/channel"
	"parley/cell/chat/channelnet"
	"parley/cell/directory"
	"parley/internal/auth/pki"
	"parley/internal/server/lifecycle"
)

// maxPeers limits the number of static peer addresses.
const maxPeers = 256

// sharedStores reports whether several processes can use the cell's stores concurrently.
func (c Cell) sharedStores() bool { return c.shared != nil || c.Stores.shared() }

// name returns the process name, which is unique within the cell.
func (c Cell) name() string { return cmp.Or(c.ProcessID, string(c.ID)) }

// dirOwner returns the identity recorded in the data directory's owner file.
func (c Cell) dirOwner() string {
	if c.name() == string(c.ID) {
		return "cell " + string(c.ID)
	}
	return "process " + c.name() + " of cell " + string(c.ID)
}

// validateComponents validates the set of components that this process runs.
func (c Cell) validateComponents(f *validator) {
	f.check(len(c.Servers) <= maxComponents, "servers", "must list at most %d channel servers", maxComponents)
	f.check(len(c.Gateways) <= maxComponents, "gateways", "must list at most %d gateways", maxComponents)
	for _, w := range c.Workers {
		f.check(slices.Contains(workers(), w), "workers", "unknown worker %q; valid workers are %s", w, strings.Join(workers(), " and "))
	}
	if c.ServerAddr != "" {
		f.addr("server_addr", c.ServerAddr)
		f.check(len(c.Servers) > 0, "server_addr", "requires at least one channel server in servers")
	}
	if c.ServerListen != "" {
		f.addr("server_listen", c.ServerListen)
		f.check(c.ServerAddr != "", "server_listen", "requires server_addr")
	}
	f.check(len(c.Peers) <= maxPeers, "peers", "must list at most %d addresses", maxPeers)
	for _, p := range c.Peers {
		f.addr("peers", p)
	}
	if c.sharedStores() {
		f.check(len(c.Servers)+len(c.Gateways)+len(c.Workers) > 0, "servers", "the process has nothing to run; set servers, gateways or workers")
		f.check(len(c.Servers) == 0 || len(c.Gateways) > 0 || c.ServerAddr != "", "server_addr", "is required so that gateways in other processes can reach these channel servers")
		return
	}
	const singleProcess = "a cell with embedded stores runs as a single process"
	f.check(len(c.Servers) > 0, "servers", "must list 1 to %d channel servers: %s", maxComponents, singleProcess)
	f.check(len(c.Gateways) > 0, "gateways", "must list 1 to %d gateways: %s", maxComponents, singleProcess)
	f.check(c.ServerAddr == "", "server_addr", "must not be set: %s", singleProcess)
	f.check(len(c.Peers) == 0, "peers", "must not be set: %s", singleProcess)
}

// checkIdentity returns an error if peers would reject this process's certificate.
func (c Cell) checkIdentity(id pki.Identity) error {
	var f validator
	f.check(len(c.Gateways) == 0 || id.Role == pki.RoleGateway, "cert_dir",
		"certificate has role %s; a process with gateways requires one issued with --role %s", id.Role, pki.RoleGateway)
	f.check(id.Role == pki.RoleGateway || id.Role == pki.RoleCell, "cert_dir",
		"certificate has role %s; a cell process requires one issued with --role %s, or %s if it has no gateways", id.Role, pki.RoleGateway, pki.RoleCell)
	if c.sharedStores() {
		f.check(id.Cell == c.ID && id.Region == c.Region, "cert_dir",
			"certificate is for cell %q in region %q; it must match id and region so that the cell's processes can authenticate each other", id.Cell, id.Region)
	}
	return f.err()
}

// wireCluster sets up the channel server cluster and, with shared stores, its network transport.
// The transport starts before the first channel server looks for peers and stops after the last one
// has handed off its shards.
func (w *cell) wireCluster() error {
	w.servers = channel.NewCluster(channel.ClusterConfig{Cell: w.ID, Logger: w.log})
	w.cached = directory.NewCache(w.directory, directory.CacheConfig{EntriesMax: w.cacheSizes().directoryEntries})
	if w.Hooks.OnDirectory != nil {
		w.Hooks.OnDirectory(w.cached)
	}
	if !w.sharedStores() || len(w.Servers)+len(w.Gateways) == 0 {
		return nil
	}
	if w.ServerAddr != "" {
		s, err := channelnet.NewServer(channelnet.ServerConfig{
			Cell: w.ID, Process: w.name(), Listen: cmp.Or(w.ServerListen, w.ServerAddr), Identity: w.identity, Known: w.cached.Known, Log: w.log, Tracer: w.tracer,
		}, w.servers)
		if err != nil {
			return err
		}
		w.add(lifecycle.Part{Name: "channel network", Run: s.Run})
	}
	peers, err := channelnet.NewPeers(channelnet.PeersConfig{
		Cell: w.ID, Process: w.name(), Self: w.ServerAddr, Identity: w.identity, Static: w.Peers, Log: w.log, Metrics: w.metrics.newRegistry("peers"),
	}, w.servers, w.registry)
	if err != nil {
		return err
	}
	w.add(lifecycle.Part{Name: "peers", Run: peers.Run})
	return nil
}
