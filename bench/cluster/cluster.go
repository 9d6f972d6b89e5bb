// Package cluster runs `parley dev` as a child process for benchmarks and seeds it with users and
// channels.
package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"parley/app/devcluster"
	"parley/internal/problem"
	"parley/internal/process"
	"parley/internal/topology"
)

// Config configures a Cluster.
type Config struct {
	Binary string // path of the parley binary
	Dir    string // data directory
	Edges  int    // 0 = 1
	Cells  int    // per region; 0 = 1
	// Apart is the simulated round-trip time between two regions; 0 = a single region.
	Apart time.Duration
	// Plain uses the defaults of `parley dev`: two regions with two cells each and no admin
	// listeners.
	Plain bool
	// Push accepts Web Push endpoints on loopback and sends notifications without a delay.
	Push bool
	TLS  bool // the edges serve clients over TLS
}

// Cluster is a running `parley dev` process.
type Cluster struct {
	*process.Process
	cfg     Config
	info    devcluster.Info
	standby topology.CellID // of the first workspace; "" = none

	mu        sync.Mutex
	lagSeries int // highest number of lag series seen in one scrape
}

// Timeouts and poll interval of cluster operations.
const (
	startTimeout   = 2 * time.Minute
	seedTimeout    = 5 * time.Minute
	importTimeout  = 10 * time.Minute
	findTimeout    = time.Minute
	findInterval   = 100 * time.Millisecond
	profileTimeout = 2 * time.Minute
	callTimeout    = 10 * time.Second
)

// maxResponseBytes limits a response from an admin listener. Execution traces are the largest.
const maxResponseBytes = 1 << 30

// Start starts the cluster and waits until it is ready.
func Start(ctx context.Context, cfg Config) (*Cluster, error) {
	args, err := cfg.args(ctx)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(cfg.Dir), 0o750); err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "cannot create the directory for the cluster's log")
	}
	c := &Cluster{cfg: cfg}
	log := cfg.Dir + ".log"
	c.Process = process.New(process.Config{
		Name: "parley dev", Binary: cfg.Binary, Args: args, LogFile: log, Ready: bannerPrinted(log),
	})
	serve, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := c.Start(serve); err != nil {
		c.Stop()
		return nil, err
	}
	if c.info, err = devcluster.LoadInfo(c.infoFile()); err != nil {
		c.Stop()
		return nil, err
	}
	return c, nil
}

// bannerPrinted returns a readiness probe for the last line of the startup banner, which older
// builds word differently.
func bannerPrinted(log string) func(context.Context) error {
	older, current := process.Line(log, "Ctrl-C", new(string)), process.Line(log, "Press Ctrl-C", new(string))
	return func(ctx context.Context) error {
		if older(ctx) == nil {
			return nil
		}
		return current(ctx)
	}
}

// Stop stops the cluster, killing it if necessary. Errors are ignored because its data is
// disposable.
func (c *Cluster) Stop() { _ = c.Process.Stop() }

// args returns the arguments for `parley dev`. The binary may be an older build with different
// flags.
func (cfg Config) args(ctx context.Context) ([]string, error) {
	args := []string{"dev", "--data", cfg.Dir, "--port-base", "0", "--log", "error"}
	if cfg.Plain {
		return args, nil
	}
	if cfg.Push {
		args = append(args, "--allow-private-push", "--push-delay", "0s")
	}
	if cfg.TLS {
		args = append(args, "--tls")
	}
	regions := "eu"
	if cfg.Apart > 0 {
		regions = "eu,us"
		args = append(args, "--round-trip", cfg.Apart.String())
	}
	args = append(args, "--regions", regions, "--cells", strconv.Itoa(max(cfg.Cells, 1)), "--edges", strconv.Itoa(max(cfg.Edges, 1)))
	// Only profiles and metrics need the admin listener.
	help, err := exec.CommandContext(ctx, cfg.Binary, "dev", "--help").CombinedOutput() //nolint:gosec // the operator chooses the binary
	switch {
	case err != nil:
		return nil, problem.Wrap(err, problem.Unavailable, "cannot run `%s dev --help`: %s; run `make build` to build parley", cfg.Binary, help)
	case bytes.Contains(help, []byte("--admin-base")):
		args = append(args, "--admin-base", "0")
	case bytes.Contains(help, []byte("--admin ")):
		args = append(args, "--admin")
	}
	return args, nil
}

