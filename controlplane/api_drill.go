package controlplane

import (
	"context"
	"slices"

	"connectrpc.com/connect"

	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
)

// RecordDrillEvent implements ControlService.
func (a *api) RecordDrillEvent(ctx context.Context, r *connect.Request[controlv1.RecordDrillEventRequest]) (*connect.Response[controlv1.RecordDrillEventResponse], error) {
	if !slices.Contains([]string{"begin", "fault", "end"}, r.Msg.GetEvent()) {
		return nil, problem.Field("event", "must be begin, fault or end")
	}
	if checkPurpose(r.Msg.GetText()) != nil {
		return nil, problem.Field("text", "must have at most %d characters and no control characters", purposeRunesMax)
	}
	done, err := a.mutate(ctx, r.Msg.GetMutation(), state.Note, state.NoteBody{Action: "drill." + r.Msg.GetEvent(), Object: r.Msg.GetText()})
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&controlv1.RecordDrillEventResponse{Done: done}), nil
}
