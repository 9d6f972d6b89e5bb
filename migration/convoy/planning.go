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
	"parley/internal/operator"
	"parley/internal/problem"
)

// planner builds a DrainPlan.
type planner struct {
	*DrainPlan
	cells    []*controlv1.Cell
	running  map[string]*controlv1.Migration // running moves by workspace
	capacity map[string]*regionCapacity      // by region, excluding the cells being drained
	blockers []blocker
}

// Plan finds a target for each workspace using dry runs, without changing anything. If the drain is
// impossible, it returns a Conflict error that lists the workspaces that cannot move or the free
// capacity.
func (d Drain) Plan(ctx context.Context) (*DrainPlan, error) {
	d.OtherRegions = d.OtherRegions || d.Machine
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
	moves, err := operator.Migrations(ctx, d.Client, "")
	if err != nil {
		return nil, err
	}
	all, err := operator.Workspaces(ctx, d.Client)
	if err != nil {
		return nil, err
	}
	p := &planner{
		DrainPlan: &DrainPlan{
			Drain: d, LostProtections: map[string][]string{}, sources: sources, regions: map[string]string{}, homes: map[string]string{},
		},
		cells: cells, running: map[string]*controlv1.Migration{}, capacity: capacityByRegion(rules, cells, sources),
	}
	p.recordRunning(moves)
	rows := slices.DeleteFunc(slices.Clone(all), func(w *controlv1.Workspace) bool {
		return !slices.Contains(sources, w.GetCell()) || w.GetState() == "deleting"
	})
	online := map[string]int64{}
	for _, w := range rows {
		online[w.GetId()], p.homes[w.GetId()] = w.GetConnections(), w.GetHomeRegion()
	}
	slices.SortStableFunc(rows, func(a, b *controlv1.Workspace) int { // place the most constrained workspaces first
		return cmp.Or(cmp.Compare(len(p.candidateRegions(a)), len(p.candidateRegions(b))), cmp.Compare(a.GetConnections(), b.GetConnections()))
	})
	for _, w := range rows {
		if err := p.place(ctx, w); err != nil {
			return nil, err
		}
	}
	if err := p.planStandbys(ctx, all); err != nil {
		return nil, err
	}
	if len(p.blockers) > 0 {
		return nil, problem.New(problem.Conflict, "%d workspace(s) cannot be moved out of %s; nothing was changed:\n%s", len(p.blockers), d.describe(), formatBlockers(p.blockers))
	}
	slices.SortStableFunc(p.Moves, func(a, b *controlv1.Migration) int { // busiest last, so that problems surface with few users
		return cmp.Compare(online[a.GetWorkspace()], online[b.GetWorkspace()])
	})
	if err := p.checkCapacity(); err != nil {
		return nil, err
	}
	if err := p.checkSources(ctx, len(p.Moves) > 0); err != nil {
		return nil, err
	}
	return p.DrainPlan, nil
}

// recordRunning records the running moves that leave the drained cells or enter the drained region.
func (p *planner) recordRunning(moves []*controlv1.Migration) {
	for _, m := range moves {
		switch {
		case !inProgress(m):
		case p.Region != "" && slices.Contains(p.sources, m.GetTo()):
			p.addBlocker(m.GetSlug(), "workspace %s is being moved to cell %s: wait for the move to finish, or run parley migration cancel %d", m.GetSlug(), m.GetTo(), m.GetNumber())
			p.running[m.GetWorkspace()] = m
		case slices.Contains(p.sources, m.GetFrom()):
			if phase := PhaseOf(m); phase != m.GetPhase() { // a paused or scheduled move could block the drain indefinitely
				p.addBlocker(m.GetSlug(), "workspace %s has a move that is not running (%s): run parley migration resume %d, or cancel %d", m.GetSlug(), phase, m.GetNumber(), m.GetNumber())
			}
			p.running[m.GetWorkspace()] = m
		}
	}
}

// candidateRegions returns the regions that a workspace may move to.
func (p *planner) candidateRegions(w *controlv1.Workspace) (regions []string) {
	switch {
	case p.ToRegion != "":
		return []string{p.ToRegion}
	case p.Region == "" && !p.OtherRegions:
		return []string{w.GetHomeRegion()}
	}
	for region := range p.capacity {
		if allowed := w.GetResidency(); region != cmp.Or(p.Region, w.GetHomeRegion()) && (len(allowed) == 0 || slices.Contains(allowed, region)) {
			regions = append(regions, region)
		}
	}
	slices.SortFunc(regions, func(a, b string) int { return cmp.Or(p.capacity[b].compare(p.capacity[a]), cmp.Compare(a, b)) })
	if p.OtherRegions {
		return append([]string{w.GetHomeRegion()}, regions...)
	}
	return regions
}

