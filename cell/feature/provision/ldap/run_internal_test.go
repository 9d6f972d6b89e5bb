package ldap

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-ldap/ldap/v3"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/testkit/ldaptest"
	"parley/internal/testkit/testutil"
	"parley/internal/wire/chat"
)

func TestSync_FollowsRenamesAndReusedNames(t *testing.T) {
	f := newFixture(t, staff(user("kim"))...)
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: 11})
	kim := f.session(f.signIn("kim", passwordOf("kim"))).User
	f.server.set(staff(user("lee").set("entryuuid", "id-kim"), user("kim").set("entryuuid", "id-new").set("mail", "kim2@example.test"))...)
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: 1, UsersUpdated: 1})
	f.want("renamed user", f.session(f.signIn("lee", passwordOf("lee"))).User, kim)
	f.want("the reused name opens the earlier account", f.session(f.signIn("kim", passwordOf("kim"))).User == kim, false)
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{})
	f.syncUnchanged()
}

func TestSignIn_WithAnAddressThatAnotherEntryHasLost(t *testing.T) {
	for _, synchronized := range []bool{false, true} {
		f := newFixture(t, staff(user("kim"))...)
		f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: 11})
		kim := f.session(f.signIn("kim", passwordOf("kim"))).User
		newcomer := user("lee").set("mail", "kim@example.test")
		if f.server.set(staff(user("kim").set("mail"), newcomer)...); synchronized {
			f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: 1, UsersUpdated: 1})
		}
		lee := f.session(f.signIn("kim@example.test", passwordOf("lee"))).User
		f.want("the address opens the earlier account", lee == kim, false)
		f.want("the earlier holder", f.session(f.signIn("kim", passwordOf("kim"))).User, kim)
	}
}

func TestSync_EmptiesTheLastGroup(t *testing.T) {
	sales := group("sales", userDN("ann"), userDN("bob"))
	f := newFixture(t, staff(sales)...)
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: 10, GroupsCreated: 1})
	f.server.set(staff()...)
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{GroupsUpdated: 1})
	f.want("members", f.members("sales"), "")
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{})
	f.server.set(staff(sales)...)
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{GroupsUpdated: 1})
	f.want("members after the group's return", f.members("sales"), "ann bob")
}

func TestSync_IncompleteResponseDeactivatesNobody(t *testing.T) {
	sales := group("sales", userDN("ann"), userDN("bob"), userDN("kim"))
	f := newFixture(t, staff(sales, user("kim"))...)
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: 11, GroupsCreated: 1})
	for _, tc := range []struct {
		text    string
		entries []entry
		faults  faults
	}{
		{"found no users", nil, faults{}},
		{"refused or broken", staff(sales), faults{down: true}},
		{"refused or broken", staff(sales), faults{secondPage: -1}},
		{"size or time limit", staff(sales), faults{secondPage: ldap.LDAPResultSizeLimitExceeded}},
		{"referral", staff(sales), faults{secondPage: ldap.LDAPResultReferral}},
		{"Busy", staff(sales), faults{secondPage: ldap.LDAPResultBusy}},
		{"page 2", staff(sales), faults{losesControl: true}},
		{"all members", staff(sales), faults{ranges: true, losesRange: true}},
		{"no valid entryUUID", staff(sales, user("kim").set("entryuuid")), faults{}},
		{"no valid uid", staff(sales, user("kim").set("uid")), faults{}},
		{"same ID", staff(sales, user("kim").set("entryuuid", "id-ann")), faults{}},
	} {
		f.server.set(tc.entries...)
		f.server.fail(tc.faults)
		if run := f.sync(chat.LDAPFailed, chat.LDAPChanges{}); !strings.Contains(encode(run), tc.text) {
			t.Errorf("got %+v, want %q", run, tc.text)
		}
		f.want(tc.text, []string{f.inactive(), f.members("sales")}, []string{"", "ann bob kim"})
	}
	f.want("audit log", f.audited(), "ldap.sync ldap.sync_stopped ldap.update")
}

func TestRun_ReportsAFailedSynchronizationUntilItsRetry(t *testing.T) {
	f := newFixture(t, staff()...)
	f.server.fail(faults{down: true})
	testutil.Run(t, f.Run)
	testutil.Eventually(t, "the job is failing", func() bool { return f.runner.State().Failures == 1 })
	testutil.Eventually(t, "the result is stored", func() bool { return must(f.status(f.ctx, place)).LastRun != nil })
	f.server.fail(faults{})
	f.advance(2 * retryInterval)
	testutil.Eventually(t, "the job has recovered", func() bool { return f.runner.State().Failures == 0 })
}

func TestSync_DryRunAndConfirmation(t *testing.T) {
	f := newFixture(t, staff()...)
	f.config.Enabled = false
	f.save()
	f.want("due while disabled", f.isDue(), false)
	f.fails(errOf(f.requestRun(f.ctx, place, chat.LDAPSyncRequest{})), problem.Conflict, "disabled")
	must(f.requestRun(f.ctx, place, chat.LDAPSyncRequest{DryRun: true}))
	testutil.Must(t, f.runIfDue(f.ctx, place))
	f.want("users to create", must(f.status(f.ctx, place)).LastDryRun.UsersCreated, 10)
	f.config.Enabled = true
	f.save()
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: 10})

	f.server.set(staff()[3:]...)
	first := f.sync(chat.LDAPNeedsConfirmation, chat.LDAPChanges{UsersDeactivated: 3})
	f.server.set(staff()[4:]...)
	must(f.requestRun(f.ctx, place, chat.LDAPSyncRequest{Confirm: first.Confirmation}))
	second := f.sync(chat.LDAPNeedsConfirmation, chat.LDAPChanges{UsersDeactivated: 4})
	f.want("deactivated without confirmation", f.inactive(), "")
	f.fails(errOf(f.requestRun(f.ctx, place, chat.LDAPSyncRequest{Confirm: first.Confirmation})), problem.Conflict, "confirm again")
	must(f.requestRun(f.ctx, place, chat.LDAPSyncRequest{Confirm: second.Confirmation}))
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersDeactivated: 4})
	f.want("deactivated", f.inactive(), "ann bob cyd dan")
}

