package api

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"parley/controlplane/leader"
	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/collect"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/topology"
	"parley/regions"
)

// unservedMax limits the workspaces that a health report names.
const unservedMax = 1000

// GetHealth implements ControlService. It queries every etcd and every cell concurrently.
func (a *Server) GetHealth(ctx context.Context, _ *controlv1.GetHealthRequest) (*controlv1.GetHealthResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	l, out := a.lead, &controlv1.GetHealthResponse{}
	var regionRows []state.Region
	var registries []state.Registry
	var cells []state.Cell
	a.n.FSM.Read(func(s *state.State) {
		registries = s.Registries()
		regionRows, cells = state.Sorted(s.Regions, "", len(s.Regions)), state.Sorted(s.Cells, "", len(s.Cells))
		cells = collect.Map(cells, s.WithDrain)
		if s.Reconciling() {
			out.Problems = append(out.Problems, s.Restore.Summary()+"; see: parley raft reconcile --status")
		}
	})
	out.Etcd = make([]*controlv1.EtcdStatus, len(regionRows))
	edges := make([][]*controlv1.EdgeHealth, len(regionRows))
	var etcd sync.WaitGroup
	for i, r := range regionRows {
		etcd.Go(func() { out.Etcd[i] = a.etcdStatus(ctx, r) })
		etcd.Go(func() { edges[i] = l.EdgesOf(ctx, r) })
	}
	if !l.ObservedAll(registries) { // a new leader needs the addresses of the gateways first
		etcd.Wait()
	}
	var connectivity map[string]error
	var checks sync.WaitGroup
	var machines node.MachineSurvey
	checks.Go(func() { machines = a.n.SurveyMachines(ctx) })
	checks.Go(func() { connectivity = l.CheckAllConnectivity(ctx, l.CellIDs()) })
	probes := l.ProbeCells(ctx, l.CellIDs(), leader.ProbeCellTimeout)
	checks.Wait()
	etcd.Wait()
	loads, inUse := l.Loads(), map[string]bool{}
	for _, c := range cells {
		if p, ok := probes[c.ID]; ok {
			p.Connectivity = connectivity[c.ID]
			addCellHealth(out, c, p, loads)
			inUse[c.Region] = inUse[c.Region] || len(p.Active) > 0
		}
	}
	if n := out.GetUnservedCount(); n > 0 {
		out.Problems = append(out.Problems, fmt.Sprintf("unserved workspaces: %d", n))
	}
	addEdgeHealth(out, regionRows, slices.Concat(edges...), inUse)
	a.addCellZones(out)
	a.addStorageHealth(ctx, out, loads)
	a.addVerdicts(out, machines)
	a.addMachineHealth(out, machines)
	a.addDrains(out)
	a.addUpgrade(out)
	a.addFaults(out)
	a.addProtection(out, regionRows)
	a.addFindings(out, loads)
	out.Warnings = append(out.Warnings, heartbeatWarnings(l.CellHealth())...)
	registered, _, _, _ := l.LiveEndpoints()
	out.Warnings = append(out.Warnings, machineURLWarnings(registered)...)
	return out, nil
}

// addEdgeHealth adds the edges, and the problems of each region's edges and etcd. inUse holds the regions with workspaces.
func addEdgeHealth(out *controlv1.GetHealthResponse, regionRows []state.Region, all []*controlv1.EdgeHealth, inUse map[string]bool) {
	edges := groupEdges(regionRows, all)
	out.Edges = slices.Concat(edges...)
	for i, r := range regionRows {
		for _, p := range out.GetEtcd()[i].GetProblems() {
			out.Problems = append(out.Problems, "etcd of region "+r.ID+": "+p)
		}
		if inUse[r.ID] && len(edges[i]) > 0 && !slices.ContainsFunc(edges[i], func(e *controlv1.EdgeHealth) bool { return e.GetHealth() != leader.ConditionDown }) {
			out.Problems = append(out.Problems, "all edges of region "+r.ID+" are down")
		}
	}
	if len(out.GetEdges()) == 0 && slices.ContainsFunc(regionRows, func(r state.Region) bool { return inUse[r.ID] }) {
		out.Problems = append(out.Problems, "no edge is registered, so users cannot connect")
	}
}

