package provision

import (
	"fmt"
	"testing"
)

func TestUsers_PagesOfALongListShareOneScan(t *testing.T) {
	const users = PageMax + 50
	f := newFixture(t, SCIM)
	for i := range users {
		must(f.CreateUser(f.ctx, place, entry(fmt.Sprint("u", i))))
	}
	list := func(offset, wantLen, wantTotal int) (_ []UserRecord, statements uint64) {
		t.Helper()
		before, _ := f.Rows.SQLiteStats()
		page, total, err := f.Users(f.ctx, place, offset, 10)
		if len(page) != wantLen || total != wantTotal || err != nil {
			t.Fatalf("Users(%d) has %d of %d users, %v; want %d of %d", offset, len(page), total, err, wantLen, wantTotal)
		}
		after, _ := f.Rows.SQLiteStats()
		return page, after - before
	}
	first, scanning := list(0, 10, users)
	if _, cached := list(users-10, 10, users); cached != scanning-1 {
		t.Errorf("the last page took %d statements, and the first %d; want one fewer", cached, scanning)
	}
	must(f.CreateUser(f.ctx, place, entry("new")))
	list(users, 1, users+1)

	other := New(SCIM, f.deps)
	f.Must(other.DeleteUser(f.ctx, place, first[0].ID))
	list(0, 10, users)
	must(other.CreateUser(f.ctx, place, entry("newer")))
	list(users, 0, users)
	stale, _ := f.lists.Get(place)
	f.lists.Put(place, userList{stale.ids, stale.expires.Add(-userListTTL)})
	list(users, 1, users+1)
}
