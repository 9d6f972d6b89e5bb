package workload

import (
	"context"
	"path/filepath"
	"time"

	"parley/bench/cluster"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// Quiet measures an idle `parley dev` cluster with default settings and no clients.
type Quiet struct {
	Settle time.Duration // delay between startup and the first run
	For    time.Duration // total duration of all runs
}

// QuietSize returns the parameters used for the published results.
func QuietSize() Quiet { return Quiet{Settle: 20 * time.Second, For: 30 * time.Second} }

// Run measures the cluster's CPU use as a percentage of one core.
func (q Quiet) Run(ctx context.Context, e *Env) ([]Row, error) {
	if q.Settle < 0 || q.For < time.Second {
		return nil, problem.Field("duration", "must be at least 1 s")
	}
	dir, remove, err := e.tempDir("quiet")
	if err != nil {
		return nil, err
	}
	defer remove()
	e.Say("parley: starting")
	c, err := cluster.Start(ctx, cluster.Config{Binary: e.Parley, Dir: filepath.Join(dir, "data"), Plain: true})
	if err != nil {
		return nil, err
	}
	defer c.Stop()
	if err := sleep.For(ctx, q.Settle); err != nil {
		return nil, err
	}
	var percent []float64
	for range e.Runs {
		before, err := c.CPU()
		if err != nil {
			return nil, err
		}
		began := time.Now()
		if err := sleep.For(ctx, q.For/time.Duration(e.Runs)); err != nil {
			return nil, err
		}
		after, err := c.CPU()
		if err != nil {
			return nil, err
		}
		percent = append(percent, 100*float64(after-before)/float64(time.Since(began)))
	}
	r := Row{Workload: "idle cluster, two regions", Measure: "CPU of `parley dev`, % of a core", Targets: atMost(3)}
	r.set(percent, nil)
	return []Row{r}, nil
}