// place finds a region that accepts the workspace, trying those with the most free capacity first. It prefers a
// region in which the workspace keeps its protections.
func (p *planner) place(ctx context.Context, w *controlv1.Workspace) error {
	if m := p.running[w.GetId()]; m != nil {
		p.regions[w.GetId()] = p.regionOf(m.GetTo())
		p.Moves = append(p.Moves, m)
		return nil
	}
	candidates := p.candidateRegions(w)
	if len(candidates) == 0 {
		p.addBlocker(w.GetSlug(), "workspace %s is not allowed in any other region with active cells%s", w.GetSlug(), residencySuffix(w.GetResidency()))
		return nil
	}
	var why []string
	var best *controlv1.MoveWorkspaceResponse
	var bestRegion string
	for _, region := range candidates {
		r, err := p.Client.MoveWorkspace(ctx, &controlv1.MoveWorkspaceRequest{
			Workspace: w.GetId(), ToRegion: region, MaxBytesPerS: p.Pace.BytesPerS, PauseMaxUs: p.Pace.PauseMax.Microseconds(),
			Mutation: &controlv1.Mutation{DryRun: true},
		})
		switch {
		case isConflict(err):
			why = append(why, p.filterVerdicts(region, errorMessage(err)))
		case err != nil:
			return err
		case len(r.GetLostProtections()) == 0:
			p.addMove(w, region, r)
			return nil
		case best == nil || best.GetNeedsConfirmation() && !r.GetNeedsConfirmation():
			best, bestRegion = r, region
		}
	}
	if best != nil {
		p.addMove(w, bestRegion, best)
		return nil
	}
	if len(candidates) > 1 {
		why[0] += fmt.Sprintf("\nno cell in region %s can accept it either; for details, run parley workspace move %s --to-region %s --dry-run", strings.Join(candidates[1:], ", "), w.GetSlug(), candidates[1])
	}
	p.addBlocker(w.GetSlug(), "%s", why[0])
	return nil
}

// addMove adds the move that a dry run has returned, or a blocker if it lacks the confirmation that it needs.
func (p *planner) addMove(w *controlv1.Workspace, region string, dryRun *controlv1.MoveWorkspaceResponse) {
	move, lost := dryRun.GetMigration(), dryRun.GetLostProtections()
	if dryRun.GetNeedsConfirmation() && !p.AllowProtectionLoss {
		p.addBlocker(w.GetSlug(), "workspace %s would lose these protections in cell %s:\n  %s\n"+
			"fix that, or accept the loss with --allow-protection-loss (allow_protection_loss in the API)",
			w.GetSlug(), move.GetTo(), strings.Join(lost, "\n  "))
		return
	}
	if len(lost) > 0 {
		p.LostProtections[w.GetSlug()] = lost
	}
	p.regions[w.GetId()] = region
	p.Moves = append(p.Moves, move)
	if at := p.capacity[region]; at != nil {
		at.reserve(w, move.GetTo())
	}
}

func residencySuffix(residency []string) string {
	if len(residency) == 0 {
		return ""
	}
	return ": its data residency is restricted to " + strings.Join(residency, ", ")
}

// filterVerdicts removes, for a region drain, the placement verdicts of cells outside the requested
// region. They only state that the cell is in another region.
func (p *planner) filterVerdicts(region, verdicts string) string {
	if p.Region == "" {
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

// inProgress reports whether a move is neither committed nor aborted and will cut over without an
// operator. Pre-copying moves are excluded, because a new move replaces them.
func inProgress(m *controlv1.Migration) bool {
	return m.GetAheadUntilUs() == 0 && (m.GetPhase() == "copying" || m.GetPhase() == "switching")
}

// PhaseOf returns a move's phase, or the reason why it is idle: "paused", "scheduled"
// or "ready" (waiting for an operator to start cutover).
func PhaseOf(m *controlv1.Migration) string {
	switch {
	case m.GetPhase() != "copying":
		return m.GetPhase()
	case m.GetPaused():
		return "paused"
	case time.UnixMicro(m.GetNotBeforeUs()).After(time.Now()):
		return "scheduled"
	case m.GetAheadUntilUs() != 0 && m.GetPasses() > 0:
		return "ready"
	default:
		return m.GetPhase()
	}
}

// isConflict reports whether a call was rejected because of the current state of the cluster.
func isConflict(err error) bool {
	code := connect.CodeOf(err)
	return err != nil && (code == connect.CodeAlreadyExists || code == connect.CodeFailedPrecondition)
}
