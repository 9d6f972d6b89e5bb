package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"parley/controlplane/leader"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/migration"
)

// restoreAPI implements WorkspaceRestoreService. Its RPCs are not in requiredScopes, so they need the
// scope "all".
type restoreAPI struct{ *Server }

func (a *Server) registerRestores(mux *http.ServeMux) {
	options := append(a.handlerOptions(), connect.WithReadMaxBytes(cellapi.RestoreBatchBytesMax))
	path, service := controlv1connect.NewWorkspaceRestoreServiceHandler(restoreAPI{a}, options...)
	mux.Handle(path, a.forwardToLeader(a.authenticate(service)))
}

// Bounds of a restore's lease.
const (
	defaultRestoreLease = time.Minute
	minRestoreLease     = 2 * time.Second
	maxRestoreLease     = time.Hour
)

// A cluster that has no record of a workspace cannot know whether it had epochs and timelines after
// its last backup, so the restore skips a random number of them. The limit leaves room for at least 60
// such restores below topology.MaxTimeline.
const (
	minRestoreSkip = 16
	maxRestoreSkip = 256
)

// BeginWorkspaceRestore implements WorkspaceRestoreService.
func (a restoreAPI) BeginWorkspaceRestore(ctx context.Context, in *controlv1.BeginWorkspaceRestoreRequest) (*controlv1.BeginWorkspaceRestoreResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	done := &controlv1.Done{}
	var r state.WorkspaceRestore
	retried := false
	a.n.FSM.Read(func(s *state.State) {
		r, retried = s.FindRestore(func(r state.WorkspaceRestore) bool { return r.Key == in.GetKey() })
	})
	if !retried {
		var err error
		if r, done, err = a.propose(ctx, in); err != nil {
			return nil, err
		}
	}
	if !in.GetMutation().GetDryRun() {
		if err := a.open(ctx, r); err != nil {
			return nil, err
		}
	}
	out := &controlv1.BeginWorkspaceRestoreResponse{Restore: restoreProto(r), Done: done}
	a.n.FSM.Read(func(s *state.State) { out.Warnings = restoreWarnings(s, r, in.GetBackup()) })
	return out, nil
}

// propose chooses a cell and records the restore. For a dry run, it returns the would-be record.
func (a restoreAPI) propose(ctx context.Context, in *controlv1.BeginWorkspaceRestoreRequest) (r state.WorkspaceRestore, _ *controlv1.Done, err error) {
	if r, err = a.newRestore(ctx, in); err != nil {
		return r, nil, err
	}
	if t := r.Type(); t == state.BeginRestoreWithSettings {
		if err := a.n.CheckEntrySupport(ctx, t); err != nil {
			return r, nil, err
		}
	}
	if r.Cell, err = a.chooseCell(ctx, r, in); err != nil {
		return r, nil, err
	}
	t := r.Type()
	if r.InPlace() && a.n.CheckEntrySupport(ctx, state.BeginRestoreWithStandby) == nil { // chooseCell refuses a cell of 0.3.0
		t = state.BeginRestoreWithStandby
	}
	done, err := a.mutate(ctx, in.GetMutation(), t, r.RestoreRequest)
	if err == nil && !in.GetMutation().GetDryRun() {
		r, err = a.restore(done.GetIndex())
	}
	return r, done, err
}

