// Package directorytest is the conformance suite for directory.Directory. It tests each clause of
// the contract against a database.
package directorytest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// Instance is one directory under test, initially empty.
type Instance interface {
	// Directory returns the current directory, which Crash replaces. Successive calls may return
	// different processes' directories on one database; the contract applies to all of them
	// together.
	Directory() *directory.Directory
	// Crash stops the directory abruptly, like kill -9 or a power failure, and reopens it. No calls
	// are in flight at that time.
	Crash() error
	// Close releases everything.
	Close() error
}

// Harness creates an instance that uses the given clock.
type Harness func(now func() time.Time) (Instance, error)

// Run runs the conformance suite. Each subtest is named after the clause that it covers.
//
//nolint:funlen // one line per subtest
func Run(t *testing.T, h Harness) {
	t.Helper()
	for _, s := range []struct {
		name string
		run  func(*testing.T, *fixture)
	}{
		{"C1_Workspaces", workspaces},
		{"C1_D3_EpochNeverGoesBack", epochNeverGoesBack},
		{"C1_D3_EpochsRace", epochsRace},
		{"C2_D1_ClosedIsRefused", closedRejectsWrites},
		{"C2_D1_NothingIsWrittenAfterClosing", noWritesAfterFence},
		{"C2_WorkspacesAreIsolated", workspacesAreIsolated},
		{"C3_PutUsersIsIdempotent", putUsers},
		{"C3_PutUsersIsAllOrNothing", putUsersAllOrNothing},
		{"C3_UsersByOrigin", usersByOrigin},
		{"C3_PutPeopleIsAtomic", putPeopleIsAtomic},
		{"C3_NameCollisions", nameCollisions},
		{"C3_UsersByName", usersByName},
		{"C3_NameFolding", nameFolding},
		{"C3_FindUsers", findUsers},
		{"C3_C19_FindUsersFromOlderCell", findUsersFromOlderCell},
		{"C3_C19_Profiles", profiles},
		{"C4_CreateChannel", createChannel},
		{"C4_CreateChannelConflict", createChannelConflict},
		{"C4_Importing", importing},
		{"C4_Imports", imports},
		{"C4_ImportedConversations", importedConversations},
		{"C4_ConversationsAreUnique", conversationsAreUnique},
		{"C4_ChannelSettings", channelSettings},
		{"C4_C19_BookmarksAndConversion", bookmarksAndConversion},
		{"C5_C19_ChannelNotices", channelNotices},
		{"C5_ArchiveNoticesOfALargeChannel", sharedArchiveNotices},
		{"C9_SortedUsers", sortedUsers},
		{"C9_SortedUsersOfMany", sortedUsersOfMany},
		{"C9_C19_SortedUsersAreCopied", sortedUsersAreCopied},
		{"C7_D2_LeavingManyChannels", leavingManyChannels},
		{"C7_ConversationsOpenAndClose", conversationsOpenAndClose},
		{"C5_Members", members},
		{"C5_D2_RejectedWritesHaveNoEffect", rejectedWritesHaveNoEffect},
		{"C6_OutboxOrder", outboxOrder},
		{"C6_OutboxDoneUpdatesItsOwnRows", outboxDoneUpdatesOwnRows},
		{"C6_OutboxOmitsClosedWorkspaces", outboxClosed},
		{"C7_D2_UserChangesAreDense", userChangesAreDense},
		{"C8_ListChannels", listChannels},
		{"C9_Pages", pages},
		{"C9_LimitsAndCursorsAreBounded", bounds},
		{"C10_AckedWritesSurviveCrash", ackedWritesSurviveCrash},
		{"C11_ConcurrentWriters", concurrentWriters},
		{"C11_ReadersSeeWholeTransactions", readersSeeWhole},
		{"C11_ReadYourWrites", readYourWrites},
		{"C11_ConcurrentLookups", concurrentLookups},
		{"C12_CanceledContext", canceledContext},
		{"C13_TextIsChecked", textIsChecked},
		{"C14_Lease", lease},
		{"C14_LeaseIsExclusive", leaseIsExclusive},
		{"C15_DeleteChannel", deleteChannel},
		{"C15_ADeletionMayBeRefused", deletionRefused},
		{"C16_C17_DeleteWorkspace", deleteWorkspace},
		{"C18_MovesInOrder", movesInOrder},
		{"C18_D1_ClosingRejectsWrites", closingRejectsWrites},
		{"C19_Copies", copies},
		{"C19_CopiesAreClaimed", copiesAreClaimed},
		{"C19_CopiesBack", copiesBack},
		{"C20_AccountStatus", accountStatus},
		{"C21_SignIns", signIns},
		{"C21_LinksAreUsedOnce", linksAreUsedOnce},
		{"C21_SignInRevocation", signInRevocation},
		{"C21_TerminalLogins", terminalLogins},
		{"C21_SSOProvider", ssoProvider},
		{"C21_SSOIdentities", ssoIdentities},
		{"C21_SecretsAreNotStored", secretsAreNotStored},
		{"C19_AccountsAreCopied", accountsAreCopied},
		{"UnverifiedAddressesAreNotTrusted", unverifiedAddressesAreNotTrusted},
		{"C21_SignInPolicy", signInPolicy},
		{"UserGroups", userGroups},
		{"UserGroups_MentionIndexIsCached", mentionIndexIsCached},
		{"C19_LongRowsAreCopiedInPages", longRowsAreCopiedInPages},
		{"C19_EmojiAreCopied", emojiAreCopied},
		{"C19_C22_ChunksAreCopied", chunksAreCopied},
		{"C23_LastOwnerRemains", lastOwnerRemains},
		{"C23_GuestVisibility", guestVisibility},
		{"C23_FilterUsers", filterUsers},
		{"C24_AuditLog", auditLog},
		{"C25_AssignmentBatches", assignmentBatches},
		{"C25_PromotionInTwoSteps", withPair(h, promotionInTwoSteps)},
		{"C25_RetainedCopies", retainedCopies},
		{"C25_C18_Swaps", withPair(h, swaps)},
		{"C25_C26_Rewinds", withPair(h, rewinds)},
		{"C26_JournalKeepsCopyEqual", withPair(h, journalKeepsCopyEqual)},
		{"C26_PrefetchedUsersStayCurrent", withPair(h, prefetchedUsersStayCurrent)},
		{"C26_JournalIsOneSnapshot", withPair(h, journalIsOneSnapshot)},
		{"C26_JournalCarriesDeletions", withPair(h, journalCarriesDeletions)},
		{"C26_JournalGaps", journalGaps},
		{"ProvisioningQueries", provisioningQueries},
		{"ProvisioningMoves", provisioningMoves},
		{"ProvisioningFailsOver", withPair(h, provisioningFailsOver)},
		{"C27_OutboxIsPromoted", withPair(h, outboxIsPromoted)},
		{"C28_D4_TransactionsWait", transactionsWait},
		{"C28_BackgroundWorkDoesNotWait", backgroundWorkDoesNotWait},
		{"Restore_Aborts", restoreAborts},
		{"Restore_KeepsStandby", restoreKeepsStandby},
		{"Restore_Finishes", restoreFinishes},
		{"C19_C23_C24_RolesMove", rolesMove},
		{"Model", runModel},
	} {
		t.Run(s.name, func(t *testing.T) { s.run(t, newFixture(t, h)) })
	}
}

