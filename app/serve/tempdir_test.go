package serve

import (
	"os"
	"path/filepath"
	"testing"

	"parley/internal/testkit/testutil"
	"parley/internal/transport/freeport"
)

func TestEnsureTempDir(t *testing.T) {
	writable, data := t.TempDir(), filepath.Join(t.TempDir(), "data")
	for temp, want := range map[string]string{writable: writable, filepath.Join(writable, "missing"): filepath.Join(data, "tmp")} {
		t.Setenv("TMPDIR", temp)
		testutil.Must(t, EnsureTempDir(data))
		if _, err := freeport.Next(t.Context()); err != nil || os.TempDir() != want {
			t.Errorf("with TMPDIR=%s, temporary files are in %s (%v), want %s", temp, os.TempDir(), err, want)
		}
	}
}
