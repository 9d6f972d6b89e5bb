package provider

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/google/renameio/v2"

	"parley/internal/disk"
)

// replaceSecretFile atomically writes the secret that issue returns to a file that only its owner can read. It calls issue
// only once it has a temporary file, so that a bad path cannot lose the secret. After a failure, an existing file is unchanged.
func replaceSecretFile(name string, issue func() (string, error)) error {
	if target, err := filepath.EvalSymlinks(name); err == nil { // keep the link
		name = target
	}
	dir := filepath.Dir(name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := renameio.NewPendingFile(name, renameio.WithTempDir(dir), renameio.WithStaticPermissions(0o600))
	if err != nil {
		return err
	}
	defer func() { _ = f.Cleanup() }() // does nothing after the replacement
	if existing, err := os.Lstat(name); err == nil {
		if !existing.Mode().IsRegular() {
			return fmt.Errorf("%s is neither a regular file nor a link to one; choose another path", name)
		}
		if err := copyOwner(f.File, existing); err != nil {
			return fmt.Errorf("keep the owner of %s: %w", name, err)
		}
	}
	secret, err := issue()
	if err != nil {
		return err
	}
	if _, err := f.WriteString(secret + "\n"); err != nil {
		return err
	}
	if err := f.CloseAtomicallyReplace(); err != nil {
		return err
	}
	return disk.SyncDir(dir)
}

// copyOwner gives f the owner of another file, so that the service that read that file can read f.
func copyOwner(f *os.File, from fs.FileInfo) error {
	if stat, ok := from.Sys().(*syscall.Stat_t); ok && int(stat.Uid) != os.Geteuid() {
		return f.Chown(int(stat.Uid), int(stat.Gid))
	}
	return nil
}
