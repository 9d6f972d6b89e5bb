package leader

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"parley/controlplane/node"
	"parley/internal/server/observe"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

const (
	// freshFor is how long a report counts as a sign of life, and its paths and waits as current.
	freshFor = 5 * time.Second
	// reportTTL is how long a process's report can still explain its slowness.
	reportTTL = 30 * time.Second
)

// observations holds what the leader's probes have brought in during one term.
type observations struct {
	began   time.Time
	paths   observe.Paths
	network observe.Transport

	mu        sync.Mutex
	evacuated *cellapi.Evacuated // what the probes tell the gateways; nil before the first verdicts
	gateways  map[cellapi.GatewayRef]gatewayContact
	edges     map[topology.EdgeID]edgeReport
	machines  map[string]machineContact
}

type gatewayContact struct {
	at      time.Time
	process string
	report  *cellapi.ProcessReport // nil if the gateway has refused the probe
}

type edgeReport struct {
	expected time.Time // since when the edge should have reported
	at       time.Time
	report   *cellapi.ProcessReport
	sockets  int
	waitsAt  time.Time
	waits    map[topology.WorkspaceID]cellapi.Slowness
}

// machineContact says since when a machine has responded to the surveys, or has not.
type machineContact struct {
	responds bool
	since    time.Time
}

func newObservations(network observe.Transport) *observations {
	return &observations{
		began: time.Now(), network: network,
		gateways: map[cellapi.GatewayRef]gatewayContact{}, edges: map[topology.EdgeID]edgeReport{},
	}
}

// probe exchanges the evacuations for a gateway's report and those of its edges.
func (o *observations) probe(ctx context.Context, t observe.Target, p *observe.Path) (write time.Duration, _ error) {
	o.mu.Lock()
	evacuated := o.evacuated
	o.mu.Unlock()
	result, err := p.Probe(ctx, o.network, t, cellapi.Probe{Evacuated: evacuated})
	if err != nil {
		return 0, err
	}
	result = cmp.Or(result, &cellapi.ProbeResult{})
	now := time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	process := cmp.Or(result.Process, o.gateways[t.GatewayRef].process)
	o.gateways[t.GatewayRef] = gatewayContact{at: now, process: process, report: result.Report}
	for _, r := range result.Edges {
		e, at := o.edges[r.ID], now.Add(-r.Age)
		if at.After(e.at) {
			e.at, e.report, e.sockets = at, &r.Report, r.Sockets
		}
		if r.Waits != nil && at.After(e.waitsAt) {
			e.waitsAt, e.waits = at, r.Waits
		}
		o.edges[r.ID] = e
	}
	return result.Write, nil
}

func (o *observations) setEvacuated(evacuated *cellapi.Evacuated) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.evacuated = evacuated
}

// recordSurvey records which machines respond.
func (o *observations) recordSurvey(survey node.MachineSurvey) {
	o.mu.Lock()
	defer o.mu.Unlock()
	next := make(map[string]machineContact, len(survey))
	for _, m := range survey {
		if next[m.Name] = o.machines[m.Name]; next[m.Name].since.IsZero() || next[m.Name].responds != m.Responds() {
			next[m.Name] = machineContact{m.Responds(), time.Now()}
		}
	}
	o.machines = next
}

// waits returns the recent waits of each workspace, on the edge where they were worst.
func (o *observations) waits(now time.Time) map[string]cellapi.Slowness {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := map[string]cellapi.Slowness{}
	for _, e := range o.edges {
		age := now.Sub(e.waitsAt)
		if age > freshFor {
			continue
		}
		for id, s := range e.waits {
			worst := all[string(id)]
			longest := max(worst.Longest, s.Longest)
			if s.Short > worst.Short {
				worst = s
			}
			worst.Longest = longest
			all[string(id)] = worst
		}
	}
	return all
}

// sockets returns the number of sockets in an edge's recent report, or 0 if there is none.
func (o *observations) sockets(edge string, now time.Time) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	if e := o.edges[topology.EdgeID(edge)]; now.Sub(e.at) <= freshFor {
		return e.sockets
	}
	return 0
}

// forget drops the reports of the gateways and edges that are no longer listed. The caller must hold o.mu.
func (o *observations) forget(targets []observe.Target, edges map[topology.EdgeID]bool, now time.Time) {
	listed := make(map[cellapi.GatewayRef]bool, len(targets))
	for _, t := range targets {
		listed[t.GatewayRef] = true
	}
	maps.DeleteFunc(o.gateways, func(g cellapi.GatewayRef, _ gatewayContact) bool { return !listed[g] })
	maps.DeleteFunc(o.edges, func(id topology.EdgeID, e edgeReport) bool { return !edges[id] && now.Sub(e.at) > reportTTL })
}
