package runner

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"parley/chaos/inject"
	"parley/chaos/scenario"
	controlv1 "parley/internal/gen/parley/control/v1"
)

// Preview says what a drill would do, and to whom.
type Preview struct {
	Drill       string         `json:"drill"`
	Cluster     string         `json:"cluster"`
	CanaryCells []string       `json:"canary_cells"`
	ControlCell string         `json:"control_cell,omitempty"`
	Checks      []string       `json:"check_commands,omitempty"`
	Faults      []FaultPreview `json:"faults"`
	// Workspaces lists the real workspaces that could be affected, by slug.
	Workspaces []AffectedWorkspace `json:"affected_workspaces"`
}

// FaultPreview describes one fault.
type FaultPreview struct {
	Name    string        `json:"name"`
	Summary string        `json:"summary"`
	Targets []inject.Node `json:"targets"`
	// ChosenLater means that the fault picks from Targets when it starts.
	ChosenLater bool     `json:"chosen_later"`
	Commands    []string `json:"commands,omitempty"`
	// ReplacedDirs lists the data directories that a rollback may replace with an earlier copy.
	ReplacedDirs []string `json:"replaced_dirs,omitempty"`
}

// AffectedWorkspace is a real workspace whose users could notice the drill.
type AffectedWorkspace struct {
	Slug    string   `json:"slug"`
	Cell    string   `json:"cell"`
	Reasons []string `json:"reasons"`
}

// Preview lists the targets and the real workspaces that could be affected.
func (p *Plan) Preview() *Preview {
	out := &Preview{Drill: p.drill.Name, Cluster: p.before.ClusterID, ControlCell: p.drill.Load.ControlCell, Workspaces: []AffectedWorkspace{}}
	for _, n := range p.cells {
		out.CanaryCells = append(out.CanaryCells, n.Name)
	}
	for _, c := range slices.Concat(p.drill.SteadyState.Commands, p.drill.Abort.Commands) {
		out.Checks = append(out.Checks, c.String())
	}
	reached := make([][]inject.Node, len(p.steps))
	for i, s := range p.steps {
		out.Faults, reached[i] = append(out.Faults, p.previewStep(s)), s.Targets
		for _, n := range s.Targets {
			if s.Disrupts() {
				reached[i] = slices.Concat(reached[i], p.before.Affected(n))
			}
		}
	}
	for _, w := range p.workspaces {
		var reasons []string
		for i, s := range p.steps {
			reasons = append(reasons, exposure(s, reached[i], w)...)
		}
		if slices.Sort(reasons); len(reasons) > 0 {
			out.Workspaces = append(out.Workspaces, AffectedWorkspace{w.GetSlug(), w.GetCell(), slices.Compact(reasons)})
		}
	}
	slices.SortFunc(out.Workspaces, func(a, b AffectedWorkspace) int { return strings.Compare(a.Slug, b.Slug) })
	return out
}

func (p *Plan) previewStep(s inject.Step) FaultPreview {
	out := FaultPreview{Name: s.Name, Summary: summarize(s), Targets: append([]inject.Node{}, s.Targets...), ChosenLater: s.Late}
	out.Commands, _ = s.Commands() // Prepare has checked them
	if s.Do == scenario.Rollback {
		for _, n := range s.Targets {
			out.ReplacedDirs = append(out.ReplacedDirs, p.dataDirs[n.Name])
		}
	}
	return out
}

