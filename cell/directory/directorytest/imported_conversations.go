package directorytest

import (
	"slices"
	"testing"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
)

func importedConversations(t *testing.T, w *fixture) {
	t.Helper()
	d, us, ids := w.Directory(), []topology.UserID{"U2", "U1"}, []topology.ChannelID{"C1", "C2"}
	w.addUsers(t, w.place, us...)
	for _, id := range ids {
		ref := topology.ChannelRef{Place: w.place, Channel: id}
		_, _, err := d.CreateChannel(bg(), w.place, directory.Channel{ID: id, Name: "staged", Private: true, Importing: true, ImportDigest: "d"}, nil)
		want(t, "CreateChannel", nil, err)
		wantKind(t, "an unknown user", d.FinishDirectImport(bg(), ref, []topology.UserID{"U9"}, 5, 3), problem.Invalid)
		want(t, "FinishDirectImport", nil, d.FinishDirectImport(bg(), ref, us, 5, 3))
		want(t, "a retry", nil, d.FinishDirectImport(bg(), ref, us, 9, 7))
		wantKind(t, "other members", d.FinishDirectImport(bg(), ref, us[:1], 5, 3), problem.NotFound)
		m, _, err := d.Member(bg(), w.place, id, "U1")
		want(t, "Member", nil, err)
		want(t, "the membership", directory.Membership{Channel: id, JoinedRev: 5, JoinedSeq: 3, Direct: true, Closed: true, ClosedRev: 5, ClosedSeq: 3}, m)
	}
	rows, err := d.ChannelsAfter(bg(), w.place, "", allRows)
	if err != nil || len(rows) != 2 || rows[0].Name != directory.ConversationName(us) || rows[0].Archived || !rows[1].Archived {
		t.Fatalf("ChannelsAfter = %+v, %v", rows, err)
	}
	found, err := d.ConversationsBetween(bg(), w.place, us)
	want(t, "ConversationsBetween", nil, err)
	slices.Sort(found)
	want(t, "the conversations", ids, found)
}
