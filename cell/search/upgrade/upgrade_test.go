package upgrade_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/cell/purge/purgetest"
	"parley/cell/search"
	"parley/cell/search/blevedb"
	"parley/cell/search/embedded"
	"parley/cell/search/searchtest"
	"parley/cell/search/upgrade"
	"parley/internal/topology"
)

// both opens one index in the current format and one in the old format.
func both(t *testing.T) (index, old upgrade.Store) {
	t.Helper()
	former, err := blevedb.Open(blevedb.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	db, err := embedded.Open(embedded.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(db.Close(), former.Close()); err != nil {
			t.Error(err)
		}
	})
	return db, former
}

func open(t *testing.T) searchtest.Harness {
	t.Helper()
	return searchtest.Harness{Index: upgrade.New(both(t))}
}

func TestIndex(t *testing.T)  { searchtest.Run(t, open) }
func TestForget(t *testing.T) { purgetest.Index(t, open) }

var errAway = errors.New("the messages can't be read now")

// Each document in the old index is found exactly once before, during and after the rebuild.
func TestFinish(t *testing.T) {
	index, old := both(t)
	var docs []search.Doc
	for i := range 40 {
		at := time.Date(2024+i%3, 5, 1, 0, i, 0, 0, time.UTC).UnixMicro()
		ch := topology.ChannelRef{Place: topology.Place{Workspace: topology.WorkspaceID(fmt.Sprintf("W%d", i%2)), Generation: 1}, Channel: "C1"}
		docs = append(docs, search.Doc{Channel: ch, ID: topology.MessageID(fmt.Sprintf("m%02d", i)), Version: 1, TS: at, Author: "U1", Text: "kept words"})
	}
	if err := old.Put(t.Context(), docs); err != nil {
		t.Fatal(err)
	}
	x := upgrade.New(index, old)
	var log strings.Builder
	x.Log = slog.New(slog.NewTextHandler(&log, nil))
	all := func(when string) {
		t.Helper()
		for _, ws := range []topology.WorkspaceID{"W0", "W1"} {
			p, _ := search.PhraseOf("kept")
			q := search.Query{Place: topology.Place{Workspace: ws, Generation: 1}, All: []search.Phrase{p}, Limit: 7}
			n := 0
			for {
				hits, err := x.Find(t.Context(), q)
				if err != nil {
					t.Fatal(err)
				}
				n += len(hits)
				if len(hits) < q.Limit {
					break
				}
				q.After = &hits[len(hits)-1].Point
			}
			if n != 20 {
				t.Errorf("%s: %d messages of %s are found, want 20", when, n, ws)
			}
		}
	}
	all("before")
	tries := 0
	rebuild := func(ctx context.Context, p topology.Place) error {
		for some := range slices.Chunk(docs, 7) {
			some = slices.DeleteFunc(slices.Clone(some), func(d search.Doc) bool { return d.Channel.Place != p })
			if err := x.Put(ctx, some); err != nil {
				return err
			}
			all("while")
			if tries++; tries == 9 {
				return errAway
			}
		}
		return nil
	}
	if err := x.Finish(t.Context(), rebuild); !errors.Is(err, errAway) {
		t.Fatalf("Finish: %v", err)
	}
	all("between")
	if err := x.Finish(t.Context(), rebuild); err != nil {
		t.Fatal(err)
	}
	all("after")
	if !strings.Contains(log.String(), `finished" step="search index of each workspace" total=1 `) {
		t.Errorf("the retry should log that it rebuilt the one remaining workspace:\n%s", &log)
	}
	err := old.EachIndexed(t.Context(), func(ch topology.ChannelRef) error { return fmt.Errorf("%v is left", ch) })
	if err != nil {
		t.Errorf("in the old index: %v", err)
	}
}
