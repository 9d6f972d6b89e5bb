package serve

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"parley/internal/auth/machinerole"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/problem"
)

const (
	identityFile  = "machine.json"
	defaultRegion = "main"
	// firstControlID is the control node of a cluster's first machine. On every machine it is also the
	// name of the control node's directories.
	firstControlID = "control-1"
)

// identity is a machine's place in its cluster. The names cannot change.
type identity struct {
	Name      string `json:"name"` // also of its own cell
	Region    string `json:"region"`
	ControlID string `json:"control_id"`
	EdgeID    string `json:"edge_id,omitempty"`
	Witness   bool   `json:"witness,omitempty"`

	Roles machinerole.Set `json:"roles,omitempty"`
	Cell  string          `json:"cell,omitempty"` // of which it is a replica
	Zone  string          `json:"zone,omitempty"` // of its last start

	// Member is set once the machine has advertised an address. Until then the control plane has no
	// record of it, so that an earlier release can still read the data.
	Member    bool   `json:"member,omitempty"`
	Joining   bool   `json:"joining,omitempty"`    // it has used a token, but has not announced itself
	TokenHash string `json:"token_hash,omitempty"` // of that token
	Removed   bool   `json:"removed,omitempty"`    // it has learned of its removal, and no longer has the cluster's keys

	// Unverified means that the cluster has known the machine at another address, and its stores may lack what it did there.
	Unverified bool `json:"unverified,omitempty"`

	// FormerAddr is the address of its control node before it last moved.
	FormerAddr string `json:"former_addr,omitempty"`

	// The cluster as this machine last saw it.
	Advertise   string `json:"advertise,omitempty"`
	ClusterPort int    `json:"cluster_port,omitempty"`
	LogID       string `json:"log_id,omitempty"`
	Peers       []peer `json:"peers,omitempty"`
	HasAgents   bool   `json:"has_agents,omitempty"`
	// Only on an agent: the etcd of each machine, and the channel servers of the cell's other replicas.
	Etcd     []string `json:"etcd,omitempty"`
	Replicas []string `json:"replicas,omitempty"`
}

// peer is another machine with a control node.
type peer struct {
	Name        string `json:"name"`
	ControlID   string `json:"control_id"`
	RaftAddr    string `json:"raft_addr"`
	ControlAddr string `json:"control_addr"`
	Nearby      bool   `json:"nearby,omitempty"` // in this machine's region
	Moved       bool   `json:"moved,omitempty"`  // an operator has given these addresses, and the cluster has not recorded them yet
}

func (id identity) peersAmong(machines []*machinev1.Machine) (out []peer) {
	for _, m := range machines {
		if m.GetName() == id.Name || m.GetJoining() || m.GetControlId() == "" {
			continue
		}
		p := peer{Name: m.GetName(), ControlID: m.GetControlId(), RaftAddr: m.GetRaftAddr(), ControlAddr: m.GetControlAddr()}
		p.Nearby = m.GetRegion() == id.Region
		if i := slices.IndexFunc(id.Peers, func(o peer) bool { return o.Name == p.Name && o.Moved && o.ControlAddr != p.ControlAddr }); i >= 0 {
			p = id.Peers[i]
		}
		out = append(out, p)
	}
	return out
}

// withMachines returns id with the addresses of the other machines.
func (id identity) withMachines(machines []*machinev1.Machine) identity {
	id.Peers, id.HasAgents, id.Etcd, id.Replicas = id.peersAmong(machines), false, nil, nil
	for _, m := range machines {
		id.HasAgents = id.HasAgents || m.GetControlId() == ""
		switch {
		case id.Roles.Has(machinerole.Control) || m.GetJoining() || m.GetName() == id.Name:
		case m.GetEtcdAddr() != "":
			id.Etcd = append(id.Etcd, m.GetEtcdAddr())
		case m.GetServerAddr() != "":
			id.Replicas = append(id.Replicas, m.GetServerAddr())
		}
	}
	return id
}

// cellID returns the cell that a machine with the cell role runs.
func (id identity) cellID() string { return cmp.Or(id.Cell, id.Name) }

func (id identity) etcdName() string { return "etcd-" + id.Region }

func firstIdentity(region string) identity {
	return identity{Name: region + "-1", Region: region, ControlID: firstControlID, EdgeID: region + "-edge-1"}
}

// hasFile reports whether the data directory contains a file.
func (c Config) hasFile(name string) bool {
	_, err := os.Stat(filepath.Join(c.Data, name))
	return c.Data != "" && !errors.Is(err, fs.ErrNotExist)
}

// loadIdentity returns the stored identity, or that of a first machine. found reports whether the
// directory belongs to an installation.
func (c Config) loadIdentity() (id identity, found bool, err error) {
	switch {
	case c.hasFile(identityFile):
		if err := c.readJSON(identityFile, &id); err != nil || id.Name == "" {
			return id, true, problem.Wrap(err, problem.Invalid, "cannot read %s; check its owner, or restore it from a copy", filepath.Join(c.Data, identityFile))
		}
		return id, true, nil
	case c.hasFile(stateFile) || c.hasFile(firstControlID): // from a release without that file
		return firstIdentity(defaultRegion), true, nil
	default:
		return firstIdentity(cmp.Or(c.Region, defaultRegion)), false, nil
	}
}

// withIdentity checks the settings that cannot change. A machine that has peers detects its address
// unless the operator sets one.
func (c Config) withIdentity(ctx context.Context, id identity) (Config, error) {
	switch {
	case c.Region != "" && c.Region != id.Region:
		return c, problem.Field("region", "this machine is in region %s, which cannot change; remove the setting, or join with another data directory", id.Region)
	case c.Witness && !id.Witness:
		return c, problem.Field("witness", "%s is the data directory of a machine with a cell; a witness joins with another one", c.Data)
	case len(c.Roles) > 0 && c.roleSet() != cmp.Or(id.Roles, machinerole.All):
		return c, problem.Field("roles", "this machine has the roles %s, which cannot change; remove the setting, or join with another data directory",
			cmp.Or(id.Roles, machinerole.All))
	case c.Cell != "" && c.Cell != id.Cell:
		return c, problem.Field("cell", "this machine has not joined cell %.80s; remove the setting, or join with another data directory", c.Cell)
	}
	if c.Advertise == "" && (len(id.Peers) > 0 || id.HasAgents) {
		if c.Advertise = id.detectAddress(ctx); c.ClusterPort == defaultClusterPort {
			c.ClusterPort = id.ClusterPort
		}
	}
	c.Witness, c.Roles, c.Cell = id.Witness, id.Roles.List(), id.Cell
	return c, nil
}

// updateIdentity changes the identity, and stores it if necessary. Only one goroutine calls it at a time.
func (s *server) updateIdentity(change func(*identity)) error {
	next := s.current()
	change(&next)
	if reflect.DeepEqual(s.current(), next) {
		return nil
	}
	if err := s.writeJSON(identityFile, next); err != nil {
		return err
	}
	s.latest.Store(&next)
	return nil
}

// current returns the identity with the latest peers.
func (s *server) current() identity { return *s.latest.Load() }
