package convoy

import (
	"cmp"
	"context"
	"slices"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
)

// Drain describes moving all workspaces out of a cell, or out of all cells of a region.
type Drain struct {
	Client controlv1connect.ControlServiceClient
	// Exactly one of Cell and Region must be set.
	Cell   string
	Region string
	// Machine means that Cell is that of a machine, whose edge and leadership are drained too. It implies OtherRegions.
	Machine bool
	// ToRegion becomes the home region of all moved workspaces. If it is empty, a cell drain keeps
	// workspaces in their home regions, and a region drain moves each to the region with the most
	// free capacity that its data residency allows.
	ToRegion string
	Pace     Pace
	// OtherRegions lets a cell drain use other regions if the home region has no room, and leave a default
	// standby that no other cell can hold.
	OtherRegions bool
	// AllowProtectionLoss lets a workspace lose a protection, such as its backups or its standby, if no other cell provides it.
	AllowProtectionLoss bool
	Reason              string
}

func (d Drain) validate() error {
	switch {
	case (d.Cell == "") == (d.Region == ""):
		return problem.Field("cell", "specify exactly one of cell and region")
	case d.Region != "" && d.ToRegion == d.Region:
		return problem.Field("to_region", "cannot move workspaces to region %s: it is the region being drained", d.Region)
	case d.Pace.AtOnce < 0 || d.Pace.AtOnce > AtOnceMost:
		return problem.Field("at_once", "must be between 1 and %d", AtOnceMost)
	default:
		return nil
	}
}

// record returns the drain as the control plane stores it.
func (d Drain) record() *controlv1.Drain {
	out := &controlv1.Drain{
		Kind: "cell", Target: d.Cell, Reason: d.Reason, ToRegion: d.ToRegion, OtherRegions: d.OtherRegions,
		AllowProtectionLoss: d.AllowProtectionLoss,
		AtOnce:              int32(d.Pace.AtOnce), PauseMaxUs: d.Pace.PauseMax.Microseconds(), MaxBytesPerS: d.Pace.BytesPerS, //nolint:gosec // see validate
	}
	if d.Machine {
		out.Kind = "machine"
	} else if d.Region != "" {
		out.Kind, out.Target = "region", d.Region
	}
	return out
}

// describe names the drained cell or region for use in messages.
func (d Drain) describe() string { return operator.DrainName(d.record()) }

// cells returns the IDs of the cells to drain, and all cells.
func (d Drain) cells(ctx context.Context) (sources []string, all []*controlv1.Cell, err error) {
	if d.Cell != "" {
		if _, err := d.Client.GetCell(ctx, &controlv1.GetCellRequest{Id: d.Cell}); err != nil {
			return nil, nil, err
		}
	}
	for _, region := range []string{d.Region, d.ToRegion} {
		if region == "" || d.Region == "" {
			continue
		}
		if _, err := d.Client.GetRegion(ctx, &controlv1.GetRegionRequest{Id: region}); err != nil {
			return nil, nil, err
		}
	}
	if all, err = operator.Cells(ctx, d.Client); err != nil {
		return nil, nil, err
	}
	for _, c := range all {
		if c.GetId() == d.Cell || d.Region != "" && c.GetRegion() == d.Region {
			sources = append(sources, c.GetId())
		}
	}
	return sources, all, nil
}

// DrainPlan is a drain for which every workspace has a place to go.
type DrainPlan struct {
	Drain
	// Moves has the moves in progress, which have a number, and the best target of each other workspace at planning time.
	Moves []*controlv1.Migration
	// Standbys holds the standbys that the drain replaces.
	Standbys []Replacement
	// LostProtections lists, by workspace slug, what the drain would lose.
	LostProtections map[string][]string

	sources []string          // cells to drain
	regions map[string]string // target region by workspace
	homes   map[string]string // home region by workspace
}

// Regions returns the number of workspaces that the drain moves to each region.
func (p *DrainPlan) Regions() map[string]int {
	out := map[string]int{}
	for _, m := range p.Moves {
		out[p.regions[m.GetWorkspace()]]++
	}
	return out
}

// Start records the drain. The leader then carries it out, whether or not the caller waits.
func (p *DrainPlan) Start(ctx context.Context) (*controlv1.StartDrainResponse, error) {
	r := &controlv1.StartDrainRequest{Drain: p.record(), Regions: map[string]string{}}
	for id, region := range p.regions {
		if region != cmp.Or(p.ToRegion, p.homes[id]) {
			r.Regions[id] = region
		}
	}
	return p.Client.StartDrain(ctx, r)
}

// Await waits for the drain that Start has returned, as the function Await does. It succeeds only if the drained cells
// confirm that they are empty.
func (p *DrainPlan) Await(ctx context.Context, started *controlv1.Drain, progress func(*controlv1.Drain)) (*controlv1.Drain, error) {
	last, err := Await(ctx, p.Client, started, progress)
	if err != nil {
		return last, err
	}
	return last, p.checkSources(ctx, false)
}

// Run starts the drain and waits for it.
func (p *DrainPlan) Run(ctx context.Context, progress func(*controlv1.Drain)) error {
	started, err := p.Start(ctx)
	if err == nil {
		_, err = p.Await(ctx, started.GetDrain(), progress)
	}
	return err
}

// Outcome returns the moves that the drain has made, and the planned standbys that have left, with their new cells.
func (p *DrainPlan) Outcome(
	ctx context.Context, started *controlv1.Drain,
) (moves []*controlv1.Migration, replaced []Replacement, err error) {
	if moves, err = MovesOf(ctx, p.Client, started); err != nil || len(p.Standbys) == 0 {
		return moves, nil, err
	}
	rows, err := operator.Workspaces(ctx, p.Client)
	cells := map[string]string{}
	for _, w := range rows {
		cells[w.GetId()] = w.GetStandby().GetCell()
	}
	for _, s := range p.Standbys {
		if s.To = cells[s.Workspace]; s.To != "" && s.To != s.From {
			replaced = append(replaced, s)
		}
	}
	return moves, replaced, err
}

// MovesOf returns the moves that a drain has started in its current direction, oldest first.
func MovesOf(ctx context.Context, c controlv1connect.ControlServiceClient, d *controlv1.Drain) ([]*controlv1.Migration, error) {
	rows, err := operator.Migrations(ctx, c, "")
	rows = slices.DeleteFunc(rows, func(m *controlv1.Migration) bool {
		return m.GetActor() != d.GetMoveActor() || m.GetBegunUs() < max(d.GetBeganUs(), d.GetUndoneUs())
	})
	slices.Reverse(rows)
	return rows, err
}
