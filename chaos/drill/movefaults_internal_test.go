package drill

import (
	"testing"

	"parley/internal/topology"
)

// The swarm's workspace visits every cell, and every fault occurs in more than one kind of round.
func TestMoveDrill_CoversAllCellsAndFaults(t *testing.T) {
	w := &cluster{layout: &layout{}}
	for _, id := range []topology.RegionID{"eu", "us"} {
		w.regions = append(w.regions, region{id: id, cell: cell{id: topology.CellID(id + "-1")}, spare: []cell{{id: topology.CellID(id + "-2")}}})
	}
	tr := moveDrill{cluster: w, last: moveStatus{Phase: "stayed", From: "eu-1"}}
	been := map[topology.CellID]int{}
	type met struct{ ahead, back bool }
	seen := map[string]map[met]bool{}
	for _, m := range moveFaults() {
		seen[m.name] = map[met]bool{}
	}
	for i := range fullRounds {
		l := tr.plan(i, map[string]placement{swarmWorkspace: {Cell: tr.last.finalCell()}})
		if l.from.id == l.to.id || l.rollback && string(l.to.id) != tr.last.From {
			t.Fatalf("round %d moves from %s to %s, rollback: %v", i, l.from.id, l.to.id, l.rollback)
		}
		been[l.to.id]++
		if l.fault != nil {
			seen[l.fault.name][met{l.preCopy, l.rollback}] = true
		}
		tr.last = moveStatus{Phase: "moved", From: string(l.from.id), To: string(l.to.id)}
	}
	if len(been) != 4 {
		t.Errorf("visited cells %v, want all 4", been)
	}
	for name, how := range seen {
		if len(how) < 2 {
			t.Errorf("fault %s occurs only in rounds of kind %v", name, how)
		}
	}
}
