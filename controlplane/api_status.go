package controlplane

import (
	"context"
	"maps"
	"slices"

	"connectrpc.com/connect"

	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/topology"
)

// ListSightings returns the status of each region as last observed by the leader.
func (a *api) ListSightings(_ context.Context, r *connect.Request[controlv1.ListSightingsRequest]) (*connect.Response[controlv1.ListSightingsResponse], error) {
	if err := a.readBarrier(r.Header()); err != nil {
		return nil, err
	}
	var registries []state.Registry
	a.n.fsm.read(func(s *state.State) { registries = s.Registries() })
	l := a.n.lead
	l.mu.Lock()
	defer l.mu.Unlock()
	out := &controlv1.ListSightingsResponse{}
	var status *controlv1.Sighting
	for _, r := range registries {
		if status.GetRegion() != r.ID {
			status = &controlv1.Sighting{Region: r.ID}
			out.Sightings = append(out.Sightings, status)
		}
		s, ok := l.seen[r.Key]
		if ok {
			status.SeenUs = max(status.GetSeenUs(), s.at.UnixMicro())
		} else {
			s = l.inherited[r.Key]
		}
		for _, e := range s.edges {
			status.Edges = append(status.Edges, &controlv1.Edge{Id: string(e.ID), Url: e.URL})
		}
		for _, cell := range slices.Sorted(maps.Keys(s.gateways)) {
			if len(s.gateways[cell]) > 0 {
				status.Cells = append(status.Cells, string(cell))
			}
		}
	}
	return connect.NewResponse(out), nil
}

// ListTrends implements ControlService.
func (a *api) ListTrends(_ context.Context, r *connect.Request[controlv1.ListTrendsRequest]) (*connect.Response[controlv1.ListTrendsResponse], error) {
	if err := a.readBarrier(r.Header()); err != nil {
		return nil, err
	}
	var cells []string
	a.n.fsm.read(func(s *state.State) { cells = slices.Sorted(maps.Keys(s.Cells)) })
	out := &controlv1.ListTrendsResponse{}
	for _, id := range cells {
		series := &controlv1.Trend{Cell: id}
		for _, m := range a.n.lead.trends.lastHour(topology.CellID(id), a.n.deps.Now()) {
			series.AtUs = append(series.AtUs, m.at*60e6)
			series.Connections = append(series.Connections, m.connections/m.reports)
			series.PostsPerS = append(series.PostsPerS, m.posts/m.reports)
			series.SearchesPerS = append(series.SearchesPerS, m.searches/m.reports)
		}
		out.Trends = append(out.Trends, series)
	}
	return connect.NewResponse(out), nil
}