// newRestore validates a request and returns its record, without a cell.
func (a restoreAPI) newRestore(ctx context.Context, in *controlv1.BeginWorkspaceRestoreRequest) (r state.WorkspaceRestore, err error) {
	const keyBytesMax, epochMax = 64, 1 << 52
	b, lease := in.GetBackup(), cmp.Or(in.GetLeaseUs(), defaultRestoreLease.Microseconds())
	switch {
	case in.GetKey() == "" || len(in.GetKey()) > keyBytesMax:
		return r, problem.Field("key", "must have 1 to %d bytes", keyBytesMax)
	case lease < minRestoreLease.Microseconds() || lease > maxRestoreLease.Microseconds():
		return r, problem.Field("lease_us", "must be between %s and %s", minRestoreLease, maxRestoreLease)
	case max(b.GetHighestEpoch(), b.GetHighestTimeline()) > epochMax:
		return r, problem.Field("backup.highest_epoch", "and the timeline must be at most 2^52")
	}
	settings, err := decodeSettings(b.GetSettings())
	if err != nil {
		return r, err
	}
	r.RestoreRequest = state.RestoreRequest{
		ID: b.GetWorkspace(), Key: in.GetKey(), Actor: callerOf(ctx).Actor, Expected: in.GetMutation().GetExpectedVersion(),
		Replace: in.GetReplace() || in.GetMutation().GetDryRun(), Lease: lease,
		Slug: b.GetSlug(), Name: cmp.Or(b.GetName(), b.GetSlug()), Residency: b.GetResidency(), AntiAffinity: b.GetAntiAffinity(),
		PointTime: b.GetTimeUs(), MinEpoch: b.GetHighestEpoch(), MinTimeline: b.GetHighestTimeline(),
	}
	a.n.FSM.Read(func(s *state.State) {
		r.Replaced, _ = s.LiveWorkspace(r.ID)
		// Another cluster may also have served the workspace since this one did.
		if known := max(r.Replaced.Epoch, s.Deleted[r.ID].Epoch); known == 0 || known < r.MinEpoch {
			skip := minRestoreSkip + rand.Uint64N(maxRestoreSkip-minRestoreSkip)
			r.MinEpoch, r.MinTimeline = r.MinEpoch+skip*maxRestoreSkip, r.MinTimeline+skip
		}
		if r.Replaced.ID == "" {
			r.Settings = settings
			r.Residency, err = knownResidency(s, r.Residency)
		}
		err = cmp.Or(s.CheckReconciled(), err, s.CheckRestore(r.RestoreRequest))
	})
	r.Slug, r.Phase = cmp.Or(r.Replaced.Slug, r.Slug), state.RestoreCopying
	return r, err
}

// knownResidency narrows a backup's residency to the regions of this cluster.
func knownResidency(s *state.State, residency []string) ([]string, error) {
	known := slices.DeleteFunc(slices.Clone(residency), func(region string) bool { return s.Regions[region].ID == "" })
	if len(known) == 0 && len(residency) > 0 {
		return nil, problem.New(problem.Conflict, "the backup's data must stay in the regions %.200q, and this cluster has none of them; create one, or state the allowed regions with --residency", residency)
	}
	return known, nil
}

// open creates the generation in the cell. It aborts the restore if the cell refuses for good.
func (a restoreAPI) open(ctx context.Context, r state.WorkspaceRestore) error {
	if err := r.CheckCopying(); err != nil {
		return err
	}
	a.lead.Restores.Renew(r.Number)
	_, err := a.lead.OrderRestore(ctx, r.Cell, r.ID, leader.RestoreOrder(r, cellapi.RestoreBegin))
	if err != nil && !problem.Is(err, problem.Unavailable) && !problem.Is(err, problem.Unknown) {
		// If this fails, the lease expires.
		_, _, _ = a.n.Propose(state.AbortWorkspaceRestore, callerOf(ctx), state.RestoreStep{ID: r.ID, Number: r.Number, Why: problem.Show(err)})
	}
	return err
}

func (a restoreAPI) restore(number uint64) (r state.WorkspaceRestore, err error) {
	ok := false
	if a.n.FSM.Read(func(s *state.State) { r, ok = s.Restores[number] }); !ok {
		err = problem.New(problem.NotFound, "restore %d not found", number)
	}
	return r, err
}

// currentRestore is like restore, but reads linearizably.
func (a restoreAPI) currentRestore(number uint64) (state.WorkspaceRestore, error) {
	if err := a.n.Linearizable(); err != nil {
		return state.WorkspaceRestore{}, err
	}
	return a.restore(number)
}

