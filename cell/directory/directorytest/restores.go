package directorytest

import (
	"testing"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// restoreOver returns the order for a restore that replaces the fixture's open workspace.
func restoreOver(number topology.Move) cellapi.RestoreOrder {
	return cellapi.RestoreOrder{Number: number, Epoch: 1, Keep: 1, Slug: "slug", Name: "Name"}
}

func (w *fixture) purgedGenerations(t *testing.T) (out []topology.Generation) {
	t.Helper()
	for _, p := range succeeds(w.Directory().Purges(bg(), 0, 100))(t) {
		out = append(out, p.Place.Generation)
	}
	return out
}

func restoreAborts(t *testing.T, w *fixture) {
	t.Helper()
	d := directory.NewCache(w.Directory(), directory.CacheConfig{})
	w.addUsers(t, w.place, "U1")
	at := succeeds(d.StartJournal(bg(), w.place, directory.AuditRetention))(t)
	w.addUsers(t, w.place, "U2")
	before, journal := succeeds(d.Workspace(bg(), "W1"))(t), succeeds(d.ReadJournal(bg(), w.place, at))(t)

	stale := restoreOver(9)
	stale.Keep = 0
	_, err := d.BeginRestore(bg(), "W1", stale)
	wantKind(t, "a restore that does not know of the open workspace", err, problem.Conflict)
	for range 2 {
		row := succeeds(d.BeginRestore(bg(), "W1", restoreOver(9)))(t)
		want(t, "restoring", true, row.Restoring() && row.Generation == 9)
	}
	_, err = d.PutUsers(bg(), w.place, []directory.User{{ID: "U3", Name: "three"}})
	wantKind(t, "a write during the restore", err, problem.Moved)
	succeeds(d.FinishRestore(bg(), "W1", restoreOver(9)))(t)
	succeeds(d.AbortRestore(bg(), "W1", restoreOver(8)))(t)
	want(t, "purges before the promotion", []topology.Generation{}, w.purgedGenerations(t))

	for range 2 {
		before.Move, before.Restore = 9, 9
		want(t, "the row after the abort", before, succeeds(d.AbortRestore(bg(), "W1", restoreOver(9)))(t))
	}
	want(t, "purges", []topology.Generation{9}, w.purgedGenerations(t))
	want(t, "the journal", journal.Pages, succeeds(d.ReadJournal(bg(), w.place, at))(t).Pages)
	succeeds(d.AbortRestore(bg(), "W1", restoreOver(12)))(t)
	for _, number := range []topology.Move{9, 12} {
		_, err = d.BeginRestore(bg(), "W1", restoreOver(number))
		wantKind(t, "a delayed begin", err, problem.Conflict)
	}
	w.addUsers(t, w.place, "U3")
}

// restoreKeepsStandby attaches a standby to a workspace that has none while its data is set aside.
func restoreKeepsStandby(t *testing.T, w *fixture) {
	t.Helper()
	d := directory.NewCache(w.Directory(), directory.CacheConfig{})
	w.addUsers(t, w.place, "U1")
	users := succeeds(d.Table(bg(), w.place, "users", nil, 100))(t)
	restored := succeeds(d.BeginRestore(bg(), "W1", restoreOver(9)))(t).Place()
	a := cellapi.Assignment{Workspace: "W1", Version: 10, Primary: "a", Epoch: 1, Generation: w.place.Generation}
	a.Standby = cellapi.Standby{ID: 10, Cell: "b", Generation: 10, Status: cellapi.StandbyReady}
	a.Replacement = cellapi.Standby{ID: 11, Cell: "c", Generation: 11, Status: cellapi.StandbyJoining}
	assigned := succeeds(d.Assign(bg(), "a", []cellapi.AssignmentOrder{{Assignment: a}}))(t)[0]
	allSucceed(t, assigned.Err)
	want(t, "the restore continues", true, assigned.Row.Restoring() && !assigned.Row.Waits())
	want(t, "the data that is set aside waits", true, assigned.Row.ReplicatedAt(w.place).Waits())

	at := succeeds(d.StartJournal(bg(), w.place, 0))(t)
	allSucceed(t, d.ClaimRestore(bg(), restored, 1))
	succeeds(d.PutTable(bg(), restored, 1, users))(t)
	want(t, "journal pages for the restored rows", 0, len(succeeds(d.ReadJournal(bg(), w.place, at))(t).Pages))
	_, err := d.ReadJournal(bg(), restored, at)
	wantKind(t, "the journal of the restored generation", err, problem.Moved)

	failover := cellapi.Assignment{Workspace: "W1", Version: 12, Primary: "b", Epoch: 2, Generation: 10, Promoted: true}
	deposed := succeeds(d.Assign(bg(), "a", []cellapi.AssignmentOrder{{Assignment: failover}}))(t)[0]
	wantKind(t, "a failover before the abort", deposed.Err, problem.Unavailable)

	row := succeeds(d.AbortRestore(bg(), "W1", restoreOver(9)))(t)
	want(t, "the stored row", row, succeeds(d.Directory.Workspace(bg(), "W1"))(t))
	want(t, "the standbys after the abort", [2]cellapi.Standby{a.Standby, a.Replacement}, [2]cellapi.Standby{row.Standby, row.Replacement})
	want(t, "the role after the abort", true, row.Waits() && row.Role == cellapi.RolePrimary && row.Place() == w.place)
	want(t, "the journal continues", at, succeeds(d.ReadJournal(bg(), w.place, at))(t).From)
}

func restoreFinishes(t *testing.T, w *fixture) {
	t.Helper()
	d, restored := directory.NewCache(w.Directory(), directory.CacheConfig{}), topology.Place{Workspace: "W1", Generation: 10}
	w.addUsers(t, w.place, "U1", "U2")
	users := succeeds(d.Table(bg(), w.place, "users", nil, 100))(t)
	succeeds(d.BeginRestore(bg(), "W1", restoreOver(9)))(t)
	succeeds(d.BeginRestore(bg(), "W1", restoreOver(10)))(t) // the control plane has lost the record of 9

	allSucceed(t, d.ClaimRestore(bg(), restored, 2), d.ClaimRestore(bg(), restored, 2))
	wantKind(t, "a delayed claim", d.ClaimRestore(bg(), restored, 1), problem.Conflict)
	succeeds(d.PutTable(bg(), restored, 2, users))(t)

	promotion := cellapi.Assignment{Workspace: "W1", Version: 11, Primary: "a", Epoch: 2, Generation: 10, Timeline: 1, Promoted: true}
	assigned := succeeds(d.Assign(bg(), "a", []cellapi.AssignmentOrder{{Assignment: promotion}}))(t)[0]
	allSucceed(t, assigned.Err)
	succeeds(d.OpenPromoted(bg(), []directory.Workspace{assigned.Row}))(t)
	succeeds(d.FinishRestore(bg(), "W1", restoreOver(10)))(t)
	want(t, "the place after a late abort", restored, succeeds(d.AbortRestore(bg(), "W1", restoreOver(10)))(t).Place())
	want(t, "purges", []topology.Generation{9}, w.purgedGenerations(t))
	replaced := succeeds(directory.ReplacedCopies(bg(), d.Directory, ""))(t)
	want(t, "the replaced copy is retained", true, len(replaced) == 1 && replaced[0].Generation == 1)
	for range 2 {
		allSucceed(t, directory.DiscardReplaced(bg(), d.Directory, "W1", 1))
	}
	want(t, "purges after discarding it", []topology.Generation{9, 1}, w.purgedGenerations(t))
	want(t, "replaced copies after discarding it", 0, len(succeeds(directory.ReplacedCopies(bg(), d.Directory, "W1"))(t)))

	// A log from another cluster can have keys with the same entry ID and generation.
	e := w.channel(t, restored, "C1", "U1")
	if foreign := (directory.Entry{ID: e.ID, Place: e.Place}); e.Key() == foreign.Key() {
		t.Errorf("the outbox key %s does not depend on the timeline", e.Key())
	}
}
