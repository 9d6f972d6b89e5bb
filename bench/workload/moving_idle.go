package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"parley/bench/cluster"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// IdleMoving measures how the pause of a move depends on the number of idle channels.
type IdleMoving struct {
	Channels int // in the large workspace, including activeChannels
	Moves    int // per workspace
}

// IdleMovingSize returns the parameters used for the published results.
func IdleMovingSize() IdleMoving { return IdleMoving{Channels: 50_000, Moves: 3} }

const (
	activeChannels = 100    // under the load of MovingSize
	maxSeedBatch   = 10_000 // the channel limit of `parley seed`
	// idleWarmUp is how long the load runs before cutover. It exceeds the delay between copy passes,
	// so the target cell is following the load by then.
	idleWarmUp = 6 * time.Second
)

// Run measures the maximum ack or delivery latency during cutover, with and without idle channels.
func (m IdleMoving) Run(ctx context.Context, e *Env) ([]Row, error) {
	if m.Channels < activeChannels || m.Moves < 1 {
		return nil, problem.Field("channels", "must be at least %d, with at least 1 move", activeChannels)
	}
	few, err := m.measure(ctx, e, 0)
	if err != nil {
		return nil, err
	}
	many, err := m.measure(ctx, e, m.Channels-activeChannels)
	if err != nil {
		return nil, err
	}
	row := Row{
		Workload: fmt.Sprintf("move to another cell, %d mostly idle channels", m.Channels), Measure: "pause, ms",
		Against: fmt.Sprintf("%d channels", activeChannels), Targets: atMost(2), Counts: addCounts(few.counts, many.counts),
		Notes: []string{fmt.Sprintf("%d moves of each workspace, with the same load on %d channels. The workspace is pre-copied without load. The pause is the maximum ack or delivery latency during cutover, with nothing subtracted.",
			m.Moves, activeChannels)},
	}
	row.set(many.moving, few.moving)
	return []Row{row}, nil
}

// measure starts a cluster, adds idle channels to its workspace and moves it back and forth.
func (m IdleMoving) measure(ctx context.Context, e *Env, idle int) (out pauses, err error) {
	dir, remove, err := e.tempDir("idle-moving")
	if err != nil {
		return out, err
	}
	defer remove()
	c, err := cluster.Start(ctx, cluster.Config{Binary: e.Parley, Dir: filepath.Join(dir, "data"), Cells: 2})
	if err != nil {
		return out, err
	}
	defer c.Stop()
	for n := 0; n < idle; n += maxSeedBatch {
		e.Say(fmt.Sprintf("creating idle channels: %d of %d", n, idle))
		if _, err := c.Seed(ctx, cluster.Seed{Prefix: fmt.Sprint("idle", n), Users: 1, Channels: min(idle-n, maxSeedBatch)}); err != nil {
			return out, err
		}
	}
	edges, err := c.Edges()
	if err != nil {
		return out, err
	}
	t, err := MovingSize().connect(ctx, e, moveEnv{seed: c.Seed, edges: edges})
	if err != nil {
		return out, err
	}
	defer t.close()
	for n := range m.Moves {
		e.Say(fmt.Sprintf("%d idle channels: move %d of %d", idle, n+1, m.Moves))
		longest, err := t.precopyAndSwitch(ctx, c)
		if err != nil {
			return out, err
		}
		out.moving = append(out.moving, longest)
	}
	out.counts = t.counts
	return out, nil
}

// precopyAndSwitch copies the workspace without load, which would throttle the copy, and returns
// the maximum latency during cutover in ms.
func (t *moveLoad) precopyAndSwitch(ctx context.Context, c *cluster.Cluster) (float64, error) {
	stop := keepAlive(ctx, []*subject{{load: t.users}, {load: t.probe}})
	cutOver, err := c.Precopy(ctx)
	stop()
	if err != nil {
		return 0, err
	}
	if _, err := t.maxLatencyDuring(ctx, func(ctx context.Context) error { return sleep.For(ctx, idleWarmUp) }); err != nil {
		return 0, err
	}
	return t.maxLatencyDuring(ctx, cutOver)
}
