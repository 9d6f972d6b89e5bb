package controlplane

import (
	"context"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
)

// GetHealth implements ControlService.
func (a *api) GetHealth(context.Context, *connect.Request[controlv1.GetHealthRequest]) (*connect.Response[controlv1.GetHealthResponse], error) {
	return nil, problem.New(problem.Unsupported, "not implemented")
}

// RemoveLostCell implements ControlService.
func (a *api) RemoveLostCell(context.Context, *connect.Request[controlv1.RemoveLostCellRequest]) (*connect.Response[controlv1.RemoveLostCellResponse], error) {
	return nil, problem.New(problem.Unsupported, "not implemented")
}