func summarize(s inject.Step) string {
	words := []string{string(s.Do)}
	if s.Target == nil && (s.Do == scenario.Move || s.Do == scenario.Failover) {
		words = append(words, "of the canaries")
	}
	if to := s.To + s.ToRegion; to != "" {
		words = append(words, "to "+to)
	}
	switch f := s.Strength(); {
	case f.Latency > 0:
		words = append(words, "of "+f.Latency.String())
	case f.Stall == 0 && f.Percent > 0:
		words = append(words, fmt.Sprintf("of %d %%", f.Percent))
	case f.Percent > 0 && f.Percent < 100:
		words = append(words, fmt.Sprintf("(%d %% of the time, in stalls of about %s)", f.Percent, f.Stall))
	}
	if s.At != nil {
		words = append(words, "at "+s.At.String())
	}
	if s.For > 0 {
		words = append(words, "for "+s.For.String())
	}
	if s.Repeat > 1 {
		words = append(words, fmt.Sprintf("(%d times)", s.Repeat))
	}
	return strings.Join(words, " ")
}

// exposure returns the ways in which a fault on some nodes could reach a workspace's users. Chat continues without the
// control plane and etcd, so faults on those nodes do not count.
func exposure(s inject.Step, nodes []inject.Node, w *controlv1.Workspace) (reasons []string) {
	if s.Do == scenario.RunCommand && s.Target == nil {
		return []string{"a command without a target could affect anything"}
	}
	for _, n := range nodes {
		switch cell := n.Role == scenario.RoleCell; {
		case n.Role == scenario.RoleEdge:
			reasons = append(reasons, "its users may be connected to a target edge")
		case cell && n.Name == w.GetCell() && s.Do == scenario.Drain:
			reasons = append(reasons, "it is moved away and back")
		case cell && n.Name == w.GetCell() && s.Do == scenario.Failover && w.GetStandby() != nil:
			reasons = append(reasons, "it fails over and is moved back")
		case s.Do == scenario.Failover:
		case cell && n.Name == w.GetCell() && s.Do == scenario.Rollback:
			reasons = append(reasons, "its cell's data is rolled back, so it fails over")
		case cell && n.Name == w.GetCell() && w.GetStandby() != nil:
			reasons = append(reasons, "its cell is a target, so it may fail over")
		case cell && n.Name == w.GetCell():
			reasons = append(reasons, "its cell is a target, and it has no standby")
		case cell && n.Name == w.GetStandby().GetCell():
			reasons = append(reasons, "its standby's cell is a target")
		}
	}
	return reasons
}

// maxListed limits the workspaces in the text form.
const maxListed = 20

// WriteText writes the preview for an operator.
func (p *Preview) WriteText(w io.Writer) {
	fmt.Fprintf(w, "Drill %s on cluster %s\nCanary workspaces in: %s\n", p.Drill, p.Cluster, strings.Join(p.CanaryCells, ", "))
	if p.ControlCell != "" {
		fmt.Fprintln(w, "Control group in:", p.ControlCell)
	}
	for _, c := range p.Checks {
		fmt.Fprintln(w, "Check command:", c)
	}
	fmt.Fprintln(w, "\nFaults:")
	for i, f := range p.Faults {
		if !strings.HasPrefix(f.Summary, f.Name) {
			f.Summary = f.Name + ": " + f.Summary
		}
		fmt.Fprintf(w, "  %d. %s\n", i+1, f.Summary)
		for _, n := range f.Targets {
			fmt.Fprintf(w, "       %s: %s\n", map[bool]string{false: "target", true: "possible target"}[f.ChosenLater], n)
		}
		for _, c := range f.Commands {
			fmt.Fprintln(w, "      ", c)
		}
		for _, dir := range f.ReplacedDirs {
			fmt.Fprintf(w, "       DESTRUCTIVE: replaces %s with an earlier copy\n", dir)
		}
	}
	fmt.Fprintf(w, "\nReal workspaces that could be affected: %d\n", len(p.Workspaces))
	for _, ws := range p.Workspaces[:min(len(p.Workspaces), maxListed)] {
		fmt.Fprintf(w, "  %s in %s: %s\n", ws.Slug, ws.Cell, strings.Join(ws.Reasons, "; "))
	}
	if more := len(p.Workspaces) - maxListed; more > 0 {
		fmt.Fprintf(w, "  and %d more; --dry-run -o json lists them\n", more)
	}
}
