// Package checkpointtest is the conformance suite of checkpoint.Store.
package checkpointtest

import (
	"maps"
	"math"
	"testing"
	"time"

	"parley/internal/checkpoint"
	"parley/internal/testutil"
)

// Run tests a store that has no checkpoints.
func Run(t *testing.T, s checkpoint.Store) {
	t.Helper()
	expect := func(when string, want map[int32]int64, keys ...int32) {
		t.Helper()
		if got, err := s.Checkpoints(t.Context(), keys...); err != nil || got == nil || !maps.Equal(got, want) {
			t.Fatalf("%s: got %v, %v; want %v", when, got, err, want)
		}
	}
	const top = math.MaxInt32
	past := time.Now().Add(-time.Hour).UnixMicro()
	expect("at first", nil)
	testutil.Must(t, s.RaiseCheckpoints(t.Context(), map[int32]int64{4: past, 255: past + 1, top: past + 2}))
	testutil.Must(t, s.RaiseCheckpoints(t.Context(), map[int32]int64{4: past + 9, top: past}))
	expect("after a higher and a lower value", map[int32]int64{4: past + 9, 255: past + 1, top: past + 2})
	expect("by key", map[int32]int64{4: past + 9, top: past + 2}, 4, 8, top)
	testutil.Must(t, s.DeleteCheckpoints(t.Context(), []int32{4, 8, top}))
	expect("after a deletion", map[int32]int64{255: past + 1})
}