func (c *Cluster) infoFile() string { return filepath.Join(c.cfg.Dir, devcluster.InfoFile) }

// Edges returns the host:port of each edge.
func (c *Cluster) Edges() ([]string, error) {
	out := make([]string, 0, len(c.info.Edges))
	for _, e := range c.info.Edges {
		u, err := url.Parse(e.URL)
		if err != nil {
			return nil, problem.Wrap(err, problem.Invalid, "invalid edge address %q", e.URL)
		}
		out = append(out, u.Host)
	}
	return out, nil
}

// People holds the seeded users, with their tokens, and their channels.
type People struct {
	Users []struct {
		ID    topology.UserID `json:"id"`
		Token string          `json:"token"`
	} `json:"users"`
	Channels []struct {
		ID      topology.ChannelID `json:"id"`
		Members []topology.UserID  `json:"members"`
	} `json:"channels"`
}

// Seed specifies how many users and channels to create. Prefix keeps the names of different seeds
// distinct.
type Seed struct {
	Prefix                   string
	Users, Channels, Members int
}

// Args returns the arguments for `parley seed`.
func (s Seed) Args() []string {
	return []string{
		"--prefix", s.Prefix, "--users", strconv.Itoa(s.Users), "--channels", strconv.Itoa(s.Channels), "--members-per-channel", strconv.Itoa(s.Members),
	}
}

// Seed creates users and channels. Each channel gets the next consecutive range of users as
// members.
func (c *Cluster) Seed(ctx context.Context, s Seed) (People, error) {
	var p People
	err := c.workspaceCommand(ctx, seedTimeout, &p, append([]string{"seed"}, s.Args()...)...)
	return p, err
}

// workspaceCommand runs a parley command on the first workspace and decodes its JSON output.
func (c *Cluster) workspaceCommand(ctx context.Context, timeout time.Duration, into any, args ...string) error {
	if len(c.info.Workspaces) == 0 {
		return problem.New(problem.Internal, "the cluster has no workspace")
	}
	return c.command(ctx, timeout, into, append(args, "--workspace", c.info.Workspaces[0].Slug)...)
}

// command runs a parley command and decodes its JSON output.
func (c *Cluster) command(ctx context.Context, timeout time.Duration, into any, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	args = append(args, "--dev-file", c.infoFile(), "-o", "json")
	cmd := exec.CommandContext(ctx, c.cfg.Binary, args...) //nolint:gosec // the operator chooses the binary
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "parley %s: %s", args[0], strings.TrimSpace(errs.String()))
	}
	if err := json.Unmarshal(out, into); err != nil {
		return problem.Wrap(err, problem.Internal, "cannot decode the output of parley %s: %.200s", args[0], out)
	}
	return nil
}

func get(ctx context.Context, timeout time.Duration, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	web := &http.Client{}
	res, err := web.Do(req)
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "request to the admin listener failed")
	}
	defer func() { _ = res.Body.Close() }() // the body has been read
	b, err := io.ReadAll(http.MaxBytesReader(nil, res.Body, maxResponseBytes))
	if err == nil && res.StatusCode != http.StatusOK {
		err = problem.New(problem.Unavailable, "GET %s returned %s: %.200s", url, res.Status, b)
	}
	return b, err
}

// LinkPorts returns the UDP ports on which the gateways accept links from edges.
func (c *Cluster) LinkPorts() ([]uint16, error) {
	b, err := os.ReadFile(filepath.Join(c.cfg.Dir, "ports.json"))
	var all map[string]uint16
	if err == nil {
		err = json.Unmarshal(b, &all)
	}
	if err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "cannot read the cluster's ports.json")
	}
	var out []uint16
	for name, port := range all {
		if strings.HasSuffix(name, "/link") {
			out = append(out, port)
		}
	}
	return out, nil
}
