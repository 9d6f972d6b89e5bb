package convoy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/listing"
	"parley/internal/problem"
)

// planner is the plan of a drain while it is made.
type planner struct {
	*Plan
	drain    Drain
	cells    []*controlv1.Cell
	running  map[string]*controlv1.Migration // moves under way, by workspace
	capacity map[string]*regionCapacity      // of each region besides the cells that are drained
	blockers []blocker
}

// Plan finds a place for each workspace, by dry runs: it changes nothing. The error is of kind Conflict
// and names those that have to stay, or says how much room there is.
func (d Drain) Plan(ctx context.Context) (*Plan, error) {
	if err := d.validate(); err != nil {
		return nil, err
	}
	sources, cells, err := d.cells(ctx)
	if err != nil {
		return nil, err
	}
	rules, err := loadPolicy(ctx, d.Client)
	if err != nil {
		return nil, err
	}
	moves, err := listing.Migrations(ctx, d.Client, "")
	if err != nil {
		return nil, err
	}
	rows, err := listing.Workspaces(ctx, d.Client)
	if err != nil {
		return nil, err
	}
	p := &planner{
		Plan:  &Plan{Client: d.Client, Pace: d.Pace, sources: sources, regions: map[string]string{}},
		drain: d, cells: cells, running: map[string]*controlv1.Migration{}, capacity: capacityByRegion(rules, cells, sources),
	}
	p.recordRunning(moves)
	rows = slices.DeleteFunc(rows, func(w *controlv1.Workspace) bool {
		return !slices.Contains(sources, w.GetCell()) || w.GetState() == "deleting"
	})
	online := map[string]int64{}
	for _, w := range rows {
		online[w.GetId()] = w.GetConnections()
	}
	slices.SortStableFunc(rows, func(a, b *controlv1.Workspace) int { // who has little choice chooses first
		return cmp.Or(cmp.Compare(len(p.candidateRegions(a)), len(p.candidateRegions(b))), cmp.Compare(a.GetConnections(), b.GetConnections()))
	})
	for _, w := range rows {
		if err := p.place(ctx, w); err != nil {
			return nil, err
		}
	}
	if len(p.blockers) > 0 {
		return nil, problem.New(problem.Conflict, "%d of its workspaces have to stay in %s; nothing was changed:\n%s", len(p.blockers), d.describe(), formatBlockers(p.blockers))
	}
	slices.SortStableFunc(p.Moves, func(a, b *controlv1.Migration) int { // the heaviest last: what is wrong shows with few people
		return cmp.Compare(online[a.GetWorkspace()], online[b.GetWorkspace()])
	})
	if err := p.checkCapacity(); err != nil {
		return nil, err
	}
	return p.Plan, nil
}

// recordRunning finds what is being moved out of the cells, and what is on its way to a region that is to be empty.
func (p *planner) recordRunning(moves []*controlv1.Migration) {
	for _, m := range moves {
		switch {
		case !inProgress(m):
		case p.drain.Region != "" && slices.Contains(p.sources, m.GetTo()):
			p.addBlocker(m.GetSlug(), "workspace %s is on its way to cell %s: wait until it is there, or parley migration cancel %d", m.GetSlug(), m.GetTo(), m.GetNumber())
			p.running[m.GetWorkspace()] = m
		case slices.Contains(p.sources, m.GetFrom()):
			if phase := PhaseOf(m); phase != m.GetPhase() { // it could be waited for in vain
				p.addBlocker(m.GetSlug(), "workspace %s has a move that is %s: parley migration resume %d, or cancel %d", m.GetSlug(), phase, m.GetNumber(), m.GetNumber())
			}
			p.running[m.GetWorkspace()] = m
		}
	}
}

