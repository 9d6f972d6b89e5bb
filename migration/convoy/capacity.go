package convoy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
	"parley/placement"
)

// regionCapacity is what the active cells of a region take still, and what is planned to come.
type regionCapacity struct {
	workspaces, connections resource
	cells, hosted           int64
}

// resource is one thing that cells can be full of.
type resource struct {
	incoming, free int64
	bounded        bool
	breakdown      []string // of which free is made
}

// loadPolicy is what placement keeps to besides the cells: the headroom of the policy.
func loadPolicy(ctx context.Context, c controlv1connect.ControlServiceClient) (placement.State, error) {
	r, err := c.GetPlacementPolicy(ctx, connect.NewRequest(&controlv1.GetPlacementPolicyRequest{}))
	if connect.CodeOf(err) == connect.CodeUnimplemented { // an earlier build has none
		return placement.State{}, nil
	}
	if err != nil {
		return placement.State{}, err
	}
	p := r.Msg.GetPolicy()
	if p.Headroom != nil && p.GetHeadroom() == 0 {
		return placement.State{Headroom: -1}, nil // none, which placement has 0 for its own
	}
	return placement.State{Headroom: p.GetHeadroom()}, nil
}

// capacityByRegion counts by region, without the cells that are drained.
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
		r.cells, r.hosted = r.cells+1, r.hosted+c.GetWorkspaces()
		limits := c.GetCapacity()
		if c.GetLoad() == nil { // it is silent, and no move may begin that goes there
			r.workspaces.add(c.GetId(), 0, limits.GetWorkspaces())
			r.connections.add(c.GetId(), 0, limits.GetConnections())
			continue
		}
		workspaces, connections := rules.Room(placement.Cell{
			Capacity:   placement.Capacity{Workspaces: int(limits.GetWorkspaces()), Connections: int(limits.GetConnections())},
			Workspaces: int(c.GetWorkspaces()), Load: placement.Load{Connections: int(c.GetLoad().GetConnections())},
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

func (r *regionCapacity) reserve(w *controlv1.Workspace) {
	r.workspaces.incoming++
	r.connections.incoming += w.GetConnections()
}

// compare is above 0 if r has more room than o.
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

// checkCapacity refuses what would fit one by one, and not together. People are counted where a whole region
// comes: the others' cells must not go down with it.
func (p *planner) checkCapacity() error {
	var over []string
	for _, region := range slices.Sorted(maps.Keys(p.capacity)) {
		r := p.capacity[region]
		what, t := "workspaces are", &r.workspaces
		if !t.exceeded() && p.drain.Region != "" {
			what, t = "people are connected to the workspaces that are", &r.connections
		}
		if t.exceeded() {
			over = append(over, fmt.Sprintf("%d %s to go to region %s, whose other cells have room for %d (free: %s)", t.incoming, what, region, t.free, strings.Join(t.breakdown, ", ")))
		}
	}
	if len(over) > 0 {
		return problem.New(problem.Conflict, "%s; nothing was changed", strings.Join(over, "\n"))
	}
	return nil
}

func (t *resource) exceeded() bool { return t.bounded && t.incoming > t.free }
