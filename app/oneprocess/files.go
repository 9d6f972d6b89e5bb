package oneprocess

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"parley/internal/disk"
	"parley/internal/problem"
	"parley/internal/textfile"
)

// Lock creates the data directory and prevents other processes from using it. command names the
// caller in errors.
func Lock(dir, command string) (unlock func(), err error) {
	const remedy = "choose another directory, or make this user its owner"
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "--data: cannot create %s: %v; %s", dir, errors.Unwrap(err), remedy)
	}
	file := filepath.Join(dir, "lock")
	f, err := os.OpenFile(file, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "--data: cannot write %s: %v; %s", file, errors.Unwrap(err), remedy)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close() // nothing was written
		return nil, problem.Wrap(err, problem.Conflict, "--data: another `%s` is using this directory; stop it or choose another directory", command)
	}
	return func() { _ = f.Close() }, nil // closing releases the lock
}

// OperatorTokenFile returns the path of the initial operator token in a data directory.
func OperatorTokenFile(dir string) string { return filepath.Join(dir, "operator-token") }

// OperatorToken loads the initial operator token of a data directory, generating it on first use.
func OperatorToken(dir string) (string, error) {
	file := OperatorTokenFile(dir)
	b, err := textfile.ReadCredential(file)
	if err == nil {
		return strings.TrimSpace(string(b)), nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return "", problem.Wrap(err, problem.Internal, "cannot read %s: %v", file, errors.Unwrap(err))
	}
	secret := "pot_" + rand.Text()
	return secret, writeFile(file, []byte(secret), 0o600)
}

// WriteJSON replaces a file with the JSON encoding of v, atomically and durably.
func WriteJSON(file string, v any, mode fs.FileMode) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return writeFile(file, b, mode)
}

func writeFile(file string, text []byte, mode fs.FileMode) error {
	if err := disk.Replace(file, append(text, '\n'), mode); err != nil {
		return problem.Wrap(err, problem.Internal, "cannot write %s: %v", file, err)
	}
	return nil
}
