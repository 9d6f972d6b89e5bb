package randomtest_test

import (
	"testing"

	"parley/internal/randomtest"
)

func TestSeed(t *testing.T) {
	t.Setenv("SEED", "")
	if first, second := randomtest.Seed(t), randomtest.Seed(t); first == second {
		t.Error("Seed returned the same value twice")
	}
	t.Setenv("SEED", "18446744073709551615")
	if randomtest.Seed(t) != 1<<64-1 {
		t.Error("Seed ignored the SEED variable")
	}
}
