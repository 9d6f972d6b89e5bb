package controlplane

import (
	"context"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
)

// GetCellContents implements ControlService.
func (a *api) GetCellContents(context.Context, *connect.Request[controlv1.GetCellContentsRequest]) (*connect.Response[controlv1.GetCellContentsResponse], error) {
	return nil, problem.New(problem.Unsupported, "not implemented")
}

// Reconcile implements ControlService.
func (a *api) Reconcile(context.Context, *connect.Request[controlv1.ReconcileRequest]) (*connect.Response[controlv1.ReconcileResponse], error) {
	return nil, problem.New(problem.Unsupported, "not implemented")
}
