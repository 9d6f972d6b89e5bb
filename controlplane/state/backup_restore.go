package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/wire/cellapi"
	"parley/migration"
)

// Entry types of a workspace's restore from a backup.
const (
	BeginWorkspaceRestore    Type = "workspace.restore_begin"
	BeginRestoreWithSettings Type = "workspace.restore_begin_with_settings" // earlier builds would drop the Settings
	BeginRestoreWithStandby  Type = "workspace.restore_begin_with_standby"  // in the primary's cell, which keeps its standby
	FinishWorkspaceRestore   Type = "workspace.restore_finish"
	AbortWorkspaceRestore    Type = "workspace.restore_abort"
	EndWorkspaceRestore      Type = "workspace.restore_end" // the cell has carried out the finish or the abort
)

func workspaceRestoreAppliers() map[Type]applier {
	return map[Type]applier{
		BeginWorkspaceRestore: onceReconciled(withBody(beginWorkspaceRestore)), FinishWorkspaceRestore: onceReconciled(withBody(finishWorkspaceRestore)),
		AbortWorkspaceRestore: withBody(abortWorkspaceRestore), EndWorkspaceRestore: withBody(endWorkspaceRestore),
		BeginRestoreWithSettings: onceReconciled(withBody(beginWorkspaceRestore)),
		BeginRestoreWithStandby:  onceReconciled(withBody(beginRestoreWithStandby)),
	}
}

// The values of WorkspaceRestore.Phase.
const (
	RestoreCopying  = "copying"
	RestoreFinished = "finished"
	RestoreAborted  = "aborted"
)

// restoresTTL is the minimum time for which an ended restore is kept, so that its client can read the
// outcome.
const restoresTTL = 24 * time.Hour

// RestoreRequest is the body of the entries that begin a restore.
type RestoreRequest struct {
	ID       string `json:"id"`  // of the workspace
	Key      string `json:"key"` // idempotency key
	Cell     string `json:"cell"`
	Actor    string `json:"actor"`
	Expected uint64 `json:"expected,omitempty"` // version of the workspace that is replaced; 0 = any
	Replace  bool   `json:"replace,omitempty"`  // the operator has confirmed that it may be replaced
	Lease    int64  `json:"lease"`              // µs without a write after which the leader aborts the restore

	// These settings apply if the workspace does not exist. Otherwise it keeps its own.
	Slug         string   `json:"slug"`
	Name         string   `json:"name"`
	Residency    []string `json:"residency,omitempty"`
	AntiAffinity string   `json:"anti_affinity,omitempty"`
	Settings     Settings `json:"settings,omitzero"`

	PointTime int64 `json:"point_time"` // see cellapi.Loss.From
	// The restored workspace gets a higher epoch and timeline than these.
	MinEpoch    uint64 `json:"min_epoch"`
	MinTimeline uint64 `json:"min_timeline"`
}

// Type returns the entry type for b.
func (b RestoreRequest) Type() Type {
	if b.Settings != (Settings{}) {
		return BeginRestoreWithSettings
	}
	return BeginWorkspaceRestore
}

// WorkspaceRestore is one restore of a workspace from a backup.
type WorkspaceRestore struct {
	RestoreRequest
	Number uint64 `json:"number"` // Raft index of the first entry, and the generation that is filled
	Phase  string `json:"phase"`
	Begun  int64  `json:"begun"`
	Ended  int64  `json:"ended,omitempty"`
	Why    string `json:"why,omitempty"` // why it was aborted

	// Replaced is the workspace's record when the restore began, or zero if it was unknown or deleted.
	Replaced Workspace `json:"replaced,omitzero"`
	// PriorEpoch is the highest epoch that the cluster had assigned then, or 1.
	PriorEpoch uint64 `json:"prior_epoch"`
	// Epoch and Timeline are set by the finish.
	Epoch    uint64 `json:"epoch,omitempty"`
	Timeline uint64 `json:"timeline,omitempty"`
}

// InPlace reports whether the restore's cell served the workspace. It stops doing so until the end.
func (r WorkspaceRestore) InPlace() bool { return r.Replaced.Cell == r.Cell }

func (r WorkspaceRestore) holdsSlot() bool { return r.Phase == RestoreCopying && !r.InPlace() }

// RestoreStep is the body of the entries that follow BeginWorkspaceRestore.
type RestoreStep struct {
	ID     string `json:"id"` // of the workspace
	Number uint64 `json:"number"`
	Why    string `json:"why,omitempty"`
}

