package drill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/chaos/report"
	"parley/internal/sleep"
)

// concurrentClusters is the number of clusters that short mode runs on embedded stores. A drill mostly waits, but
// with more clusters, Raft and etcd would time out on two cores.
const concurrentClusters = 2

// Run runs the drills and returns their results. The error reports a failure of the cluster itself;
// failed drills are reported in the results.
func Run(ctx context.Context, cfg Config) ([]Result, error) {
	drills, err := cfg.drills()
	if err != nil {
		return nil, err
	}
	if cfg.Skip != nil {
		drills = slices.DeleteFunc(drills, cfg.Skip)
	}
	if drills, err = cfg.supported(ctx, drills); err != nil {
		return nil, err
	}
	if cfg.File != nil && len(drills) > 0 { // it is not retried, and has a report even if it is interrupted
		r, err := runOnOwnCluster(ctx, cfg, drills[0], drills[0].Name)
		if r.Err == nil && r.Outcome == nil {
			return nil, err
		}
		return []Result{r}, err
	}
	cfg.several = len(drills) > 1
	concurrent, sequential := cfg.schedule(drills)
	results, err := runConcurrently(ctx, cfg, concurrent, runOnCluster)
	for i := 0; i < len(sequential) && err == nil; i++ {
		var more []Result
		more, err = runOnCluster(ctx, cfg, sequential[i])
		results = append(results, more...)
	}
	return results, err
}

// schedule groups the drills by cluster. It returns the groups that may run concurrently, and those that must run alone.
func (c Config) schedule(drills []Drill) (concurrent, sequential [][]Drill) {
	var groups [][]Drill
	for _, engine := range []string{"", "cassandra", "kafka"} {
		shared := slices.DeleteFunc(slices.Clone(drills), func(d Drill) bool { return d.sites != nil || d.clustered != engine })
		if len(shared) > 0 {
			groups = append(groups, shared)
		}
	}
	for _, d := range drills {
		if d.sites != nil {
			groups = append(groups, []Drill{d})
		}
	}
	for _, group := range groups {
		if c.Short && c.Engines == "" && len(groups) > 1 && !group[0].saturates {
			concurrent = append(concurrent, group)
		} else {
			sequential = append(sequential, group)
		}
	}
	return concurrent, sequential
}

type groupRunner func(context.Context, Config, []Drill) ([]Result, error)

// runConcurrently runs groups of drills, and prints each drill's output when that drill ends. After a cluster has
// failed, it starts no other.
func runConcurrently(ctx context.Context, cfg Config, groups [][]Drill, run groupRunner) ([]Result, error) {
	var mu sync.Mutex // guards cfg.Out, cfg.Finished and the buffers
	results := make([][]Result, len(groups))
	clusters, failed := errgroup.WithContext(ctx)
	clusters.SetLimit(concurrentClusters)
	for i, group := range groups {
		out := &heldOutput{mu: &mu, to: cfg.Out}
		own := cfg
		own.Out = out
		own.Finished = func(ctx context.Context, r Result) error {
			out.flush()
			mu.Lock()
			defer mu.Unlock()
			return cfg.finish(ctx, r)
		}
		clusters.Go(func() (err error) {
			if err = failed.Err(); err == nil {
				results[i], err = run(ctx, own, group)
			}
			out.flush()
			return err
		})
	}
	err := clusters.Wait()
	return slices.Concat(results...), err
}

// heldOutput holds back what is written to it until flush.
type heldOutput struct {
	mu   *sync.Mutex
	to   io.Writer
	held []byte
}

func (o *heldOutput) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.held = append(o.held, p...)
	return len(p), nil
}

func (o *heldOutput) flush() {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintf(o.to, "%s", o.held)
	o.held = nil
}

// runOnCluster runs one drill that needs its own cluster, or the drills that share one.
func runOnCluster(ctx context.Context, cfg Config, group []Drill) ([]Result, error) {
	d := group[0]
	if d.sites == nil {
		return runOnSharedCluster(ctx, cfg, group)
	}
	return attempt(ctx, cfg, d, func(name string) (Result, error) { return runOnOwnCluster(ctx, cfg, d, name) })
}

