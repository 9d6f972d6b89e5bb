package roles

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"parley/controlplane"
	"parley/internal/admin"
	"parley/internal/lifecycle"
	"parley/internal/pki"
	"parley/web"
)

// Control configures a control plane node.
type Control struct {
	Process            `yaml:",inline"`
	ID                 string        `yaml:"id" doc:"name of the node (required)"`
	RaftAddr           string        `yaml:"raft_addr" doc:"Raft address (host:port), used both to listen and to advertise to peers (required)"`
	APIAddr            string        `yaml:"api_addr" doc:"listen address (host:port) of the API (required)"`
	Peers              []Peer        `yaml:"peers" doc:"all 1, 3, 5 or 7 Raft voters including this node, used to bootstrap the cluster on first start (required)"`
	BootstrapTokenFile string        `yaml:"bootstrap_token_file" doc:"file containing the initial operator token, used only on the cluster's first start"`
	Election           time.Duration `yaml:"election" doc:"Raft election timeout, 100ms to 10s; 0 selects the default"`
	OneProcess         bool          `yaml:"-"` // all nodes run in this process
	PlainHTTP          bool          `yaml:"-"` // accept plain HTTP from local browsers
}

// Peer is a node of the control plane.
type Peer struct {
	ID       string `yaml:"id" doc:"name of the node (required)"`
	RaftAddr string `yaml:"raft_addr" doc:"Raft address of the node, as host:port (required)"`
	APIURL   string `yaml:"api_url" doc:"API URL of the node, as https://host:port (required)"`
}

// DefaultControl returns the default configuration. The caller must set names and addresses.
func DefaultControl() Control {
	return Control{Process: Process{DrainMax: defaultDrainTimeout}, Election: time.Second}
}

// Validate returns all configuration errors, joined.
func (c Control) Validate() error {
	var f validator
	c.validate(&f)
	f.check(c.ID != "", "id", "is required")
	f.addr("raft_addr", c.RaftAddr)
	f.addr("api_addr", c.APIAddr)
	f.check(len(c.Peers) > 0, "peers", "must list all voters, including this node")
	for _, p := range c.Peers {
		f.addr("peers.raft_addr", p.RaftAddr)
		f.check(strings.HasPrefix(p.APIURL, "https://"), "peers.api_url", "%q must be https://host:port", p.APIURL)
	}
	return f.err()
}

// origins returns the node URLs that the console can fail over to.
func (c Control) origins() (out []string) {
	for _, p := range c.Peers {
		out = append(out, p.APIURL)
		if c.PlainHTTP {
			out = append(out, strings.Replace(p.APIURL, "https://", "http://", 1))
		}
	}
	return out
}
func (c Control) dirOwner() string { return "control-plane node " + c.ID }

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
	cfg := controlplane.Config{
		ID: c.ID, RaftAddr: c.RaftAddr, APIAddr: c.APIAddr, Dir: c.Dir, Election: c.Election, OneProcess: c.OneProcess,
		PlainHTTP: c.PlainHTTP, BootstrapToken: token,
	}
	for _, p := range c.Peers {
		cfg.Peers = append(cfg.Peers, controlplane.Peer(p))
	}
	metrics := newMetrics()
	certs := certificatesOf(identity)
	c.registerHostMetrics(metrics, certs)
	tracer, err := c.tracer("control", c.ID, 0, log)
	if err != nil {
		return err
	}
	n, err := controlplane.New(cfg, controlplane.Deps{
		Identity: identity, Now: time.Now, Log: log, Metrics: metrics, Tracer: tracer, Net: c.Net,
		Console: web.Handler(web.Console(), web.Reaching(c.origins)),
	})
	if err != nil {
		return err
	}
	return c.serve(ctx, ready, &admin.Server{Metrics: metrics, Check: n.Ready}, log, []lifecycle.Part{
		certReloader(certs, log),
		{Name: "traces", Run: tracer.Run},
		{Name: "control plane", Run: n.Run},
	})
}
