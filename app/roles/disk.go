package roles

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
	"parley/internal/server/datadir"
	"parley/internal/transport/link"
)

// Own creates dir and locks it exclusively for this process and node until release is called.
func Own(dir, node string) (release func(), err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot create directory %s: %v", dir, unwrapPathError(err))
	}
	return lock(dir, node)
}

// lockPrivateDir is like Own, but first checks that this user can use dir. It also restricts file permissions, because a
// role's files contain messages and keys.
func lockPrivateDir(dir, node string, log *slog.Logger) (release func(), err error) {
	if err := errors.Join(datadir.CheckRoot("dir", dir), datadir.Check("dir", dir)); err != nil {
		return nil, err
	}
	if release, err = Own(dir, node); err != nil {
		return nil, err
	}
	if err := restrictPermissions(dir); err != nil {
		log.Warn("failed to restrict data directory permissions, so other local users can read it; make the service user its owner", "dir", dir, "err", err)
	}
	return release, nil
}

// groupOtherPerms masks the permission bits for group and others.
const groupOtherPerms = 0o077

// restrictPermissions sets the umask so that new files are private, and removes group and other
// access from files that older versions created in dir.
func restrictPermissions(dir string) error {
	unix.Umask(groupOtherPerms)
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // nothing to flush
	return fs.WalkDir(root.FS(), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && path == filesSubdir && d.IsDir() { // always private, and too large to walk at startup
			return fs.SkipDir
		}
		if err == nil && d.Type()&fs.ModeSymlink == 0 {
			var info fs.FileInfo
			if info, err = d.Info(); err == nil && info.Mode().Perm()&groupOtherPerms != 0 {
				err = root.Chmod(path, info.Mode().Perm()&^groupOtherPerms)
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // removed concurrently
			return nil
		}
		return err
	})
}

// ownerFile names the node that a directory belongs to.
const ownerFile = "owner"

func wrongOwnerError(dir, owner, node string) error {
	return problem.Field("dir", "%s belongs to %s, not %s; use a separate or empty directory for each node", dir, owner, node)
}

// lock locks an existing directory and verifies its owner. This prevents two processes from
// overwriting each other's data, and a node from starting with another node's state.
func lock(dir, node string) (unlock func(), err error) {
	file := filepath.Join(dir, ownerFile)
	f, err := os.OpenFile(file, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "dir: cannot write %s: %v", file, unwrapPathError(err))
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close())
		}
	}()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, problem.Wrap(err, problem.Conflict, "dir: %s is locked by another process", dir)
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "dir: cannot read %s: %v", file, unwrapPathError(err))
	}
	switch owner := ownerName(b); owner {
	case node:
	case "":
		if _, err := f.WriteString(node + "\n"); err != nil {
			return nil, problem.Wrap(err, problem.Internal, "dir: cannot write %s: %v", file, unwrapPathError(err))
		}
	default:
		return nil, wrongOwnerError(dir, owner, node)
	}
	return func() { _ = f.Close() }, nil // closing releases the lock
}

// resetKey loads the node's QUIC stateless reset key, generating it on first use.
func resetKey(dir string) (*link.ResetKey, error) {
	file := filepath.Join(dir, "reset-key")
	k := new(link.ResetKey)
	b, err := os.ReadFile(file)
	switch {
	case err == nil && len(b) == len(k):
		copy(k[:], b)
		return k, nil
	case err == nil:
		return nil, problem.New(problem.Internal, "reset key %s has %d bytes, expected %d; delete the file to regenerate it", file, len(b), len(k))
	case !errors.Is(err, fs.ErrNotExist):
		return nil, problem.Wrap(err, problem.Internal, "cannot read %s", file)
	}
	_, _ = rand.Read(k[:]) // never fails
	if err := os.WriteFile(file, k[:], 0o600); err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot write %s", file)
	}
	return k, nil
}
