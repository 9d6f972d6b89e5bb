package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"parley/chaos/drill"
)

// Each command keeps what is around its table; a file without a place for that is the
// table's alone.
func TestWrite_KeepsThePageAround(t *testing.T) {
	begins, ends := tableMarkers("make e2e-engines")
	other, otherEnds := tableMarkers("make e2e")
	head := "before\n" + other + "kept\n" + otherEnds + "between\n"
	file := filepath.Join(t.TempDir(), "page.md")
	read := func(file string) string {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	if err := os.WriteFile(file, []byte(head+begins+"old\n"+ends+"after\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 { // a second run finds the lines again
		if err := writeResults(file, []drill.Result{{Drill: drill.Drills()[0]}}, drill.Config{Engines: "x"}, "c0ffee"); err != nil {
			t.Fatal(err)
		}
		got := read(file)
		if !strings.HasPrefix(got, head+begins+"Written by `make e2e-engines`") || strings.Count(got, "c0ffee") != 1 || !strings.HasSuffix(got, ends+"after\n") || strings.Contains(got, "old") {
			t.Fatalf("the page is\n%s", got)
		}
	}
	file = filepath.Join(t.TempDir(), "new.md")
	if err := writeResults(file, nil, drill.Config{}, "c0ffee"); err != nil {
		t.Fatal(err)
	}
	if got := read(file); !strings.HasPrefix(got, other+"Written by `make e2e`") || !strings.HasSuffix(got, otherEnds) {
		t.Fatalf("the page is\n%s", got)
	}
}
