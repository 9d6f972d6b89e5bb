package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"parley/controlplane/leader"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/placement"
	"parley/regions"
)

// maxStandbyChecks limits the targets of one move whose path to the standby is checked, because a failure takes seconds.
const maxStandbyChecks = 2

// moveTarget is a cell that a workspace could move to.
type moveTarget struct {
	cell string
	swap bool     // it holds the workspace's standby
	lost []string // the protections that the workspace would lose there
}

// moveTarget compares what the workspace's cell and another one report. It does not check the standby.
func (a *Server) moveTarget(w state.Workspace, cell string, loads map[topology.CellID]regions.Load) moveTarget {
	reported := func(cell string) placement.Cell {
		return placement.Cell{ID: topology.CellID(cell), Protections: loads[topology.CellID(cell)].Protections}
	}
	swap := a.replication(w.ID).Standby.Cell == cell
	return moveTarget{cell: cell, swap: swap, lost: placement.LostProtections(reported(w.Cell), reported(cell))}
}

// needsConfirmation reports whether an operator must accept the losses. A swap needs no confirmation, because a failover
// would have the same result at any time.
func (t moveTarget) needsConfirmation() bool { return len(t.lost) > 0 && !t.swap }

// checkConfirmed returns a Conflict error if r would start a move that loses a protection without confirmation.
func (t moveTarget) checkConfirmed(r *controlv1.MoveWorkspaceRequest, w state.Workspace) error {
	if !t.needsConfirmation() || r.GetAllowProtectionLoss() || r.GetMutation().GetDryRun() {
		return nil
	}
	return t.lossError(w)
}

func (t moveTarget) lossError(w state.Workspace) error {
	return problem.New(problem.Conflict, "workspace %s would lose these protections in cell %s:\n  %s\n"+
		"fix that, or accept the loss with --allow-protection-loss (allow_protection_loss in the API)",
		w.Slug, t.cell, strings.Join(t.lost, "\n  "))
}

// chooseTarget returns the first of the eligible cells that the control plane reaches and that keeps the workspace's
// protections. Failing that, it prefers a swap. The cell is empty if none is reachable. It adds its reasons to the verdicts.
func (a *Server) chooseTarget(
	ctx context.Context, w state.Workspace, eligible []*placement.Verdict, loads map[topology.CellID]regions.Load,
) (best moveTarget) {
	targets := make(map[topology.CellID]moveTarget, len(eligible))
	for _, v := range eligible {
		targets[v.Cell] = a.moveTarget(w, string(v.Cell), loads)
		v.Reasons = targets[v.Cell].summary()
	}
	slices.SortStableFunc(eligible, func(x, y *placement.Verdict) int {
		return cmp.Compare(targets[x.Cell].order(), targets[y.Cell].order())
	})
	checks := 0
	for _, v := range eligible {
		t := targets[v.Cell]
		if best.cell != "" && !t.swap && (len(t.lost) > 0 || checks >= maxStandbyChecks) {
			continue
		}
		if err := a.lead.CachedConnectivity(ctx, t.cell); err != nil {
			v.OK, v.Score, v.Reasons = false, 0, []string{"the control plane cannot reach it: " + leader.CauseText(err)}
			continue
		}
		a.addStandbyLoss(ctx, w, &t)
		checks++
		v.Reasons = t.summary()
		if len(t.lost) == 0 {
			return t
		}
		if best.cell == "" || t.swap {
			best = t
		}
	}
	return best
}

// order sorts the targets without a loss first, and those that need confirmation last.
func (t moveTarget) order() int {
	switch {
	case len(t.lost) == 0:
		return 0
	case t.swap:
		return 1
	default:
		return 2
	}
}

// summary names the lost protections as the reasons of a verdict.
func (t moveTarget) summary() []string {
	if len(t.lost) == 0 {
		return nil
	}
	names := make([]string, len(t.lost))
	for i, text := range t.lost {
		names[i], _, _ = strings.Cut(text, ":")
	}
	return []string{"the workspace would lose " + strings.Join(slices.Compact(names), ", ")}
}

// addStandbyLoss adds the workspace's ready standby to t.lost if the target could not replicate to it.
func (a *Server) addStandbyLoss(ctx context.Context, w state.Workspace, t *moveTarget) {
	standby := a.replication(w.ID).Standby
	if !standby.Ready() || t.swap {
		return
	}
	if err := a.lead.CachedReachability(ctx, t.cell, standby.Cell); err != nil {
		t.lost = append(t.lost, fmt.Sprintf("standby: %s (fix that, or move the standby first)", leader.CauseText(err)))
	}
}
