package provision

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/internal/topology"
)

func TestSync_BatchesTheFirstRunAndThenWritesNothing(t *testing.T) {
	f, us := newFixture(t, LDAP), entries(1100)
	for i := range 300 {
		us[i].UserName = "info@" + strconv.Itoa(i) + ".example" // the same account name
	}
	all := snapshotGroup("all", us...)
	if n := f.writes(func() { f.sync(us, counts{ActionCreate: len(us), ActionCreateGroup: 1}, all) }); n != 11+2 {
		t.Errorf("the first run took %d transactions, want 11 for the users and 2 for the group", n)
	}
	f.writesNothing(func() {
		if r := f.syncWith(Snapshot{Users: us, Groups: []SnapshotGroup{all}, Complete: true}, SyncOptions{}, nil); r.Unchanged != len(us) {
			t.Errorf("%d users are unchanged", r.Unchanged)
		}
	})
}

func TestSync_FollowsChanges(t *testing.T) {
	f, us := newFixture(t, LDAP), entries(10)
	ann := f.imported("u0", directory.User{}).ID
	f.sync(us, counts{ActionCreate: 9, ActionLink: 1})
	must(f.Cache.UpdateProfile(f.ctx, place, ann, func(u *directory.User) { u.DisplayName = "Annie" }))
	us[0].UserName, us[0].Email, us[0].Title, us[1].Active = "renamed", "new@example.com", "CTO", false
	f.sync(us[:9], counts{ActionUpdate: 1, ActionDeactivate: 2})
	address := must(f.Cache.ConfirmedEmailAddresses(f.ctx, place, userIDs{ann}))[ann]
	if a := f.account(ann); a.DisplayName != "Annie" || a.Profile.Title != "CTO" || address != "new@example.com" || f.find("u1").Active {
		t.Errorf("got %+v with the address %s, and %+v", a, address, f.find("u1"))
	}
	f.writesNothing(func() { f.sync(us[:9], nil) })
	us[1].Active = true
	f.sync(us, counts{ActionReactivate: 2})
	must(f.Cache.PutStanding(f.ctx, place, ann, directory.Deactivate, time.Now()))
	f.writesNothing(func() { f.sync(us, counts{ActionConflict: 1}) })
}

func TestSync_ARemovedAddressIsFreeInTheSameRun(t *testing.T) {
	f, us := newFixture(t, LDAP), entries(10)
	admin := f.imported("u4", directory.User{Admin: true}).ID
	f.sync(us, counts{ActionCreate: 9, ActionLink: 1})
	earlier, newcomer := f.find("u2").ID, entry("new")
	us[0].Email, newcomer.Email = us[1].Email, us[2].Email
	us[1].Email, us[2].Email, us[4].Email = "", "", ""
	us = append(us, newcomer)
	f.sync(us, counts{ActionUpdate: 4, ActionCreate: 1, ActionConflict: 1})
	want := map[topology.UserID]string{f.find("u0").ID: "u1@example.com", f.find("new").ID: "u2@example.com", admin: "u4@example.com"}
	got := must(f.Cache.EmailAddresses(f.ctx, place, append(slices.Collect(maps.Keys(want)), f.find("u1").ID, earlier)))
	if !maps.Equal(got, want) {
		t.Errorf("the addresses are %v, want %v", got, want)
	}
	f.writesNothing(func() { f.sync(us, counts{ActionConflict: 1}) })
}

func TestSync_AnEmptyPartialOrStaleSnapshotDeactivatesNoMissingUser(t *testing.T) {
	f, us, before := newFixture(t, LDAP), entries(10), time.Now().Add(-time.Hour)
	f.sync(us, counts{ActionCreate: 10})
	f.writesNothing(func() {
		f.sync(nil, nil)
		f.syncWith(Snapshot{Users: us[:9]}, SyncOptions{}, nil)
		f.syncWith(Snapshot{Users: us[:9], Complete: true, Started: before}, SyncOptions{}, nil)
		us[9].ExternalID = ""
		f.sync(us, counts{ActionConflict: 1})
	})
}

