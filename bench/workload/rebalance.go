package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/bench/internal/launch"
	"parley/bench/load"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/testkit/testcluster"
)

// Rebalance measures how soon a cluster with default settings moves a workspace that has become hot. That workspace and
// a steady neighbor share one of three machines. Each has one channel, whose members are all online.
type Rebalance struct {
	Members                int // of each channel
	NeighborPerS, HotPerS  int // posts
	BurstPerS              int
	Burst, QuietAfterBurst time.Duration // the first run begins with these, and nothing may move in them
}

// RebalanceSize returns the parameters used for the published results.
func RebalanceSize() Rebalance {
	return Rebalance{Members: 100, NeighborPerS: 30, HotPerS: 60, BurstPerS: 120, Burst: 20 * time.Second, QuietAfterBurst: time.Minute}
}

// RebalanceMetric is the measure of Rebalance's row.
const RebalanceMetric = "from the imbalance until it has moved, s"

const (
	hotWorkspace, neighborWorkspace = "hot", "neighbor"
	// rebalanceWarmup lets the neighbor's load become established before anything else happens.
	rebalanceWarmup = 35 * time.Second
	// rebalanceTimeout ends a run that has long missed its limit.
	rebalanceTimeout = 5 * time.Minute
	statusTimeout    = 30 * time.Second
)

// Run returns the time until the hot workspace has moved. Each run starts a new cluster.
func (r Rebalance) Run(ctx context.Context, e *Env) ([]Row, error) {
	row := Row{Workload: "hot workspace", Measure: RebalanceMetric, Targets: atMost(120, 45)}
	var seconds []float64
	for run := range e.Runs {
		c := &rebalanceCluster{Rebalance: r, env: e, say: func(what string) { e.Say(fmt.Sprintf("run %d of %d: %s", run+1, e.Runs, what)) }}
		took, err := c.run(ctx, run == 0)
		if err != nil {
			return nil, err
		}
		seconds = append(seconds, took.Seconds())
		row.Counts = addCounts(row.Counts, c.counts)
	}
	row.set(seconds, nil)
	row.Notes = []string{fmt.Sprintf("a burst of %d posts/s for %s moved nothing", r.BurstPerS, r.Burst)}
	return []Row{row}, nil
}

// rebalanceCluster is one run of Rebalance.
type rebalanceCluster struct {
	Rebalance

	env           *Env
	say           func(string)
	machines      *launch.Machines
	operator      launch.Operator
	hot, neighbor *load.Load
	counts        load.Counts
}

func (c *rebalanceCluster) run(ctx context.Context, burst bool) (took time.Duration, _ error) {
	dir, remove, err := c.env.tempDir("rebalance")
	if err != nil {
		return 0, err
	}
	defer remove()
	subnet, err := testcluster.LoopbackSubnet(ctx)
	if err != nil {
		return 0, launch.Unavailable(err)
	}
	if c.machines, err = launch.NewMachines(c.env.Parley, dir, subnet, 1); err != nil {
		return 0, err
	}
	defer c.close()
	if err := c.start(ctx); err != nil {
		return 0, err
	}
	over := make(chan struct{})
	loads, ctx := errgroup.WithContext(ctx)
	loads.Go(func() error {
		_, err := c.neighbor.Run(ctx, load.Plan{PerS: c.NeighborPerS, Poisson: true, Seed: 1, For: time.Hour, Until: over})
		return err
	})
	loads.Go(func() (err error) {
		defer close(over)
		if err = c.stayBalanced(ctx, burst); err == nil {
			took, err = c.timeMove(ctx)
		}
		return err
	})
	err = loads.Wait()
	c.counts = addCounts(c.hot.Counts(), c.neighbor.Counts())
	return took, errors.Join(err, launch.ProcessesOf(c.machines.Cluster).Alive())
}

