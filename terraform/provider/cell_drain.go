package provider

import (
	"context"
	"time"

	"connectrpc.com/connect"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-log/tflog"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/listing"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/migration/convoy"
)

// drainConfig is a cell's drain as its configuration has it.
func (s *cell) drainConfig(ctx context.Context, d *diag.Diagnostics, m cellModel) convoy.Drain {
	var cfg drainModel
	d.Append(m.Drain.As(ctx, &cfg, nullAsEmpty)...)
	return convoy.Drain{
		Client: s.control, Cell: m.ID.ValueString(), ToRegion: cfg.ToRegion.ValueString(),
		Pace: convoy.Pace{AtOnce: int(cfg.AtOnce.ValueInt64()), PauseMax: time.Duration(cfg.PauseMaxMS.ValueInt64()) * time.Millisecond, BytesPerS: cfg.BytesPerS.ValueInt64()},
	}
}

// drain moves all workspaces of a cell away. One that was begun before goes on.
func (s *cell) drain(ctx context.Context, d *diag.Diagnostics, m cellModel) error {
	cfg := s.drainConfig(ctx, d, m)
	return retry(ctx, func() error {
		plan, err := cfg.Plan(ctx)
		if err != nil {
			return err
		}
		return plan.Run(ctx, func(done, all int, m *controlv1.Migration) {
			tflog.Info(ctx, "a workspace has left a cell", map[string]any{
				"cell": cfg.Cell, "workspace": m.GetSlug(), "to": m.GetTo(), "phase": m.GetPhase(), "done": done, "all": all,
			})
		})
	}, idempotent)
}

// drainRetryDelay is how soon a cell has fewer workspaces that can't move, if they are being deleted.
const drainRetryDelay = 3 * time.Second

// evacuate has everything leave a cell: its workspaces, and the copies that it keeps of those that left.
func (s *cell) evacuate(ctx context.Context, d *diag.Diagnostics, m cellModel) error {
	id := m.ID.ValueString()
	err := s.drain(ctx, d, m)
	for before := int64(0); drainBlocked(err); err = s.drain(ctx, d, m) {
		current, getErr := s.get(ctx, id)
		if getErr != nil || before > 0 && current.GetWorkspaces() >= before || !sleep(ctx, drainRetryDelay) {
			return err
		}
		before = current.GetWorkspaces() // the same apply may be deleting them
	}
	if err != nil {
		return err
	}
	var lastConflict error
	err = poll(ctx, func() (bool, error) {
		if err := s.finalizeMoves(ctx, id); err != nil {
			return false, err
		}
		_, err := s.control.DeleteCell(ctx, connect.NewRequest(&controlv1.DeleteCellRequest{Id: id, Mutation: &controlv1.Mutation{DryRun: true}}))
		if err != nil && operator.KindOf(err) == problem.Conflict { // it is not empty yet, and says of what
			lastConflict = err
			return false, nil
		}
		return err == nil, ignoreNotFound(err)
	})
	if err != nil && lastConflict != nil && ctx.Err() != nil {
		return lastConflict
	}
	return err
}

// drainBlocked reports whether a drain was refused because of what is in the cell, or was until a moment ago.
func drainBlocked(err error) bool {
	k := operator.KindOf(err)
	return err != nil && (k == problem.Conflict || k == problem.NotFound)
}

// finalizeMoves has a cell not keep what it has of workspaces for the day after their move.
func (s *cell) finalizeMoves(ctx context.Context, id string) error {
	rows, err := listing.Migrations(ctx, s.control, "")
	if err != nil {
		return err
	}
	for _, m := range rows {
		if m.GetPhase() != "moved" || m.GetFrom() != id && m.GetTo() != id {
			continue
		}
		_, err := s.control.FinalizeMigration(ctx, connect.NewRequest(&controlv1.FinalizeMigrationRequest{Number: m.GetNumber()}))
		if err != nil && operator.KindOf(err) != problem.Conflict { // it is finished by now
			return err
		}
	}
	return nil
}
