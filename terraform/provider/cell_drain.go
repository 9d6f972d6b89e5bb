package provider

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-log/tflog"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/migration/convoy"
)

// drainConfig returns the drain parameters from a cell's configuration.
func (s *cell) drainConfig(ctx context.Context, d *diag.Diagnostics, m cellModel) convoy.Drain {
	var cfg drainModel
	d.Append(m.Drain.As(ctx, &cfg, nullAsEmpty)...)
	return convoy.Drain{
		Client: s.control, Cell: m.ID.ValueString(), ToRegion: cfg.ToRegion.ValueString(),
		Pace:                convoy.Pace{AtOnce: int(cfg.AtOnce.ValueInt64()), PauseMax: time.Duration(cfg.PauseMaxMS.ValueInt64()) * time.Millisecond, BytesPerS: cfg.BytesPerS.ValueInt64()},
		AllowProtectionLoss: cfg.AllowProtectionLoss.ValueBool(),
		// A cell that joined machines run is often the only one in its region, so its workspaces may have to leave that.
		OtherRegions: !m.Stores.IsNull() || m.StoresVersion.ValueInt64() > 0,
	}
}

// drain moves all workspaces out of a cell, resuming an earlier drain if there is one.
func (s *cell) drain(ctx context.Context, d *diag.Diagnostics, m cellModel) error {
	return s.control.drain(ctx, s.drainConfig(ctx, d, m))
}

func (c *controlClient) drain(ctx context.Context, cfg convoy.Drain) error {
	cfg.Client, cfg.Reason = c, drainReason
	return retry(ctx, func() error {
		plan, err := cfg.Plan(ctx)
		if err != nil {
			return err
		}
		return plan.Run(ctx, logProgress(ctx))
	}, idempotent)
}

// drainReason marks the provider's own drains. It leaves those of an operator alone.
const drainReason = "Terraform"

// logProgress returns a function that logs a drain whenever fewer copies are left.
func logProgress(ctx context.Context) func(*controlv1.Drain) {
	left := int32(-1)
	return func(d *controlv1.Drain) {
		if now := d.GetPrimaries() + d.GetStandbys(); now != left {
			left = now
			tflog.Info(ctx, "waiting for a drain", map[string]any{
				"drain": operator.DrainName(d), "phase": d.GetPhase(), "primaries": d.GetPrimaries(), "standbys": d.GetStandbys(),
			})
		}
	}
}

// hasOwnDrain reports whether the provider has drained a cell.
func (s *cell) hasOwnDrain(ctx context.Context, c *controlv1.Cell) (own bool, _ error) {
	if c.GetDrain() == "" {
		return false, nil
	}
	err := retry(ctx, func() error {
		r, err := s.control.ListDrains(ctx, &controlv1.ListDrainsRequest{})
		own = slices.ContainsFunc(r.GetDrains(), func(d *controlv1.Drain) bool {
			return d.GetKind() == "cell" && d.GetTarget() == c.GetId() && d.GetReason() == drainReason && d.GetPhase() != operator.Returning
		})
		return err
	}, idempotent)
	return own, err
}

// undrain ends the provider's own drain of a cell, if there is one. Unless keep is set, it waits until the workspaces have returned.
func (s *cell) undrain(ctx context.Context, id string, keep bool) error {
	current, err := s.get(ctx, id)
	if err != nil {
		return err
	}
	if own, err := s.hasOwnDrain(ctx, current); !own {
		return err
	}
	var r *controlv1.UndrainResponse
	if err := retry(ctx, func() (err error) {
		r, err = s.control.Undrain(ctx, &controlv1.UndrainRequest{Cell: id, KeepWorkspaces: keep})
		return err
	}, idempotent); err != nil || r.GetDrain() == nil {
		return err
	}
	_, err = convoy.Await(ctx, s.control, r.GetDrain(), logProgress(ctx))
	return err
}

// drainRetryDelay is how long to wait for the concurrent deletion of workspaces that block a drain.
const drainRetryDelay = 3 * time.Second

