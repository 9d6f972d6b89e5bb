//go:build failpoints

package state_test

import (
	"testing"

	"parley/internal/failpoint"
)

func TestStaleReadyMutant(t *testing.T) { //nolint:paralleltest // mutants are global
	undo, err := failpoint.Set(failpoint.Order{Name: failpoint.StaleReady, Do: "mutate"})
	if err != nil {
		t.Fatal(err)
	}
	defer undo()
	if !staleReady(t) {
		t.Error("the test of this guard passes without it")
	}
}
