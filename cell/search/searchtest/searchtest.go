// Package searchtest runs the contract of search.Index against a driver: one
// subtest per clause, and random conversations held against a model, so that all
// drivers give the same answers.
package searchtest

import (
	"context"
	"slices"
	"testing"
	"time"

	"parley/cell/search"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Harness is one driver under test, empty.
type Harness struct {
	Index search.Index
	// Refresh shows what was put; nil = it shows at once.
	Refresh func(t *testing.T)
	// Crash loses what a kill of the process loses, and opens the index again; nil =
	// the engine is a process of its own.
	Crash func(t *testing.T) search.Index
	// Cut makes the engine unreachable until heal is called; nil = it can't be.
	Cut func(t *testing.T) (heal func())
}

// Run runs the suite. Open opens an empty index.
func Run(t *testing.T, open func(t *testing.T) Harness) {
	t.Helper()
	for _, c := range []struct {
		name string
		test func(w *fixture)
	}{
		{"1 the highest version counts", testVersions},
		{"1 the same version again takes the former's place", testSameVersion},
		{"1 a deletion is a version", testDeletions},
		{"1 what was put is found in time", testVisibility},
		{"1 what was put outlives a crash", testDurability},
		{"3 phrases are found as they are in the text", testPhrases},
		{"3 conditions", testFilters},
		{"3 who may find what", testAccess},
		{"3 thousands of channels", testManyChannels},
		{"3 the best first", testRelevance},
		{"3 random conversations", testRandom},
		{"4 pages", testPagination},
		{"5 sweeping", testSweep},
		{"6 places don't touch", testIsolation},
		{"7 an ended context", testCanceledContext},
		{"7 an engine that is away", testUnavailable},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := &fixture{t: t, Harness: open(t)}
			c.test(w)
		})
	}
}

// fixture is a driver with what a test knows of it.
type fixture struct {
	t *testing.T
	Harness
}

// base is when the conversations of these tests began: late in a year, so that
// they go on in the next.
var base = time.Date(2025, 12, 31, 23, 0, 0, 0, time.UTC).UnixMicro() //nolint:gochecknoglobals // a constant

const minute = int64(60_000_000)

func place(ws topology.WorkspaceID) topology.Place {
	return topology.Place{Workspace: ws, Generation: 1}
}

func channelRef(ws topology.WorkspaceID, ch topology.ChannelID) topology.ChannelRef {
	return topology.ChannelRef{Place: place(ws), Channel: ch}
}

// message is a public message n minutes after base, the first version of it.
func message(n int, id, text string) search.Doc {
	return search.Doc{
		Channel: channelRef("W1", "C1"), ID: topology.MessageID(id), Version: 1, TS: base + int64(n)*minute, Seq: topology.Seq(n + 1), Author: "Uann", Text: text, //nolint:gosec // it is small
	}
}

func (w *fixture) put(docs ...search.Doc) {
	w.t.Helper()
	if err := w.Index.Put(w.t.Context(), docs); err != nil {
		w.t.Fatal(err)
	}
	w.refresh()
}

func (w *fixture) refresh() {
	w.t.Helper()
	if w.Refresh != nil {
		w.Refresh(w.t)
	}
}

// queryFor is a query for words, newest first, in W1.
func queryFor(words ...string) search.Query {
	q := search.Query{Place: place("W1"), Limit: 100}
	for _, s := range words {
		q.All = append(q.All, phrase(s))
	}
	return q
}

func phrase(s string) search.Phrase {
	p, _ := search.PhraseOf(s)
	return p
}

func (w *fixture) find(q search.Query) []search.Hit {
	w.t.Helper()
	hits, err := w.Index.Find(w.t.Context(), q)
	if err != nil {
		w.t.Fatal(err)
	}
	return hits
}

func ids(hits []search.Hit) (out []string) {
	for _, h := range hits {
		out = append(out, string(h.ID))
	}
	return out
}

// expectHits fails unless just these hits are found, in order.
func (w *fixture) expectHits(q search.Query, want ...string) {
	w.t.Helper()
	if got := ids(w.find(q)); !slices.Equal(got, want) {
		w.t.Errorf("%+v finds %v, want %v", q, got, want)
	}
}

// eventually waits for a condition, as long as the contract gives.
func (w *fixture) eventually(within time.Duration, what string, ok func() bool) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), within)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			w.t.Fatalf("not within %v: %s", within, what)
		}
	}
}

func (w *fixture) expectUnavailable(what string, err error) {
	w.t.Helper()
	if !problem.Is(err, problem.Unavailable) {
		w.t.Errorf("%s: %v, want kind unavailable", what, err)
	}
}
