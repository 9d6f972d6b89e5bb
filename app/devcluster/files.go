package devcluster

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
)

// lock prevents two clusters from using the same data directory.
func lock(file string) (unlock func(), err error) {
	f, err := os.OpenFile(file, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "--data: cannot write %s", file)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(problem.Wrap(err, problem.Conflict, "--data: another `parley dev` is using this directory"), f.Close())
	}
	return func() { _ = f.Close() }, nil // closing releases the lock
}

// operatorToken loads the initial operator token from file, generating it on first use.
func operatorToken(file string) (string, error) {
	b, err := os.ReadFile(file)
	if err == nil {
		return strings.TrimSpace(string(b)), nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return "", problem.Wrap(err, problem.Internal, "cannot read %s", file)
	}
	secret := "pot_" + rand.Text()
	return secret, writeFile(file, []byte(secret+"\n"), 0o600)
}
