// Package storesfile carries the configuration of a declared cell, with the credentials that it names,
// from an operator's machine to the cell's replicas.
package storesfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"parley/internal/problem"
	"parley/internal/server/settings"
)

// MaxBytes limits the text together with its files, because every control node keeps them in memory.
const MaxBytes = 64 << 10

// File is a stores file as the cluster keeps it.
type File struct {
	YAML string `json:"yaml"`
	// Files holds the contents of the files that keys ending in _file name, by the value of the key.
	Files map[string][]byte `json:"files,omitempty"`
	// Key encrypts the secrets in the cell's directory, unless the text names a key file. The control plane
	// generates it.
	Key string `json:"key,omitempty"`
}

// Attach returns text with the files that it names. A relative path starts at dir, and its file must exist. An
// absolute path that does not exist here refers to the replicas' own disks.
func Attach(text, dir string) (File, error) {
	out := File{YAML: text, Files: map[string][]byte{}}
	if err := out.CheckSize(); err != nil {
		return out, err
	}
	var root any
	if err := settings.Unmarshal("stores", text, &root); err != nil {
		return out, err
	}
	for _, name := range namedFiles(root) {
		content, err := readLimited(name, dir)
		switch {
		case errors.Is(err, fs.ErrNotExist) && filepath.IsAbs(name):
		case err != nil:
			return out, problem.Field("stores", "cannot read the file %s: %v", name, err)
		default:
			out.Files[name] = content
		}
	}
	return out, out.CheckSize()
}

func namedFiles(node any) (names []string) {
	section, _ := node.(map[string]any)
	for key, value := range section {
		if name, _ := value.(string); name != "" && strings.HasSuffix(key, "_file") {
			names = append(names, name)
		}
		names = append(names, namedFiles(value)...)
	}
	return names
}

func readLimited(name, dir string) ([]byte, error) {
	if !filepath.IsAbs(name) {
		name = filepath.Join(dir, name)
	}
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > MaxBytes {
		return nil, errors.New("it must be a regular file of at most 64 KiB")
	}
	return os.ReadFile(name)
}

// CheckSize returns an error if f exceeds MaxBytes.
func (f File) CheckSize() error {
	size := len(f.YAML)
	for name, content := range f.Files {
		size += len(name) + len(content)
	}
	if size > MaxBytes {
		return problem.Field("stores", "has %d bytes with the files that it names; the limit is %d", size, MaxBytes)
	}
	return nil
}
