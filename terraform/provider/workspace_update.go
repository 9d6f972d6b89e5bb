package provider

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/migration/convoy"
)

// reconcile brings a workspace to the desired state. If that requires a move, it relaxes the pin
// and residency constraints, moves the workspace, and then applies the new constraints. Unless
// mayMove is set, the workspace stays in its cell. allowLoss accepts a move that loses a protection.
func (s *workspace) reconcile(
	ctx context.Context, current, before, want *controlv1.Workspace, mayMove, allowLoss bool,
) (*controlv1.Workspace, error) {
	if !sameWorkspaceSettings(current, want) && !sameWorkspaceSettings(current, before) {
		return nil, stalePlanError("", formatWorkspaceSettings(before), formatWorkspaceSettings(current), formatWorkspaceSettings(want))
	}
	err := checkLimitsSupported(current, want)
	if err != nil {
		return nil, err
	}
	if !samePlacementSettings(current, want) {
		if current, err = s.awaitAutomaticMove(ctx, current); err != nil {
			return nil, err
		}
	}
	var cell, region string
	if mayMove {
		if cell, region, err = s.destination(ctx, current, want); err != nil {
			return nil, err
		}
	}
	if cell != "" || region != "" {
		relaxed := proto.CloneOf(current)
		relaxed.Pin = ""
		if len(current.GetResidency()) > 0 {
			relaxed.Residency = union(current.GetResidency(), want.GetResidency(), want.GetHomeRegion())
		}
		if current, err = s.updateSettings(ctx, relaxed, relaxed); err != nil {
			return nil, err
		}
		if err := s.move(ctx, current, cell, region, allowLoss); err != nil {
			return nil, err
		}
	}
	return s.updateSettings(ctx, before, want)
}

// samePlacementSettings reports whether two workspaces agree in the settings that a move in progress can conflict with.
func samePlacementSettings(a, b *controlv1.Workspace) bool {
	return a.GetHomeRegion() == b.GetHomeRegion() && a.GetPin() == b.GetPin() && a.GetAntiAffinity() == b.GetAntiAffinity() &&
		sameSet(a.GetResidency(), b.GetResidency()) && sameStandbySettings(a, b)
}

// awaitAutomaticMove waits while automatic rebalancing moves the workspace, and returns the workspace as it is afterwards.
func (s *workspace) awaitAutomaticMove(ctx context.Context, w *controlv1.Workspace) (*controlv1.Workspace, error) {
	waited := false
	err := poll(ctx, func() (bool, error) {
		moving := s.runningMove(ctx, w.GetId()).GetActor() == "placement policy"
		waited = waited || moving
		return !moving, nil
	})
	if err != nil || !waited {
		return w, err
	}
	return s.get(ctx, w.GetId())
}

// destination returns the cell or region that the workspace must move to. Both are empty if no move
// is needed.
func (s *workspace) destination(ctx context.Context, current, want *controlv1.Workspace) (cell, region string, err error) {
	if to := want.GetPin(); to != "" && to != current.GetCell() {
		c, err := s.control.GetCell(ctx, &controlv1.GetCellRequest{Id: to})
		if err != nil {
			return "", "", err
		}
		if at := c.GetCell().GetRegion(); at != want.GetHomeRegion() {
			return "", "", problem.Field("pin", "cell %s is in region %s, but home_region is %s", to, at, want.GetHomeRegion())
		}
		return to, "", nil
	}
	if want.GetHomeRegion() != current.GetHomeRegion() {
		return "", want.GetHomeRegion(), nil
	}
	return "", "", nil
}

// move live-migrates a workspace and waits for the move to complete.
func (s *workspace) move(ctx context.Context, current *controlv1.Workspace, cell, region string, allowLoss bool) error {
	return retry(ctx, func() error {
		now, err := s.get(ctx, current.GetId())
		if err != nil {
			return err
		}
		if now.GetCell() == cell || region != "" && now.GetHomeRegion() == region { // an earlier attempt succeeded, but its response was lost
			return nil
		}
		r, err := s.control.MoveWorkspace(ctx, &controlv1.MoveWorkspaceRequest{
			Workspace: current.GetId(), ToCell: cell, ToRegion: region, Mutation: &controlv1.Mutation{DryRun: true},
		})
		if err != nil {
			return err
		}
		plan := convoy.Plan{Client: s.control, Moves: []*controlv1.Migration{r.GetMigration()}, AllowProtectionLoss: allowLoss}
		return plan.Run(ctx, nil)
	}, idempotent)
}

// updateSettings updates a workspace's name, placement constraints, limits, deletion protection and standby.
// It sends the standby settings only if they differ from before, because a failover may have changed
// the policy.
func (s *workspace) updateSettings(ctx context.Context, before, want *controlv1.Workspace) (current *controlv1.Workspace, err error) {
	err = retry(ctx, func() error {
		var err error
		if current, err = s.get(ctx, want.GetId()); err != nil {
			return err
		}
		keepStandby := sameStandbySettings(before, want) || sameStandbySettings(current, want)
		if keepStandby && sameWorkspaceSettings(current, want) {
			return nil
		}
		change := &controlv1.UpdateWorkspaceRequest{Workspace: want.GetId(), Mutation: &controlv1.Mutation{ExpectedVersion: current.GetVersion()}}
		for _, f := range []struct {
			to        **string
			now, want string
		}{
			{&change.Name, current.GetName(), want.GetName()},
			{&change.Pin, current.GetPin(), want.GetPin()},
			{&change.AntiAffinity, current.GetAntiAffinity(), want.GetAntiAffinity()},
		} {
			if f.now != f.want {
				*f.to = new(f.want)
			}
		}
		if !sameSet(current.GetResidency(), want.GetResidency()) {
			change.Residency = &controlv1.Regions{Ids: want.GetResidency()}
		}
		if current.GetProtected() != want.GetProtected() {
			change.Protected = new(want.GetProtected())
		}
		setLimitsChange(change, current, want)
		if !keepStandby {
			setStandbyChange(change, before, want)
		}
		r, err := s.control.UpdateWorkspace(ctx, change)
		if err == nil {
			current = r.GetWorkspace()
		}
		return err
	}, idempotent)
	return current, err
}

func setStandbyChange(change *controlv1.UpdateWorkspaceRequest, before, want *controlv1.Workspace) {
	change.AllowQuorumLoss = new(want.GetAllowQuorumLoss())
	if !sameStandbyPolicy(before, want) {
		change.StandbyPolicy = new(standbyPolicy(want))
	}
}

func union(a, b []string, c string) []string {
	all := append(slices.Concat(a, b), c)
	slices.Sort(all)
	return slices.Compact(all)
}

// formatWorkspaceSettings formats a workspace's settings for a diagnostic.
func formatWorkspaceSettings(w *controlv1.Workspace) string {
	return fmt.Sprintf("{name %q, residency %v, pin %q, anti_affinity %q, protected %v, weight %d, max_posts_per_s %v, max_requests_per_s %v}",
		w.GetName(), w.GetResidency(), w.GetPin(), w.GetAntiAffinity(), w.GetProtected(), max(w.GetWeight(), 1), w.GetMaxPostsPerS(), w.GetMaxRequestsPerS())
}
