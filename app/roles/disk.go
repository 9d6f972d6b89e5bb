package roles

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"parley/internal/link"
	"parley/internal/problem"
)

// Own makes a node's directory, and takes it for this process and this node alone,
// until release.
func Own(dir, node string) (release func(), err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, problem.Wrap(err, problem.Internal, "the directory %s can't be made", dir)
	}
	return lock(dir, node)
}

// lockPrivateDir is Own for a role, whose files hold conversations and keys: they are nobody else's to read.
func lockPrivateDir(dir, node string, log *slog.Logger) (release func(), err error) {
	if release, err = Own(dir, node); err != nil {
		return nil, err
	}
	if err := restrictPermissions(dir); err != nil {
		log.Warn("other users of this machine can read what is in the role's directory, and that can't be changed: make the role's user its owner", "dir", dir, "err", err)
	}
	return release, nil
}

// groupOtherPerms is what others may not do.
const groupOtherPerms = 0o077

// restrictPermissions has the process make no files that others can read, and closes those of a directory
// that an earlier build has made.
func restrictPermissions(dir string) error {
	unix.Umask(groupOtherPerms)
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // it was only looked through
	return fs.WalkDir(root.FS(), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type()&fs.ModeSymlink == 0 {
			var info fs.FileInfo
			if info, err = d.Info(); err == nil && info.Mode().Perm()&groupOtherPerms != 0 {
				err = root.Chmod(path, info.Mode().Perm()&^groupOtherPerms)
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // it has gone meanwhile
			return nil
		}
		return err
	})
}

// ownerFile names the node that a directory belongs to.
const ownerFile = "owner"

func wrongOwnerError(dir, owner, node string) error {
	return problem.Field("dir", "%s belongs to %s, and this is %s: give each its own, or an empty one", dir, owner, node)
}

// lock takes a directory that is there: two of one kind on a directory would undo
// each other's work, and a directory of another node holds another node's past.
func lock(dir, node string) (unlock func(), err error) {
	file := filepath.Join(dir, ownerFile)
	f, err := os.OpenFile(file, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "dir: %s can't be written", file)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close())
		}
	}()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, problem.Wrap(err, problem.Conflict, "dir: another process runs on %s", dir)
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "dir: %s can't be read", file)
	}
	switch owner := strings.TrimSpace(string(b)); owner {
	case node:
	case "":
		if _, err := f.WriteString(node + "\n"); err != nil {
			return nil, problem.Wrap(err, problem.Internal, "dir: %s can't be written", file)
		}
	default:
		return nil, wrongOwnerError(dir, owner, node)
	}
	return func() { _ = f.Close() }, nil // which lets go of the lock
}

// resetKey is the node's key for stateless resets: made once, kept in a file.
func resetKey(dir string) (*link.ResetKey, error) {
	file := filepath.Join(dir, "reset-key")
	k := new(link.ResetKey)
	b, err := os.ReadFile(file)
	switch {
	case err == nil && len(b) == len(k):
		copy(k[:], b)
		return k, nil
	case err == nil:
		return nil, problem.New(problem.Internal, "%s has %d bytes in place of %d: remove it", file, len(b), len(k))
	case !errors.Is(err, fs.ErrNotExist):
		return nil, problem.Wrap(err, problem.Internal, "%s can't be read", file)
	}
	_, _ = rand.Read(k[:]) // never fails
	if err := os.WriteFile(file, k[:], 0o600); err != nil {
		return nil, problem.Wrap(err, problem.Internal, "%s can't be written", file)
	}
	return k, nil
}
