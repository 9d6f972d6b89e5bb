package node

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode"

	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/server/observe"
	"parley/internal/server/storesfile"
	"parley/internal/server/tracing"
	"parley/internal/transport/network"
)

// Peer is a node of the control plane.
type Peer struct {
	ID       string `json:"id"`
	RaftAddr string `json:"raft_addr"` // host:port
	APIURL   string `json:"api_url"`   // https://host:port
}

// Validate checks the ID and the addresses.
func (p Peer) Validate() error {
	const maxLen = 300
	if p.ID == "" || len(p.ID) > maxLen || strings.ContainsFunc(p.ID, unicode.IsControl) {
		return problem.Field("id", "must have 1 to %d characters and no control characters", maxLen)
	}
	if _, port, err := net.SplitHostPort(p.RaftAddr); err != nil || port == "" || len(p.RaftAddr) > maxLen {
		return problem.Field("address", "%.80q must be host:port", p.RaftAddr)
	}
	if u, err := url.Parse(p.APIURL); err != nil || u.Scheme != "https" || u.Host == "" || len(p.APIURL) > maxLen {
		return problem.Field("api_url", "%.80q must be https://host:port", p.APIURL)
	}
	return nil
}

// Config configures a Node.
type Config struct {
	ID       string
	RaftAddr string // host:port to listen on
	APIAddr  string // host:port to listen on
	Dir      string
	// Site is the region that the node runs in, or another name for a site outside all regions. It is
	// optional, and tells the leader whether the quorum survives the loss of a region.
	Site string
	// Zone is the availability zone within Site. It is optional.
	Zone string
	// Peers lists this node, with the addresses that it advertises, and the nodes through which it
	// finds its cluster. If all of them are empty, they become the voters of a new cluster, which
	// requires 1, 3, 5 or 7 of them.
	Peers []Peer
	// ManualJoin makes an empty node wait for AddPeer instead of bootstrapping or joining by itself.
	ManualJoin bool
	// BootstrapToken becomes the first operator token, on the very first start of
	// the cluster. Later it only names the token that Recover keeps.
	BootstrapToken string
	// BootstrapTokenTTL is the time from that start until the token expires; 0 = never.
	BootstrapTokenTTL time.Duration

	// Election is the Raft election timeout: 100 ms to 10 s, default 1 s. A lower value detects a
	// failed leader sooner, but may mistake a slow disk for a failure.
	Election time.Duration
	// OneProcess indicates that all nodes run in this process, as in `parley dev`. They cannot fail
	// independently, so heartbeats are sent a third as often once a leader is elected.
	OneProcess bool
	// PlainHTTP makes the API also accept plain HTTP from loopback, so that a local browser does
	// not have to trust the CA of `parley dev`.
	PlainHTTP bool
	// SnapshotEvery is the number of entries between snapshots; default 8,192.
	SnapshotEvery uint64
	// GatherEvery is the interval at which the leader polls for live edges and gateways; default 1
	// s.
	GatherEvery time.Duration
	// FailoverAfter is how long a primary cell must fail before its workspaces fail over; at least 1 s,
	// default 10 s. On a machine the default is adaptive; see failover.Config.
	FailoverAfter time.Duration
	// ManualFailover turns automatic failover off while this node is the leader.
	ManualFailover bool
	// Snapshots schedules the snapshots for disaster recovery.
	Snapshots SnapshotSchedule
	// Machine is set if the node runs in `parley serve`.
	Machine *MachineConfig
}

// MachineConfig configures a node that runs in one process with a cell and an edge.
type MachineConfig struct {
	Build string // the Parley version
	CADir string // holds the cluster's CA, which machines receive when they join
	// LocalAddr, if set, is a loopback address on which the API listens too.
	LocalAddr string
	// Local serves the requests of control nodes about the machine itself, below PathLocal.
	Local http.Handler
	// Secrets returns the credentials in the machine's settings, which a debug bundle must not contain.
	Secrets func() []string
	// Recover asks the process to stop this node, call Node.Recover, and start the node again.
	Recover func()
	// Moved, if set, returns a control node's new addresses, which the cluster has not recorded yet.
	Moved func(id string) (Peer, bool)
	// SetAuthority replaces the machine's CA files and reissues its certificates. The key is empty if it stays the same.
	SetAuthority func(pki.AuthorityFiles) error
	// Expected, if set, is told when another cluster expects one of its machines at this address.
	Expected func(machine string)
	// CheckFit, if set, returns why the machine fails its readiness check.
	CheckFit func() error
	// Duplicate, if set, is told that an older process with this node's ID runs at an address.
	Duplicate func(addr string)
	// Started, if set, reports whether all of the machine's roles have started.
	Started func() bool
	// CanWrite, if set, reports whether the machine has a cell that can write.
	CanWrite func() bool
	// Repaired, if set, returns repairs.Latest for the machine's files other than its cell's.
	Repaired func() string
	// ValidateStores checks the stores configuration of a declared cell without contacting any server.
	ValidateStores func(cell string, stores storesfile.File) error
}

// Deps holds a Node's dependencies.
type Deps struct {
	Identity *pki.Bundle // certificate with the control role, valid for the host of the API URL
	Now      func() time.Time
	Log      *slog.Logger
	Metrics  *prometheus.Registry
	Net      network.Network
	Free     func(dir string) (uint64, error) // returns the free disk space in bytes; default disk.Free
	Console  http.Handler                     // serves the web console; nil disables it
	Tracer   *tracing.Tracer                  // traces moves; nil disables tracing
	Process  *observe.Process                 // nil exempts the leader from being found slow
}

const (
	defaultElectionTimeout   = time.Second
	defaultSnapshotThreshold = 8192
	defaultPollInterval      = time.Second
)

func (c Config) withDefaults() Config {
	if c.Election == 0 {
		c.Election = defaultElectionTimeout
	}
	if c.SnapshotEvery == 0 {
		c.SnapshotEvery = defaultSnapshotThreshold
	}
	if c.GatherEvery == 0 {
		c.GatherEvery = defaultPollInterval
	}
	return c
}

func (c Config) validate(d Deps) error {
	var errs []error
	check := func(ok bool, field, fault string) {
		if !ok {
			errs = append(errs, problem.Field(field, "%s", fault))
		}
	}
	check(c.ID != "", "id", "is empty")
	check(c.RaftAddr != "" && c.APIAddr != "", "raft_addr, api_addr", "must be host:port")
	check(c.Dir != "", "dir", "must name a directory")
	check(c.Election >= 100*time.Millisecond && c.Election <= 10*time.Second, "election", "must be 100 ms to 10 s")
	check(c.FailoverAfter == 0 || c.FailoverAfter >= time.Second, "failover_after", "must be at least 1 s")
	check(len(c.Peers) >= 1 && len(c.Peers) <= maxMembers, "peers", fmt.Sprintf("must list 1 to %d nodes, including this one", maxMembers))
	_, ok := c.peer(c.ID)
	check(ok, "peers", "must include this node")
	check(d.Identity != nil, "identity", "is missing")
	return errors.Join(append(errs, c.Snapshots.validate())...)
}

// Self returns this node's entry of Peers.
func (c Config) Self() Peer {
	p, _ := c.peer(c.ID) // validate requires it
	return p
}

func (c Config) peer(id string) (Peer, bool) {
	for _, p := range c.Peers {
		if p.ID == id {
			return p, true
		}
	}
	return Peer{}, false
}
