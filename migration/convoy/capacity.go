package convoy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
	"parley/placement"
)

// regionCapacity is the free capacity of a region's active cells and the load planned to move
// there.
type regionCapacity struct {
	workspaces, connections resource
	cells, hosted           int64
}

// resource tracks one capacity limit: workspaces or connections.
type resource struct {
	incoming, free int64
	bounded        bool
	breakdown      []string // free capacity per cell, for error messages
}

// loadPolicy returns a placement state that holds only the policy's headroom.
func loadPolicy(ctx context.Context, c controlv1connect.ControlServiceClient) (placement.State, error) {
	r, err := c.GetPlacementPolicy(ctx, &controlv1.GetPlacementPolicyRequest{})
	if err != nil {
		return placement.State{}, err
	}
	p := r.GetPolicy()
	if p.Headroom != nil && p.GetHeadroom() == 0 {
		return placement.State{Headroom: -1}, nil // no headroom; 0 would select the default
	}
	return placement.State{Headroom: p.GetHeadroom()}, nil
}

// capacityByRegion sums the free capacity of each region, excluding the cells being drained.
func capacityByRegion(rules placement.State, cells []*controlv1.Cell, sources []string) map[string]*regionCapacity {
	out := map[string]*regionCapacity{}
	for _, c := range cells {
		if slices.Contains(sources, c.GetId()) || c.GetState() != "active" {
			continue
		}
		r := out[c.GetRegion()]
		if r == nil {
			r = &regionCapacity{workspaces: resource{bounded: true}, connections: resource{bounded: true}}
			out[c.GetRegion()] = r
		}
		r.cells, r.hosted = r.cells+1, r.hosted+c.GetWorkspaces()+c.GetStandbys()
		limits := c.GetCapacity()
		if c.GetLoad() == nil { // a cell that reports no load cannot be the target of a move
			r.workspaces.add(c.GetId(), 0, limits.GetWorkspaces())
			r.connections.add(c.GetId(), 0, limits.GetConnections())
			continue
		}
		workspaces, connections := rules.Room(placement.Cell{
			Capacity:   placement.Capacity{Workspaces: int(limits.GetWorkspaces()), Connections: int(limits.GetConnections())},
			Workspaces: int(c.GetWorkspaces() + c.GetStandbys()), Load: placement.Load{Connections: int(c.GetLoad().GetConnections() + c.GetReservedConnections())},
		})
		r.workspaces.add(c.GetId(), workspaces, limits.GetWorkspaces())
		r.connections.add(c.GetId(), connections, limits.GetConnections())
	}
	return out
}

func (t *resource) add(cell string, left int, limit int64) {
	if left < 0 {
		t.bounded = false
		return
	}
	t.free += int64(left)
	t.breakdown = append(t.breakdown, fmt.Sprintf("%s %d of %d", cell, left, limit))
}

// reserve counts a planned move. In its standby's cell, a workspace already has a slot and a
// reservation for its connections.
func (r *regionCapacity) reserve(w *controlv1.Workspace, to string) {
	if to != w.GetStandby().GetCell() {
		r.workspaces.incoming++
		r.connections.incoming += w.GetConnections()
	}
}

// compare returns a positive number if r has more free capacity than o.
func (r *regionCapacity) compare(o *regionCapacity) int {
	density := func(r *regionCapacity) float64 { return float64(r.hosted+r.workspaces.incoming) / float64(r.cells) }
	return cmp.Or(r.workspaces.compare(&o.workspaces), r.connections.compare(&o.connections), cmp.Compare(density(o), density(r)))
}

func (t *resource) compare(o *resource) int {
	switch {
	case t.bounded && o.bounded:
		return cmp.Compare(t.free-t.incoming, o.free-o.incoming)
	case t.bounded:
		return -1
	case o.bounded:
		return 1
	default:
		return 0
	}
}

// checkCapacity rejects a plan whose workspaces fit individually but not together. For a region
// drain it also checks connections, so that the drain does not overload the remaining regions.
func (p *planner) checkCapacity() error {
	var over []string
	for _, region := range slices.Sorted(maps.Keys(p.capacity)) {
		r := p.capacity[region]
		what, t := "workspaces would", &r.workspaces
		if !t.exceeded() && p.Region != "" {
			what, t = "user connections would", &r.connections
		}
		if t.exceeded() {
			over = append(over, fmt.Sprintf("%d %s move to region %s, whose remaining cells have capacity for %d (free: %s)", t.incoming, what, region, t.free, strings.Join(t.breakdown, ", ")))
		}
	}
	if len(over) > 0 {
		return problem.New(problem.Conflict, "%s; nothing was changed", strings.Join(over, "\n"))
	}
	return nil
}

func (t *resource) exceeded() bool { return t.bounded && t.incoming > t.free }
