// Package cluster runs `parley dev` as a child process for benchmarks and seeds it with users and
// channels.
package cluster

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"parley/app/devcluster"
	"parley/bench/internal/launch"
	"parley/internal/problem"
	"parley/internal/testkit/process"
	"parley/internal/testkit/testcluster"
	"parley/internal/topology"
)

// Config configures a Cluster.
type Config struct {
	Binary string // path of the parley binary
	Dir    string // data directory
	Edges  int    // 0 = 1
	TLS    bool   // the edges serve clients over TLS
	// QUIC connects edges and cells as if they were separate processes.
	QUIC bool
}

// Cluster is a running `parley dev` process.
type Cluster struct {
	*process.Process
	dev       *testcluster.Dev
	operator  launch.Operator
	processes launch.Processes // `parley dev`, and then the cell of StartSecondCell
	cfg       Config
	info      devcluster.Info
	standby   topology.CellID // of the first workspace; "" = none

	mu        sync.Mutex
	lagSeries int // highest number of lag series seen in one scrape
}

// callTimeout limits a CLI command that makes one request.
const callTimeout = 10 * time.Second

// Start starts the cluster and waits until it is ready.
func Start(ctx context.Context, cfg Config) (*Cluster, error) {
	if err := os.MkdirAll(filepath.Dir(cfg.Dir), 0o750); err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "cannot create the directory for the cluster's log")
	}
	devConfig := testcluster.DevConfig{Binary: cfg.Binary, Dir: cfg.Dir, LogFile: cfg.Dir + ".log", Flags: cfg.flags()}
	dev, err := testcluster.StartDev(ctx, devConfig)
	if err != nil {
		return nil, err
	}
	c := &Cluster{Process: dev.Process, dev: dev, operator: launch.Operator{Command: dev.CLI}, processes: launch.Processes{dev.Process}, cfg: cfg}
	if c.info, err = devcluster.LoadInfo(dev.InfoFile()); err == nil && len(c.info.Workspaces) == 0 {
		err = problem.New(problem.Internal, "the cluster has no workspace")
	}
	if err != nil {
		c.Stop()
		return nil, err
	}
	return c, nil
}

// Stop stops the cluster, killing it if necessary. Errors are ignored because its data is
// disposable.
func (c *Cluster) Stop() {
	c.processes[1:].Kill()
	_ = c.Process.Stop()
}

// CPU returns the CPU time that the cluster's processes have used.
func (c *Cluster) CPU() (time.Duration, error) { return c.processes.CPU() }

// Alive returns an error if one of the cluster's processes has exited.
func (c *Cluster) Alive() error { return c.processes.Alive() }

// flags returns the flags for `parley dev`, which the previous release must know too.
func (cfg Config) flags() []string {
	args := []string{"--log", "error", "--admin", "--regions", "eu", "--cells", "1", "--edges", strconv.Itoa(max(cfg.Edges, 1))}
	if cfg.TLS {
		args = append(args, "--tls")
	}
	if cfg.QUIC {
		args = append(args, "--quic")
	}
	return args
}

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
type People = launch.People

// Seed specifies how many users and channels to create.
type Seed = launch.Seed

// Seed creates users and channels. Each channel gets the next consecutive range of users as
// members.
func (c *Cluster) Seed(ctx context.Context, s Seed) (People, error) {
	return c.operator.Seed(ctx, c.FirstWorkspace(), s)
}
