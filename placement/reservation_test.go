package placement_test

import (
	"testing"

	"parley/placement"
)

func TestMoveChecksReservationOfStandby(t *testing.T) {
	for name, tc := range map[string]struct {
		standby placement.Cell
		want    []string
	}{
		"rises beyond the limit": {
			cell("eu-3", backs("eu-1", 400), backs("eu-2", 401)),
			[]string{"cell eu-3 has its standby and could not take over after a failure: connections: 0 in use and 401 reserved for failovers plus 400 expected exceeds 800 (1000 minus 20% headroom)"},
		},
		"rises to the limit":      {cell("eu-3", backs("eu-1", 400), backs("eu-2", 400)), nil},
		"stays beyond the limit":  {cell("eu-3", backs("eu-1", 400), backs("eu-4", 900)), nil},
		"is for the whole region": {cell("us-1", in("us"), backs("eu-1", 400), backs("eu-2", 500)), nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := placement.State{Cells: []placement.Cell{cell("eu-1"), cell("eu-2"), tc.standby}}
			d := placement.Decide(s, placement.Request{Workspace: "W1", Primary: "eu-1", Standby: tc.standby.ID, Expected: placement.Load{Connections: 400}})
			wantReasons(t, verdictOf(t, d, "eu-2"), tc.want...)
			wantReasons(t, verdictOf(t, d, "eu-1"))
		})
	}
}
