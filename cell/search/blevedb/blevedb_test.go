package blevedb_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"parley/cell/search"
	"parley/cell/search/blevedb"
	"parley/cell/search/searchtest"
	"parley/internal/problem"
	"parley/internal/topology"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestIndex(t *testing.T) {
	for name, most := range map[string]int{"all open": 0, "one open at a time": 1} {
		t.Run(name, func(t *testing.T) {
			searchtest.Run(t, harness(most))
		})
	}
}

// harness returns a harness factory with the given limit on open indexes.
func harness(most int) func(t *testing.T) searchtest.Harness {
	return func(t *testing.T) searchtest.Harness {
		t.Helper()
		open := func(dir string) *blevedb.DB {
			db, err := blevedb.Open(blevedb.Config{Dir: dir, OpenMax: most})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				if err := db.Close(); err != nil {
					t.Error(err)
				}
			})
			return db
		}
		dir := t.TempDir()
		return searchtest.Harness{
			Index: open(dir),
			// Killing the process would leave the files in their current state.
			Crash: func(t *testing.T) search.Index {
				t.Helper()
				dir = frozen(t, dir)
				return open(dir)
			},
		}
	}
}

// frozen takes a consistent snapshot of a directory, retrying if files change during the copy.
func frozen(t *testing.T, dir string) string {
	t.Helper()
	for {
		before, left := files(t, dir), t.TempDir()
		err := os.CopyFS(left, os.DirFS(dir))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		if err == nil && files(t, dir) == before {
			return left
		}
	}
}

// files lists the files in a directory, with sizes and modification times.
func files(t *testing.T, dir string) string {
	t.Helper()
	var out strings.Builder
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		is, err := d.Info()
		if err == nil && !d.IsDir() {
			fmt.Fprintln(&out, path, is.Size(), is.ModTime().UnixNano())
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) { // a file was deleted during the walk
		return files(t, dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// An index that fails during an operation returns an error, and is reopened on next use.
func TestIndex_OpensAnewWhatHasFailed(t *testing.T) {
	db, err := blevedb.Open(blevedb.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}()
	place := topology.Place{Workspace: "W1", Generation: 1}
	doc := func(id topology.MessageID) []search.Doc {
		return []search.Doc{{Channel: topology.ChannelRef{Place: place, Channel: "C1"}, ID: id, Version: 1, Author: "U1", Text: "words", TS: time.Now().UnixMicro()}}
	}
	if err := db.Put(t.Context(), doc("M1")); err != nil {
		t.Fatal(err)
	}
	if err := db.Break(); err != nil {
		t.Fatal(err)
	}
	if err := db.Put(t.Context(), doc("M2")); !problem.Is(err, problem.Unavailable) {
		t.Errorf("write to a broken index: %v", err)
	}
	if err := db.Put(t.Context(), doc("M2")); err != nil {
		t.Errorf("a write afterwards: %v", err)
	}
	hits, err := db.Find(t.Context(), search.Query{Place: place, Everything: true, Order: search.Newest, Limit: 10})
	if err != nil || len(hits) != 2 {
		t.Errorf("%d documents are found, %v", len(hits), err)
	}
}
