package serve

import (
	"errors"
	"os"
	"path/filepath"

	"parley/internal/problem"
	"parley/internal/server/datadir"
)

// EnsureTempDir points TMPDIR into the data directory if the process cannot write temporary files, as on a read-only root file
// system. Port allocation and imports need them. Call it before Run.
func EnsureTempDir(data string) error {
	if datadir.CanWrite(os.TempDir()) {
		return nil
	}
	if err := checkDataDir(data); err != nil {
		return err
	}
	dir := filepath.Join(data, "tmp")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return problem.Field("data", "cannot create %s: %v; set TMPDIR to a writable directory", dir, errors.Unwrap(err))
	}
	return os.Setenv("TMPDIR", dir)
}
