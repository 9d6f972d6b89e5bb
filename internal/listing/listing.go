// Package listing reads lists of the control API to their end.
package listing

import (
	"context"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

// All pages through a list.
func All[T any](list func(page *controlv1.Page) ([]T, string, error)) ([]T, error) {
	const size = 1000
	var out []T
	for token := ""; ; {
		rows, next, err := list(&controlv1.Page{Size: size, Token: token})
		if err != nil {
			return nil, err
		}
		out = append(out, rows...)
		if token = next; token == "" {
			return out, nil
		}
	}
}

// Cells are all cells, by id.
func Cells(ctx context.Context, c controlv1connect.ControlServiceClient) ([]*controlv1.Cell, error) {
	return All(func(p *controlv1.Page) ([]*controlv1.Cell, string, error) {
		r, err := c.ListCells(ctx, connect.NewRequest(&controlv1.ListCellsRequest{Page: p}))
		if err != nil {
			return nil, "", err
		}
		return r.Msg.GetCells(), r.Msg.GetNextPageToken(), nil
	})
}

// Workspaces are all workspaces, by id.
func Workspaces(ctx context.Context, c controlv1connect.ControlServiceClient) ([]*controlv1.Workspace, error) {
	return All(func(p *controlv1.Page) ([]*controlv1.Workspace, string, error) {
		r, err := c.ListWorkspaces(ctx, connect.NewRequest(&controlv1.ListWorkspacesRequest{Page: p}))
		if err != nil {
			return nil, "", err
		}
		return r.Msg.GetWorkspaces(), r.Msg.GetNextPageToken(), nil
	})
}

// Migrations are the moves of a workspace, or with "" of all, the newest first.
func Migrations(ctx context.Context, c controlv1connect.ControlServiceClient, workspace string) ([]*controlv1.Migration, error) {
	return All(func(p *controlv1.Page) ([]*controlv1.Migration, string, error) {
		r, err := c.ListMigrations(ctx, connect.NewRequest(&controlv1.ListMigrationsRequest{Page: p, Workspace: workspace}))
		if err != nil {
			return nil, "", err
		}
		return r.Msg.GetMigrations(), r.Msg.GetNextPageToken(), nil
	})
}