// machineURLWarnings names the edges that a client cannot tell from another one.
func machineURLWarnings(edges []regions.Edge) []string {
	users := map[string]map[topology.EdgeID]bool{}
	for _, e := range edges {
		own := cmp.Or(e.MachineURL, e.URL)
		if users[own] == nil {
			users[own] = map[topology.EdgeID]bool{}
		}
		users[own][e.ID] = true
	}
	var shared []string
	for _, e := range edges {
		if len(users[cmp.Or(e.MachineURL, e.URL)]) > 1 {
			shared = append(shared, string(e.ID))
		}
	}
	if len(shared) == 0 {
		return nil
	}
	slices.Sort(shared)
	return []string{"these edges have no URL of their own, so browsers cannot leave one that hangs or choose the nearest: " +
		strings.Join(slices.Compact(shared), ", ") + "; give each a different machine_url"}
}

// addCellZones adds their zones to the cells of a report.
func (a *Server) addCellZones(out *controlv1.GetHealthResponse) {
	a.n.FSM.Read(func(s *state.State) {
		for _, c := range out.GetCells() {
			c.Zones = slices.DeleteFunc(slices.Clone(s.ZonesOfCell(c.GetId())), func(zone string) bool { return zone == "" })
		}
	})
}

// addStorageHealth adds damage, overdue scrubs and free space to a report that has the cells.
func (a *Server) addStorageHealth(ctx context.Context, out *controlv1.GetHealthResponse, loads map[topology.CellID]regions.Load) {
	const scrubOverdue = leader.ScrubInterval + 2*24*time.Hour
	out.Problems = append(out.Problems, a.lead.IntegrityFindings(ctx)...)
	a.n.FSM.Read(func(s *state.State) {
		for _, c := range out.GetCells() {
			scrub, load := s.ScrubOf(c.GetId()), loads[topology.CellID(c.GetId())]
			if scrub.Damage != "" && c.GetHealth() == leader.ConditionHealthy {
				c.Health, c.Reason = leader.ConditionDegraded, "its stores are damaged: "+scrub.Damage
			}
			overdue := scrub.Ended != 0 && a.n.Deps.Now().Sub(time.UnixMicro(scrub.Ended)) > scrubOverdue
			if overdue && c.GetHealth() == leader.ConditionHealthy {
				out.Warnings = append(out.Warnings, "cell "+c.GetId()+" has not finished a scrub for more than a week; see: parley scrub status")
			}
			if c.FreeBytes = load.FreeBytes; load.LowSpace {
				out.Problems = append(out.Problems, fmt.Sprintf("the disk of cell %s is nearly full, so it refuses uploads, and soon posts; free up space or enlarge the disk", c.GetId()))
			}
		}
	})
}

// groupEdges returns the edges of each region. An agent's edge may be in the etcd of another region's machine,
// or in several.
func groupEdges(rows []state.Region, all []*controlv1.EdgeHealth) [][]*controlv1.EdgeHealth {
	out := make([][]*controlv1.EdgeHealth, len(rows))
	for _, e := range all {
		region := slices.IndexFunc(rows, func(r state.Region) bool { return r.ID == e.GetRegion() })
		if region < 0 {
			continue
		}
		switch i := slices.IndexFunc(out[region], func(o *controlv1.EdgeHealth) bool { return o.GetId() == e.GetId() }); {
		case i < 0:
			out[region] = append(out[region], e)
		case e.GetHealth() == leader.ConditionHealthy:
			out[region][i] = e
		}
	}
	return out
}

// addCellHealth adds a cell, its unserved workspaces and its problem to a report.
func addCellHealth(out *controlv1.GetHealthResponse, c state.Cell, p leader.CellProbe, loads map[topology.CellID]regions.Load) {
	health, reason, unserved := leader.JudgeCell(c, p, loads)
	out.Cells = append(out.Cells, &controlv1.CellHealth{
		Id: c.ID, Region: c.Region, Health: health, Reason: reason, Workspaces: count32(p.Active), Unserved: count32(unserved), StoreId: c.Store,
	})
	if reason != "" {
		out.Problems = append(out.Problems, fmt.Sprintf("cell %s is %s: %s", c.ID, health, reason))
	}
	why := "its cell is " + health
	if health == leader.ConditionDegraded {
		why = "its cell does not hold it"
	}
	out.UnservedCount += count32(unserved)
	for _, w := range unserved[:min(len(unserved), unservedMax-len(out.GetUnserved()))] {
		out.Unserved = append(out.Unserved, &controlv1.UnservedWorkspace{Id: w.ID, Slug: w.Slug, Cell: c.ID, Reason: why})
	}
}

func count32[T any](items []T) int32 { return int32(min(len(items), math.MaxInt32)) }
