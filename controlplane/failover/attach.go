package failover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/migration"
)

// moveGrace is how long a running move may keep a workspace from getting a standby. Most moves end sooner.
const moveGrace = 30 * time.Second

// changesStandby reports whether an entry type attaches or detaches standbys.
func changesStandby(t state.Type) bool {
	return needsPlacement(t) || t == state.ReuseCopy || t == state.RewindStandby || t == state.DetachStandby
}

func needsPlacement(t state.Type) bool { return t == state.AttachStandby || t == state.ReplaceStandby }

// changeStandbys proposes the steps that can apply, and aborts the moves that leave a workspace unprotected. It returns the
// reason for each workspace whose step cannot apply.
func (d *Driver) changeStandbys(ctx context.Context, l lane, steps []state.Step) (refused map[string]string) {
	health, refused := d.Health(), map[string]string{}
	if needsPlacement(l.entry) {
		d.chooseCells(steps, health)
	}
	var idle, busy []state.Step
	var aborts []migration.Advance
	d.world.Read(func(s *state.State) {
		for _, step := range steps {
			w := s.Workspaces[step.ID]
			m, _ := s.MoveOf(w.ID)
			if err := checkCell(s, w, l.entry, step.Cell); err != nil {
				refused[w.ID] = problem.Show(err)
				continue
			}
			switch err := s.CheckOperations(w, step.Cell); {
			case err == nil && s.CanAttach(w):
				idle = append(idle, step)
			case err == nil:
				busy = append(busy, step)
			case mustYield(m, s.Replication[w.ID], time.Now()) && health[w.Cell].Up(): // otherwise its copy may be the last one
				aborts = append(aborts, migration.Advance{Workspace: w.ID, Number: m.Number, To: migration.Aborted, Why: whyYielded(m)})
			default:
				refused[w.ID] = problem.Show(err)
			}
		}
	})
	for _, a := range aborts { // the planner then proposes the step again
		if d.propose(ctx, state.AdvanceMove, a) {
			d.log.Warn("aborted a move that left its workspace without a standby", "workspace", a.Workspace, "move", a.Number, "why", a.Why)
		}
	}
	_ = d.proposeSteps(ctx, l.entry, idle, l.why) // the planner proposes them again
	if err := d.proposeSteps(ctx, state.Concurrent(l.entry), busy, l.why); problem.Is(err, problem.Precond) {
		for _, step := range busy {
			refused[step.ID] = "the workspace is being moved or restored, and " + problem.Show(err)
		}
	}
	return refused
}

// checkCell returns an error unless the cell that placement has chosen for a step can take a new standby.
func checkCell(s *state.State, w state.Workspace, t state.Type, cell string) error {
	if !needsPlacement(t) {
		return nil
	}
	var err error = problem.New(problem.Conflict, "no cell is eligible for a new standby")
	if s.CellClosed(cell) {
		return problem.New(problem.Conflict, "cell %s is drained", cell)
	} else if cell != "" {
		err = s.CheckStandbyCell(w, cell)
	}
	target := s.OperationTarget(w)
	if err != nil && target != "" && cmp.Or(cell, target) == target { // its own copy may have taken the cell's last slot
		return problem.New(problem.Conflict, "%s; %s", problem.Show(err), problem.Show(s.CheckOperations(w, target)))
	}
	return err
}

// mustYield reports whether a move that prevents a new standby must be aborted.
func mustYield(m migration.Move, r state.Replication, now time.Time) bool {
	since, running := m.Since(now)
	return m.Phase == migration.Copying && !r.Standby.Ready() && (!running || now.Sub(since) >= moveGrace)
}

func whyYielded(m migration.Move) string {
	if m.Swap {
		return fmt.Sprintf("the standby in cell %s had to be replaced", m.To)
	}
	return fmt.Sprintf("the workspace had no ready standby, and needed cell %s for one", m.To)
}

// chooseCells fills in the cells that placement chooses. The target of a move or restore is the last resort.
func (d *Driver) chooseCells(steps []state.Step, health map[string]Health) {
	var failing []string
	for cell, h := range health {
		if !h.FailingSince.IsZero() {
			failing = append(failing, cell)
		}
	}
	type avoided struct{ standby, target string }
	open, chosen := map[avoided][]string{}, map[string]string{}
	d.world.Read(func(s *state.State) {
		for _, step := range steps {
			if step.Cell == "" {
				key := avoided{s.Replication[step.ID].Newest().Cell, s.OperationTarget(s.Workspaces[step.ID])}
				open[key] = append(open[key], step.ID)
			}
		}
	})
	for key, ids := range open {
		avoid := append(slices.Clip(failing), key.standby)
		maps.Copy(chosen, d.world.Choose(ids, append(slices.Clip(avoid), key.target)))
		if ids = slices.DeleteFunc(ids, func(id string) bool { return chosen[id] != "" }); len(ids) > 0 && key.target != "" {
			maps.Copy(chosen, d.world.Choose(ids, avoid))
		}
	}
	for i, step := range steps {
		steps[i].Cell = cmp.Or(step.Cell, chosen[step.ID])
	}
}