// WriteWorkspaceRestore implements WorkspaceRestoreService.
func (a restoreAPI) WriteWorkspaceRestore(ctx context.Context, q *controlv1.WriteWorkspaceRestoreRequest) (*controlv1.WriteWorkspaceRestoreResponse, error) {
	r, err := a.currentRestore(q.GetNumber())
	if err != nil {
		return nil, err
	}
	if err := r.CheckCopying(); err != nil {
		return nil, err
	}
	a.lead.Restores.Renew(r.Number)
	out := &controlv1.WriteWorkspaceRestoreResponse{}
	if batch := q.GetBatch(); len(batch) > 0 {
		path := cellapi.PathRestoreData(topology.WorkspaceID(r.ID), topology.Move(r.Number))
		call := leader.RestoreCall{Method: http.MethodPost, Path: path, Body: batch, Timeout: leader.RestoreRequestTimeout}
		if out.Result, err = a.lead.SendToCell(ctx, r.Cell, call); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// FinishWorkspaceRestore implements WorkspaceRestoreService.
func (a restoreAPI) FinishWorkspaceRestore(ctx context.Context, q *controlv1.FinishWorkspaceRestoreRequest) (*controlv1.FinishWorkspaceRestoreResponse, error) {
	r, err := a.currentRestore(q.GetNumber())
	if err != nil {
		return nil, err
	}
	if why := a.lead.Superseded(r); why != "" { // its cell may be lost
		return nil, problem.New(problem.Conflict, "restore %d of workspace %s is being aborted: %s", r.Number, r.Slug, why)
	}
	done := &controlv1.Done{}
	if r.Phase != state.RestoreFinished {
		if done, err = a.mutate(ctx, nil, state.FinishWorkspaceRestore, state.RestoreStep{ID: r.ID, Number: r.Number}); err != nil {
			return nil, err
		}
	}
	r, err = a.restore(r.Number)
	return &controlv1.FinishWorkspaceRestoreResponse{Restore: restoreProto(r), Done: done}, err
}

// AbortWorkspaceRestore implements WorkspaceRestoreService.
func (a restoreAPI) AbortWorkspaceRestore(ctx context.Context, in *controlv1.AbortWorkspaceRestoreRequest) (*controlv1.AbortWorkspaceRestoreResponse, error) {
	const reasonRunesMax = 300
	r, err := a.currentRestore(in.GetNumber())
	if in.GetNumber() == 0 && problem.Is(err, problem.NotFound) {
		running := false
		if a.n.FSM.Read(func(s *state.State) { r, running = s.RunningRestore(in.GetWorkspace()) }); !running {
			return nil, problem.New(problem.NotFound, "workspace %.80q is not being restored", in.GetWorkspace())
		}
	} else if err != nil {
		return nil, err
	}
	done := &controlv1.Done{}
	if r.Phase != state.RestoreAborted {
		why := []rune(cmp.Or(in.GetReason(), "canceled by "+callerOf(ctx).Actor))
		step := state.RestoreStep{ID: r.ID, Number: r.Number, Why: string(why[:min(len(why), reasonRunesMax)])}
		if done, err = a.mutate(ctx, in.GetMutation(), state.AbortWorkspaceRestore, step); err != nil {
			return nil, err
		}
	}
	r, err = a.restore(r.Number)
	return &controlv1.AbortWorkspaceRestoreResponse{Restore: restoreProto(r), Done: done}, err
}

// GetWorkspaceRestore implements WorkspaceRestoreService.
func (a restoreAPI) GetWorkspaceRestore(_ context.Context, q *controlv1.GetWorkspaceRestoreRequest) (*controlv1.GetWorkspaceRestoreResponse, error) {
	r, err := a.currentRestore(q.GetNumber())
	if err != nil {
		return nil, err
	}
	return &controlv1.GetWorkspaceRestoreResponse{Restore: restoreProto(r)}, nil
}

func restoreProto(r state.WorkspaceRestore) *controlv1.WorkspaceRestore {
	return &controlv1.WorkspaceRestore{
		Number: r.Number, Workspace: r.ID, Slug: r.Slug, Cell: r.Cell, Phase: r.Phase, Ended: r.Ended != 0,
		ReplacesCell: r.Replaced.Cell, ReplacesVersion: r.Replaced.Version, Epoch: r.Epoch, Timeline: r.Timeline,
		Reason: r.Why, Actor: r.Actor, BegunUs: r.Begun,
	}
}

// decodeSettings is the inverse of EncodeSettings. It returns the defaults for a backup that has no settings.
func decodeSettings(encoded []byte) (settings state.Settings, _ error) {
	if len(encoded) == 0 {
		return settings, nil
	}
	if err := json.Unmarshal(encoded, &settings); err != nil {
		return settings, problem.Field("backup.settings", "must be the settings that a backup holds: %v", err)
	}
	return settings, settings.Check()
}

// restoreFindings names the workspaces that a restore in their own cell keeps offline.
func restoreFindings(s *state.State) (findings []string) {
	for _, r := range state.Sorted(s.Restores, 0, len(s.Restores)) {
		if r.Phase == state.RestoreCopying && r.InPlace() && s.Superseded(r) == "" {
			findings = append(findings, fmt.Sprintf("workspace %s is unavailable: restore %d is replacing its data in cell %s; "+
				"wait for it or run: parley backup restore --workspace %[1]s --abort", r.Slug, r.Number, r.Cell))
		}
	}
	return findings
}

// retainedCopyWarnings names the copies that a restore retains beside the data that it replaces.
func retainedCopyWarnings(s *state.State, r state.WorkspaceRestore) (warnings []string) {
	copies := s.Replication[r.ID]
	warn := func(what, cell string) {
		warnings = append(warnings, fmt.Sprintf("the restore retains %s in cell %s, which cannot hold a new standby until you run: "+
			"parley workspace discard-copy %s --cell %[2]s", what, cell, r.Slug))
	}
	if cell := copies.Standby.Cell; cell != "" && !r.InPlace() {
		warn("the standby's copy", cell)
	}
	for _, m := range s.ActiveMovesOf(r.ID) {
		if m.Phase == migration.Moved && m.From != r.Replaced.Cell && !copies.HasStandbyIn(m.From) {
			warn(fmt.Sprintf("the copy that move %d left", m.Number), m.From)
		}
	}
	return warnings
}

// restoreWarnings names the settings of a backup that a restore cannot apply as they are, and the other copies that it retains.
func restoreWarnings(s *state.State, r state.WorkspaceRestore, b *controlv1.BackupContents) (warnings []string) {
	if r.Replaced.ID != "" { // it keeps its own settings
		return retainedCopyWarnings(s, r)
	}
	unknown := slices.DeleteFunc(slices.Clone(b.GetResidency()), func(id string) bool { return s.Regions[id].ID != "" })
	if len(unknown) > 0 {
		warnings = append(warnings, fmt.Sprintf("the residency also allowed %.200s, which this cluster lacks; it is %s instead",
			strings.Join(unknown, ", "), strings.Join(r.Residency, ", ")))
	}
	if home := s.Cells[r.Cell].Region; home != b.GetRegion() {
		warnings = append(warnings, fmt.Sprintf("the home region was %.80s; it is %s instead", b.GetRegion(), home))
	}
	if len(b.GetSettings()) == 0 {
		warnings = append(warnings, "the restore point does not record the workspace's rate limits, weight, deletion protection, pin or "+
			"standby policy; set them again with: parley workspace update "+r.Slug)
	}
	_, adapted := s.RestoredSettings(r.RestoreRequest)
	return append(warnings, adapted...)
}
