package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// recordTTL bounds the number of records. It also makes every suite run now and then against the
// current versions of the programs that come from the operating system.
const recordTTL = 30 * 24 * time.Hour

// records is a directory with one file for each recorded run. The file holds the run's duration.
type records string

type record struct {
	at   time.Time
	took time.Duration
}

// A pass is recorded under the fingerprint of its inputs. These keys record the other facts. The number of parts tells
// a suite from the gate's selection of its parts.
func failureKey(fingerprint string) string  { return "failure of " + fingerprint }
func ownFilesKey(fingerprint string) string { return "pass with the own files " + fingerprint }
func lastPassKey(s suite) string {
	return fmt.Sprintf("last pass of %s, which has %d parts", s.args, len(s.parts))
}
func fullPassKey(s suite) string { return "all parts in the " + lastPassKey(s) }

// prepare creates the directory and deletes its expired records.
func (r records) prepare() error {
	if err := os.MkdirAll(string(r), 0o750); err != nil {
		return fmt.Errorf("create the directory for results: %w; set PARLEY_SUITE_RECORDS", err)
	}
	entries, err := os.ReadDir(string(r))
	for _, entry := range entries {
		if info, statErr := entry.Info(); statErr == nil && filepath.Ext(entry.Name()) == ".run" && time.Since(info.ModTime()) > recordTTL {
			err = errors.Join(err, os.Remove(filepath.Join(string(r), entry.Name())))
		}
	}
	return err
}

func (r records) path(key string) string {
	return filepath.Join(string(r), fmt.Sprintf("%x.run", sha256.Sum256([]byte(key))))
}

// get returns a record. An unreadable record counts as none.
func (r records) get(key string) (record, bool) {
	info, statErr := os.Stat(r.path(key))
	text, readErr := os.ReadFile(r.path(key))
	took, err := time.ParseDuration(string(text))
	if errors.Join(statErr, readErr, err) != nil {
		return record{}, false
	}
	return record{info.ModTime(), took}, true
}

func (r records) has(key string) bool {
	_, ok := r.get(key)
	return ok
}

func (r records) put(key string, took time.Duration) error {
	return os.WriteFile(r.path(key), []byte(took.String()), 0o600)
}

func (r records) delete(key string) error {
	if err := os.Remove(r.path(key)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
