//go:build engines

package elastic_test

import (
	"testing"

	"parley/cell/purge/purgetest"
	"parley/cell/search"
	"parley/cell/search/searchtest"
	"parley/internal/topology"
)

// TestForget runs the purge conformance suite.
func TestForget(t *testing.T) {
	purgetest.Index(t, func(t *testing.T) searchtest.Harness {
		t.Helper()
		return searchtest.Harness{Index: open(t, config(t))}
	})
}

// Documents stay deleted if a worker indexes them again right after a purge.
func TestForget_LatePut(t *testing.T) {
	db := open(t, config(t))
	docs := make([]search.Doc, 2500) // more than a page
	for i := range docs {
		docs[i] = doc(i + 1)
	}
	put := func() {
		if err := db.Put(t.Context(), docs); err != nil {
			t.Fatal(err)
		}
	}
	put()
	ref := docs[0].Channel
	if err := db.ForgetDocs(t.Context(), ref.Place, []topology.ChannelID{ref.Channel}); err != nil {
		t.Fatal(err)
	}
	put()
	if err := db.EachIndexed(t.Context(), func(ref topology.ChannelRef) error {
		t.Errorf("%v reappeared in the index", ref)
		return nil
	}); err != nil {
		t.Error(err)
	}
}