func TestSync_ADisabledEntryNeedsNeitherACompleteRunNorConfirmation(t *testing.T) {
	f, us := newFixture(t, LDAP), entries(10)
	f.sync(us, counts{ActionCreate: 10})
	us[0].Active = false
	f.syncWith(Snapshot{Users: []User{us[0], entry("new")}, Truncated: true}, SyncOptions{}, counts{ActionDeactivate: 1})
	us[1].Active = false
	f.syncWith(Snapshot{Users: us[:5]}, SyncOptions{}, counts{ActionDeactivate: 1})
	us[2].Active = false
	r := f.syncWith(Snapshot{Users: us[:5], Complete: true}, SyncOptions{}, counts{ActionDeactivate: 5})
	if r.Confirmation == "" || !slices.Equal(r.Disabled, []string{"u2"}) || f.find("u2").Active || !f.find("u9").Active {
		t.Errorf("got %+v", r)
	}
}

func TestSync_ConfirmationIsBoundToTheUsers(t *testing.T) {
	f, us := newFixture(t, LDAP), entries(10)
	f.sync(us, counts{ActionCreate: 10})
	run := func(us []User, confirm string) Report {
		return f.syncWith(Snapshot{Users: us, Complete: true}, SyncOptions{Confirm: confirm}, counts{ActionDeactivate: 3})
	}
	var shown Report
	f.writesNothing(func() {
		shown = run(us[3:], "")
		if others := run(us[:7], shown.Confirmation); shown.Applied || others.Applied || others.Confirmation == "" {
			t.Errorf("got %+v and %+v", shown, others)
		}
	})
	if r := run(us[3:], shown.Confirmation); !r.Applied || r.Confirmation != "" {
		t.Errorf("the confirmed run returned %+v", r)
	}
	f.sync(us[3:], nil)
}

func TestSync_KeepsTheLastOwner(t *testing.T) {
	f, us := newFixture(t, LDAP), entries(10)
	f.imported("u0", directory.User{Owner: true})
	last := f.imported("u1", directory.User{Owner: true}).ID
	f.sync(us, counts{ActionCreate: 8, ActionLink: 2})
	f.sync(us[2:], counts{ActionDeactivate: 1, ActionConflict: 1})
	if f.account(last).Inactive {
		t.Error("the last owner was deactivated")
	}
}

func TestSync_Conflicts(t *testing.T) {
	f, us := newFixture(t, LDAP), entries(10)
	f.sync(us, counts{ActionCreate: 10})
	bad := []User{entry("a"), entry("b"), entry("twice"), entry("twice"), entry("invalid"), entry("disabled")}
	bad[1].Email, bad[4].Title, bad[5].Active = bad[0].Email, "\xff", false
	f.writesNothing(func() { f.sync(slices.Concat(us, bad), counts{ActionConflict: 5}) })

	us[0].ExternalID = "successor" // has the name and address of the user who left
	us[1].Title, us[1].Active = "\xff", false
	f.sync(us, counts{ActionDeactivate: 2, ActionCreate: 1})

	f.imported("disabled", directory.User{})
	f.sync(append(us, bad[5]), counts{ActionDeactivate: 1})
}

func TestSync_ContinuesAfterAnError(t *testing.T) {
	f, us := newFixture(t, LDAP), entries(150)
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	r, err := f.Sync(ctx, place, Snapshot{Users: us, Complete: true}, SyncOptions{Progress: func(int, int) { cancel() }})
	if err == nil || r.Counts[ActionCreate] != createBatchSize {
		t.Fatalf("got %v, %v", r.Counts, err)
	}
	f.sync(us, counts{ActionCreate: 150 - createBatchSize})
}

// BenchmarkSync measures a run without changes on SQLite, and also reports the duration of the first run. Each user is in a
// default channel and in two groups.
func BenchmarkSync(b *testing.B) {
	for _, n := range []int{2_500, 10_000, 50_000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			f, s := newFixture(b, LDAP), Snapshot{Users: entries(n), Complete: true}
			f.addDefaultChannel()
			s.Groups = append(s.Groups, snapshotGroup("all", s.Users...))
			for team := range slices.Chunk(s.Users, 100) {
				s.Groups = append(s.Groups, snapshotGroup("team-"+team[0].UserName, team...))
			}
			began := time.Now()
			f.syncWith(s, SyncOptions{}, counts{ActionCreate: n, ActionCreateGroup: len(s.Groups)})
			firstRun := time.Since(began)
			for b.Loop() {
				f.writesNothing(func() { f.syncWith(s, SyncOptions{}, nil) })
			}
			b.ReportMetric(firstRun.Seconds(), "first-run-s")
		})
	}
}
