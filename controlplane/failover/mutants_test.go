//go:build failpoints

package failover_test

import (
	"strings"
	"testing"

	"parley/internal/failpoint"
)

// TestMutants removes each guard of the control plane in turn; some schedule must then fail.
// StaleReady and MoveAheadOfCopy need interleavings that random schedules rarely produce, so they
// have their own tests.
func TestMutants(t *testing.T) { //nolint:paralleltest // mutants are global
	for _, name := range []string{
		failpoint.JoinNoPass, failpoint.PromoteUnready, failpoint.MoveSurvives, failpoint.KeepTimeline,
		failpoint.DropRetained, failpoint.InheritReady,
	} {
		t.Run(name, func(t *testing.T) {
			undo, err := failpoint.Set(failpoint.Order{Name: name, Do: "mutate"})
			if err != nil {
				t.Fatal(err)
			}
			defer undo()
			for seed := range uint64(500) {
				if err := runSchedule(t, seed, map[string]int{}); err != nil {
					reason, _, _ := strings.Cut(err.Error(), "\n")
					t.Logf("seed %d: %s", seed, reason)
					return
				}
			}
			t.Error("no schedule fails without this guard")
		})
	}
}

func TestMoveAheadOfCopyMutant(t *testing.T) { //nolint:paralleltest // mutants are global
	undo, err := failpoint.Set(failpoint.Order{Name: failpoint.MoveAheadOfCopy, Do: "mutate"})
	if err != nil {
		t.Fatal(err)
	}
	defer undo()
	if moveAfterUnconfirmedChange(t) == nil {
		t.Error("the test of this guard passes without it")
	}
}
