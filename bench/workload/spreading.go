package workload

import (
	"context"
	"fmt"
	"time"

	"parley/placement/fleet"
)

// Spreading plans moves until no cell of a made-up region is much busier than the others.
type Spreading struct{ Workspaces, Cells int }

// SpreadingSize is the table's.
func SpreadingSize() Spreading { return Spreading{Workspaces: 1_000_000, Cells: 200} }

// Run measures how long all plans take together, and what they come to.
func (s Spreading) Run(_ context.Context, e *Env) ([]Row, error) {
	what := fmt.Sprintf("load of %d workspaces is spread over %d cells", s.Workspaces, s.Cells)
	took := Row{Workload: what, Measure: "all plans until nothing is left to move, s", Targets: atMost(30, 10)}
	imbalance := Row{Workload: what, Measure: "busiest cell, times the mean", Targets: atMost(1.25, 1.1)}
	share := Row{Workload: what, Measure: "workspaces that move, %", Targets: atMost(1)}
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
		imbalance.Notes = []string{fmt.Sprintf("Thrown into cells by chance, with loads as Zipf has them (exponent 0.7); the busiest had %.2f times the mean before.", result.Before)}
	}
	took.set(times, nil)
	imbalance.set(imbalances, nil)
	share.set(shares, nil)
	return []Row{took, imbalance, share}, nil
}
