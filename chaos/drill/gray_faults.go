package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"parley/chaos/inject"
	"parley/chaos/scenario"
	"parley/internal/server/faults"
	"parley/internal/sleep"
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
	kinds := []grayFault{
		{"slow-disk", "the disk of %s keeps stalling", "disk", machineOptions{}, (*grayRun).stallDisk},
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
	for i, f := range kinds {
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
	return g.duringStalls(ctx, faults.SlowDisk, expect)
}

func (g *grayRun) starveProcessor(ctx context.Context) error {
	return g.duringStalls(ctx, faults.StarvedCPU, g.expectEvacuation)
}

// flapLink cuts the target off from the other machines and from its users.
func (g *grayRun) flapLink(ctx context.Context) error {
	return g.duringStalls(ctx, faults.Partition, g.expectEvacuation)
}

// duringStalls injects stalls whose length and share of the time follow from the drill's seed, until expect returns.
func (g *grayRun) duringStalls(ctx context.Context, kind faults.Kind, expect func(context.Context) error) error {
	stalls, f := faults.NewStalls(g.seed), faults.Fault{Kind: kind}
	g.reportNote("%s", stalls)
	f.Stall, f.Percent = stalls.Strength()
	return g.during(ctx, f, expect)
}

// during has the target inject a fault until expect returns. The drill's measurements count from the start of that fault.
func (g *grayRun) during(ctx context.Context, f faults.Fault, expect func(context.Context) error) error {
	injected := inject.NewMachineFault(g.target.id)
	f.For = scenario.MaxDuration
	limited, cancel := context.WithTimeout(ctx, scenario.DefaultTimeout)
	defer cancel()
	err := cmp.Or(injected.Begin(limited, g.api, f), sleep.For(ctx, faults.StartDelay))
	if g.began = time.Now(); err == nil {
		err = expect(ctx)
	}
	limited, cancel = context.WithTimeout(context.WithoutCancel(ctx), scenario.DefaultTimeout)
	defer cancel()
	return errors.Join(err, injected.End(limited, g.api), injected.Failure())
}

// lossSpread is how many percentage points a drill may add to each level of packet loss.
const lossSpread = 10

// losePackets drops a rising share of the packets that the target receives from the other machines, until it is evacuated. Its
// users' packets arrive, because the cluster cannot tell their loss from a fault of the users' own networks.
func (g *grayRun) losePackets(ctx context.Context) (err error) {
	random, levels, evacuated := rand.New(rand.NewPCG(g.seed, 0)), []int{25, 50, 75}, false
	for i := 0; i < len(levels) && err == nil && !evacuated; i++ {
		f := faults.Fault{Kind: faults.PacketLoss, Percent: levels[i] + random.IntN(lossSpread+1)}
		err = g.during(ctx, f, func(ctx context.Context) (err error) {
			if evacuated, err = g.watchLoss(ctx, f.Percent); err != nil || !evacuated && i < len(levels)-1 {
				return err
			}
			return g.expectEvacuation(ctx)
		})
	}
	return err
}
