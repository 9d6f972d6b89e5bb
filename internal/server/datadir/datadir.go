// Package datadir checks that the user of a process can use its data directory, and explains the remedy if not.
package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
)

// These limits keep the cost of Check independent of the number of uploaded files.
const (
	maxEntries       = 20_000
	maxEntriesPerDir = 2_000
)

// Access modes.
const (
	writeDir  = unix.W_OK | unix.X_OK
	useDir    = unix.R_OK | writeDir
	readWrite = unix.R_OK | unix.W_OK
)

// CheckRoot refuses root on another user's directory, because that user could not use the files that root creates. key is
// the directory's config key.
func CheckRoot(key, dir string) error {
	if owner, ok := ownerOf(dir); ok && owner != 0 && os.Geteuid() == 0 {
		return problem.Field(key, "%s belongs to user %s, who could not use the files that root creates; "+
			"run Parley as that user (`runuser -u %[2]s -- parley ...`), or run `chown -R root %s` if it always runs as root",
			dir, userName(owner), shellPath(dir))
	}
	return nil
}

// Check returns an Invalid error unless this process can create dir, or read and write it and its files. It changes nothing,
// and checks only a sample of a very large directory. key is the directory's config key.
func Check(key, dir string) error {
	return checker{key: key, dir: dir, uid: os.Geteuid()}.check()
}

// CanWrite reports whether this process can create files in dir.
func CanWrite(dir string) bool { return access(dir+"/", writeDir) == nil }

type checker struct {
	key, dir string
	uid      int
}

func (c checker) check() error {
	if info, err := os.Stat(c.dir); err != nil || !info.IsDir() {
		return c.checkCreate()
	}
	if err := c.checkFile(c.dir, useDir); err != nil {
		return err
	}
	_, err := c.walk(c.dir, maxEntries)
	return err
}

// checkCreate checks the nearest ancestor of a directory that is missing or unreachable.
func (c checker) checkCreate() error {
	at := filepath.Clean(c.dir)
	for _, err := os.Lstat(at); err != nil && at != filepath.Dir(at); _, err = os.Lstat(at) {
		at = filepath.Dir(at)
	}
	info, err := os.Stat(at)
	target, _ := os.Readlink(at) // empty unless it is a link
	var cause string
	switch {
	case err != nil && target != "":
		return problem.Field(c.key, "cannot follow the symbolic link %s to %s: %v; mount or create its target, and give user %s access to it",
			at, target, errors.Unwrap(err), userName(c.uid))
	case err != nil:
		cause = err.Error() + "; choose another directory"
	case !info.IsDir():
		cause = at + " is not a directory; choose another directory"
	default:
		switch err := access(at, writeDir); {
		case err == nil:
			return nil
		case errors.Is(err, unix.EROFS):
			cause = at + " " + readOnly
		default:
			owner, _ := ownerOf(at)
			cause = fmt.Sprintf("%s belongs to user %s: %v; choose another directory, or create it for user %s and give that user access to %[1]s",
				at, userName(owner), err, userName(c.uid))
		}
	}
	return problem.Field(c.key, "cannot create %s: %s", c.dir, cause)
}

const readOnly = "is on a read-only file system; " +
	"choose another directory, mount it writable, or add it to the systemd unit's ReadWritePaths"

// walk checks at most budget entries below dir, and returns their number. The subdirectories share the budget, so that a large
// one cannot hide the others.
func (c checker) walk(dir string, budget int) (checked int, _ error) {
	entries, err := readDir(dir, min(budget, maxEntriesPerDir))
	if err != nil {
		return 0, problem.Field(c.key, "cannot list %s: %v; check the disk and the directory's permissions", dir, errors.Unwrap(err))
	}
	var subdirs []string
	for _, entry := range entries {
		path, mode := filepath.Join(dir, entry.Name()), uint32(readWrite)
		switch ext := filepath.Ext(path); {
		case belongsToFileSystem(entry.Name()):
			continue
		case entry.IsDir():
			subdirs, mode = append(subdirs, path), useDir
		case !entry.Type().IsRegular(), ext == ".pem", ext == ".key": // operators often make keys read-only, which a rename can replace
			mode = unix.R_OK
		}
		if err := c.checkFile(path, mode); err != nil {
			return 0, err
		}
	}
	checked = len(entries)
	for i, subdir := range subdirs {
		if share := (budget - checked) / (len(subdirs) - i); share > 0 {
			n, err := c.walk(subdir, share)
			if err != nil {
				return 0, err
			}
			checked += n
		}
	}
	return checked, nil
}

// readDir returns up to n entries of dir, and none if a running process has just deleted it.
func readDir(dir string, n int) (entries []fs.DirEntry, _ error) {
	f, err := os.Open(dir)
	if err == nil {
		entries, err = f.ReadDir(n)
		_ = f.Close() // read-only
	}
	if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return entries, err
}

// belongsToFileSystem reports whether a file system creates entries with this name, which only root can use.
func belongsToFileSystem(name string) bool {
	return slices.Contains([]string{"lost+found", ".snapshot", ".snapshots", ".zfs", "aquota.user", "aquota.group"}, name)
}

// checkFile returns an error with the remedy unless this process has the given access to path.
func (c checker) checkFile(path string, mode uint32) error {
	err := access(path, mode)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if errors.Is(err, unix.EROFS) {
		return problem.Field(c.key, "%s %s", resolve(path), readOnly)
	}
	verb := "write"
	if access(path, unix.R_OK) != nil {
		verb = "read"
	}
	owner, known := ownerOf(path)
	failure := fmt.Sprintf("user %s cannot %s %s", userName(c.uid), verb, path)
	switch {
	case !known || !errors.Is(err, unix.EACCES):
		return problem.Field(c.key, "%s: %v; check the disk, the file's attributes and any symbolic link's target", failure, err)
	case owner == c.uid:
		return problem.Field(c.key, "%s, although the user owns it; run `chmod -R u+rwX %s`", failure, shellPath(c.dir))
	default:
		return problem.Field(c.key, "%s, which belongs to user %s; if Parley should run as %s, run `chown -R %[3]s %s` as root",
			failure, userName(owner), userName(c.uid), shellPath(c.dir))
	}
}

func access(path string, mode uint32) error {
	return unix.Faccessat(unix.AT_FDCWD, path, mode, unix.AT_EACCESS)
}

func ownerOf(path string) (uid int, ok bool) {
	var stat syscall.Stat_t
	err := syscall.Stat(path, &stat)
	return int(stat.Uid), err == nil
}

func userName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return strconv.Itoa(uid)
}

// resolve returns the absolute path without symbolic links, as far as it can be determined.
func resolve(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	return path
}

// shellPath returns dir as an argument for `chown -R`, which would not follow a symbolic link.
func shellPath(dir string) string {
	dir = resolve(dir)
	if strings.ContainsAny(dir, " \t\n\"'\\$`&|;<>()*?[]#~!{}") {
		return "'" + strings.ReplaceAll(dir, "'", `'\''`) + "'"
	}
	return dir
}
