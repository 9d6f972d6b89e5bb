package convoy

import (
	"context"
	"slices"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// Replacement is a standby that a drain moves to another cell.
type Replacement struct {
	Workspace string `json:"workspace"`
	Slug      string `json:"slug"`
	From      string `json:"from"`
	To        string `json:"to"` // the best cell at planning time
}

// planStandbys finds a cell for each standby that is in a drained cell, or will be after its
// workspace has swapped roles with it.
func (p *planner) planStandbys(ctx context.Context, rows []*controlv1.Workspace) error {
	moves := make(map[string]*controlv1.Migration, len(p.Moves))
	for _, m := range p.Moves {
		moves[m.GetWorkspace()] = m
	}
	for _, w := range rows {
		from, exclude := w.GetStandby().GetCell(), p.sources
		if m := moves[w.GetId()]; m != nil {
			exclude = append(slices.Clip(exclude), m.GetTo())
			if m.GetTo() == from {
				from = m.GetFrom()
			}
		}
		if !slices.Contains(p.sources, from) || w.GetState() == "deleting" {
			continue
		}
		r, err := p.Client.ReplaceStandby(ctx, &controlv1.ReplaceStandbyRequest{
			Workspace: w.GetId(), ExcludeCells: exclude, Mutation: &controlv1.Mutation{DryRun: true},
		})
		switch {
		case isConflict(err) && p.AllowProtectionLoss:
			p.LostProtections[w.GetSlug()] = append(p.LostProtections[w.GetSlug()], "standby: no other cell can hold it; it returns after the drain")
		case isConflict(err) && p.OtherRegions && w.GetStandbyDefault():
		case isConflict(err):
			p.addBlocker(w.GetSlug(), "%s\nadd a cell, or accept the loss of the standby with --allow-protection-loss "+
				"(allow_protection_loss in the API)", errorMessage(err))
		case err != nil:
			return err
		default:
			p.Standbys = append(p.Standbys, Replacement{Workspace: w.GetId(), Slug: w.GetSlug(), From: from, To: r.GetCell()})
		}
	}
	return nil
}