// FindRestore returns the oldest restore that matches.
func (s *State) FindRestore(match func(WorkspaceRestore) bool) (found WorkspaceRestore, ok bool) {
	for _, r := range s.Restores {
		if match(r) && (!ok || r.Number < found.Number) {
			found, ok = r, true
		}
	}
	return found, ok
}

// RunningRestore returns the restore that is copying a workspace, which is named by its ID or slug.
func (s *State) RunningRestore(workspace string) (WorkspaceRestore, bool) {
	return s.FindRestore(func(r WorkspaceRestore) bool {
		return r.Phase == RestoreCopying && (r.ID == workspace || r.Slug == workspace)
	})
}

// Superseded returns why a running restore in the primary's cell must be aborted, or "".
func (s *State) Superseded(r WorkspaceRestore) string {
	if w := s.Workspaces[r.ID]; r.Phase == RestoreCopying && r.InPlace() && w.Epoch != r.Replaced.Epoch {
		return fmt.Sprintf("the workspace failed over to cell %s, which serves its current data", w.Cell)
	}
	return ""
}

// checkNotRestoring refuses a change to a workspace, or the use of a slug, while a restore copies it.
func (s *State) checkNotRestoring(workspace string) error {
	r, ok := s.RunningRestore(workspace)
	if !ok {
		return nil
	}
	return problem.New(problem.Conflict, "workspace %s is being restored into cell %s; wait for the restore or run: parley backup restore --workspace %s --abort", r.Slug, r.Cell, r.Slug)
}

// restoresInUse is the part of cellInUse for restores.
func (s *State) restoresInUse(cell string) error {
	r, ok := s.FindRestore(func(r WorkspaceRestore) bool { return r.Phase == RestoreCopying && r.Cell == cell })
	if !ok {
		return nil
	}
	return s.checkNotRestoring(r.ID)
}

// indexRestores reserves the slots of the running restores.
func (s *State) indexRestores() {
	for _, r := range s.Restores {
		if r.holdsSlot() {
			s.reserveSlot(r.Cell, r.AntiAffinity)
		}
	}
}

// LiveWorkspace returns the workspace with an ID, unless it is unknown or being deleted.
func (s *State) LiveWorkspace(id string) (Workspace, bool) {
	if w, ok := s.Workspaces[id]; ok && w.State != WorkspaceDeleting {
		return w, true
	}
	return Workspace{}, false
}

// beginWorkspaceRestore degrades the standby of a restore in the primary's cell, because a cell of 0.3.0 stops acting as
// the primary until the restore ends.
func beginWorkspaceRestore(s *State, index uint64, at int64, b RestoreRequest) (string, error) {
	object, err := beginRestoreWithStandby(s, index, at, b)
	if repl := s.Replication[b.ID]; err == nil && s.Restores[index].InPlace() && repl.Standby.Waits() {
		repl.setStatus(cellapi.StandbyDegraded, fmt.Sprintf("restore %d began in the primary's cell", index), index, at)
		s.putReplication(b.ID, repl, at)
	}
	return object, err
}

func beginRestoreWithStandby(s *State, index uint64, at int64, b RestoreRequest) (string, error) {
	if err := cmp.Or(s.CheckRestore(b), s.CheckRestoreCell(b)); err != nil {
		return "", err
	}
	w, live := s.LiveWorkspace(b.ID)
	r := WorkspaceRestore{RestoreRequest: b, Number: index, Phase: RestoreCopying, Begun: at, Replaced: w, PriorEpoch: max(1, w.Epoch, s.Deleted[b.ID].Epoch)}
	if live {
		r.Slug, r.Name, r.AntiAffinity = w.Slug, w.Name, w.AntiAffinity
	}
	if r.holdsSlot() {
		s.reserveSlot(r.Cell, r.AntiAffinity)
	}
	maps.DeleteFunc(s.Restores, func(_ uint64, old WorkspaceRestore) bool {
		return old.Ended != 0 && old.Ended < at-restoresTTL.Microseconds()
	})
	s.Restores[index] = r
	return fmt.Sprintf("%s %s into %s, as of %s", r.ID, r.Slug, r.Cell, time.UnixMicro(r.PointTime).UTC().Format(time.RFC3339)), nil
}

