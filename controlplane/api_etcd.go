package controlplane

import (
	"context"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
)

// ListEtcdMembers implements ControlService.
func (a *api) ListEtcdMembers(context.Context, *connect.Request[controlv1.ListEtcdMembersRequest]) (*connect.Response[controlv1.ListEtcdMembersResponse], error) {
	return nil, problem.New(problem.Unsupported, "not implemented")
}

// AddEtcdMember implements ControlService.
func (a *api) AddEtcdMember(context.Context, *connect.Request[controlv1.AddEtcdMemberRequest]) (*connect.Response[controlv1.AddEtcdMemberResponse], error) {
	return nil, problem.New(problem.Unsupported, "not implemented")
}

// PromoteEtcdMember implements ControlService.
func (a *api) PromoteEtcdMember(context.Context, *connect.Request[controlv1.PromoteEtcdMemberRequest]) (*connect.Response[controlv1.PromoteEtcdMemberResponse], error) {
	return nil, problem.New(problem.Unsupported, "not implemented")
}

// RemoveEtcdMember implements ControlService.
func (a *api) RemoveEtcdMember(context.Context, *connect.Request[controlv1.RemoveEtcdMemberRequest]) (*connect.Response[controlv1.RemoveEtcdMemberResponse], error) {
	return nil, problem.New(problem.Unsupported, "not implemented")
}

// ClaimEtcd implements ControlService.
func (a *api) ClaimEtcd(context.Context, *connect.Request[controlv1.ClaimEtcdRequest]) (*connect.Response[controlv1.ClaimEtcdResponse], error) {
	return nil, problem.New(problem.Unsupported, "not implemented")
}
