// Package randomtest makes randomized tests reproducible.
package randomtest

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Seed returns $SEED if it is set, and a random seed otherwise. It logs the command that reproduces
// the run.
func Seed(tb testing.TB) uint64 {
	tb.Helper()
	seed := rand.Uint64()
	if given := os.Getenv("SEED"); given != "" {
		var err error
		if seed, err = strconv.ParseUint(given, 10, 64); err != nil {
			tb.Fatalf("SEED: %v", err)
		}
	}
	tb.Logf("to reproduce: SEED=%d go test -run '^%s$'", seed, tb.Name())
	return seed
}
