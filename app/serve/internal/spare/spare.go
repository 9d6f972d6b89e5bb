// Package spare keeps a second copy, with a checksum, of the small files that a machine cannot start without. Whoever
// changes a file also changes its modification time, so other content at the same time is damage.
package spare

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"parley/internal/disk"
)

// Dir is the subdirectory that holds the copies.
const Dir = "spare"

const (
	maxFileBytes = 1 << 20
	headerBytes  = 4 + 8 // the checksum of the rest, and the modification time
	// minAge exceeds the resolution of modification times, so that no later write has the same one.
	minAge = 2 * time.Second
)

// Files is the set of files below Root that match one of the Patterns, except those in Dir.
type Files struct {
	Root     string
	Patterns []string
}

// Check restores the damaged files and returns their names. It then copies those that have changed, and deletes the
// copies of those that are gone.
func (f Files) Check() (restored []string, errs error) {
	if err := os.MkdirAll(filepath.Join(f.Root, Dir), 0o700); err != nil {
		return nil, err
	}
	current := map[string]bool{}
	for _, pattern := range f.Patterns {
		names, _ := fs.Glob(os.DirFS(f.Root), pattern) // fails only for a malformed pattern
		for _, name := range names {
			if strings.HasPrefix(name, Dir+"/") { // a pattern such as */*.key also matches the copies
				continue
			}
			info, err := os.Lstat(filepath.Join(f.Root, name))
			if err != nil || !info.Mode().IsRegular() || info.Size() > maxFileBytes {
				continue
			}
			current[url.PathEscape(name)] = true
			damaged, err := f.check(name, info)
			if errs = errors.Join(errs, err); damaged && err == nil {
				restored = append(restored, name)
			}
		}
	}
	copies, err := os.ReadDir(filepath.Join(f.Root, Dir))
	for _, c := range copies {
		if !current[c.Name()] {
			errs = errors.Join(errs, os.Remove(filepath.Join(f.Root, Dir, c.Name())))
		}
	}
	return restored, errors.Join(errs, err)
}

func (f Files) check(name string, info fs.FileInfo) (damaged bool, _ error) {
	file, copyFile := filepath.Join(f.Root, name), filepath.Join(f.Root, Dir, url.PathEscape(name))
	content, readErr := os.ReadFile(file)
	if now, err := os.Lstat(file); err != nil || !now.ModTime().Equal(info.ModTime()) || !os.SameFile(now, info) {
		return false, nil //nolint:nilerr // it is being changed, and the next check copies it
	}
	modified := binary.BigEndian.AppendUint64(nil, uint64(info.ModTime().UnixNano()))
	saved, _ := os.ReadFile(copyFile) // a missing or damaged copy is replaced
	matches := len(saved) >= headerBytes && binary.BigEndian.Uint32(saved) == crc32.ChecksumIEEE(saved[4:]) && bytes.Equal(saved[4:headerBytes], modified)
	switch {
	case matches && readErr == nil && bytes.Equal(saved[headerBytes:], content):
		return false, nil
	case matches:
		return true, errors.Join(disk.Replace(file, saved[headerBytes:], info.Mode().Perm()), os.Chtimes(file, time.Time{}, info.ModTime()))
	case readErr != nil || time.Since(info.ModTime()).Abs() < minAge:
		return false, readErr
	}
	body := append(modified, content...) //nolint:gocritic // modified is not used again
	return false, disk.Replace(copyFile, append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(body)), body...), 0o600)
}
