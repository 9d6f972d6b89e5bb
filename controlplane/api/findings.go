package api

import (
	"fmt"
	"maps"
	"slices"

	"parley/controlplane/node"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/server/repairs"
	"parley/internal/topology"
	"parley/regions"
)

// addFindings adds the stalled standbys, locked workspaces and failing jobs to a health report. Alerts identify a problem by
// its text up to the first colon or semicolon, so that part must not change while the problem lasts.
func (a *Server) addFindings(out *controlv1.GetHealthResponse, loads map[topology.CellID]regions.Load) {
	out.Problems = slices.Concat(out.GetProblems(), a.standbyFindings(), a.rebalanceFindings())
	a.n.FSM.Read(func(s *state.State) {
		out.Problems = append(out.Problems, restoreFindings(s)...)
		for _, c := range state.Sorted(s.Cells, "", len(s.Cells)) {
			load := loads[topology.CellID(c.ID)]
			out.Problems = slices.Concat(out.GetProblems(), lockFindings(s, load), offboardingFindings(s, load), jobFindings(load))
			for _, w := range lockedIn(s, load) {
				out.Locked = append(out.Locked, w.ID)
			}
			if load.FileStoreRefusal != "" {
				out.Problems = append(out.Problems, "cell "+c.ID+" cannot store or delete files: "+load.FileStoreRefusal)
			}
			if load.Repaired != "" {
				out.Warnings = append(out.Warnings, repairs.Describe("cell "+c.ID, load.Repaired))
			}
		}
	})
}

// addMachineFindings adds the machines' repairs, and a rotation of the CA that has not finished.
func (a *Server) addMachineFindings(out *controlv1.GetHealthResponse, survey node.MachineSurvey) {
	if own := a.n.Status().Repaired; len(survey) == 0 && own != "" {
		out.Warnings = append(out.Warnings, repairs.Describe("this machine", own))
	}
	for _, m := range survey {
		if m.NoContact != "" && !m.Stopping {
			out.Problems = append(out.Problems, "machine "+m.Name+" reaches no control machine: "+m.NoContact+
				"; check the firewall between them")
		}
		if m.Status.Repaired != "" {
			out.Warnings = append(out.Warnings, repairs.Describe("machine "+m.Name, m.Status.Repaired))
		}
	}
	out.Warnings = slices.Concat(out.GetWarnings(), a.duplicateFindings(survey), a.joinTokenFindings())
	a.addRotationFindings(out, survey)
}

// lockedIn returns the workspaces of a cell that wait for a review.
func lockedIn(s *state.State, load regions.Load) (locked []state.Workspace) {
	for _, id := range load.Locked {
		if w := s.Workspaces[string(id)]; w.Cell == string(load.Cell) && w.State == state.WorkspaceActive {
			locked = append(locked, w)
		}
	}
	return locked
}

func lockFindings(s *state.State, load regions.Load) (findings []string) {
	for _, w := range lockedIn(s, load) {
		findings = append(findings, fmt.Sprintf("workspace %s is locked: it may have lost changes, and its users cannot sign in; "+
			"run `parley workspace review %[1]s`, and then `parley workspace unlock %[1]s`", w.Slug))
	}
	return findings
}

// offboardingFindings describes the workspaces of a cell in which a person who has left may keep access.
func offboardingFindings(s *state.State, load regions.Load) (findings []string) {
	for _, id := range slices.Sorted(maps.Keys(load.Offboarding)) {
		if w := s.Workspaces[string(id)]; w.Cell == string(load.Cell) && w.State == state.WorkspaceActive {
			findings = append(findings, fmt.Sprintf("users who leave workspace %s may keep their access: %s; run: parley directory review --workspace %[1]s", w.Slug, load.Offboarding[id]))
		}
	}
	return findings
}

// jobFindings describes the background jobs of a cell that keep failing.
func jobFindings(load regions.Load) (findings []string) {
	for _, job := range slices.Sorted(maps.Keys(load.FailingJobs)) {
		findings = append(findings, fmt.Sprintf("background job %s of cell %s keeps failing: %s; "+
			"fix that cause, and the cell retries by itself", job, load.Cell, load.FailingJobs[job]))
	}
	return findings
}
