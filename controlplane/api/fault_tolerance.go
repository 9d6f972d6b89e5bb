package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"parley/controlplane/health"
	"parley/controlplane/leader"
	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/machinerole"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/topology"
	"parley/regions"
)

// component is a voter, a cell or an edge, and where it runs. machine is empty if that is unknown, and
// so is the region of a voter without a site.
type component struct {
	name            string // of the machine or process; empty for a declared cell, whose replicas are machines
	machine, region string
	zones           []string // "" stands for a part without one
	up, slow        bool
}

// layout is the input for the report on fault tolerance.
type layout struct {
	voters, edges []component
	members       []component // all machines
	cells         map[string]component
	workspaces    []protectedWorkspace // sorted by slug
	machines      []string             // that are running
	down          []string
	downCells     []string // that no process serves
	controlNodes  int      // among the machines
	manual        bool
}

// protectedWorkspace names the cells of a workspace. standby is empty unless it is ready.
type protectedWorkspace struct{ slug, primary, standby string }

// faultTolerance reports which machine, zone or region can be lost. health, if set, has the verified state of
// the cells and edges. Otherwise they count as running if their machine does.
func (a *Server) faultTolerance(survey node.MachineSurvey, health *controlv1.GetHealthResponse) *controlv1.FaultTolerance {
	l := layout{cells: map[string]component{}, manual: a.n.Config.ManualFailover}
	a.n.FSM.Read(func(s *state.State) {
		for _, c := range s.Cells {
			cell := component{region: c.Region, zones: s.ZonesOfCell(c.ID), up: true}
			if !c.Declared() {
				cell.name = c.ID
			}
			l.cells[c.ID] = cell
		}
		for id, w := range s.Workspaces {
			if b := s.Replication[id].Standby; w.State == state.WorkspaceActive && b.Ready() {
				l.workspaces = append(l.workspaces, protectedWorkspace{w.Slug, w.Cell, b.Cell})
			} else if w.State == state.WorkspaceActive {
				l.workspaces = append(l.workspaces, protectedWorkspace{w.Slug, w.Cell, ""})
			}
		}
	})
	slices.SortFunc(l.workspaces, func(x, y protectedWorkspace) int { return strings.Compare(x.slug, y.slug) })
	for _, h := range health.GetCells() {
		c := l.cells[h.GetId()]
		c.region, c.up = h.GetRegion(), h.GetHealth() == leader.ConditionHealthy
		l.cells[h.GetId()] = c
	}
	for cell, h := range a.lead.CellHealth() {
		if c, ok := l.cells[cell]; ok && h.Report.Unwritable != "" { // it could not take over
			c.up = false
			l.cells[cell] = c
		}
	}
	_, gateways, _, _ := a.lead.LiveEndpoints()
	l.locateCells(survey, gateways)
	switch {
	case len(survey) > 0:
		l.addMachines(survey, a.verdictsOf(survey))
		l.addSeparateCells(survey, gateways, health)
	case a.n.Config.Machine != nil:
		return &controlv1.FaultTolerance{Summary: "No machine can be lost without an outage: Parley runs on one machine. For automatic failover, restart it with `--advertise` and " + node.GrowRemedy}
	case health == nil:
		return nil
	default:
		a.addProcesses(&l, health)
	}
	return l.report()
}

// addMachines adds the machines. A slow one runs even if it has missed the survey, but does not count as the voter that
// survives a loss.
func (l *layout) addMachines(survey node.MachineSurvey, verdicts map[string]health.Status) {
	for _, m := range survey {
		c := component{name: m.Name, machine: m.Name, region: m.Region, zones: []string{m.Zone}, slow: verdicts[m.Name].Slow}
		c.up = m.Health() == node.MachineUp || c.slow && !m.Stopping
		switch {
		case m.Joining():
			continue
		case c.up:
			l.machines = append(l.machines, m.Name)
		default:
			l.down = append(l.down, m.Name)
		}
		if l.members = append(l.members, c); m.Member.Voter {
			l.voters = append(l.voters, c)
		}
		if !m.IsAgent() {
			l.controlNodes++
		}
		if m.Runs(machinerole.Edge) {
			l.edges = append(l.edges, c)
		}
		if m.HasCell() {
			if !c.up {
				l.downCells = append(l.downCells, m.Name)
			}
			c.up = c.up && l.cells[m.Name].up
			l.cells[m.Name] = c
		}
	}
}

