package workload

import (
	"context"
	"fmt"
	"path/filepath"

	"parley/bench/cluster"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// Channels measures directory writes. A client creates channels one after another and adds the members of
// each. Every run has a new cluster, and only one cluster runs at a time.
type Channels struct {
	Channels int
	Members  int // per channel
}

// ChannelsSize returns the parameters used for the published results.
func ChannelsSize() Channels { return Channels{Channels: 1000, Members: 50} }

const (
	channelsPerUser = 5
	maxChannels     = 10_000
	maxChannelUsers = 100_000
)

// Run compares the speed with that of an earlier build, and the duration with and without a standby.
func (w Channels) Run(ctx context.Context, e *Env) ([]Row, error) {
	if w.Channels < 1 || w.Channels > maxChannels {
		return nil, problem.Field("channels", "must be 1 to %d", maxChannels)
	}
	if w.Members < 1 || w.Members > chat.BulkMax {
		return nil, problem.Field("members", "must be 1 to %d", chat.BulkMax)
	}
	const alone, withStandby, earlier = 0, 1, 2
	deployments := []deployment{alone: {name: "no standby", binary: e.Parley}, withStandby: {name: "standby", binary: e.Parley, standby: true}}
	if e.Before != "" {
		deployments = append(deployments, deployment{name: earlierBuild, binary: e.Before})
	}
	var seconds, rates [earlier + 1][]float64
	for run := range e.Runs {
		for i, d := range deployments {
			e.Say(fmt.Sprintf("run %d of %d: %s", run+1, e.Runs, d.name))
			took, err := w.measure(ctx, e, d)
			if err != nil {
				return nil, problem.Wrap(err, problem.KindOf(err), "%s: %s", d.name, problem.Show(err))
			}
			seconds[i], rates[i] = append(seconds[i], took), append(rates[i], float64(w.Channels)/took)
		}
	}
	speed := Row{Workload: fmt.Sprintf("creating %d channels of %d members", w.Channels, w.Members), Measure: "channels/s", Against: earlierBuild}
	standby := Row{Workload: speed.Workload + ", standby in the same process", Measure: "duration, s", Against: "no standby"}
	speed.set(rates[alone], rates[earlier])
	standby.set(seconds[withStandby], seconds[alone])
	if w == ChannelsSize() {
		speed.Targets, standby.Targets = atLeast(2, 4), atMost(2.5, 1.8)
	}
	return []Row{speed, standby}, nil
}

// measure returns the seconds that one cluster takes. It fails if writes did not wait for the standby,
// because they would be too fast.
func (w Channels) measure(ctx context.Context, e *Env, d deployment) (float64, error) {
	dir, remove, err := e.tempDir("channels")
	if err != nil {
		return 0, err
	}
	defer remove()
	cfg := cluster.Config{Binary: d.binary, Dir: filepath.Join(dir, "data")}
	if d.standby {
		cfg.Cells = 2
	}
	c, err := cluster.Start(ctx, cfg)
	if err != nil {
		return 0, err
	}
	defer c.Stop()
	users, err := c.CreateUsers(ctx, min(max(w.Channels*w.Members/channelsPerUser, w.Members), maxChannelUsers))
	if err == nil && d.standby {
		err = c.AddStandby(ctx)
	}
	if err != nil {
		return 0, err
	}
	wasDegraded, err := c.WatchStandby(ctx)
	if err != nil {
		return 0, err
	}
	took, err := c.CreateChannels(ctx, w.Channels, w.Members, users)
	if err != nil {
		return 0, err
	}
	degraded, err := wasDegraded(ctx)
	if err == nil && degraded {
		err = problem.New(problem.Unavailable, "the standby was degraded during a run; use an idle machine")
	}
	return took.Seconds(), err
}
