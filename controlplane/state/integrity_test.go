package state_test

import (
	"testing"

	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// scrubbed records a scrub of workspace w1's copy in a cell.
func (p protected) scrubbed(cell string, r cellapi.ScrubResult) {
	r.Workspace, r.Generation = topology.WorkspaceID(w1), topology.Generation(p.Workspaces[w1].Generation)
	if b := p.Replication[w1].Standby; b.Cell == cell {
		r.Generation, r.Standby = topology.Generation(b.Generation), topology.StandbyID(b.ID)
	}
	p.do(state.Note, state.NoteBody{Integrity: &state.IntegrityBody{Reports: []state.ScrubReport{{Cell: cell, Results: []cellapi.ScrubResult{r}}}}})
}

// compared records that the primary and the standby have passed a scrub, with a result for the former copy in cell a.
func (p protected) compared(result cellapi.FormerResult) {
	f, _ := p.Replication[w1].FormerIn("a")
	result.Cell, result.Version, result.Epoch = "a", f.Version, topology.Epoch(p.Workspaces[w1].Epoch)
	p.scrubbed("u", cellapi.ScrubResult{Former: &[]cellapi.FormerResult{result}})
	p.scrubbed("v", cellapi.ScrubResult{})
}

// succeed fails the workspace over to cell u, and gives it a standby in cell v.
func (p protected) succeed() {
	p.do(state.CreateCell, state.Cell{ID: "v", Region: "us"})
	p.do(state.Failover, state.FailoverBody{From: "a", To: "u"})
	p.do(state.CellTold, p.step(w1, "u"))
	p.ready(w1, "v")
}

func TestMayDelete_NeedsAWholeComparisonWithoutFindings(t *testing.T) {
	t.Parallel()
	for result, want := range map[cellapi.FormerResult]bool{
		{Whole: true}: true, {}: false, {Whole: true, Error: "down"}: false, {Whole: true, Lost: "a post"}: false, {Whole: true, Differs: "a row"}: false,
	} {
		p := newProtected(t)
		p.ready(w1, "u")
		p.succeed()
		if p.compared(result); p.MayDelete(w1, "a") != want {
			t.Errorf("after the comparison %+v, got %t", result, !want)
		}
	}
}

func TestDispute_LastsUntilAnOperatorTrustsThePrimary(t *testing.T) {
	t.Parallel()
	p := newProtected(t)
	p.ready(w1, "u")
	p.scrubbed("u", cellapi.ScrubResult{Differs: "a row"})
	p.succeed()
	if p.compared(cellapi.FormerResult{Whole: true}); p.restored().DisputeOf(w1).Text == "" || p.MayDelete(w1, "a") {
		t.Fatal("the comparison with a clone has ended the finding")
	}
	p.do(state.Note, state.NoteBody{Integrity: &state.IntegrityBody{Workspaces: []string{w1}, TrustPrimary: true}})
	p.do(state.Note, state.NoteBody{Integrity: &state.IntegrityBody{Answered: []string{w1}, BeganIndex: p.Index + 1}})
	if p.compared(cellapi.FormerResult{Whole: true}); !p.MayDelete(w1, "a") {
		t.Errorf("the finding is %+v", p.DisputeOf(w1))
	}
}