// addSeparateCells adds where the cells run that do not belong to one machine: on their replicas, or on the hosts
// of their gateways. A cell on a single host is lost with it.
func (l *layout) addSeparateCells(survey node.MachineSurvey, gateways map[topology.CellID][]regions.Gateway, health *controlv1.GetHealthResponse) {
	for _, id := range slices.Sorted(maps.Keys(l.cells)) {
		c := l.cells[id]
		if c.machine != "" {
			continue
		}
		hosts := survey.HostsOf(id, gateways[topology.CellID(id)])
		unserved := slices.ContainsFunc(health.GetCells(), func(h *controlv1.CellHealth) bool {
			down := []string{leader.ConditionUnreachable, leader.ConditionLost, leader.ConditionStopped}
			return h.GetId() == id && slices.Contains(down, h.GetHealth())
		})
		switch {
		case unserved || len(hosts) == 0:
			c.up, l.downCells = false, append(l.downCells, id)
		case len(hosts) == 1:
			c.machine = hosts[0]
			if !slices.Contains(l.machines, c.machine) && !slices.Contains(l.down, c.machine) {
				l.machines = append(l.machines, c.machine)
			}
		}
		l.cells[id] = c
	}
}

func (a *Server) addProcesses(l *layout, health *controlv1.GetHealthResponse) {
	sites, unheard := a.n.Cluster().Sites, a.n.Contacts.All()
	for _, m := range a.n.Members().Voters() {
		c := component{name: m.ID, region: sites[m.ID], up: unheard[m.ID] == 0}
		a.n.FSM.Read(func(s *state.State) { c.zones = []string{s.ZoneOfControl(m.ID)} })
		l.voters = append(l.voters, c)
	}
	for _, e := range health.GetEdges() {
		l.edges = append(l.edges, component{
			name: e.GetId(), region: e.GetRegion(), zones: []string{e.GetZone()}, up: e.GetHealth() == leader.ConditionHealthy,
		})
	}
}