// start creates both workspaces on the first machine, adds two more, and connects the users once the standbys are ready.
func (c *rebalanceCluster) start(ctx context.Context) error {
	c.say("starting the machines")
	first := c.machines.Nodes()[0]
	if err := first.Start(ctx); err != nil {
		return launch.Unavailable(err)
	}
	c.operator = launch.Operator{Command: first.LocalCLI()}
	people := map[string]launch.People{}
	for _, slug := range []string{hotWorkspace, neighborWorkspace} {
		err := c.operator.CreateWorkspace(ctx, slug, "main")
		if err == nil {
			people[slug], err = c.operator.Seed(ctx, slug, launch.Seed{Prefix: slug, Users: c.Members, Channels: 1, Members: c.Members})
		}
		if err != nil {
			return err
		}
	}
	if err := c.machines.Grow(ctx, 3); err != nil {
		return err
	}
	err := poll(ctx, "the standbys did not become ready", func() (bool, error) {
		all, err := c.placements(ctx)
		return !slices.ContainsFunc(all, func(p launch.Placement) bool { return p.Standby.Status != "ready" }), err
	})
	if err == nil {
		c.hot, err = c.connect(ctx, hotWorkspace, people[hotWorkspace])
	}
	if err == nil {
		c.neighbor, err = c.connect(ctx, neighborWorkspace, people[neighborWorkspace])
	}
	return err
}

func (c *rebalanceCluster) connect(ctx context.Context, slug string, people launch.People) (*load.Load, error) {
	edges := c.machines.Edges()
	for i := range edges {
		edges[i] = strings.TrimPrefix(edges[i], "https://")
	}
	cfg := c.env.socketsOf(slug, edges, people, nil)
	cfg.TLS, cfg.Progress = c.machines.TLS, nil
	return load.Connect(ctx, cfg)
}

func (c *rebalanceCluster) close() {
	for _, l := range []*load.Load{c.hot, c.neighbor} {
		if l != nil {
			l.Close()
		}
	}
	launch.ProcessesOf(c.machines.Cluster).Kill()
}

func (c *rebalanceCluster) placements(ctx context.Context) ([]launch.Placement, error) {
	hot, hotErr := c.operator.Placement(ctx, statusTimeout, hotWorkspace)
	neighbor, neighborErr := c.operator.Placement(ctx, statusTimeout, neighborWorkspace)
	return []launch.Placement{hot, neighbor}, cmp.Or(hotErr, neighborErr)
}

// stayBalanced warms up, causes a burst if asked to, and returns an error if a workspace or a standby has moved meanwhile.
func (c *rebalanceCluster) stayBalanced(ctx context.Context, burst bool) error {
	before, err := c.placements(ctx)
	c.say("warming up")
	if err = cmp.Or(err, c.hot.Stay(ctx, rebalanceWarmup)); err == nil && burst {
		c.say("checking that a burst moves nothing")
		_, err = c.hot.Run(ctx, load.Plan{PerS: c.BurstPerS, Poisson: true, Seed: 2, For: c.Burst})
		err = cmp.Or(err, c.hot.Stay(ctx, c.QuietAfterBurst))
	}
	after, afterErr := c.placements(ctx)
	same := func(a, b launch.Placement) bool { return a.Cell == b.Cell && a.Standby.Cell == b.Standby.Cell }
	if err = cmp.Or(err, afterErr); err == nil && !slices.EqualFunc(before, after, same) {
		err = problem.New(problem.Internal, "the placement changed from %v to %v without a lasting imbalance", before, after)
	}
	return err
}

// timeMove makes the workspace hot, and returns the time until its new cell serves it.
func (c *rebalanceCluster) timeMove(ctx context.Context) (time.Duration, error) {
	c.say("waiting for the hot workspace to move")
	var moves struct {
		Migrations []struct {
			Phase   string
			EndedUs int64 `json:"ended_us,string"`
		}
	}
	began, moved := time.Now(), make(chan struct{})
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error {
		_, err := c.hot.Run(ctx, load.Plan{PerS: c.HotPerS, Poisson: true, Seed: 3, For: time.Hour, Until: moved})
		return err
	})
	all.Go(func() error {
		defer close(moved)
		return poll(ctx, "the hot workspace did not move", func() (bool, error) {
			err := c.operator.JSON(ctx, statusTimeout, &moves, "migration", "list", "--workspace", hotWorkspace)
			return len(moves.Migrations) > 0 && slices.Contains([]string{"moved", "finished"}, moves.Migrations[0].Phase), err
		})
	})
	if err := all.Wait(); err != nil {
		return 0, err
	}
	return time.UnixMicro(moves.Migrations[0].EndedUs).Sub(began), nil
}

// poll calls done every second until it returns true or an error, for at most rebalanceTimeout.
func poll(ctx context.Context, failure string, done func() (bool, error)) error {
	for deadline := time.Now().Add(rebalanceTimeout); time.Now().Before(deadline); {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return err
		}
	}
	return problem.New(problem.Unavailable, "%s within %s", failure, rebalanceTimeout)
}