// candidateRegions is the regions that a workspace can go to.
func (p *planner) candidateRegions(w *controlv1.Workspace) (regions []string) {
	switch {
	case p.drain.ToRegion != "":
		return []string{p.drain.ToRegion}
	case p.drain.Region == "":
		return []string{w.GetHomeRegion()}
	}
	for region := range p.capacity {
		if allowed := w.GetResidency(); region != p.drain.Region && (len(allowed) == 0 || slices.Contains(allowed, region)) {
			regions = append(regions, region)
		}
	}
	slices.SortFunc(regions, func(a, b string) int { return cmp.Or(p.capacity[b].compare(p.capacity[a]), cmp.Compare(a, b)) })
	return regions
}

// place finds a region whose cells take a workspace, the one with most room first.
func (p *planner) place(ctx context.Context, w *controlv1.Workspace) error {
	if m := p.running[w.GetId()]; m != nil {
		p.regions[w.GetId()] = p.regionOf(m.GetTo())
		p.Moves = append(p.Moves, m)
		return nil
	}
	candidates := p.candidateRegions(w)
	if len(candidates) == 0 {
		p.addBlocker(w.GetSlug(), "workspace %s may be in no other region that has active cells%s", w.GetSlug(), residencySuffix(w.GetResidency()))
		return nil
	}
	var why []string
	for _, region := range candidates {
		p.regions[w.GetId()] = region
		r, err := p.Client.MoveWorkspace(ctx, p.moveRequest(&controlv1.Migration{Workspace: w.GetId()}, &controlv1.Mutation{DryRun: true}))
		if err == nil {
			p.Moves = append(p.Moves, r.Msg.GetMigration())
			if at := p.capacity[region]; at != nil {
				at.reserve(w)
			}
			return nil
		}
		if !isConflict(err) {
			return err
		}
		why = append(why, p.filterVerdicts(region, errorMessage(err)))
	}
	if len(candidates) > 1 {
		why[0] += fmt.Sprintf("\nnor one in region %s: parley workspace move %s --to-region %s --dry-run says why", strings.Join(candidates[1:], ", "), w.GetSlug(), candidates[1])
	}
	p.addBlocker(w.GetSlug(), "%s", why[0])
	return nil
}

func residencySuffix(residency []string) string {
	if len(residency) == 0 {
		return ""
	}
	return ": its data may only be in " + strings.Join(residency, ", ")
}

// filterVerdicts leaves out, when a region is drained, what cells of other regions than the asked one say: that they are.
func (p *planner) filterVerdicts(region, verdicts string) string {
	if p.drain.Region == "" {
		return verdicts
	}
	var out strings.Builder
	for line := range strings.Lines(verdicts) {
		if cell, _, ok := strings.Cut(line, ": no, "); !ok || p.regionOf(cell) == region {
			out.WriteString(line)
		}
	}
	return strings.TrimSuffix(out.String(), "\n")
}

func (p *planner) regionOf(cell string) string {
	i := slices.IndexFunc(p.cells, func(c *controlv1.Cell) bool { return c.GetId() == cell })
	if i < 0 {
		return ""
	}
	return p.cells[i].GetRegion()
}

// inProgress reports whether a move is not decided, and needs nobody's word for that. Of one that copies
// ahead another takes the place.
func inProgress(m *controlv1.Migration) bool {
	return m.GetAheadUntilUs() == 0 && (m.GetPhase() == "copying" || m.GetPhase() == "switching")
}

// PhaseOf is a move's phase, or why it does nothing in it: paused, for later, or ready.
func PhaseOf(m *controlv1.Migration) string {
	switch {
	case m.GetPhase() != "copying":
		return m.GetPhase()
	case m.GetPaused():
		return "paused"
	case time.UnixMicro(m.GetNotBeforeUs()).After(time.Now()):
		return "for later"
	case m.GetAheadUntilUs() != 0 && m.GetPasses() > 0:
		return "ready"
	default:
		return m.GetPhase()
	}
}

// isConflict reports whether a call was refused because of how things are.
func isConflict(err error) bool {
	code := connect.CodeOf(err)
	return err != nil && (code == connect.CodeAlreadyExists || code == connect.CodeFailedPrecondition)
}
