package workload

import (
	"context"
	"fmt"
	"time"

	"parley/placement/fleet"
)

// Spreading measures rebalancing: it plans moves until the cells of a synthetic region are about
// equally loaded.
type Spreading struct{ Workspaces, Cells int }

// SpreadingSize returns the parameters used for the published results.
func SpreadingSize() Spreading { return Spreading{Workspaces: 1_000_000, Cells: 200} }

// Run measures the total planning time, the resulting balance and the share of workspaces moved.
func (s Spreading) Run(_ context.Context, e *Env) ([]Row, error) {
	what := fmt.Sprintf("rebalancing %d workspaces over %d cells", s.Workspaces, s.Cells)
	took := Row{Workload: what, Measure: "total planning time, s", Targets: atMost(30, 10)}
	imbalance := Row{Workload: what, Measure: "busiest cell's load relative to the mean", Targets: atMost(1.25, 1.1)}
	share := Row{Workload: what, Measure: "workspaces moved, %", Targets: atMost(1)}
	var times, imbalances, shares []float64
	for run := range e.Runs {
		e.Say(fmt.Sprintf("run %d of %d", run+1, e.Runs))
		f := fleet.New(uint64(run), s.Cells, s.Workspaces)
		began := time.Now()
		result, err := f.EvenOut()
		if err != nil {
			return nil, err
		}
		times, imbalances = append(times, time.Since(began).Seconds()), append(imbalances, result.After)
		shares = append(shares, 100*float64(result.Moves)/float64(s.Workspaces))
		imbalance.Notes = []string{fmt.Sprintf("Workspaces start in random cells, with Zipf-distributed load (exponent 0.7). Before rebalancing, the busiest cell had %.2f times the mean load.", result.Before)}
	}
	took.set(times, nil)
	imbalance.set(imbalances, nil)
	share.set(shares, nil)
	return []Row{took, imbalance, share}, nil
}