// runOnSharedCluster runs drills one after another on one cluster.
func runOnSharedCluster(ctx context.Context, cfg Config, drills []Drill) (results []Result, err error) {
	began := time.Now()
	suffix := ""
	if drills[0].clustered != "" {
		suffix = "-" + drills[0].clustered
	}
	if err := cfg.startEngines(ctx, drills[0].clustered); err != nil {
		return nil, err
	}
	w, err := startCluster(ctx, cfg, "cluster"+suffix, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.stop()) }()
	fmt.Fprintf(cfg.Out, "cluster started in %.1f s\n", time.Since(began).Seconds())
	if cfg.Engines != "" {
		fmt.Fprintln(cfg.Out, "warming up the engines")
		warm := Drill{Name: "warm-up", Do: func(ctx context.Context, w *cluster) error { return sleep.For(ctx, w.scaled(warmUpDuration)) }}
		if r := w.run(ctx, warm, warm.Name+suffix); r.Err != nil {
			return nil, fmt.Errorf("warm up engines: %w", r.Err)
		}
	}
	for _, d := range drills {
		r, err := attempt(ctx, cfg, d, func(name string) (Result, error) { return w.runAndRecover(ctx, d, name) })
		results = append(results, r...)
		if err != nil {
			return results, err
		}
	}
	if cfg.Engines != "" {
		err = w.waitForConsistentStores(ctx)
		err = errors.Join(err, cfg.finish(ctx, Result{Drill: Drill{Name: ConsistencyCheck}, Err: err}))
	}
	return results, err
}

// runAndRecover runs a drill, and waits until the cluster has recovered.
func (w *cluster) runAndRecover(ctx context.Context, d Drill, name string) (Result, error) {
	r := w.run(ctx, d, name)
	if err := w.waitForRecovery(ctx); err != nil {
		return r, fmt.Errorf("cluster did not recover after drill %s: %w", d.Name, err)
	}
	return r, nil
}

// runOnOwnCluster runs a drill on a new cluster with three sites. It deletes the cluster of a built-in drill that
// passed in short mode or as one of several, because each cluster takes 1 GB.
func runOnOwnCluster(ctx context.Context, cfg Config, d Drill, name string) (Result, error) {
	w, err := startCluster(ctx, cfg, name+"-cluster", d.sites)
	if err != nil {
		return Result{}, err
	}
	r := w.run(ctx, d, name)
	if err := w.stop(); err != nil || !r.OK() || !cfg.Short && !cfg.several || cfg.File != nil {
		return r, err
	}
	return r, os.RemoveAll(filepath.Join(cfg.Dir, name+"-cluster"))
}

// attempt calls run, again if a machine stall explains its failure, and reports the result. Each attempt has its own
// name. A failure of the cluster also fails the drill. A canceled drill has no result.
func attempt(ctx context.Context, cfg Config, d Drill, run func(name string) (Result, error)) ([]Result, error) {
	fmt.Fprintf(cfg.Out, "%-23s %s … ", d.Name, d.Title)
	r, err := run(d.Name)
	for try := 2; try <= maxAttempts && err == nil && r.explainedByStall() && ctx.Err() == nil; try++ {
		fmt.Fprintf(cfg.Out, "%s; the machine stalled for %s, retrying … ", r.summary(), report.Duration(r.Stood))
		r, err = run(fmt.Sprintf("%s-%d", d.Name, try))
	}
	if ctx.Err() != nil {
		fmt.Fprintln(cfg.Out, "interrupted")
		return nil, ctx.Err()
	}
	r.Drill, r.Err = d, errors.Join(r.Err, err)
	fmt.Fprintln(cfg.Out, r.summary())
	return []Result{r}, errors.Join(err, cfg.finish(ctx, r))
}
