package launch

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
)

// LockDir creates a directory for prepared data, and returns its absolute path. No other benchmark can use it until the
// caller closes lock.
func LockDir(dir string) (path string, lock *os.File, err error) {
	if path, err = filepath.Abs(dir); err == nil {
		err = os.MkdirAll(path, 0o700)
	}
	if err == nil {
		lock, err = os.Open(path)
	}
	if err != nil {
		return "", nil, problem.Wrap(err, problem.Unavailable, "cannot create the directory for the prepared data: %v", err)
	}
	if unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		err := problem.New(problem.Conflict, "another benchmark is using %s; wait for it, or choose another --dir", path)
		return "", nil, errors.Join(err, lock.Close())
	}
	return path, lock, nil
}
