package authorindex

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"parley/cell/directory"
	"parley/cell/job/background"
	"parley/cell/store/history"
	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// startDelay keeps the job away from the reconnects after a restart.
	startDelay = 10 * time.Minute
	// interval is long, because a pass reads the checkpoint of every channel, and lookups add what is missing.
	interval    = time.Hour
	stepTimeout = time.Minute
	leaseTTL    = 2 * interval // so that one process makes all passes
)

// Job updates the index of the cell's open workspaces, so that lookups have little to add.
type Job struct {
	Index   *Index
	History history.Store
	Process string               // identifies this process among those that share the stores; empty for a single process
	Jobs    *background.Registry // paces the steps and lists their state; may be nil
	Log     *slog.Logger
}

// Run makes a pass at each interval until ctx is done.
func (j *Job) Run(ctx context.Context, ready func()) error {
	ready()
	runner := background.New(background.Config{
		Name: "author_index", Delay: startDelay, Interval: interval,
		Leases: j.Index.Directory, Holder: j.Process, LeaseTTL: leaseTTL, Registry: j.Jobs, Now: time.Now, Log: j.Log,
	})
	runner.Run(ctx, func(ctx context.Context) error { return runner.WithLease(ctx, j.Pass) })
	return nil
}

// Pass updates the index of every open workspace. A failure in one does not stop the others; it returns the first.
func (j *Job) Pass(ctx context.Context) (first error) {
	for w, err := range directory.AllWorkspaces(ctx, j.Index.Directory) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if !w.Open() {
			continue
		}
		if err := j.updateWorkspace(ctx, w.Place()); err != nil && first == nil && !problem.Is(err, problem.Moved) {
			first = fmt.Errorf("workspace %s: %w", w.ID, err)
		}
	}
	return first
}

// updateWorkspace indexes the changes that history has. Unlike the heads, its checkpoints do not make channel servers
// prefetch member lists.
func (j *Job) updateWorkspace(ctx context.Context, p topology.Place) error {
	for after := topology.ChannelID(""); ; {
		var states []state
		var applied []topology.Rev
		err := j.step(ctx, func(ctx context.Context) (err error) {
			states, applied, err = j.listChannels(ctx, p, after)
			return err
		})
		if err != nil {
			return err
		}
		for i := range states {
			if err := j.updateChannel(ctx, &states[i], applied[i]); err != nil {
				return err
			}
			after = states[i].channel.Channel
		}
		if len(states) < SearchChannels {
			return nil
		}
	}
}

// listChannels returns the states of the next channels, and the last rev of each in the history store.
func (j *Job) listChannels(ctx context.Context, p topology.Place, after topology.ChannelID) ([]state, []topology.Rev, error) {
	ids, err := j.Index.Directory.ChannelIDs(ctx, p, after, SearchChannels)
	if err != nil {
		return nil, nil, err
	}
	states, err := j.Index.load(ctx, p, ids)
	if err != nil {
		return nil, nil, err
	}
	applied := make([]topology.Rev, len(states))
	for i := range states {
		checkpoint, err := j.History.Mark(ctx, states[i].channel)
		if err != nil {
			return nil, nil, err
		}
		if checkpoint.Seq > 0 {
			applied[i] = checkpoint.Applied
		}
	}
	return states, applied, nil
}

func (j *Job) updateChannel(ctx context.Context, s *state, head topology.Rev) (err error) {
	for err == nil && !s.covers(head) {
		err = j.step(ctx, func(ctx context.Context) error {
			entries, err := j.Index.readBatch(ctx, s, head)
			if err != nil {
				return err
			}
			return j.Index.store(ctx, s, entries)
		})
	}
	return err
}

// step runs a bounded part of a pass, and then pauses if the process is busy.
func (j *Job) step(ctx context.Context, work func(context.Context) error) error {
	return j.Jobs.Pace(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		return work(ctx)
	})
}
