// Package cluster runs a whole Parley as a child process, with people and
// channels in it, to be measured.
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
	"time"

	"parley/app/devcluster"
	"parley/internal/problem"
	"parley/internal/process"
	"parley/internal/topology"
)

// Config is a cluster's.
type Config struct {
	Binary string // of parley
	Dir    string // for its data
	Edges  int    // 0 = 1
	Cells  int    // 0 = 1; in each region
	// Apart is how long it takes from one of two regions to the other and back; 0 = there is one region.
	Apart time.Duration
	// Plain starts it as people do, by `parley dev`: two regions with two cells each, and
	// no admin listeners.
	Plain bool
}

// Cluster is a running Parley.
type Cluster struct {
	*process.Process
	cfg       Config
	info      devcluster.Info
	lagSeries int // how many lags the cell has told at once
}

// Limits of calls to the cluster.
const (
	startTimeout   = 2 * time.Minute
	seedTimeout    = 5 * time.Minute
	importTimeout  = 10 * time.Minute
	findTimeout    = time.Minute
	findInterval   = 100 * time.Millisecond
	profileTimeout = 2 * time.Minute
	callTimeout    = 10 * time.Second
)

// Start runs the cluster and waits until it serves.
func Start(ctx context.Context, cfg Config) (*Cluster, error) {
	args, err := cfg.args(ctx)
	if err != nil {
		return nil, err
	}
	c := &Cluster{cfg: cfg}
	log := cfg.Dir + ".log"
	c.Process = process.New(process.Config{
		Name: "parley dev", Binary: cfg.Binary, Args: args, LogFile: log, Ready: process.Line(log, "Ctrl-C", new(string)),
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

// Stop ends the cluster, by force if need be: nothing that it has is wanted any more.
func (c *Cluster) Stop() { _ = c.Process.Stop() }

// args are what the binary is told, whose version may be another.
func (cfg Config) args(ctx context.Context) ([]string, error) {
	args := []string{"dev", "--data", cfg.Dir, "--port-base", "0", "--log", "error"}
	if cfg.Plain {
		return args, nil
	}
	regions := "eu"
	if cfg.Apart > 0 {
		regions = "eu,us"
		args = append(args, "--round-trip", cfg.Apart.String())
	}
	args = append(args, "--regions", regions, "--cells", strconv.Itoa(max(cfg.Cells, 1)), "--edges", strconv.Itoa(max(cfg.Edges, 1)))
	// Nothing but the profiles and metrics depends on the admin listener.
	help, err := exec.CommandContext(ctx, cfg.Binary, "dev", "--help").CombinedOutput() //nolint:gosec // the operator names it
	switch {
	case err != nil:
		return nil, problem.Wrap(err, problem.Unavailable, "%s is no parley: %s; make build makes one", cfg.Binary, help)
	case bytes.Contains(help, []byte("--admin-base")):
		args = append(args, "--admin-base", "0")
	case bytes.Contains(help, []byte("--admin ")):
		args = append(args, "--admin")
	}
	return args, nil
}

func (c *Cluster) infoFile() string { return filepath.Join(c.cfg.Dir, devcluster.InfoFile) }

// Edges are the edges' host:port.
func (c *Cluster) Edges() ([]string, error) {
	out := make([]string, 0, len(c.info.Edges))
	for _, e := range c.info.Edges {
		u, err := url.Parse(e.URL)
		if err != nil {
			return nil, problem.Wrap(err, problem.Invalid, "edge address %q", e.URL)
		}
		out = append(out, u.Host)
	}
	return out, nil
}

// People are users with tokens, and the channels that they are in.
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

// Seed is how many of them to make; the prefix keeps one seed's from another's.
type Seed struct {
	Prefix                   string
	Users, Channels, Members int
}

// Args are what `parley seed` is told.
func (s Seed) Args() []string {
	return []string{
		"--prefix", s.Prefix, "--users", strconv.Itoa(s.Users), "--channels", strconv.Itoa(s.Channels), "--members-per-channel", strconv.Itoa(s.Members),
	}
}

// Seed makes people and channels. Each channel's members are the next stretch of
// the users.
func (c *Cluster) Seed(ctx context.Context, s Seed) (People, error) {
	var p People
	err := c.workspaceCommand(ctx, seedTimeout, &p, append([]string{"seed"}, s.Args()...)...)
	return p, err
}

// workspaceCommand runs a command of parley's on the first workspace, and reads what it prints.
func (c *Cluster) workspaceCommand(ctx context.Context, timeout time.Duration, into any, args ...string) error {
	if len(c.info.Workspaces) == 0 {
		return problem.New(problem.Internal, "the cluster has no workspace")
	}
	return c.command(ctx, timeout, into, append(args, "--workspace", c.info.Workspaces[0].Slug)...)
}

// command runs a command of parley's, and reads what it prints.
func (c *Cluster) command(ctx context.Context, timeout time.Duration, into any, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	args = append(args, "--dev-file", c.infoFile(), "-o", "json")
	cmd := exec.CommandContext(ctx, c.cfg.Binary, args...) //nolint:gosec // the operator names it
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "parley %s: %s", args[0], strings.TrimSpace(errs.String()))
	}
	if err := json.Unmarshal(out, into); err != nil {
		return problem.Wrap(err, problem.Internal, "parley %s said something else: %.200s", args[0], out)
	}
	return nil
}

// admin is the first admin listener, "" without one. All roles of a development
// cluster are one process, so one profile has them all.
func (c *Cluster) admin() string {
	if len(c.info.Admin) == 0 {
		return ""
	}
	return c.info.Admin[0].URL
}

// Profile writes the next d of CPU profile to a file; false says that this
// parley has no admin listener.
func (c *Cluster) Profile(ctx context.Context, d time.Duration, file string) (bool, error) {
	if c.admin() == "" {
		return false, nil
	}
	seconds := strconv.Itoa(max(int(d.Seconds()), 1))
	b, err := get(ctx, profileTimeout, c.admin()+"/debug/pprof/profile?seconds="+seconds)
	if err != nil {
		return false, err
	}
	if err := os.WriteFile(file, b, 0o600); err != nil {
		return false, problem.Wrap(err, problem.Unavailable, "%s can't be written", file)
	}
	return true, nil
}

// Collect has the cluster's garbage collected twice, where it can be asked to:
// the second time what finalizers held is free, too.
func (c *Cluster) Collect(ctx context.Context) error {
	for range 2 {
		if c.admin() == "" {
			return nil
		}
		if _, err := get(ctx, callTimeout, c.admin()+"/debug/pprof/heap?gc=1"); err != nil {
			return err
		}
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
		return nil, problem.Wrap(err, problem.Unavailable, "the admin listener does not answer")
	}
	defer func() { _ = res.Body.Close() }() // it was read
	b, err := io.ReadAll(io.LimitReader(res.Body, 64<<20))
	if err == nil && res.StatusCode != http.StatusOK {
		err = problem.New(problem.Unavailable, "%s answers %s: %.200s", url, res.Status, b)
	}
	return b, err
}

// LinkPorts are the UDP ports on which the gateways take links.
func (c *Cluster) LinkPorts() ([]uint16, error) {
	b, err := os.ReadFile(filepath.Join(c.cfg.Dir, "ports.json"))
	var all map[string]uint16
	if err == nil {
		err = json.Unmarshal(b, &all)
	}
	if err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "the cluster's ports can't be read")
	}
	var out []uint16
	for name, port := range all {
		if strings.HasSuffix(name, "/link") {
			out = append(out, port)
		}
	}
	return out, nil
}