// start is the initial time of the tests' fake clock.
var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC) //nolint:gochecknoglobals // a constant

// fixture is a directory with workspace W1 open.
type fixture struct {
	Instance
	place topology.Place
}

func newFixture(t *testing.T, h Harness) *fixture {
	t.Helper()
	in, err := h(func() time.Time { return start })
	testutil.Must(t, err)
	testutil.CloseAtEnd(t, in)
	w := &fixture{Instance: in, place: topology.Place{Workspace: "W1", Generation: 1}}
	w.open(t, w.place, 1)
	return w
}

func bg() context.Context { return context.Background() }

func (w *fixture) open(t testutil.TB, p topology.Place, epoch topology.Epoch) {
	t.Helper()
	w.put(t, p, epoch, directory.StateOpen)
}

func (w *fixture) put(t testutil.TB, p topology.Place, epoch topology.Epoch, s directory.State) {
	t.Helper()
	err := w.Directory().PutWorkspace(bg(), directory.Workspace{
		ID: p.Workspace, Epoch: epoch, Generation: p.Generation, State: s, Slug: "slug", Name: "Name",
	})
	testutil.Mustf(t, err, "PutWorkspace")
}

// addUsers creates users with names derived from their IDs.
func (w *fixture) addUsers(t testutil.TB, p topology.Place, us ...topology.UserID) {
	t.Helper()
	rows := make([]directory.User, len(us))
	for i, u := range us {
		rows[i] = directory.User{ID: u, Name: "name-" + string(u), DisplayName: "The " + string(u)}
	}
	if _, err := w.Directory().PutUsers(bg(), p, rows); err != nil {
		t.Fatalf("PutUsers: %v", err)
	}
}

// channel creates a channel with a name derived from its ID.
func (w *fixture) channel(t testutil.TB, p topology.Place, ch topology.ChannelID, us ...topology.UserID) directory.Entry {
	t.Helper()
	_, e, err := w.Directory().CreateChannel(bg(), p, directory.Channel{ID: ch, Name: "name-" + string(ch), CreatedBy: "U1", CreatedTS: 7}, us)
	testutil.Mustf(t, err, "CreateChannel(%s)", ch)
	return e
}

func (w *fixture) add(t testutil.TB, p topology.Place, ch topology.ChannelID, us ...topology.UserID) directory.Entry {
	t.Helper()
	e, err := w.Directory().AddMembers(bg(), p, ch, us, "U1", start)
	testutil.Mustf(t, err, "AddMembers(%s, %v)", ch, us)
	return e
}

