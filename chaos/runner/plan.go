package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"parley/chaos/canary"
	"parley/chaos/inject"
	"parley/chaos/scenario"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
)

// LockSlug is the slug of a drill's first canary. Slugs are unique, so only one drill runs on a cluster.
const LockSlug = canary.DrillSlug

// maxCanaries bounds the default of one canary per cell.
const maxCanaries = 20

// Target is the cluster that a drill file runs on.
type Target struct {
	canary.Cluster

	Host inject.Host
	// Throwaway means that the cluster ends with this process.
	Throwaway bool
	// AllowOutage permits faults that leave a real workspace without a copy that can serve.
	AllowOutage bool
	// EdgeURL, if set, replaces the URL that an edge has registered.
	EdgeURL func(edge inject.Node) string
	// AppendLogs is passed to the Experiment.
	AppendLogs func() (string, error)
}

// Plan is a drill whose targets have been found in a cluster. Making one changes nothing.
type Plan struct {
	drill  *scenario.Drill
	target Target
	before inject.Inventory
	cells  []inject.Node // under test
	steps  []inject.Step
	// workspaces are the real ones.
	workspaces []*controlv1.Workspace
	dataDirs   map[string]string // of the cells that may be rolled back
}

// Prepare plans a drill. It refuses a cluster that is unhealthy or already runs a drill, and a drill whose
// targets or programs do not exist.
func Prepare(ctx context.Context, d *scenario.Drill, t Target) (_ *Plan, err error) {
	p := &Plan{drill: d, target: t, dataDirs: map[string]string{}}
	if err := checkAlone(ctx, t.API); err != nil {
		return nil, err
	}
	if p.before, err = inject.Survey(ctx, t.API); err != nil {
		return nil, err
	}
	p.replaceEdgeURLs()
	if err := refuseUnhealthy(p.before.Problems); err != nil {
		return nil, err
	}
	if err := errors.Join(checkAudit(ctx, t.API), p.chooseCells(ctx)); err != nil {
		return nil, err
	}
	if p.workspaces, err = operator.Workspaces(ctx, t.API); err != nil {
		return nil, err
	}
	if len(p.edges()) == 0 {
		return nil, problem.New(problem.Precond, "no edge has registered a URL; set --edge")
	}
	var cells []string
	for _, n := range p.cells {
		cells = append(cells, n.Name)
	}
	if p.steps, err = inject.Resolve(ctx, t.API, p.before, d, cells); err != nil {
		return nil, err
	}
	for _, s := range p.steps {
		if err := p.checkStep(ctx, s); err != nil {
			return nil, fmt.Errorf("fault %s: %w", s, err)
		}
	}
	return p, p.checkPrograms(slices.Concat(d.SteadyState.Commands, d.Abort.Commands)...)
}

func (p *Plan) replaceEdgeURLs() {
	for i, n := range p.before.Nodes {
		if n.Role == scenario.RoleEdge && p.target.EdgeURL != nil {
			p.before.Nodes[i].URL = p.target.EdgeURL(n)
		}
	}
}

// Recheck refuses a cluster that has become unhealthy since Prepare.
func (p *Plan) Recheck(ctx context.Context) error {
	return refuseUnhealthy(health(ctx, p.target.API, p.before.Nodes))
}

func refuseUnhealthy(problems []string) error {
	if len(problems) > 0 {
		return problem.New(problem.Precond, "the cluster is unhealthy:\n  %s", strings.Join(problems, "\n  "))
	}
	return nil
}

func checkAlone(ctx context.Context, api inject.API) error {
	res, err := api.GetWorkspace(ctx, &controlv1.GetWorkspaceRequest{Workspace: LockSlug})
	switch {
	case operator.KindOf(err) == problem.NotFound:
		return nil
	case err != nil:
		return err
	}
	return problem.New(problem.Conflict, "another drill is running, or was not cleaned up: workspace %[1]s exists as %[2]q. "+
		"If it has ended, run `parley chaos revert DIR` on its machine, or `parley workspace delete %[1]s`", LockSlug, res.GetWorkspace().GetName())
}

// checkAudit verifies that the control plane and the token allow the drill to be audited.
func checkAudit(ctx context.Context, api inject.API) error {
	_, err := api.RecordDrillEvent(ctx, &controlv1.RecordDrillEventRequest{Event: "begin", Mutation: &controlv1.Mutation{DryRun: true}})
	return err
}

func (p *Plan) chooseCells(ctx context.Context) error {
	all, err := operator.Cells(ctx, p.target.API)
	if err != nil {
		return err
	}
	var active []string
	for _, c := range all {
		if c.GetState() == "active" {
			active = append(active, c.GetId())
		}
	}
	load := p.drill.Load
	for _, name := range append([]string{load.ControlCell}, load.Cells...) {
		if name != "" && !slices.Contains(active, name) {
			return problem.New(problem.NotFound, "load: there is no active cell %s; the active cells are %s", name, strings.Join(active, ", "))
		}
	}
	names := load.Cells
	if len(names) == 0 {
		names = slices.DeleteFunc(active, func(name string) bool { return name == load.ControlCell })
	}
	if len(names) == 0 || len(names) > maxCanaries {
		return problem.New(problem.Precond, "a drill tests 1 to %d cells, and this one would test %d; set load.cells", maxCanaries, len(names))
	}
	for _, name := range names {
		p.cells = append(p.cells, p.cell(name))
	}
	return nil
}

