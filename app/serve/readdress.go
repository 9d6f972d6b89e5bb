package serve

import (
	"cmp"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"parley/app/oneprocess"
	"parley/controlplane/node"
	"parley/internal/auth/machinerole"
	"parley/internal/problem"
)

// SetPeerAddresses tells the machine in a data directory where the control machines are now. One with the control role must be
// stopped. addresses has a host, with or without the first cluster port, by machine name. It returns all that the machine knows.
func SetPeerAddresses(dir string, addresses map[string]string, dryRun bool) (map[string]string, error) {
	c, given := Config{Data: dir}, map[string]string{}
	id, _, err := c.loadIdentity()
	if err := cmp.Or(err, c.readJSON(controlAddrsFile, &given)); err != nil {
		return nil, err
	}
	if len(id.Peers) == 0 {
		return nil, problem.New(problem.Conflict, "%s does not belong to a cluster of several machines", dir)
	}
	for name, address := range addresses {
		if err := movePeer(&id, name, address); err != nil {
			return nil, err
		}
	}
	out := map[string]string{}
	for _, p := range id.Peers {
		if p.Moved {
			given[p.Name] = p.ControlAddr
		}
		out[p.Name] = p.firstAddress()
	}
	for name, addr := range given {
		out[name] = peer{ControlAddr: addr}.firstAddress()
	}
	switch {
	case dryRun || len(addresses) == 0:
		return out, nil
	case !id.Roles.Has(machinerole.Control):
		return out, c.writeAsOwner(controlAddrsFile, given)
	}
	unlock, err := oneprocess.Lock(dir, "parley serve")
	if err != nil {
		return nil, err
	}
	defer unlock()
	return out, c.writeAsOwner(identityFile, id)
}

// writeAsOwner is like writeJSON, and gives the file to the owner of the data directory, because an operator may be root.
func (c Config) writeAsOwner(name string, v any) error {
	var dir unix.Stat_t
	if err := cmp.Or(unix.Stat(c.Data, &dir), c.writeJSON(name, v)); err != nil || os.Geteuid() != 0 {
		return err
	}
	return os.Lchown(filepath.Join(c.Data, name), int(dir.Uid), int(dir.Gid))
}

// firstAddress returns the host with the first cluster port.
func (p peer) firstAddress() string {
	host, port := p.address()
	return net.JoinHostPort(host, strconv.Itoa(port))
}

// address returns the host and the first cluster port.
func (p peer) address() (host string, clusterPort int) {
	host, port, _ := net.SplitHostPort(p.ControlAddr) // a machine has joined them
	n, _ := strconv.Atoi(port)
	return host, n - controlPort
}

// movePeer ignores this machine's own name, so that all machines can run the same command. It adds a machine that has joined
// during this one's absence.
func movePeer(id *identity, name, address string) error {
	i := slices.IndexFunc(id.Peers, func(p peer) bool { return p.Name == name })
	if name == id.Name {
		return nil
	} else if i < 0 {
		added := peer{Name: name, ControlID: name, ControlAddr: Config{ClusterPort: defaultClusterPort}.advertised(controlPort)}
		i, id.Peers = len(id.Peers), append(id.Peers, added)
	}
	p := &id.Peers[i]
	moved := Config{Advertise: strings.Trim(address, "[]")}
	_, moved.ClusterPort = p.address()
	if host, port, err := net.SplitHostPort(address); err == nil {
		moved.Advertise = host
		moved.ClusterPort, _ = strconv.Atoi(port) // checked below
	}
	if !isHost(moved.Advertise) || moved.ClusterPort < 1 || moved.ClusterPort > maxPort-clusterPorts+1 {
		return problem.Field(name, "%.80q must be an IP address or a DNS name, with the cluster_port if that has changed", address)
	}
	if addr := moved.advertised(controlPort); addr != p.ControlAddr {
		p.ControlAddr, p.RaftAddr, p.Moved = addr, moved.advertised(raftPort), true
	}
	return nil
}

// movedPeer implements node.MachineConfig.Moved.
func (s *server) movedPeer(controlID string) (node.Peer, bool) {
	for _, p := range s.current().Peers {
		if p.ControlID == controlID && p.Moved {
			return node.Peer{ID: controlID, RaftAddr: p.RaftAddr, APIURL: "https://" + p.ControlAddr}, true
		}
	}
	return node.Peer{}, false
}
