package leader

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"parley/controlplane/health"
	"parley/controlplane/state"
	"parley/internal/server/observe"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

// nodeSet groups the gateways, edges and control nodes into the nodes that get a verdict: machines, and the processes that
// belong to none.
type nodeSet struct {
	*observations
	now time.Time

	nodes    map[string]*health.Node
	gateways map[cellapi.GatewayRef]string // the node of each; the key of a cell exists if it has only one
	reports  []nodePaths

	targets []observe.Target
	edges   []regions.Edge
}

type nodePaths struct {
	node  string
	age   time.Duration
	paths []cellapi.PathReport
}

// observeNodes collects the input of a round of verdicts.
func (l *Leader) observeNodes(o *observations, now time.Time) *nodeSet {
	edges, gateways, _, _ := l.LiveEndpoints()
	set := &nodeSet{observations: o, now: now, nodes: map[string]*health.Node{}, gateways: map[cellapi.GatewayRef]string{}, edges: edges}
	var machines []state.Machine
	var controlZones map[string]string
	cells := map[topology.CellID]state.Cell{}
	l.n.FSM.Read(func(s *state.State) {
		machines, controlZones = slices.DeleteFunc(s.SortedMachines(), state.Machine.Joining), s.Zones.Controls
		for id := range gateways {
			cells[id] = s.Cells[string(id)]
		}
	})
	loads, members, sites, unheard := l.Loads(), l.n.Members(), l.n.Cluster().Sites, l.n.Contacts.All()
	o.mu.Lock()
	defer o.mu.Unlock()
	owners := set.addMachines(machines)
	alone := "" // the name of a machine that runs alone, and so has no record
	for _, id := range slices.Sorted(maps.Keys(gateways)) {
		if set.addCell(cells[id], gateways[id], loads[id], owners); l.n.Config.Machine != nil && len(machines) == 0 {
			alone = cmp.Or(alone, set.gateways[cellapi.GatewayRef{Cell: id}])
		}
	}
	listed := map[topology.EdgeID]bool{}
	for _, e := range edges {
		listed[e.ID] = true
		set.addEdge(e, set.node(cmp.Or(owners["edge "+string(e.ID)], alone), "edge", string(e.ID), string(e.Region), e.Zone))
	}
	for _, m := range members {
		owner := cmp.Or(owners["control "+m.ID], alone)
		if owner == "" && len(machines) > 0 { // its machine is joining, or was removed
			continue
		}
		n := set.node(owner, "control", m.ID, sites[m.ID], controlZones[m.ID])
		if n.Control, n.Leader = m.ID, m.ID == l.n.Config.ID; n.Leader {
			set.addReport(n, l.ownReport(now), now)
			set.reports = append(set.reports, nodePaths{node: n.Name, paths: o.paths.Reports(now)})
		} else if since := unheard[m.ID]; owner == "" && since != 0 {
			n.Unresponsive = l.n.Deps.Now().Sub(time.UnixMicro(since))
		} else if owner == "" {
			n.Responding = now.Sub(o.began)
		}
	}
	o.forget(set.targets, listed, now)
	return set
}

func (l *Leader) ownReport(now time.Time) *cellapi.ProcessReport {
	if l.n.Deps.Process == nil {
		return nil
	}
	return new(l.n.Deps.Process.Report(now, l.started))
}

// addMachines adds the machines. It returns the machine of each gateway address, edge and control node.
func (set *nodeSet) addMachines(machines []state.Machine) (owners map[string]string) {
	owners = map[string]string{}
	for _, m := range machines {
		n := &health.Node{Name: m.Name, Region: m.Region, Zone: m.Zone, Cell: m.Cell, Edge: m.Edge, Control: m.Control, Stopping: m.Stopping}
		if set.nodes[m.Name] = n; m.HasCell() {
			n.Cell = m.Name
		}
		if c, surveyed := set.machines[m.Name]; c.responds {
			n.Responding = max(set.now.Sub(c.since), 1)
		} else if surveyed {
			n.Unresponsive = set.now.Sub(c.since)
		}
		owners["edge "+m.Edge], owners["control "+m.Control] = m.Name, m.Name
		for _, addr := range m.CellAddrs {
			owners[addr] = m.Name
		}
		if m.HasCell() {
			owners["cell "+m.Name] = m.Name
		}
	}
	return owners
}

// node returns the node of a role: its owner, or else a new one.
func (set *nodeSet) node(owner, role, id, region, zone string) *health.Node {
	if n := set.nodes[owner]; n != nil {
		return n
	}
	if set.nodes[id] != nil { // another role has the same ID
		id = role + "/" + id
	}
	set.nodes[id] = &health.Node{Name: id, Region: region, Zone: zone}
	return set.nodes[id]
}

