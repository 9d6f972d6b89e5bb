package controlplane

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
)

// finalAssignment plans the last round of a reconciliation, and returns W's record and the findings.
func finalAssignment(t *testing.T, v *survey) (state.Assigned, string) {
	t.Helper()
	v.state.Restore.Fence = max(v.state.Restore.Fence, v.assigned)
	p := planCorrections(v, true, time.Now())
	if len(p.Assigned) != 1 {
		t.Fatalf("no assignment; planned %q, waiting for %v", describePlan(p), p.Waiting)
	}
	return p.Assigned[0], fmt.Sprint(p.Findings)
}

func TestReconcileRetainsStandbyOfRolledBackPrimary(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stored           uint64 // the primary's assignment version
		seeded, retained bool
	}{
		"primary never had a standby": {0, true, true},
		"primary predates it":         {9, true, true},
		"standby was removed":         {11, true, false},
		"standby is not seeded":       {9, false, false},
	} {
		a, findings := finalAssignment(t, surveyOf(map[string]cellapi.Holding{
			"a": {State: "open", Epoch: 1, Generation: 1, Assigned: c.stored},
			"b": {
				State: "copy", Role: cellapi.RoleStandby, Epoch: 1, Generation: 10, Owner: "a", Assigned: 100, Seeded: c.seeded,
				Standby: cellapi.Standby{ID: 10, Cell: "b", Generation: 10, Status: cellapi.StandbyReady},
			},
		}))
		if len(a.Former) != 1 || a.Former[0].Retained != c.retained || strings.Contains(findings, "cell b retains a copy") != c.retained {
			t.Errorf("%s: former copies %+v with findings %s, want retained = %v", name, a.Former, findings, c.retained)
		}
		if reverted := a.Timeline > 0 && a.Loss.Cause != ""; a.Cell != "a" || reverted != c.retained {
			t.Errorf("%s: cell %s serves timeline %d with loss %q", name, a.Cell, a.Timeline, a.Loss.Cause)
		}
	}
}
