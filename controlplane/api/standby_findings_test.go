package api

import (
	"strings"
	"testing"
	"time"

	"parley/controlplane/failover"
	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
)

func TestDescribeStalledStandbys(t *testing.T) {
	t.Parallel()
	now := time.Now()
	failing := cellapi.AssignmentState{Copy: &cellapi.CopyProgress{Trouble: "disk full"}}
	for name, c := range map[string]struct {
		cell     string
		progress failover.Progress
		busy     bool // another standby in the cell is being seeded
		down     bool
		obstacle string
		want     string
	}{
		"seeding":                {cell: "b", progress: failover.Progress{Advanced: now.Add(-time.Minute)}},
		"waiting for another":    {cell: "b", busy: true},
		"stalled":                {cell: "b", progress: failover.Progress{Advanced: now.Add(-time.Hour)}, want: "makes no progress"},
		"failing beside another": {cell: "b", progress: failover.Progress{State: failing}, busy: true, want: "last 10m0s; disk full; see"},
		"its cell is down":       {cell: "b", progress: failover.Progress{Advanced: now}, down: true, want: "b is unavailable (timeout)"},
		"unplaced":               {progress: failover.Progress{Error: "b: no,\nit is cordoned"}, want: "b: no, it is cordoned; see"},
		"a cell is free":         {cell: "b", down: true, want: "repair it, or run `parley workspace update acme --standby CELL`"},
		"no cell is free":        {cell: "b", down: true, obstacle: "c retains a copy", want: "cannot be replaced, because c retains"},
		"unplaced by a move":     {obstacle: "move 7 is copying", want: "last 10m0s; move 7 is copying"},
		"stalled in a swap":      {cell: "b", obstacle: "move 7 swaps", want: "cause; it cannot be replaced, because move 7 swaps"},
	} {
		health := map[string]failover.Health{}
		if c.down {
			health["b"] = failover.Health{FailingSince: now, Error: "timeout"}
		}
		u := unreadyStandby{slug: "acme", primary: "a", standby: state.Standby{Cell: c.cell}, progress: c.progress}
		u.since = now.Add(-10 * time.Minute)
		obstacle := func(string) string { return c.obstacle }
		got := strings.Join(describeStalledStandbys([]unreadyStandby{u}, map[string]bool{"b": c.busy}, health, now, obstacle), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
