package drill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"

	"parley/chaos/fault"
)

// grayFault makes a machine slow without stopping it.
type grayFault struct {
	name  string
	title string // %s is the target
	cause string // of the verdict
	needs machineOptions
	// inject causes the fault, checks the cluster's response while it lasts, and reverts it.
	inject func(*grayRun, context.Context) error
}

// grayTarget is the role of the machine that gets a fault.
type grayTarget struct{ name, title string }

// The names of the targets.
const (
	onPrimary = "primary"
	onStandby = "standby"
	onLeader  = "leader"
	onEdge    = "edge"
)

// grayDrills returns a drill for each fault on each target. Short mode includes each fault and each target once.
func grayDrills() (all []Drill) {
	faults := []grayFault{
		{"slow-disk", "the disk of %s keeps stalling", "disk", machineOptions{freezableDisks: true}, (*grayRun).stallDisk},
		{"starved-cpu", "%s keeps losing its processor", "cpu", machineOptions{}, (*grayRun).starveProcessor},
		{"lossy-link", "%s loses more and more packets", "network", machineOptions{needsNetwork: true}, (*grayRun).losePackets},
		{"flapping-link", "the link of %s keeps going down", "network", machineOptions{needsNetwork: true}, (*grayRun).flapLink},
	}
	targets := []grayTarget{
		{onPrimary, "the primary's machine"},
		{onStandby, "the standby's machine"},
		{onLeader, "the Raft leader's machine"},
		{onEdge, "an edge-only machine"},
	}
	for i, f := range faults {
		o := f.needs
		o.regions, o.edgeOnly = []string{"main", "main", "main", "main"}, 1
		for j, t := range targets {
			all = append(all, Drill{
				Name: f.name + "-" + t.name, Title: fmt.Sprintf(f.title, t.title), Embedded: true, P99: recoveryBudget, Max: recoveryBudget,
				Do:    func(ctx context.Context, w *cluster) error { return w.runGrayFault(ctx, f, t.name) },
				sites: &siteOptions{machines: &o}, noFailedPosts: true, longOnly: i != j,
			})
		}
	}
	return all
}

func (g *grayRun) stallDisk(ctx context.Context) error {
	expect := g.expectEvacuation
	if g.role == onEdge { // it needs no disk to serve its users
		expect = g.expectNoHarm
	}
	return g.duringStalls(ctx, g.target.disk.Freeze, g.target.disk.Thaw, expect)
}

func (g *grayRun) starveProcessor(ctx context.Context) error {
	return g.duringStalls(ctx, func() error { return g.target.Signal(syscall.SIGSTOP) }, g.target.Continue, g.expectEvacuation)
}

// flapLink cuts the target off from the other machines and from its users.
func (g *grayRun) flapLink(ctx context.Context) error {
	network, always := g.machines.network, context.WithoutCancel(ctx)
	down := func() error { return network.Partition(always, g.target.Machine) }
	return g.duringStalls(ctx, down, func() error { return network.Heal(always) }, g.expectEvacuation)
}

// duringStalls calls stall and resume in the rhythm of the drill's seed, until expect returns.
func (g *grayRun) duringStalls(ctx context.Context, stall, resume func() error, expect func(context.Context) error) error {
	stalls := fault.NewStalls(g.seed)
	g.reportNote("%s", stalls)
	ctx, stop := context.WithCancel(ctx)
	var task sync.WaitGroup
	var stallErr error
	task.Go(func() {
		defer stop()
		stallErr = stalls.Run(ctx, stall, resume)
	})
	err := expect(ctx)
	stop()
	task.Wait()
	return errors.Join(stallErr, err)
}

// lossSpread is how many percentage points a drill may add to each level of packet loss.
const lossSpread = 10

// losePackets drops a rising share of the packets that the target receives from the other machines, until it is evacuated. Its
// users' packets arrive, because the cluster cannot tell their loss from a fault of the users' own networks.
func (g *grayRun) losePackets(ctx context.Context) (err error) {
	network, random := g.machines.network, rand.New(rand.NewPCG(g.seed, 0))
	defer func() { err = errors.Join(err, network.SetLoss(context.WithoutCancel(ctx), 0)) }()
	for _, least := range []int{25, 50, 75} {
		percent := least + random.IntN(lossSpread+1)
		if err := network.SetLossAt(ctx, g.target.Machine, g.machines.hosts, percent); err != nil {
			return err
		}
		evacuated, err := g.watchLoss(ctx, percent)
		if err != nil {
			return err
		}
		if evacuated {
			break
		}
	}
	return g.expectEvacuation(ctx)
}
