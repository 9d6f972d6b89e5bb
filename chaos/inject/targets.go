package inject

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"parley/chaos/canary"
	"parley/chaos/scenario"
	"parley/internal/problem"
)

// Step is a fault with the nodes that it may hit. It never hits any other node.
type Step struct {
	scenario.Fault

	Targets []Node
	// Late means that the fault chooses among Targets when it starts, because the leader or the canary's
	// placement may have changed by then.
	Late bool
	// Reverting, if set, is called when the revert of a fault that was injected begins, or after the last boot of a boot order.
	Reverting func()
}

// Resolve finds the targets of a drill's faults. cells are those of the canaries. It fails if a selector
// matches nothing.
func Resolve(ctx context.Context, api API, inv Inventory, d *scenario.Drill, cells []string) ([]Step, error) {
	mayMove := d.Load.Standby != scenario.NoStandby || slices.ContainsFunc(d.Faults, func(f scenario.Fault) bool { return f.Do == scenario.Move || f.Do == scenario.Drain })
	steps := make([]Step, len(d.Faults))
	for i, f := range d.Faults {
		steps[i].Fault = f
		if f.Target == nil {
			continue
		}
		s, first := *f.Target, i == 0 && f.At == nil && f.Repeat <= 1
		nodes := inv.targetsOf(f)
		steps[i].Late = s.Leader != nil || s.StandbyOf == scenario.Canary || s.OwnerOf == scenario.Canary && mayMove && !first
		if s.OwnerOf == scenario.Canary && !steps[i].Late {
			nodes = named(nodes, cells)
		}
		nodes, err := placedIn(ctx, api, nodes, s, nil)
		if err != nil {
			return nil, fmt.Errorf("fault %s: %w", steps[i], err)
		}
		if len(nodes) < max(int(s.Count), 1) {
			return nil, noMatch(steps[i], inv, len(nodes))
		}
		if steps[i].Targets = nodes; !steps[i].Late {
			steps[i].Targets = limit(nodes, s.Count)
		}
	}
	return steps, nil
}

// String names the fault and its position in the drill file.
func (s Step) String() string {
	if s.Line == 0 {
		return fmt.Sprintf("%q", s.Name)
	}
	return fmt.Sprintf("%q (line %d)", s.Name, s.Line)
}

// maxNamed limits the nodes that an error lists.
const maxNamed = 20

func noMatch(s Step, inv Inventory, found int) error {
	var known []string
	for _, n := range inv.targetsOf(scenario.Fault{Do: s.Do, Target: &scenario.Selector{Role: s.Target.Role}}) {
		known = append(known, strings.TrimSuffix(n.String()+" in "+path.Join(n.Region, n.Zone), " in "))
	}
	if len(known) > maxNamed {
		known = append(known[:maxNamed], "others")
	}
	matches := "nothing"
	if found > 0 {
		matches = fmt.Sprintf("only %d of %d nodes", found, s.Target.Count)
	}
	return problem.New(problem.NotFound, "fault %s: the target %s matches %s; the cluster has %s", s, s.Target, matches, strings.Join(known, ", "))
}

func named(nodes []Node, names []string) []Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return !slices.Contains(names, n.Name) })
}

func limit(nodes []Node, count scenario.Count) []Node {
	if count == scenario.All {
		return nodes
	}
	return nodes[:min(len(nodes), max(int(count), 1))]
}

// placedIn keeps the cells that satisfy owner_of and standby_of. It skips conditions on the canaries while
// there are none.
func placedIn(ctx context.Context, api API, cells []Node, s scenario.Selector, canaries []string) ([]Node, error) {
	for i, of := range []string{s.OwnerOf, s.StandbyOf} {
		workspaces := []string{of}
		if of == scenario.Canary {
			workspaces = canaries
		}
		if of == "" || len(workspaces) == 0 {
			continue
		}
		var names []string
		for _, name := range workspaces {
			w, err := canary.Get(ctx, api, name)
			if err != nil {
				return nil, err
			}
			names = append(names, []string{w.GetCell(), w.GetStandby().GetCell()}[i])
		}
		cells = named(cells, names)
	}
	return cells, nil
}

// choose returns the nodes that a step hits now.
func (in *Injector) choose(ctx context.Context, s Step) ([]Node, error) {
	if !s.Late && s.Do.Damages() {
		return s.Targets, in.checkRollback(ctx, s.Targets[0])
	}
	if !s.Late {
		return s.Targets, nil
	}
	nodes, err := placedIn(ctx, in.API, s.Targets, *s.Target, in.Canaries)
	if err != nil {
		return nil, err
	}
	if s.Target.Leader != nil {
		inv, err := Survey(ctx, in.API)
		if err != nil {
			return nil, err
		}
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool {
			return !slices.ContainsFunc(inv.Nodes, func(now Node) bool { return now.is(n) && now.leader == *s.Target.Leader })
		})
	}
	var refusal error
	if s.Do.Damages() {
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool {
			err := in.checkRollback(ctx, n)
			refusal = cmp.Or(refusal, err)
			return err != nil
		})
	}
	if len(nodes) < max(int(s.Target.Count), 1) {
		return nil, cmp.Or(refusal, fmt.Errorf("the target %s matches too few of the planned nodes", s.Target))
	}
	return limit(nodes, s.Target.Count), nil
}
