package api

import (
	"context"

	"parley/controlplane/rebalance"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
)

// UpdateRegion implements ControlService.
func (a *Server) UpdateRegion(ctx context.Context, r *controlv1.UpdateRegionRequest) (*controlv1.UpdateRegionResponse, error) {
	m := r.GetMutation()
	done, err := a.mutate(ctx, m, state.UpdateRegion, state.UpdateRegionBody{
		ID: r.GetId(), Etcd: r.GetEtcdEndpoints(), Expected: m.GetExpectedVersion(),
	})
	if err != nil {
		return nil, err
	}
	row, err := a.region(r.GetId())
	if err != nil {
		return nil, err
	}
	return &controlv1.UpdateRegionResponse{Region: regionProto(row), Done: done}, nil
}

// UpdateCell implements ControlService.
func (a *Server) UpdateCell(ctx context.Context, r *controlv1.UpdateCellRequest) (*controlv1.UpdateCellResponse, error) {
	m := r.GetMutation()
	body := state.UpdateCellBody{ID: r.GetId(), Protected: r.Protected, Expected: m.GetExpectedVersion()}
	if c := r.GetCapacity(); c != nil {
		capacity := capacityOf(c)
		body.Capacity = &capacity
	}
	if l := r.GetLabels(); l != nil {
		body.Labels = nonNilMap(l.GetAll())
	}
	out, entry := &controlv1.UpdateCellResponse{}, state.UpdateCell
	var err error
	if stores := r.GetStores(); stores != nil {
		if body.Stores, out.Warnings, err = a.planStores(ctx, body.ID, stores); err != nil {
			return nil, err
		}
		out.StoresChanged = body.Stores != nil
	}
	if r.Replicas != nil {
		body.Replicas = new(int(r.GetReplicas()))
	}
	if body.Replicas != nil || body.Stores != nil {
		entry = state.ConfigureCell
	}
	if out.Done, err = a.mutate(ctx, m, entry, body); err != nil {
		return nil, err
	}
	row, err := a.cell(body.ID)
	if err != nil {
		return nil, err
	}
	out.Cell = a.cellProto(row)
	return out, nil
}

// nonNilMap converts nil to an empty map. In an update, an empty map clears the field and nil
// leaves it unchanged.
func nonNilMap(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}

// UpdateWorkspace implements ControlService.
func (a *Server) UpdateWorkspace(ctx context.Context, r *controlv1.UpdateWorkspaceRequest) (*controlv1.UpdateWorkspaceResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	row, err := a.workspace(r.GetWorkspace())
	if err != nil {
		return nil, err
	}
	m := r.GetMutation()
	body := state.UpdateWorkspaceBody{
		ID: row.ID, Name: r.Name, Pin: r.Pin, AntiAffinity: r.AntiAffinity, Protected: r.Protected, Expected: m.GetExpectedVersion(),
		Limits: state.LimitsUpdate{Weight: r.Weight, PostsPerS: r.MaxPostsPerS, RequestsPerS: r.MaxRequestsPerS},
	}
	if row.Limits, err = body.Limits.Apply(row.Limits); err != nil { // before encoding the entry, because JSON has no NaN
		return nil, err
	}
	if l := r.GetResidency(); l != nil {
		body.Residency = append([]string{}, l.GetIds()...)
	}
	if r.StandbyPolicy != nil || r.AllowQuorumLoss != nil {
		out, err := a.updateWithStandby(ctx, r, row, body)
		return out, err
	}
	done, err := a.mutate(ctx, m, body.Type(), body)
	if err != nil {
		return nil, err
	}
	if stored, err := a.workspace(row.ID); err == nil && !m.GetDryRun() {
		row = stored
	}
	return &controlv1.UpdateWorkspaceResponse{Workspace: a.describeWorkspace(row), Done: done}, nil
}

// GetPlacementPolicy implements ControlService.
func (a *Server) GetPlacementPolicy(ctx context.Context, _ *controlv1.GetPlacementPolicyRequest) (*controlv1.GetPlacementPolicyResponse, error) {
	if err := a.readBarrier(ctx); err != nil {
		return nil, err
	}
	p := policyProto(a.policy())
	if p.GetAutomatic() {
		loads := a.lead.Loads()
		a.n.FSM.Read(func(s *state.State) { p.Paused = rebalance.Paused(s, loads, a.n.Deps.Now()) })
	}
	return &controlv1.GetPlacementPolicyResponse{Policy: p}, nil
}

// SetPlacementPolicy implements ControlService.
func (a *Server) SetPlacementPolicy(ctx context.Context, r *controlv1.SetPlacementPolicyRequest) (*controlv1.SetPlacementPolicyResponse, error) {
	in, m := r.GetPolicy(), r.GetMutation()
	done, err := a.mutate(ctx, m, state.SetPolicy, state.PolicyBody{
		Expected:  m.GetExpectedVersion(),
		Automatic: in.GetAutomatic(), MovesPerHour: int(in.GetMovesPerHour()), Headroom: in.Headroom, Windows: in.GetWindows(), PauseMax: in.GetPauseMaxUs(),
	})
	if err != nil {
		return nil, err
	}
	return &controlv1.SetPlacementPolicyResponse{Policy: policyProto(a.policy()), Done: done}, nil
}

func (a *Server) policy() (p state.Policy) {
	a.n.FSM.Read(func(s *state.State) { p = s.Rules() })
	return p
}

func policyProto(p state.Policy) *controlv1.PlacementPolicy {
	return &controlv1.PlacementPolicy{
		Automatic: p.Automatic, MovesPerHour: int32(p.MovesPerHour), Headroom: p.Headroom, Windows: p.Windows, //nolint:gosec // the value is limited to the int32 range
		PauseMaxUs: p.PauseMax, Version: p.Version,
	}
}
