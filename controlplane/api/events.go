package api

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"parley/controlplane/health"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
)

// ListEvents implements ControlService.
func (a *Server) ListEvents(ctx context.Context, r *controlv1.ListEventsRequest) (*controlv1.ListEventsResponse, error) {
	before, size, err := parseBackwardPage(r.GetPage())
	if err != nil {
		return nil, err
	}
	matches, all, err := a.eventFilter(ctx, r)
	if err != nil {
		return nil, err
	}
	out := &controlv1.ListEventsResponse{}
	for _, e := range slices.Backward(all) {
		if e.ID >= before || !matches(e) {
			continue
		}
		if len(out.GetEvents()) == size {
			out.NextPageToken = strconv.FormatUint(out.GetEvents()[size-1].GetId(), 10)
			break
		}
		out.Events = append(out.Events, a.describeEvent(e))
	}
	return out, nil
}

// eventFilter returns a predicate for the requested events, and all events.
func (a *Server) eventFilter(ctx context.Context, r *controlv1.ListEventsRequest) (func(state.Event) bool, []state.Event, error) {
	kinds := []string{
		state.EventVerdict, state.EventEvacuation, state.EventReturn, state.EventFailover, state.EventPause, state.EventResume,
		state.EventDrain, state.EventUndrain,
	}
	if r.GetKind() != "" && !slices.Contains(kinds, r.GetKind()) {
		return nil, nil, problem.Field("kind", "%.80q must be one of %s", r.GetKind(), strings.Join(kinds, ", "))
	}
	if err := a.readBarrier(ctx); err != nil {
		return nil, nil, err
	}
	var all []state.Event
	workspace := r.GetWorkspace()
	a.n.FSM.Read(func(s *state.State) {
		if w, err := s.Workspace(workspace); err == nil { // the events of a deleted workspace can be found by its ID
			workspace = w.ID
		}
		all = s.Health.Events
	})
	return func(e state.Event) bool {
		_, affected := slices.BinarySearch(e.Workspaces, workspace)
		return (workspace == "" || affected) && (r.GetKind() == "" || e.Kind == r.GetKind()) &&
			(r.GetTarget() == "" || e.Target == r.GetTarget() || e.To == r.GetTarget()) &&
			e.At >= r.GetFromUs() && (r.GetUntilUs() == 0 || e.At < r.GetUntilUs())
	}, all, nil
}

func (a *Server) describeEvent(e state.Event) *controlv1.ClusterEvent {
	out := &controlv1.ClusterEvent{
		Id: e.ID, AtUs: e.At, Kind: e.Kind, Target: e.Target, To: e.To, State: e.State, Cause: e.Cause,
		Summary: health.Summarize(e), Evidence: e.Evidence, WorkspaceCount: int32(e.Count), //nolint:gosec // it counts workspaces
	}
	waits := a.lead.WaitsOf(e)
	a.n.FSM.Read(func(s *state.State) { out.Workspaces = describeWaits(s, e.Workspaces, waits) })
	if len(out.GetWorkspaces()) > 0 {
		out.LongestWaitUs = out.GetWorkspaces()[0].GetWaitUs()
	}
	return out
}
