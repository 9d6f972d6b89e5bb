package roles

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"time"

	"parley/controlplane"
	"parley/controlplane/failover"
	"parley/controlplane/node"
	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/server/admin"
	"parley/internal/server/lifecycle"
	"parley/web"
)

// Control configures a control plane node.
type Control struct {
	Process            `yaml:",inline"`
	ID                 string        `yaml:"id" doc:"name of the node (required)"`
	Site               string        `yaml:"site" doc:"ID of the region that the node runs in, or any other name for a site outside all regions; used to check that the quorum survives the loss of a region"`
	RaftAddr           string        `yaml:"raft_addr" doc:"listen address (host:port) for Raft; other nodes connect to the address of this node's entry in peers (required)"`
	APIAddr            string        `yaml:"api_addr" doc:"listen address (host:port) of the API (required)"`
	Peers              []Peer        `yaml:"peers" doc:"all control nodes including this one, at most 9; a node without data joins their cluster, or forms a new one if none of them has data, which needs 1, 3, 5 or 7 nodes (required)"`
	ManualJoin         bool          `yaml:"manual_join" doc:"a node without data never forms or joins a cluster by itself, and waits for parley raft add-peer"`
	BootstrapTokenFile string        `yaml:"bootstrap_token_file" doc:"file containing the initial operator token, used only on the cluster's first start"`
	BootstrapTokenTTL  time.Duration `yaml:"bootstrap_token_ttl" doc:"time from that start until the token expires; 0 = never"`
	Election           time.Duration `yaml:"election" doc:"Raft election timeout, 100ms to 10s; 0 selects the default"`
	FailoverAfter      time.Duration `yaml:"failover_after" doc:"how long a cell must fail the write probes of both the leader and its standby cell before its workspaces fail over, at least 1s; set it on all nodes"`
	ManualFailover     bool          `yaml:"manual_failover" doc:"never promote a standby automatically; set it on all nodes"`
	Snapshots          Snapshots     `yaml:"snapshots" doc:"scheduled snapshots of the control plane's state"`
	OneProcess         bool          `yaml:"-"` // all nodes run in this process
	PlainHTTP          bool          `yaml:"-"` // accept plain HTTP from local browsers

	Machine *node.MachineConfig `yaml:"-"` // set by parley serve
}

// Snapshots configures the scheduled snapshots of a control plane node.
type Snapshots struct {
	Dir      string        `yaml:"dir" doc:"directory for the snapshots, preferably on another volume; default: backups in dir"`
	Every    time.Duration `yaml:"interval" doc:"time between snapshots, at least 1s"`
	Keep     int           `yaml:"keep" doc:"number of this node's snapshots to retain"`
	Disabled bool          `yaml:"disabled" doc:"do not write scheduled snapshots"`
}

// Peer is a node of the control plane.
type Peer struct {
	ID       string `yaml:"id" doc:"name of the node (required)"`
	RaftAddr string `yaml:"raft_addr" doc:"Raft address of the node, as host:port (required)"`
	APIURL   string `yaml:"api_url" doc:"API URL of the node, as https://host:port (required)"`
}

// DefaultControl returns the default configuration. The caller must set names and addresses.
func DefaultControl() Control {
	return Control{
		DrainMax: defaultDrainTimeout, Election: time.Second, FailoverAfter: failover.DefaultAfter, Snapshots: Snapshots{Every: time.Hour, Keep: 48},
		BootstrapTokenTTL: 7 * 24 * time.Hour,
	}
}

// Validate returns all configuration errors, joined.
func (c Control) Validate() error {
	var f validator
	c.validate(&f)
	f.check(c.ID != "", "id", "is required")
	f.addr("raft_addr", c.RaftAddr)
	f.addr("api_addr", c.APIAddr)
	f.check(len(c.Peers) > 0, "peers", "must list all control nodes, including this one")
	for _, p := range c.Peers {
		f.addr("peers.raft_addr", p.RaftAddr)
		f.check(strings.HasPrefix(p.APIURL, "https://"), "peers.api_url", "%q must be https://host:port", p.APIURL)
	}
	f.check(c.FailoverAfter == 0 || c.FailoverAfter >= time.Second, "failover_after", "must be at least 1s")
	f.check(c.Snapshots.Every == 0 || c.Snapshots.Every >= time.Second, "snapshots.interval", "must be at least 1s")
	f.check(c.BootstrapTokenTTL == 0 || c.BootstrapTokenTTL >= time.Second, "bootstrap_token_ttl", "must be 0 or at least 1s")
	f.check(c.Snapshots.Keep >= 0, "snapshots.keep", "must be at least 1")
	return f.err()
}