// CheckRestore returns an error if a restore may not begin, whichever cell it uses.
func (s *State) CheckRestore(b RestoreRequest) error {
	if !ids.Valid(ids.Workspace, b.ID) {
		return problem.Field("backup.workspace", "%.80q is not a valid ID", b.ID)
	}
	w, live := s.LiveWorkspace(b.ID)
	timeline := max(b.MinTimeline, s.Replication[b.ID].Timeline, s.Deleted[b.ID].Timeline)
	if err := cmp.Or(s.checkNotRestoring(b.ID), checkTimeline(Workspace{Slug: cmp.Or(w.Slug, b.Slug)}, timeline), checkVersion(b.Expected, w.Version)); err != nil {
		return err
	}
	switch m, moved := s.MoveOf(b.ID); {
	case !live:
		return cmp.Or(s.checkRestoredSlug(b), s.checkNotRestoring(b.Slug), s.validateWorkspace(Workspace{Name: b.Name, Residency: b.Residency, AntiAffinity: b.AntiAffinity}))
	case !b.Replace:
		return problem.New(problem.Precond, "workspace %s exists in cell %s, and the restore would replace its data; confirm that with --replace", w.Slug, w.Cell)
	case w.State != WorkspaceActive:
		return problem.New(problem.Conflict, "cannot restore workspace %s in state %s", w.Slug, w.State)
	case moved && m.Undecided():
		return problem.New(problem.Conflict, "workspace %s is being moved; first run: parley migration cancel %d", w.Slug, m.Number)
	default:
		return nil
	}
}

func (s *State) checkRestoredSlug(b RestoreRequest) error {
	if other := s.slugs[b.Slug]; other != "" && other != b.ID {
		return problem.New(problem.Conflict, "slug %s belongs to another workspace (%s); restore the backup under a different one with --slug", b.Slug, other)
	}
	return validName("slug", b.Slug)
}

// CheckRestoreCell returns an error if b.Cell may not receive the restore.
func (s *State) CheckRestoreCell(b RestoreRequest) error {
	w, live := s.LiveWorkspace(b.ID)
	if !live {
		w = Workspace{ID: b.ID, Slug: b.Slug, AntiAffinity: b.AntiAffinity}
	}
	if err := cmp.Or(s.checkRestoredResidency(b), s.CheckNoFormerCopy(w, b.Cell), s.checkNoMoveIn(w, b.Cell)); err != nil {
		return err
	}
	_, unfinished := s.FindRestore(func(r WorkspaceRestore) bool { return r.ID == b.ID && r.Cell == b.Cell && r.Ended == 0 })
	switch {
	case unfinished, s.pendingDeletes[b.ID] == b.Cell, w.Cell == b.Cell && s.Replication[b.ID].Opening():
		return problem.New(problem.Unavailable, "cell %s has not yet completed a restore, failover or deletion of workspace %s; try again", b.Cell, w.Slug)
	case s.Replication[b.ID].HasStandbyIn(b.Cell):
		return problem.New(problem.Conflict, "cell %s has the standby of workspace %s; fail over to it, or first run: parley workspace update %s --standby none", b.Cell, w.Slug, w.Slug)
	case w.Cell == b.Cell:
		return nil
	default:
		w.Cell = b.Cell
		return s.checkPlacement(w)
	}
}

// checkNoMoveIn refuses a cell that a move still needs. The restore would void the move's remaining
// commands there, or overwrite a rollback copy that may be newer than the backup.
func (s *State) checkNoMoveIn(w Workspace, cell string) error {
	for _, n := range s.activeMoves[w.ID] {
		switch m := s.Moves[n]; {
		case m.Phase == migration.Moved && m.From == cell && w.Cell != cell:
			return problem.New(problem.Conflict, "cell %s has the copy of workspace %s that move %d left; choose another cell or first run: parley migration finalize %d", cell, w.Slug, n, n)
		case m.Phase != migration.Moved && m.From == cell, m.Phase == migration.Committed && m.To == cell:
			return problem.New(problem.Conflict, "move %d of workspace %s has not ended in cell %s; wait for it or choose another cell", n, w.Slug, cell)
		}
	}
	return nil
}

func (s *State) checkRestoredResidency(b RestoreRequest) error {
	c, ok := s.Cells[b.Cell]
	if !ok {
		return problem.New(problem.NotFound, "cell %.80q not found", b.Cell)
	}
	residency := b.Residency
	if w, live := s.LiveWorkspace(b.ID); live {
		residency = w.Residency
	}
	if len(residency) > 0 && !slices.Contains(residency, c.Region) {
		return problem.New(problem.Conflict, "cell %s is in region %s, but the workspace's data must stay in %s", c.ID, c.Region, formatNames("region", residency))
	}
	return nil
}

// restoreAt returns the restore that a step names.
func (s *State) restoreAt(b RestoreStep) (WorkspaceRestore, error) {
	r, ok := s.Restores[b.Number]
	if !ok || r.ID != b.ID {
		return r, problem.New(problem.NotFound, "restore %d not found", b.Number)
	}
	return r, nil
}

