package pebbledb_test

import (
	"testing"
	"time"

	"parley/internal/celltest"
	"parley/internal/checkpoint"
	"parley/internal/checkpoint/checkpointtest"
)

func TestCheckpoints(t *testing.T) {
	t.Parallel()
	checkpointtest.Run(t, celltest.OpenStore(t, time.Now).Log().(checkpoint.Store))
}