// drainAll is like drain, but tries again while the number of workspaces and standbys that block it falls.
func (s *cell) drainAll(ctx context.Context, d *diag.Diagnostics, m cellModel) error {
	id := m.ID.ValueString()
	err := s.drain(ctx, d, m)
	for before := int64(0); drainBlocked(err); err = s.drain(ctx, d, m) {
		current, getErr := s.get(ctx, id)
		_, standbys, listErr := s.occupants(ctx, id)
		left := current.GetWorkspaces() + standbys
		if getErr != nil || listErr != nil || before > 0 && left >= before || sleep.For(ctx, drainRetryDelay) != nil {
			return err
		}
		before = left // the same apply may be deleting the remaining workspaces
	}
	return err
}

// evacuate drains a cell, removes the copies of moved workspaces that it keeps for rollback, and waits until it has
// purged their data.
func (s *cell) evacuate(ctx context.Context, d *diag.Diagnostics, m cellModel) error {
	id := m.ID.ValueString()
	if err := s.drainAll(ctx, d, m); err != nil {
		return err
	}
	var lastConflict error
	withoutStandby := time.Now() // when the cell last held none
	err := poll(ctx, func() (bool, error) {
		if err := s.finalizeMoves(ctx, id); err != nil {
			return false, err
		}
		_, err := s.control.DeleteCell(ctx, &controlv1.DeleteCellRequest{Id: id, Mutation: &controlv1.Mutation{DryRun: true}})
		if err != nil && operator.KindOf(err) == problem.Conflict { // the cell is not empty yet; the error lists what remains
			lastConflict = err
			tflog.Info(ctx, "waiting until cell is empty", map[string]any{"cell": id, "reason": errorMessage(err)})
			standbys, drainErr := s.drainArrivals(ctx, d, m)
			if !standbys {
				withoutStandby = time.Now()
			} else if time.Since(withoutStandby) > retryTimeout { // no other cell can hold it; the conflict has the remedy
				return false, lastConflict
			}
			return false, drainErr
		}
		return err == nil, ignoreNotFound(err)
	})
	if err != nil && lastConflict != nil && ctx.Err() != nil {
		return lastConflict
	}
	return err
}

// drainArrivals drains a cell again if it is not empty, because another drain in the same apply may have chosen it before
// it was cordoned. It reports whether the cell still holds a standby.
func (s *cell) drainArrivals(ctx context.Context, d *diag.Diagnostics, m cellModel) (standbys bool, err error) {
	workspaces, held, err := s.occupants(ctx, m.ID.ValueString())
	if err != nil || workspaces+held == 0 {
		return false, err
	}
	if err := s.drainAll(ctx, d, m); err != nil {
		return false, err
	}
	_, held, err = s.occupants(ctx, m.ID.ValueString())
	return held > 0, err
}

// occupants counts the workspaces and the standbys that a drain must still take out of a cell.
func (s *cell) occupants(ctx context.Context, id string) (workspaces, standbys int64, err error) {
	rows, err := s.control.listWorkspaces(ctx)
	for _, w := range rows {
		switch {
		case w.GetState() == "deleting":
		case w.GetCell() == id:
			workspaces++
		case w.GetStandby().GetCell() == id:
			standbys++
		}
	}
	return workspaces, standbys, err
}

// drainBlocked reports whether a drain failed because a workspace cannot move or has just been
// deleted.
func drainBlocked(err error) bool {
	k := operator.KindOf(err)
	return err != nil && (k == problem.Conflict || k == problem.NotFound)
}

// finalizeMoves ends the one-day rollback window of completed moves to or from the cell, which
// deletes the source copies.
func (s *cell) finalizeMoves(ctx context.Context, id string) error {
	rows, err := operator.Migrations(ctx, s.control, "")
	if err != nil {
		return err
	}
	for _, m := range rows {
		if m.GetPhase() != "moved" || m.GetFrom() != id && m.GetTo() != id {
			continue
		}
		_, err := s.control.FinalizeMigration(ctx, &controlv1.FinalizeMigrationRequest{Number: m.GetNumber()})
		if err != nil && operator.KindOf(err) != problem.Conflict { // a conflict means that the move is already finalized
			return err
		}
	}
	return nil
}