// CheckCopying returns an error unless the restore still accepts data.
func (r WorkspaceRestore) CheckCopying() error {
	switch r.Phase {
	case RestoreCopying:
		return nil
	case RestoreAborted:
		return problem.New(problem.Conflict, "restore %d of workspace %s was aborted: %s", r.Number, r.Slug, r.Why)
	default:
		return problem.New(problem.Conflict, "restore %d of workspace %s has already finished", r.Number, r.Slug)
	}
}

// finishWorkspaceRestore promotes the restored generation, like a forced failover.
func finishWorkspaceRestore(s *State, index uint64, at int64, b RestoreStep) (string, error) {
	r, err := s.restoreAt(b)
	if err != nil {
		return "", err
	}
	tombstone := s.Deleted[r.ID]
	timeline := max(r.MinTimeline, tombstone.Timeline, s.Replication[r.ID].Timeline)
	if err := cmp.Or(r.CheckCopying(), s.checkRestoredResidency(r.RestoreRequest), s.checkRestoredSlug(r.RestoreRequest), checkTimeline(Workspace{Slug: r.Slug}, timeline)); err != nil {
		return "", err
	}
	if r.holdsSlot() {
		s.releaseSlot(r.Cell, r.AntiAffinity)
	}
	w, live := s.LiveWorkspace(r.ID)
	if !live {
		w = s.revive(r, index, at)
	}
	w.Epoch = max(w.Epoch, tombstone.Epoch, r.MinEpoch)
	s.Workspaces[w.ID] = w
	loss := cellapi.Loss{Cause: cellapi.LossRestore, From: r.PointTime, Until: at, Actor: r.Actor}
	if err := s.Promote(index, at, Promotion{Workspace: r.ID, Cell: r.Cell, Generation: r.Number, Loss: loss, MinTimeline: timeline}); err != nil {
		return "", err // unreachable, because its conditions were checked above
	}
	r.Phase, r.Epoch, r.Timeline = RestoreFinished, s.Workspaces[r.ID].Epoch, s.Replication[r.ID].Timeline
	s.Restores[r.Number] = r
	return fmt.Sprintf("%s %s in %s: epoch %d, timeline %d", r.ID, r.Slug, r.Cell, r.Epoch, r.Timeline), nil
}

// revive inserts the record of a workspace that is unknown or deleted, and removes its tombstone. A
// cell that has not acknowledged the deletion is told to drop its copy instead.
func (s *State) revive(r WorkspaceRestore, index uint64, at int64) Workspace {
	if old, ok := s.Workspaces[r.ID]; ok {
		s.removeWorkspace(old)
	}
	settings, _ := s.RestoredSettings(r.RestoreRequest)
	w := Workspace{
		ID: r.ID, Slug: r.Slug, Name: r.Name, HomeRegion: s.Cells[r.Cell].Region, Residency: r.Residency, AntiAffinity: r.AntiAffinity,
		State: WorkspaceActive, Cell: r.Cell, Created: at,
		Pin: settings.Pin, Protected: settings.Protected, Limits: settings.Limits, NoStandby: settings.NoStandby,
	}
	s.Workspaces[w.ID] = w
	s.indexWorkspace(w)
	repl := s.Replication[r.ID]
	repl.Policy = settings.Standby
	if d := s.Deleted[r.ID]; !d.Told && s.Cells[d.Cell].ID != "" {
		repl.putFormer(FormerCopy{Cell: d.Cell, Version: index, Epoch: d.Epoch, Generation: d.Generation, At: at})
	}
	s.putReplication(r.ID, repl, at)
	delete(s.Deleted, r.ID)
	delete(s.pendingDeletes, r.ID)
	return w
}

func abortWorkspaceRestore(s *State, _ uint64, _ int64, b RestoreStep) (string, error) {
	r, err := s.restoreAt(b)
	if err != nil {
		return "", err
	}
	if err := r.CheckCopying(); err != nil {
		return "", err
	}
	if r.holdsSlot() {
		s.releaseSlot(r.Cell, r.AntiAffinity)
	}
	r.Phase, r.Why = RestoreAborted, b.Why
	s.Restores[r.Number] = r
	return fmt.Sprintf("%s %s: %s", r.ID, r.Slug, r.Why), nil
}

func endWorkspaceRestore(s *State, _ uint64, at int64, b RestoreStep) (string, error) {
	r, err := s.restoreAt(b)
	if err != nil {
		return "", err
	}
	if r.Phase == RestoreCopying {
		return "", problem.New(problem.Conflict, "restore %d is still running", r.Number)
	}
	r.Ended = cmp.Or(r.Ended, at)
	s.Restores[r.Number] = r
	return r.ID, nil
}
