package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"
)

// Replace writes a small file atomically and durably: a reader, or a process that starts after a
// power failure, sees either the old or the new content. The umask applies to mode.
func Replace(name string, content []byte, mode fs.FileMode) error {
	return ReplaceWith(name, mode, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}

// ReplaceWith is Replace for content that write produces.
func ReplaceWith(name string, mode fs.FileMode, write func(io.Writer) error) error {
	// The temporary file stays beside the target, because the content may be secret.
	dir := filepath.Dir(name)
	f, err := renameio.NewPendingFile(name, renameio.WithTempDir(dir), renameio.WithPermissions(mode))
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = f.CloseAtomicallyReplace()
	}
	if err != nil {
		return errors.Join(err, f.Cleanup())
	}
	return SyncDir(dir)
}

// SyncDir makes the creation, renaming and removal of the files in a directory durable.
func SyncDir(dir string) error {
	AwaitWritable()
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