func (p *Plan) cell(name string) inject.Node {
	if found := p.before.Matching(scenario.Selector{Role: scenario.RoleCell, Name: name}); len(found) > 0 {
		return found[0]
	}
	return inject.Node{Role: scenario.RoleCell, Name: name}
}

// checkStep verifies that what a fault names exists.
func (p *Plan) checkStep(ctx context.Context, s inject.Step) error {
	to := scenario.Selector{Role: scenario.RoleCell, Name: s.To, Region: s.ToRegion}
	if s.Do == scenario.TransferLeader {
		to.Role = scenario.RoleControl
	}
	switch moves := s.Do == scenario.Move || s.Do == scenario.TransferLeader; {
	case s.NeedsThrowaway() && !p.target.Throwaway:
		return problem.New(problem.Invalid, "it can damage data, so it runs only with --throwaway")
	case s.To+s.ToRegion != "" && len(p.before.Matching(to)) == 0:
		return problem.New(problem.NotFound, "the destination %s matches nothing", to)
	case moves && len(p.before.Matching(scenario.Selector{Role: to.Role})) < 2:
		return problem.New(problem.Precond, "%s needs at least two nodes with the role %s", s.Do, to.Role)
	}
	others, err := s.CheckMachines(ctx, p.target.API)
	if err != nil {
		return err
	}
	for _, n := range others {
		if err := p.checkTarget(s, n); err != nil {
			return err
		}
	}
	if _, err := s.Commands(); err != nil {
		return problem.New(problem.Invalid, "%v", err)
	}
	return cmp.Or(p.checkPrograms(s.Inject, s.Verify, s.Revert), p.checkOutage(s))
}

// checkOutage refuses a fault that by itself would interrupt a real workspace. If the fault chooses its target later, any candidate
// counts. The injector checks again, together with the faults in effect.
func (p *Plan) checkOutage(s inject.Step) (err error) {
	switch {
	case p.target.AllowOutage || !s.Disrupts() || s.Target == nil:
	case s.Late:
		for _, n := range s.Targets {
			err = cmp.Or(err, p.before.CheckOutage(p.workspaces, []inject.Node{n}))
		}
	default:
		err = p.before.CheckOutage(p.workspaces, s.Targets)
	}
	return err
}

// checkTarget verifies that a fault can signal a node and revert that, and that it loses no real data.
func (p *Plan) checkTarget(s inject.Step, n inject.Node) (err error) {
	switch {
	case s.Do == scenario.FillDisk:
		_, err = s.DiskTarget(p.target.Host, n)
	case s.Do.Damages():
		_, p.dataDirs[n.Name], err = s.RollbackTarget(p.target.Host, n)
		return cmp.Or(err, inject.CheckProtected(p.workspaces, n), p.checkPrograms(scenario.Command{inject.CopyProgram}))
	case s.Do.Signals():
		_, err = s.Processes(p.target.Host, n)
	case s.Do.OnMachines():
		err = problem.New(problem.Invalid, "%s is not on a joined machine, which %s needs; use a command or, "+
			"with --throwaway, add --machines", n, s.Do)
	}
	return err
}

func (p *Plan) checkPrograms(commands ...scenario.Command) error {
	for _, c := range commands {
		if len(c) == 0 {
			continue
		}
		program := c[0]
		if strings.Contains(program, "/") && !filepath.IsAbs(program) {
			program = filepath.Join(p.drill.Dir, program)
		}
		if _, err := exec.LookPath(program); err != nil {
			return problem.New(problem.NotFound, "cannot run %s: %v", c[0], errors.Unwrap(err))
		}
	}
	return nil
}

// edges returns the URLs for the canaries' users. Those that faults may hit come first, so that they have users.
func (p *Plan) edges() (urls []string) {
	if len(p.target.Edges) > 0 {
		return p.target.Edges
	}
	var nodes []inject.Node
	for _, s := range p.steps {
		nodes = append(nodes, s.Targets...)
	}
	return edgeURLs(append(nodes, p.before.Nodes...))
}

// controlEdges returns the URLs for the control group, which prefers the edges of its own region.
func (p *Plan) controlEdges() []string {
	own := edgeURLs(p.before.Matching(scenario.Selector{Region: p.cell(p.drill.Load.ControlCell).Region}))
	if len(own) == 0 || len(p.target.Edges) > 0 {
		return p.edges()
	}
	return own
}

func edgeURLs(nodes []inject.Node) (urls []string) {
	for _, n := range nodes {
		if n.URL != "" && !slices.Contains(urls, n.URL) {
			urls = append(urls, n.URL)
		}
	}
	return urls
}

// Header returns the header for the journal of the plan's run.
func (p *Plan) Header() *inject.Header {
	return &inject.Header{Drill: p.drill.Name, Cluster: p.before.ClusterID, Throwaway: p.target.Throwaway, Edges: p.before.Matching(scenario.Selector{Role: scenario.RoleEdge})}
}