func (w *fixture) remove(t testutil.TB, p topology.Place, ch topology.ChannelID, u topology.UserID) directory.Entry {
	t.Helper()
	e, err := w.Directory().RemoveMember(bg(), p, ch, u, "U1", start)
	testutil.Mustf(t, err, "RemoveMember(%s, %s)", ch, u)
	return e
}

func wantKind(t testutil.TB, what string, err error, k problem.Kind) {
	t.Helper()
	if !problem.Is(err, k) {
		t.Fatalf("%s: err = %v, want kind %s", what, err, k)
	}
}

func want(t testutil.TB, what string, want, got any) {
	t.Helper()
	if d := cmp.Diff(want, got, cmpopts.EquateEmpty()); d != "" {
		t.Fatalf("%s (-want +got):\n%s", what, d)
	}
}

// snapshot is everything that can be read from one workspace generation.
type snapshot struct {
	Users    []directory.User
	Channels []directory.Channel
	Members  map[topology.ChannelID][]topology.UserID
	Counts   map[topology.ChannelID]int
	URevs    map[topology.UserID]topology.URev
	Changes  map[topology.UserID][]directory.UserChange
	Of       map[topology.UserID][]directory.Membership
	Outbox   map[topology.ChannelID][]directory.Entry
}

// allRows is a page limit larger than any test's row count.
const allRows = 1000

func (w *fixture) snapshot(t testutil.TB, p topology.Place) snapshot {
	t.Helper()
	d := w.Directory()
	s := snapshot{
		Members: map[topology.ChannelID][]topology.UserID{}, Counts: map[topology.ChannelID]int{},
		Changes: map[topology.UserID][]directory.UserChange{}, Of: map[topology.UserID][]directory.Membership{},
		Outbox: map[topology.ChannelID][]directory.Entry{},
	}
	var err error
	check := func() {
		t.Helper()
		testutil.Mustf(t, err, "read")
	}
	s.Users, err = d.Users(bg(), p, "", allRows)
	check()
	s.Channels, err = d.ListChannels(bg(), p, "", true, "", allRows)
	check()
	for _, c := range s.Channels {
		s.Members[c.ID], err = d.Members(bg(), p, c.ID, "", allRows)
		check()
		s.Counts[c.ID], err = d.MemberCount(bg(), p, c.ID)
		check()
		s.Outbox[c.ID], err = d.OutboxOf(bg(), p, c.ID, 1<<62, allRows)
		check()
	}
	var us []topology.UserID
	for _, u := range s.Users {
		us = append(us, u.ID)
		s.Changes[u.ID], err = d.UserChanges(bg(), p, u.ID, 0, allRows)
		check()
		s.Of[u.ID], err = d.ChannelsOf(bg(), p, u.ID)
		check()
	}
	s.URevs, err = d.URevs(bg(), p, us)
	check()
	return s
}

// consistent checks invariant D2 across the snapshot's rows.
func (s snapshot) consistent(t testutil.TB) {
	t.Helper()
	has := map[topology.UserID][]topology.ChannelID{}
	for ch, us := range s.Members {
		if s.Counts[ch] != len(us) {
			t.Fatalf("%s has member count %d, but members %v", ch, s.Counts[ch], us)
		}
		for _, u := range us {
			has[u] = append(has[u], ch)
		}
	}
	for _, u := range s.Users {
		in := s.replayChanges(t, u.ID)
		var of []topology.ChannelID
		for _, m := range s.Of[u.ID] {
			of = append(of, m.Channel)
			if !in[m.Channel] {
				t.Fatalf("%s is a member of %s, but the user's change list does not show it", u.ID, m.Channel)
			}
		}
		slices.Sort(has[u.ID])
		want(t, fmt.Sprintf("channels of %s", u.ID), has[u.ID], of)
	}
}

// replayChanges returns a user's channels according to their change list. It checks that urevs have
// no gaps and that joins and leaves alternate.
func (s snapshot) replayChanges(t testutil.TB, u topology.UserID) map[topology.ChannelID]bool {
	t.Helper()
	cs := s.Changes[u]
	if s.URevs[u] != topology.URev(len(cs)) {
		t.Fatalf("%s is at urev %d with %d changes", u, s.URevs[u], len(cs))
	}
	in := map[topology.ChannelID]bool{}
	for i, c := range cs {
		if int(c.URev) != i+1 { //nolint:gosec // urevs in tests are small
			t.Fatalf("%s: change %d has urev %d", u, i, c.URev)
		}
		if in[c.Channel] == (c.Kind == directory.Gained) {
			t.Fatalf("%s: urev %d repeats change %s for channel %s", u, c.URev, c.Kind, c.Channel)
		}
		in[c.Channel] = c.Kind == directory.Gained
	}
	return in
}