// origins returns the node URLs that the console can fail over to.
func (c Control) origins(n *node.Node) (out []string) {
	for _, url := range n.APIURLs() {
		out = append(out, url)
		if c.PlainHTTP {
			out = append(out, strings.Replace(url, "https://", "http://", 1))
		}
	}
	return out
}

func (c Control) dirOwner() string { return "control-plane node " + c.ID }

func (c Control) nodeConfig() node.Config {
	cfg := node.Config{
		ID: c.ID, Site: c.Site, Zone: c.Zone, RaftAddr: c.RaftAddr, APIAddr: c.APIAddr, Dir: c.Dir, Election: c.Election, OneProcess: c.OneProcess,
		PlainHTTP: c.PlainHTTP, ManualJoin: c.ManualJoin, Snapshots: node.SnapshotSchedule(c.Snapshots),
		FailoverAfter: c.FailoverAfter, ManualFailover: c.ManualFailover, Machine: c.Machine, BootstrapTokenTTL: c.BootstrapTokenTTL,
	}
	for _, p := range c.Peers {
		cfg.Peers = append(cfg.Peers, node.Peer(p))
	}
	return cfg
}

// RecoverControl recovers a stopped node from lost quorum. See node.Node.Recover.
func RecoverControl(ctx context.Context, c Control, confirm func(node.Recovery) (bool, error)) (plan node.Recovery, err error) {
	if err := c.Validate(); err != nil {
		return plan, err
	}
	info, err := os.Stat(c.Dir)
	if err != nil {
		return plan, problem.Field("dir", "cannot open %s: %v", c.Dir, unwrapPathError(err))
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && os.Geteuid() == 0 && stat.Uid != 0 { // the node could not read the new files
		return plan, problem.New(problem.Denied, "%s belongs to user %d; run the command as that user, for example with runuser -u parley", c.Dir, stat.Uid)
	}
	release, err := lockPrivateDir(c.Dir, c.dirOwner(), slog.New(slog.DiscardHandler))
	if err != nil {
		return plan, err
	}
	defer release()
	identity, err := c.identity(pki.RoleControl)
	if err != nil {
		return plan, err
	}
	cfg := c.nodeConfig()
	cfg.BootstrapToken, _ = c.bootstrapToken() // without one, the node creates a recovery token
	n, err := node.New(cfg, node.Deps{Identity: identity, Net: c.Net})
	if err != nil {
		return plan, err
	}
	return n.Recover(ctx, confirm)
}

// RunControl runs a control plane node until ctx is done.
func RunControl(ctx context.Context, ready func(), c Control, log *slog.Logger) error {
	if err := c.Validate(); err != nil {
		return err
	}
	token, err := c.bootstrapToken() // read first: the file is required only while no Raft log exists
	if err != nil {
		return err
	}
	release, err := lockPrivateDir(c.Dir, c.dirOwner(), log)
	if err != nil {
		return err
	}
	defer release()
	if err := checkFree(ctx, c.listeners()); err != nil {
		return err
	}
	identity, err := c.identity(pki.RoleControl)
	if err != nil {
		return err
	}
	cfg := c.nodeConfig()
	cfg.BootstrapToken = token
	metrics := newMetrics()
	certs := certificatesOf(identity)
	c.registerHostMetrics(metrics, certs)
	tracer, err := c.tracer("control", c.ID, 0, log)
	if err != nil {
		return err
	}
	var n *node.Node
	n, err = node.New(cfg, node.Deps{
		Identity: identity, Now: time.Now, Log: log, Metrics: metrics, Tracer: tracer, Net: c.Net, Process: &processLoad().observed,
		Console: web.Handler(web.Console(), web.Reaching(func() []string { return c.origins(n) })),
	})
	if err != nil {
		return err
	}
	return c.serve(ctx, ready, &admin.Server{Metrics: metrics, Check: n.Ready}, log, []lifecycle.Part{
		certReloader(certs, log),
		{Name: "traces", Run: tracer.Run},
		processLoad().part(),
		{Name: "control plane", Run: func(ctx context.Context, ready func()) error { return controlplane.Run(ctx, n, ready) }},
	})
}