func TestSync_NestedGroupsWithRangesAndCycles(t *testing.T) {
	f := newFixture(t, staff(
		group("sales", "UID=Ann, OU=Users, DC=test", userDN("unknown"), userDN("bob"), userDN("cyd"), groupDN("hidden")),
		group("hidden", userDN("dan"), groupDN("sales"), groupDN("hidden"), groupDN("posix")),
		group("posix", "eve"), group("empty"),
	)...)
	f.server.fail(faults{ranges: true})
	f.config.GroupFilter = "(!(cn=hidden))"
	f.save()
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: 10, GroupsCreated: 3})
	f.want("members", []string{f.members("sales"), f.members("posix")}, []string{"ann bob cyd dan eve", "eve"})
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{})
	f.syncUnchanged()
}

func TestSync_ActiveDirectoryAccountStatus(t *testing.T) {
	f := newFixture(t)
	f.config.Kind = chat.LDAPActiveDirectory
	f.save()
	serve := func(annControl, bobExpires string) {
		all := staff()
		for i, e := range all {
			e.set("objectcategory", "person").set("objectclass", "user").set("samaccountname", e["uid"]...)
			e.set("objectguid", string([]byte{0, '*', 0xf0 + byte(i)})).set("useraccountcontrol", "66048")
		}
		all[0].set("useraccountcontrol", annControl)
		all[1].set("accountexpires", bobExpires)
		f.server.set(all...)
	}
	serve("512", "9223372036854775807")
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: 10})
	const year2025 = "133801632000000000"
	serve("514", year2025)
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersDeactivated: 2})
	serve("", year2025)
	f.sync(chat.LDAPFailed, chat.LDAPChanges{})
	f.want("deactivated", f.inactive(), "ann bob")
	serve("512", "0")
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersReactivated: 2})
}

func TestSync_OneProcessAtATimeInTheServingCell(t *testing.T) {
	f := newFixture(t, staff()...)
	must(New(f.deps).claim(f.ctx, place)) // that process crashes
	testutil.Must(t, f.runIfDue(f.ctx, place))
	connections, _ := f.server.counts()
	f.want("connections during the lease", connections, 0)
	f.want("due during the lease", f.isDue(), false)
	f.advance(leaseTTL)
	f.want("due after the lease", f.isDue(), true)
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: 10})
	f.want("due after a run", f.isDue(), false)
	f.advance(defaultIntervalSeconds * time.Second)
	f.want("due after the interval", f.isDue(), true)

	testutil.Must(t, f.update(f.ctx, place, func(tx *directory.Tx, _ state) error {
		return errOf(tx.Exec(f.ctx, `UPDATE workspaces SET state = 'moved' WHERE id = $1 AND generation = $2`))
	}))
	f.want("due after a move", f.isDue(), false)
	f.fails(f.runIfDue(f.ctx, place), problem.Moved, "")
}

func TestSync_StopsWhenTheSettingsChange(t *testing.T) {
	f := newFixture(t, staff()...)
	f.config.UserFilter = "uid=ann"
	f.server.fail(faults{beforeRespond: sync.OnceFunc(f.save)})
	testutil.Must(t, f.runIfDue(f.ctx, place))
	f.want("due with the new settings", f.isDue(), true)
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: 1})
}

// BenchmarkSync_Unchanged synchronizes 50,000 users (2,000 with -short) in groups of 500 from a real slapd.
func BenchmarkSync_Unchanged(b *testing.B) {
	users, groupSize := 50_000, 500
	if testing.Short() {
		users = 2000
	}
	var ldif strings.Builder
	var members []string
	for i := range users {
		name := "user" + strconv.Itoa(i)
		ldif.WriteString(ldaptest.User(name, "User "+strconv.Itoa(i), name+"@example.test", passwordOf(name)))
		if members = append(members, ldaptest.UserDN(name)); len(members) == groupSize {
			ldif.WriteString(ldaptest.Group("team"+strconv.Itoa(i), members...))
			members = nil
		}
	}
	server, f := ldaptest.Slapd(b, ldif.String()), newFixture(b)
	f.config.URL, f.config.CA, f.config.BindDN, f.config.BindPassword = server.URL, server.CA, server.BindDN, server.BindPassword
	f.config.UserBaseDN, f.config.GroupBaseDN = ldaptest.UsersDN, ldaptest.GroupsDN
	f.save()
	began := time.Now()
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: users, GroupsCreated: users / groupSize})
	first := time.Since(began)
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{}) // replaces the first run's result
	b.ReportAllocs()
	for b.Loop() {
		f.syncUnchanged()
	}
	b.ReportMetric(first.Seconds(), "s/first-run")
}

func TestSync_DeactivatesLockedAccountsByDefault(t *testing.T) {
	f := newFixture(t, staff(user("kim"), user("lee"))...)
	f.config.DisabledFilter = ""
	f.save()
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersCreated: 12})
	locked, wrongPasswords := "000001010000Z", "20260101000000Z"
	f.server.set(staff(user("kim").set("pwdaccountlockedtime", locked), user("lee").set("pwdaccountlockedtime", wrongPasswords))...)
	f.sync(chat.LDAPSucceeded, chat.LDAPChanges{UsersDeactivated: 1})
	f.want("deactivated users", f.inactive(), "kim")
}
