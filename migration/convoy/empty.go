package convoy

import (
	"context"
	"strings"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
)

// CheckEmpty returns a Conflict error with a remedy unless contents shows that the cell has no workspaces and has purged
// the data of its former ones.
func CheckEmpty(cell string, contents *controlv1.GetCellContentsResponse) error {
	if err := checkDrained(cell, contents); err != nil || contents.GetUnpurged() == 0 {
		return err
	}
	return problem.New(problem.Conflict, "cell %s has yet to purge the data of %d workspace(s) (%s) from its stores; keep it running and "+
		"try again, which takes about 4 minutes after `parley cell cordon %[1]s` or a drain, and otherwise 20",
		cell, contents.GetUnpurged(), firstNames(contents.GetUnpurgedNames()))
}

// checkDrained is like CheckEmpty, but does not wait for the purge.
func checkDrained(cell string, contents *controlv1.GetCellContentsResponse) error {
	switch {
	case contents.GetUnreachable() != "":
		return problem.New(problem.Conflict, "cannot confirm that cell %s is empty: %s; start the cell or, if it is permanently lost, run: parley cell remove-lost %s", cell, contents.GetUnreachable(), cell)
	case contents.GetUnlisted() > 0:
		return problem.New(problem.Conflict, "cell %s stores %d workspace(s) that the control plane does not list there (%s); to correct the records, run: parley raft reconcile",
			cell, contents.GetUnlisted(), firstNames(contents.GetUnlistedNames()))
	case contents.GetWorkspaces() > 0:
		return problem.New(problem.Conflict, "cell %s still stores %d workspace(s) (%s); run: parley cell drain %s", cell, contents.GetWorkspaces(), firstNames(contents.GetNames()), cell)
	default:
		return nil
	}
}

func firstNames(names []string) string {
	if len(names) > maxListed {
		return strings.Join(names[:maxListed], ", ") + " and others"
	}
	return strings.Join(names, ", ")
}

// checkSources asks the drained cells what they store. If the drain has moves left, it fails only
// for workspaces that those moves would leave behind.
func (p *DrainPlan) checkSources(ctx context.Context, movesLeft bool) error {
	for _, cell := range p.sources {
		r, err := p.Client.GetCellContents(ctx, &controlv1.GetCellContentsRequest{Cell: cell})
		if err != nil {
			return err
		}
		if err := checkDrained(cell, r); err != nil && (!movesLeft || r.GetUnlisted() > 0) {
			return err
		}
	}
	return nil
}
