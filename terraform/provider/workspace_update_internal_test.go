package provider

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

// movingWorkspace is a control plane whose workspace is being moved to cell b for some time.
type movingWorkspace struct {
	controlv1connect.ControlServiceClient

	actor string
	until time.Time
}

func (m *movingWorkspace) ListMigrations(context.Context, *controlv1.ListMigrationsRequest) (*controlv1.ListMigrationsResponse, error) {
	move := &controlv1.Migration{Actor: m.actor, Phase: "moved"}
	if time.Now().Before(m.until) {
		move.Phase = "copying"
	}
	return &controlv1.ListMigrationsResponse{Migrations: []*controlv1.Migration{move}}, nil
}

func (m *movingWorkspace) GetWorkspace(context.Context, *controlv1.GetWorkspaceRequest) (*controlv1.GetWorkspaceResponse, error) {
	w := &controlv1.Workspace{Cell: "b"}
	if time.Now().Before(m.until) {
		w.Cell = "a"
	}
	return &controlv1.GetWorkspaceResponse{Workspace: w}, nil
}

// An operator's move may be scheduled or paused, so an apply does not wait for it.
func TestAwaitAutomaticMove(t *testing.T) {
	for actor, want := range map[string]string{"placement policy": "b", "ada": "a"} {
		synctest.Test(t, func(t *testing.T) {
			plane := &movingWorkspace{actor: actor, until: time.Now().Add(time.Minute)}
			s := &workspace{baseResource{control: &controlClient{ControlServiceClient: plane}}}
			if w, err := s.awaitAutomaticMove(t.Context(), &controlv1.Workspace{Cell: "a"}); err != nil || w.GetCell() != want {
				t.Errorf("a move by %s: got %v and %v, want the workspace in cell %s", actor, w, err, want)
			}
		})
	}
}
