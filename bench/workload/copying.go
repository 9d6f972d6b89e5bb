package workload

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"parley/bench/archive"
	"parley/bench/cluster"
	"parley/bench/load"
	"parley/bench/site"
)

// Copying measures the move of a large workspace between cells while its users post.
type Copying struct {
	Messages int
	Sockets  int
	PerS     int // posts per second
}

// CopyingSize returns the parameters used for the published results. The message count equals 15
// years of one public community.
func CopyingSize() Copying { return Copying{Messages: 236_000, Sockets: 100, PerS: 200} }

// copyBaselineDuration is how long post latency is measured before each move.
const copyBaselineDuration = 10 * time.Second

// Run measures the copy throughput of an idle workspace, the duration of a move under load, and the
// p99 ack latency with and without a concurrent copy. Each run uses a new workspace.
func (c Copying) Run(ctx context.Context, e *Env) (_ []Row, err error) {
	dir, remove, err := e.tempDir("copying")
	if err != nil {
		return nil, err
	}
	defer remove()
	file := filepath.Join(dir, "export.zip")
	if err := archive.Write(file, archive.Config{Name: "moved", Messages: c.Messages, Channels: importChannels}); err != nil {
		return nil, err
	}
	e.Say("starting cells with embedded stores")
	in, err := site.Start(ctx, site.Config{Binary: e.Parley, Etcd: e.Etcd, Dir: filepath.Join(dir, "site"), Embedded: 3})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, in.Stop()) }()
	slugs := make([]string, e.Runs)
	for run := range slugs {
		slugs[run] = fmt.Sprintf("copied-%d", run+1)
	}
	if err := in.FreeInFirst(ctx, slugs...); err != nil {
		return nil, err
	}
	var all copyResults
	for run, slug := range slugs {
		e.Say(fmt.Sprintf("run %d of %d", run+1, e.Runs))
		if err := c.runOnce(ctx, e, in, slug, file, &all); err != nil {
			return nil, err
		}
	}
	return c.rows(&all), nil
}

// copyResults holds one value per run for each metric.
type copyResults struct {
	rate, baselineRate      []float64 // changes/s
	took                    []float64 // s
	duringCopy, withoutCopy []float64 // p99, ms
	counts                  load.Counts
}

func (c Copying) rows(all *copyResults) []Row {
	rate := Row{
		Workload: fmt.Sprintf("copy of a workspace with %d messages", c.Messages), Measure: "changes/s",
		Against: "direct log-to-log copy", Targets: atLeast(0.5, 0.8),
	}
	rate.set(all.rate, all.baselineRate)
	name := fmt.Sprintf("move of a workspace with %d messages, %d posts/s", c.Messages, c.PerS)
	whole := Row{Workload: name, Measure: "total duration, s", Targets: atMost(120, 30)}
	whole.set(all.took, nil)
	posts := Row{Workload: name, Measure: "ack latency p99, ms", Against: "without the move", Targets: atMost(1.5), Counts: all.counts}
	posts.set(all.duringCopy, all.withoutCopy)
	posts.Notes = []string{
		"Each cell is a separate process. The target cell runs under SCHED_IDLE, because in production it would have its own machine and the benchmark measures the impact on users of the source cell. The p99 covers the copy phase only; the cutover pause is measured separately.",
	}
	return []Row{rate, whole, posts}
}

func (c Copying) runOnce(ctx context.Context, e *Env, in *site.Site, slug, file string, to *copyResults) error {
	users, err := c.prepareWorkspace(ctx, e, in, slug, file)
	if err != nil {
		return err
	}
	defer users.Close()
	if err := c.measureCopyRate(ctx, e, in, slug, to); err != nil {
		return err
	}
	if err := in.Settle(ctx, backlogProgress(e.Say)); err != nil { // the copied messages are still being indexed
		return err
	}
	before, err := users.Run(ctx, load.Plan{PerS: c.PerS, Warm: e.Warm, For: copyBaselineDuration})
	if err != nil {
		return err
	}
	during, err := c.measureDuring(ctx, users, func(ctx context.Context) error {
		_, _, err := in.Copy(ctx, slug, 2)
		return err
	})
	if err != nil {
		return err
	}
	began := time.Now()
	moving, err := c.measureDuring(ctx, users, func(ctx context.Context) error { return in.MoveToLast(ctx, slug) })
	if err != nil {
		return err
	}
	to.took, to.duringCopy, to.withoutCopy = append(to.took, time.Since(began).Seconds()), append(to.duringCopy, ms(during.Ack.P99)), append(to.withoutCopy, ms(before.Ack.P99))
	to.counts = addCounts(addCounts(to.counts, before.Counts), addCounts(during.Counts, moving.Counts))
	return nil
}

// measureCopyRate measures the copy throughput and its baseline, which reads the same number of
// changes from one log and commits them to another.
func (c Copying) measureCopyRate(ctx context.Context, e *Env, in *site.Site, slug string, to *copyResults) error {
	changes, took, err := in.Copy(ctx, slug, 1)
	if err != nil || !e.Floor {
		return err
	}
	perS, err := baselineCopyRate(ctx, filepath.Join(in.Dir, "floor-"+slug), int(changes))
	to.rate, to.baselineRate = append(to.rate, float64(changes)/took.Seconds()), append(to.baselineRate, perS)
	return err
}

// prepareWorkspace seeds a workspace, imports the export, waits for background work and connects
// the users.
func (c Copying) prepareWorkspace(ctx context.Context, e *Env, in *site.Site, slug, file string) (*load.Load, error) {
	seeded, err := in.Seed(ctx, slug, cluster.Seed{Prefix: "copying", Users: c.Sockets, Channels: c.Sockets / movingMembers, Members: movingMembers})
	if err != nil {
		return nil, err
	}
	if err := in.Import(ctx, slug, file); err != nil {
		return nil, err
	}
	if err := in.Settle(ctx, backlogProgress(e.Say)); err != nil {
		return nil, err
	}
	return e.openSockets(ctx, slug, []string{in.Edge()}, seeded, nil)
}

// measureDuring posts at a constant rate until do returns.
func (c Copying) measureDuring(ctx context.Context, users *load.Load, do func(context.Context) error) (load.Result, error) {
	done, failed := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(done)
		failed <- do(ctx)
	}()
	r, err := users.Run(ctx, load.Plan{PerS: c.PerS, For: moveTimeout, Until: done})
	return r, errors.Join(err, <-failed)
}
