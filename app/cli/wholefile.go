package cli

import (
	"errors"
	"io"
	"os"
	"path/filepath"
)

// writeWholeFile creates a file that only its owner can read. If write fails, it leaves no partial
// file, and an existing one is unchanged.
func writeWholeFile(path string, write func(io.Writer) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return usage("cannot create %s: %v", path, errors.Unwrap(err))
	}
	defer func() { _ = os.Remove(f.Name()) }() // fails once the file has been renamed
	if err := write(f); err != nil {
		_ = f.Close() // report the original error
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
