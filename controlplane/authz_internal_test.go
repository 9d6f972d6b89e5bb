package controlplane

import (
	"testing"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// TestRights_OfEachCall: who adds a call says which operator tokens are good for it.
func TestRights_OfEachCall(t *testing.T) {
	needs := requiredScopes()
	calls := controlv1.File_parley_control_v1_control_proto.Services().ByName("ControlService").Methods()
	for i := range calls.Len() {
		name := string(calls.Get(i).Name())
		if _, ok := needs[name]; !ok {
			t.Errorf("no scope is named for %s", name)
		}
		delete(needs, name)
	}
	if len(needs) > 0 {
		t.Errorf("there are no such calls: %v", needs)
	}
}
