package convoy

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/listing"
	"parley/internal/problem"
)

// Drain is a cell, or all cells of a region, whose workspaces are to move away.
type Drain struct {
	Client controlv1connect.ControlServiceClient
	// One of the two.
	Cell   string
	Region string
	// ToRegion becomes the home of all of them. Without it those of a cell stay in their home regions, and
	// each of a region goes to the one with most room of those where its data may be.
	ToRegion string
	Pace     Pace
}

// validate refuses what is no drain.
func (d Drain) validate() error {
	switch {
	case (d.Cell == "") == (d.Region == ""):
		return problem.Field("cell", "name a cell or a region: one of the two")
	case d.Region != "" && d.ToRegion == d.Region:
		return problem.Field("to_region", "region %s is the one that is drained", d.Region)
	case d.Pace.AtOnce < 0 || d.Pace.AtOnce > AtOnceMost:
		return problem.Field("at_once", "must be 1 to %d", AtOnceMost)
	default:
		return nil
	}
}

// describe is what is drained, as people read it.
func (d Drain) describe() string {
	if d.Region != "" {
		return "region " + d.Region
	}
	return "cell " + d.Cell
}

// cells are those that are drained, the ones with fewest people first: what is wrong shows there.
func (d Drain) cells(ctx context.Context) (sources []string, all []*controlv1.Cell, err error) {
	if d.Cell != "" {
		if _, err := d.Client.GetCell(ctx, connect.NewRequest(&controlv1.GetCellRequest{Id: d.Cell})); err != nil {
			return nil, nil, err
		}
	}
	for _, region := range []string{d.Region, d.ToRegion} {
		if region == "" || d.Region == "" {
			continue
		}
		if _, err := d.Client.GetRegion(ctx, connect.NewRequest(&controlv1.GetRegionRequest{Id: region})); err != nil {
			return nil, nil, err
		}
	}
	if all, err = listing.Cells(ctx, d.Client); err != nil {
		return nil, nil, err
	}
	for _, c := range slices.SortedStableFunc(slices.Values(all), func(a, b *controlv1.Cell) int {
		return cmp.Compare(a.GetLoad().GetConnections(), b.GetLoad().GetConnections())
	}) {
		if c.GetId() == d.Cell || d.Region != "" && c.GetRegion() == d.Region {
			sources = append(sources, c.GetId())
		}
	}
	return sources, all, nil
}

// Close keeps new workspaces away from the cells that are drained, and ends the copies there that are
// kept up to date so that workspaces could come. Run begins with it, unless it was called.
func (p *Plan) Close(ctx context.Context, note Note) error {
	if p.closed || len(p.sources) == 0 {
		return nil
	}
	for _, cell := range p.sources {
		r, err := p.Client.SetCellState(ctx, connect.NewRequest(&controlv1.SetCellStateRequest{Id: cell, State: "cordoned"}))
		if err != nil {
			return err
		}
		note(r.Msg.GetDone(), "cell "+cell+" takes no new workspaces")
	}
	rows, err := listing.Migrations(ctx, p.Client, "")
	if err != nil {
		return err
	}
	for _, m := range rows {
		if !slices.Contains(p.sources, m.GetTo()) || m.GetAheadUntilUs() == 0 || m.GetPhase() != "copying" {
			continue
		}
		r, err := p.Client.CancelMigration(ctx, connect.NewRequest(&controlv1.CancelMigrationRequest{Number: m.GetNumber()}))
		if err != nil {
			return err
		}
		note(r.Msg.GetDone(), fmt.Sprintf("workspace %s is not kept up to date there any more", m.GetSlug()))
	}
	p.closed = true
	return nil
}

// Undoes is the moves out of the cells that are not decided: those that Undo cancels.
func (d Drain) Undoes(ctx context.Context) ([]*controlv1.Migration, error) {
	if err := d.validate(); err != nil {
		return nil, err
	}
	sources, _, err := d.cells(ctx)
	if err != nil {
		return nil, err
	}
	return d.outgoingMoves(ctx, sources)
}

func (d Drain) outgoingMoves(ctx context.Context, sources []string) ([]*controlv1.Migration, error) {
	rows, err := listing.Migrations(ctx, d.Client, "")
	return slices.DeleteFunc(rows, func(m *controlv1.Migration) bool { return !slices.Contains(sources, m.GetFrom()) || !inProgress(m) }), err
}

// Undo lets workspaces into the cells again, and cancels those moves out of them that are not decided.
// It gives the cancelled ones.
func (d Drain) Undo(ctx context.Context, note Note) ([]*controlv1.Migration, error) {
	if err := d.validate(); err != nil {
		return nil, err
	}
	sources, _, err := d.cells(ctx)
	if err != nil {
		return nil, err
	}
	for _, cell := range sources {
		r, err := d.Client.SetCellState(ctx, connect.NewRequest(&controlv1.SetCellStateRequest{Id: cell, State: "active"}))
		if err != nil {
			return nil, err
		}
		note(r.Msg.GetDone(), "cell "+cell+" takes new workspaces")
	}
	rows, err := d.outgoingMoves(ctx, sources)
	if err != nil {
		return nil, err
	}
	var out []*controlv1.Migration
	for _, m := range rows {
		r, err := d.Client.CancelMigration(ctx, connect.NewRequest(&controlv1.CancelMigrationRequest{Number: m.GetNumber()}))
		if isConflict(err) { // it was decided meanwhile
			note(nil, errorMessage(err))
			continue
		}
		if err != nil {
			return out, err
		}
		out = append(out, r.Msg.GetMigration())
	}
	return out, nil
}