// addCell adds the processes of a cell.
func (set *nodeSet) addCell(c state.Cell, gateways []regions.Gateway, load regions.Load, owners map[string]string) {
	cell := topology.CellID(c.ID)
	anyNamed := slices.ContainsFunc(gateways, func(g regions.Gateway) bool {
		return set.observations.gateways[cellapi.GatewayRef{Cell: cell, ID: g.ID}].process != "" || owners[g.APIAddr] != ""
	})
	processes := map[string]bool{}
	for _, g := range gateways {
		ref := cellapi.GatewayRef{Cell: cell, ID: g.ID}
		set.targets = append(set.targets, observe.Target{GatewayRef: ref, Addr: g.APIAddr, Incarnation: g.Incarnation})
		r, name := set.observations.gateways[ref], cmp.Or(owners["cell "+c.ID], owners[g.APIAddr])
		switch {
		case name != "":
		case r.process == "" && anyNamed: // its process is unknown
			continue
		case r.process == "" || r.process == c.ID:
			name = c.ID
		default:
			name = c.ID + "/" + r.process
		}
		n := set.node(name, "cell", name, c.Region, g.Zone)
		if processes[n.Name] && n.Zone != g.Zone { // it stands for several processes until they have responded
			n.Zone = ""
		}
		n.Cell, n.Lost, set.gateways[ref], processes[n.Name] = c.ID, load.StoreFault, n.Name, true
		if len(load.UnhealthyEngines)+len(load.EngineErrors) > 0 {
			n.EngineError = describeEngines(load)
		}
		set.addReport(n, r.report, r.at)
	}
	if len(processes) == 1 {
		set.gateways[cellapi.GatewayRef{Cell: cell}] = slices.Collect(maps.Keys(processes))[0]
	}
}

func (set *nodeSet) addEdge(e regions.Edge, n *health.Node) {
	r := set.observations.edges[e.ID]
	if n.Edge = string(e.ID); r.expected.IsZero() || !e.Probes || !set.relaysReports() {
		r.expected = set.now
		set.observations.edges[e.ID] = r
	}
	n.Silent = min(set.now.Sub(r.at), set.now.Sub(r.expected))
	n.Heard = n.Heard || !e.Probes && n.Cell == "" && n.Unresponsive == 0 // its registration is all that is known
	set.addReport(n, r.report, r.at)
}

// relaysReports reports whether a gateway responds, and all that do pass on the edges' reports.
func (set *nodeSet) relaysReports() (relays bool) {
	for _, g := range set.observations.gateways {
		if set.now.Sub(g.at) <= freshFor {
			if g.report == nil {
				return false
			}
			relays = true
		}
	}
	return relays
}

// addReport adds the report of one of a node's roles. The first one counts as the node's own: that of its gateway, which
// includes the store, if it has one.
func (set *nodeSet) addReport(n *health.Node, r *cellapi.ProcessReport, at time.Time) {
	age := set.now.Sub(at)
	if n.Heard = n.Heard || age <= freshFor/2; r == nil || age > reportTTL {
		return
	}
	if n.Report == nil {
		n.Report = r
	}
	if age <= freshFor {
		set.reports = append(set.reports, nodePaths{n.Name, age, r.Paths})
	}
}

// input returns the observations. Of a caller's paths to a node with several gateways, the best one counts.
func (set *nodeSet) input() (in health.Observations) {
	for _, name := range slices.Sorted(maps.Keys(set.nodes)) {
		in.Nodes = append(in.Nodes, *set.nodes[name])
	}
	for _, r := range set.reports {
		var paths []health.Path
		for _, p := range r.paths {
			if to := set.gateways[p.To]; to != "" {
				if p.Slow.Ago, p.Lossy.Ago = p.Slow.Ago+r.age, p.Lossy.Ago+r.age; p.Failing > 0 {
					p.Failing += min(r.age, observe.ProbeInterval)
				}
				paths = append(paths, health.PathOf(r.node, to, p))
			}
		}
		slices.SortFunc(paths, func(a, b health.Path) int {
			return cmp.Or(strings.Compare(a.To, b.To), cmp.Compare(a.Failing, b.Failing), cmp.Compare(a.Slow.Short, b.Slow.Short))
		})
		in.Paths = append(in.Paths, slices.CompactFunc(paths, func(a, b health.Path) bool { return a.To == b.To })...)
	}
	return in
}

// evacuatedRoles returns the gateways and edges that drains and evacuations take out of service.
func (set *nodeSet) evacuatedRoles(recorded state.Health, r *health.Report) *cellapi.Evacuated {
	out := &cellapi.Evacuated{}
	if len(recorded.Drains) == 0 {
		return out
	}
	for ref, name := range set.gateways {
		if ref.ID != "" && set.nodes[name].IsDrained(recorded) {
			out.Gateways = append(out.Gateways, ref)
		}
	}
	for _, n := range r.Nodes {
		if n.IsEdgeDrained(recorded) && HasOtherEdge(n.Edge, set.edges, recorded, r) {
			out.Edges = append(out.Edges, topology.EdgeID(n.Edge))
		}
	}
	return out
}

// HasOtherEdge reports whether an edge's clients have a healthy one in service, in its region or behind the same URL. A drained
// edge stays in service otherwise.
func HasOtherEdge(id string, edges []regions.Edge, recorded state.Health, r *health.Report) bool {
	i := slices.IndexFunc(edges, func(e regions.Edge) bool { return string(e.ID) == id })
	return i >= 0 && slices.ContainsFunc(edges, func(e regions.Edge) bool {
		return e.ID != edges[i].ID && (e.Region == edges[i].Region || e.URL == edges[i].URL) &&
			r.HasHealthy(func(o health.Status) bool { return o.Edge == string(e.ID) && !o.Stopping && !o.IsEdgeDrained(recorded) })
	})
}