func (l *layout) report() *controlv1.FaultTolerance {
	out := &controlv1.FaultTolerance{}
	for _, name := range l.machines {
		out.Machines = append(out.Machines, l.losing(name, func(c component) bool { return c.machine == name }))
	}
	names := map[string]bool{}
	for _, c := range slices.Concat(l.voters, l.edges, slices.Collect(maps.Values(l.cells))) {
		if c.region != "" {
			names[c.region] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		out.Regions = append(out.Regions, l.losing(name, func(c component) bool { return c.region == name || c.region == "" }))
	}
	l.addZones(out)
	out.Summary = l.summarize(out)
	return out
}

func (l *layout) hasQuorum(lost func(component) bool) bool {
	return 2*len(slices.DeleteFunc(slices.Clone(l.voters), func(c component) bool { return !c.up || lost(c) })) > len(l.voters)
}

// losing returns the effect of losing the components for which lost is true.
func (l *layout) losing(name string, lost func(component) bool) *controlv1.FailureDomain {
	survives := func(c component) bool { return c.up && !lost(c) }
	quorum := l.hasQuorum(func(c component) bool { return lost(c) || c.slow })
	var unprotected, notPromoted, stalled []string
	for _, w := range l.workspaces {
		switch primaryLost := lost(l.cells[w.primary]); {
		case primaryLost && (w.standby == "" || !survives(l.cells[w.standby])):
			unprotected = append(unprotected, w.slug)
		case primaryLost && (!quorum || l.manual):
			notPromoted = append(notPromoted, w.slug)
		case w.standby != "" && lost(l.cells[w.standby]) && !quorum:
			stalled = append(stalled, w.slug)
		}
	}
	d := &controlv1.FailureDomain{Name: name}
	add := func(slugs []string, format string) {
		if len(slugs) > 0 {
			d.Reasons = append(d.Reasons, fmt.Sprintf(format, nameWorkspaces(slugs)))
		}
	}
	if !slices.ContainsFunc(l.edges, survives) {
		d.Reasons = append(d.Reasons, "users could connect nowhere else")
	}
	add(unprotected, "there is no ready standby elsewhere for %s")
	if quorum {
		add(notPromoted, "manual_failover is set, so %s would not fail over")
	} else {
		add(notPromoted, "the cluster would lose its quorum, so %s would not fail over")
	}
	add(stalled, "the cluster would lose its quorum, so writes to %s would wait for the lost standby")
	if !quorum && len(notPromoted)+len(stalled) == 0 {
		d.Reasons = append(d.Reasons, "the cluster would lose its quorum")
	}
	d.CanBeLost = len(d.GetReasons()) == 0
	return d
}

func nameWorkspaces(slugs []string) string {
	if len(slugs) == 1 {
		return "workspace " + slugs[0]
	}
	return fmt.Sprintf("%d workspaces, including %s", len(slugs), slugs[0])
}

func (l *layout) summarize(t *controlv1.FaultTolerance) string {
	var sentences []string
	if len(l.down) > 0 {
		sentences = append(sentences, "Not running: "+strings.Join(l.down, ", ")+".")
	}
	var unserved []string
	for _, w := range l.workspaces {
		if slices.Contains(l.downCells, w.primary) && (w.standby == "" || slices.Contains(l.downCells, w.standby)) {
			unserved = append(unserved, w.slug)
		}
	}
	if len(unserved) > 0 {
		sentences = append(sentences, "Unavailable now: "+nameWorkspaces(unserved)+".")
	}
	if len(l.machines) > 0 && !l.hasQuorum(func(component) bool { return false }) {
		return strings.Join(append(sentences, "The cluster has no quorum, so failover is manual: "+node.RecoverRemedy), " ")
	}
	if len(unserved) > 0 { // an assurance about further losses would mislead
		return strings.Join(sentences, " ")
	}
	sentences = append(sentences, l.describeLosses(t)...)
	switch n := l.controlNodes; {
	case n == 2 && len(l.voters) == 1:
		sentences = append(sentences, fmt.Sprintf("With two machines, failover is manual: if %s is lost, run `parley node recover` on the other one.", l.voters[0].machine))
		fallthrough
	case n == 1:
		sentences = append(sentences, "For automatic failover, "+node.GrowRemedy)
	}
	return strings.Join(sentences, " ")
}

// describeLosses says which machines, zones and regions can be lost, and what users would notice.
func (l *layout) describeLosses(t *controlv1.FaultTolerance) (sentences []string) {
	var described []*controlv1.FailureDomain
	if len(l.machines) > 0 {
		sentences, described = append(sentences, describeDomains("machine", t.GetMachines())), append(described, t.GetMachines()...)
	}
	if zones := operator.LabeledZones(t); len(zones) > 0 {
		sentences, described = append(sentences, describeDomains("zone", zones)), append(described, zones...)
	}
	if len(t.GetRegions()) > 1 || len(l.machines) == 0 {
		sentences, described = append(sentences, describeDomains("region", t.GetRegions())), append(described, t.GetRegions()...)
	}
	if slices.ContainsFunc(described, (*controlv1.FailureDomain).GetCanBeLost) {
		sentences = append(sentences, "Users may then wait for several seconds.")
	}
	return sentences
}

func describeDomains(kind string, all []*controlv1.FailureDomain) string {
	var safe []string
	for _, d := range all {
		if d.GetCanBeLost() {
			safe = append(safe, d.GetName())
		}
	}
	switch len(safe) {
	case 0:
		return "No " + kind + " can be lost without an outage."
	case len(all):
		return "Any one " + kind + " can be lost."
	case 1:
		return "Only " + kind + " " + safe[0] + " can be lost."
	default:
		return "Only " + kind + " " + strings.Join(safe[:len(safe)-1], ", ") + " or " + safe[len(safe)-1] + " can be lost."
	}
}
