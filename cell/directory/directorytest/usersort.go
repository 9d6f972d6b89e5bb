package directorytest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"parley/cell/directory"
	"parley/internal/collect"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// listSorted returns the IDs of all pages of a query.
func listSorted(t *testing.T, d *directory.Directory, p topology.Place, q directory.UserQuery) (ids []topology.UserID) {
	t.Helper()
	for {
		page, err := d.SortedUsers(bg(), p, q)
		testutil.Must(t, err)
		if ids = append(ids, collect.Map(page, idOf)...); len(page) < q.Limit {
			return ids
		}
		q.After = page[len(page)-1].SortKey()
	}
}

func idOf(u directory.User) topology.UserID { return u.ID }

// sortedUsersOfMany compares the pages with a sort in memory, for candidates that are dense, sparse and clustered.
func sortedUsersOfMany(t *testing.T, w *fixture) {
	t.Helper()
	d, users := w.Directory(), make([]directory.User, 1200)
	for i := range users {
		users[i] = directory.User{
			ID: topology.UserID(fmt.Sprint("U", i)), Name: fmt.Sprint("user", i), DisplayName: fmt.Sprintf("Zoë %04d", i*7%1100),
			Inactive: i%9 == 8,
		}
	}
	users[1].DisplayName, users[2].DisplayName, users[3].Profile.Title = "", strings.Repeat("한", 2000), "100% sure"
	for part := range slices.Chunk(users, 400) {
		_, err := d.PutUsers(bg(), w.place, part)
		testutil.Must(t, err)
	}
	slices.SortFunc(users, func(a, b directory.User) int { return strings.Compare(a.SortKey(), b.SortKey()) })
	ids := func(keep func(position int, u directory.User) bool) (out []topology.UserID) {
		for i, u := range users {
			if keep(i, u) {
				out = append(out, u.ID)
			}
		}
		return out
	}
	dense, last := ids(func(i int, _ directory.User) bool { return i%2 == 0 && i < 400 }), collect.Map(users[1050:], idOf)
	w.channel(t, w.place, "Cdense", dense...)
	w.channel(t, w.place, "Clast", last...)
	for q, expected := range map[directory.UserQuery][]topology.UserID{
		{}:                  ids(func(_ int, u directory.User) bool { return !u.Inactive }),
		{Channel: "Cdense"}: dense,
		{Channel: "Clast"}:  last,
		{Guest: last[0]}:    ids(func(i int, u directory.User) bool { return i >= 1050 && !u.Inactive }),
		{Text: "ZOE 99"}: ids(func(_ int, u directory.User) bool {
			return u.ID != "U1" && strings.Contains(u.Name+" "+u.DisplayName, "99") && !u.Inactive
		}),
		{Text: "%"}: {"U3"},
	} {
		q.Limit = 30
		want(t, fmt.Sprintf("users of %+v", q), expected, listSorted(t, d, w.place, q))
	}
}

// sortedUsersAreCopied copies users in the form of an older cell, and then with a new name and a new title.
func sortedUsersAreCopied(t *testing.T, w *fixture) {
	t.Helper()
	c := newTwoCells(t, w)
	page := directory.TablePage{Table: "users", Columns: strings.Fields("id name display_name admin title")}
	put := func(rows ...[]any) {
		t.Helper()
		page.Rows = rows
		_, err := c.other.PutTable(bg(), c.dst, c.claim, page)
		testutil.Must(t, err)
	}
	put([]any{"U1", "a", "Zoe", int64(0), ""}, []any{"U2", "b", "Émile", int64(0), ""}, []any{"U3", "c", "", int64(0), ""})
	want(t, "copied users", []topology.UserID{"U3", "U2", "U1"}, listSorted(t, c.other, c.dst, directory.UserQuery{Limit: 2}))
	put([]any{"U1", "a", "Ann", int64(0), ""}, []any{"U2", "b", "Émile", int64(0), "Cook"})
	want(t, "changed users", []topology.UserID{"U1", "U2"}, listSorted(t, c.other, c.dst, directory.UserQuery{Limit: 2}))
	want(t, "cooks", []topology.UserID{"U2"}, listSorted(t, c.other, c.dst, directory.UserQuery{Text: "cook", Limit: 2}))
}
