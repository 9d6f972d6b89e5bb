// Package inject injects the faults of a drill file, collects evidence of their effect, and reverts them. A
// journal on disk lets another process revert what a killed runner has left.
package inject

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"parley/chaos/scenario"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

// API is the control plane's client.
type API = controlv1connect.ControlServiceClient

// Node is a possible target of a fault.
type Node struct {
	Role   string `json:"role"`
	Name   string `json:"name"`
	Region string `json:"region"` // a control node's site
	Zone   string `json:"zone,omitempty"`
	URL    string `json:"-"` // of an edge

	leader, voter, healthy bool
	cell                   string   // that it is or, on a machine, runs
	machines               []string // that run it; only a cell with replicas has several
}

// String returns the role and the name.
func (n Node) String() string { return n.Role + " " + n.Name }

func (n Node) is(other Node) bool {
	return n.Role == other.Role && n.Name == other.Name && (n.Role != scenario.RoleEtcd || n.Region == other.Region)
}

// sharesProcess reports whether a fault on one node also hits the other.
func (n Node) sharesProcess(other Node) bool {
	return n.is(other) || slices.ContainsFunc(n.machines, func(m string) bool { return slices.Contains(other.machines, m) })
}

// placeholders returns the values for scenario.Command.Expand.
func (n Node) placeholders() map[string]string {
	return map[string]string{"name": n.Name, "role": n.Role, "region": n.Region, "cell": n.cell}
}

// Inventory is the control plane's view of the cluster.
type Inventory struct {
	ClusterID string
	Nodes     []Node // sorted by role and name
	Problems  []string
	Health    *controlv1.GetHealthResponse // nil without a leader
}

const surveyTimeout = 10 * time.Second

// Survey lists the nodes and their health. Without a leader, it lists only the control nodes.
func Survey(ctx context.Context, api API) (Inventory, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	peers, err := api.ListPeers(ctx, &controlv1.ListPeersRequest{})
	if err != nil {
		return Inventory{}, err
	}
	inv := Inventory{ClusterID: peers.GetClusterId()}
	for _, p := range peers.GetPeers() {
		n := Node{Role: scenario.RoleControl, Name: p.GetId(), Region: p.GetSite(), Zone: p.GetZone(), leader: p.GetLeader(), voter: p.GetVoter()}
		if n.healthy = p.GetHealth() == "well"; p.GetMachine() != "" {
			n.machines = []string{p.GetMachine()}
		}
		if inv.Nodes = append(inv.Nodes, n); !n.healthy {
			inv.Problems = append(inv.Problems, fmt.Sprintf("control node %s is not healthy (%s)", n.Name, p.GetHealth()))
		}
	}
	if !slices.ContainsFunc(peers.GetPeers(), (*controlv1.Peer).GetLeader) {
		inv.Problems = append(inv.Problems, "the control plane has no leader")
		return inv, nil
	}
	health, err := api.GetHealth(ctx, &controlv1.GetHealthRequest{})
	if err != nil {
		return Inventory{}, err
	}
	inv.add(health)
	return inv, nil
}

func (inv *Inventory) add(h *controlv1.GetHealthResponse) {
	inv.Health, inv.Problems = h, append(inv.Problems, h.GetProblems()...)
	for _, c := range h.GetCells() {
		if c.GetHealth() != "stopped" {
			n := Node{Role: scenario.RoleCell, Name: c.GetId(), Region: c.GetRegion(), cell: c.GetId(), healthy: c.GetHealth() == "healthy"}
			if len(c.GetZones()) == 1 {
				n.Zone = c.GetZones()[0]
			}
			inv.Nodes = append(inv.Nodes, n)
		}
	}
	for _, e := range h.GetEdges() {
		if e.GetHealth() != "down" {
			n := Node{Role: scenario.RoleEdge, Name: e.GetId(), Region: e.GetRegion(), Zone: e.GetZone(), URL: e.GetUrl(), healthy: true}
			inv.Nodes = append(inv.Nodes, n)
		}
	}
	for _, etcd := range h.GetEtcd() {
		for _, m := range etcd.GetMembers() {
			inv.Nodes = append(inv.Nodes, Node{Role: scenario.RoleEtcd, Name: m.GetName(), Region: etcd.GetRegion(), leader: m.GetLeader(), healthy: m.GetHealthy()})
		}
	}
	for _, m := range h.GetNodes() {
		inv.addMachine(m)
	}
	slices.SortFunc(inv.Nodes, func(a, b Node) int { return cmp.Or(cmp.Compare(a.Role, b.Role), cmp.Compare(a.Name, b.Name)) })
}

// addMachine adds a machine, and records it in the nodes that it runs.
func (inv *Inventory) addMachine(m *controlv1.Node) {
	machine := Node{
		Role: scenario.RoleMachine, Name: m.GetName(), Region: m.GetRegion(), Zone: m.GetZone(), healthy: m.GetHealth() == "up",
		machines: []string{m.GetName()},
	}
	id := machineIdentity{Name: m.GetName(), Control: m.GetControlId(), Edge: m.GetEdgeId()}
	for i, n := range inv.Nodes {
		switch {
		case n.Role == scenario.RoleCell && n.Name == cmp.Or(m.GetCell(), m.GetName()):
			machine.cell, inv.Nodes[i].machines = n.Name, append(n.machines, m.GetName())
		case n.Name == id.nameOf(n.Role):
			inv.Nodes[i].machines, inv.Nodes[i].Zone = machine.machines, machine.Zone
		}
	}
	inv.Nodes = append(inv.Nodes, machine)
}

// Affected returns the nodes that a fault on the process of a node hits, including that one.
func (inv *Inventory) Affected(n Node) []Node {
	return slices.DeleteFunc(slices.Clone(inv.Nodes), func(other Node) bool { return !other.sharesProcess(n) })
}

// Healthy reports whether the control plane knows the node to be healthy.
func (inv *Inventory) Healthy(n Node) bool {
	return slices.ContainsFunc(inv.Nodes, func(known Node) bool { return known.is(n) && known.healthy })
}

// down reports whether the control plane knows the node to be unhealthy or gone.
func (inv *Inventory) down(n Node) bool {
	return !inv.Healthy(n) && (n.Role == scenario.RoleControl || inv.Health != nil)
}

// Matching returns the nodes that have a selector's role, name, cell, region and zone. Without a role, it omits the machines.
func (inv *Inventory) Matching(s scenario.Selector) []Node {
	return slices.DeleteFunc(slices.Clone(inv.Nodes), func(n Node) bool {
		return s.Role != n.Role && (s.Role != "" || n.Role == scenario.RoleMachine) || cmp.Or(s.Name, n.Name) != n.Name ||
			cmp.Or(s.Cell, n.cell) != n.cell || cmp.Or(s.Region, n.Region) != n.Region || cmp.Or(s.Zone, n.Zone) != n.Zone
	})
}

// targetsOf returns the nodes that a fault's selector matches. Without a role, a machine replaces the nodes that it runs, except
// for a command that has matched those.
func (inv *Inventory) targetsOf(f scenario.Fault) []Node {
	s := *f.Target
	nodes := inv.Matching(s)
	if s.Role != "" || !f.Do.OnMachines() && len(nodes) > 0 && s.Zone == "" {
		return nodes
	}
	s.Role = scenario.RoleMachine
	machines := inv.Matching(s)
	return append(machines, slices.DeleteFunc(nodes, func(n Node) bool { return slices.ContainsFunc(machines, n.sharesProcess) })...)
}
