package controlplane

import (
	"context"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
)

// Reconcile implements ControlService.
func (a *api) Reconcile(context.Context, *connect.Request[controlv1.ReconcileRequest]) (*connect.Response[controlv1.ReconcileResponse], error) {
	return nil, problem.New(problem.Unsupported, "not implemented")
}
