package workload

import (
	"context"
	"fmt"
	"time"

	"parley/internal/problem"
)

// Workspaces measures what it costs to serve many small workspaces instead of one large one. Both
// clusters have the same users, channels and sockets, and receive the same open-loop load.
type Workspaces struct {
	Search

	Workspaces int // each has one channel
}

// WorkspacesSize returns the parameters used for the published results.
func WorkspacesSize() Workspaces { return Workspaces{Search: comparisonSearch(), Workspaces: 1000} }

// comparisonSearch returns the search for workloads that compare two configurations of Parley.
func comparisonSearch() Search { return Search{Sustain: time.Minute, Rounds: 1, Seed: 1} }

// A user belongs to one workspace, so each channel needs its own sockets. Five online members keep
// the sockets well within a limit of 20,000 open files.
const (
	workspaceMembers = 10
	workspaceOnline  = 5
	maxWorkspaces    = 10_000
)

// Run searches for the highest rate of both clusters.
func (w Workspaces) Run(ctx context.Context, e *Env) ([]Row, error) {
	if w.Workspaces < 2 || w.Workspaces > maxWorkspaces {
		return nil, problem.Field("workspaces", "must be 2 to %d", maxWorkspaces)
	}
	population := Typical{Channels: w.Workspaces, Members: workspaceMembers, Online: workspaceOnline, Sockets: w.Workspaces * workspaceOnline}
	deployments := []deployment{{name: fmt.Sprintf("%d workspaces", w.Workspaces), binary: e.Parley, workspaces: w.Workspaces}}
	if e.Floor {
		deployments = append(deployments, deployment{name: "one workspace", binary: e.Parley, workspaces: 1})
	}
	found, err := w.search(ctx, e, population, deployments, nil)
	if err != nil {
		return nil, err
	}
	var baseline *searchResult
	if e.Floor {
		baseline = found[1]
	}
	r := found[0].row(fmt.Sprintf("open loop, %d workspaces: 1 channel × %d online of %d each", w.Workspaces, workspaceOnline, workspaceMembers), baseline)
	if e.Floor && w.Workspaces == WorkspacesSize().Workspaces {
		r.Targets = atLeast(0.8, 0.95)
	}
	w.describe(&r, e, found)
	return []Row{r}, nil
}
