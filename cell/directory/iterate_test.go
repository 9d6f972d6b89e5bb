package directory_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"parley/cell/directory"
	"parley/internal/topology"
)

var errListing = errors.New("injected failure")

// sortedIDs is a fake directory with one workspace and one channel for each ID.
type sortedIDs struct {
	ids       []string
	queries   int
	failQuery int // the number of the query that fails, or 0
}

func newSortedIDs(n int) *sortedIDs {
	d := &sortedIDs{}
	for i := range n {
		d.ids = append(d.ids, fmt.Sprintf("%05d", i))
	}
	return d
}

func pageOfIDs[T any](d *sortedIDs, after string, limit int, row func(id string) T) (page []T, _ error) {
	d.queries++
	if d.queries == d.failQuery {
		return nil, errListing
	}
	for _, id := range d.ids {
		if id > after && len(page) < limit {
			page = append(page, row(id))
		}
	}
	return page, nil
}

func (d *sortedIDs) Workspaces(_ context.Context, after topology.WorkspaceID, limit int) ([]directory.Workspace, error) {
	return pageOfIDs(d, string(after), limit, func(id string) directory.Workspace {
		return directory.Workspace{ID: topology.WorkspaceID(id)}
	})
}

func (d *sortedIDs) ChannelIDs(_ context.Context, _ topology.Place, after topology.ChannelID, limit int) ([]topology.ChannelID, error) {
	return pageOfIDs(d, string(after), limit, func(id string) topology.ChannelID { return topology.ChannelID(id) })
}

func TestAllWorkspaces_YieldsEachRowOnce(t *testing.T) {
	for _, n := range []int{0, 1, 1000, 2001} {
		d := newSortedIDs(n)
		var got []string
		for w, err := range directory.AllWorkspaces(t.Context(), d) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, string(w.ID))
		}
		if !slices.Equal(got, d.ids) {
			t.Errorf("got %d rows, want %d in order", len(got), n)
		}
	}
}

func TestAllWorkspaces_EndsWithAnError(t *testing.T) {
	d := newSortedIDs(2500)
	d.failQuery = 2
	var errs []error
	for _, err := range directory.AllWorkspaces(t.Context(), d) {
		errs = append(errs, err)
	}
	if len(errs) != 1001 || !errors.Is(errs[1000], errListing) {
		t.Errorf("got %d results with the errors %v, want one page and then the error", len(errs), errors.Join(errs...))
	}
}

func TestAllChannelIDs_StartsAboveTheCursorAndStopsEarly(t *testing.T) {
	d := newSortedIDs(2500)
	for id, err := range directory.AllChannelIDs(t.Context(), d, topology.Place{}, "00007") {
		if id != "00008" || err != nil {
			t.Errorf("got %q, %v; want 00008", id, err)
		}
		break
	}
	if d.queries != 1 {
		t.Errorf("%d queries, want 1", d.queries)
	}
}
