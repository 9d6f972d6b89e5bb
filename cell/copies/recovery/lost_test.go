package recovery_test

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"parley/cell/change"
	"parley/cell/copies/recovery"
	"parley/cell/directory"
	"parley/cell/store/history"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// oneChannel is the log and the idempotency keys of a channel.
type oneChannel struct {
	history.Store

	changes []change.Change
}

func (o oneChannel) ReadChanges(_ context.Context, _ topology.Place, want cellapi.CopyRange) ([]change.Change, error) {
	return o.changes[want.After:want.UpTo], nil
}

func (o oneChannel) Deduped(
	_ context.Context, _ topology.ChannelRef, author topology.UserID, key string, _ time.Time,
) (history.Deduped, bool, error) {
	for _, c := range o.changes {
		if c.Author == author && c.ClientMsgID == key {
			return history.Deduped{Rev: c.Rev}, true, nil
		}
	}
	return history.Deduped{}, false, nil
}

func TestLostReader_FindsTheRetryOfARewoundPost(t *testing.T) {
	t.Parallel()
	ctx, log := t.Context(), slog.New(slog.DiscardHandler)
	d, err := directory.Open(ctx, filepath.Join(t.TempDir(), "directory.db"), time.Now, log)
	testutil.Must(t, err)
	testutil.CloseAtEnd(t, d)
	row := directory.Workspace{ID: "W1", Epoch: 1, Generation: 1, State: directory.StateOpen}
	testutil.Must(t, d.PutWorkspace(ctx, row))
	_, _, err = d.CreateChannel(ctx, row.Place(), directory.Channel{ID: "C1", Name: "general"}, nil)
	testutil.Must(t, err)

	rewound := &recovery.Rewound{Dir: filepath.Join(t.TempDir(), "rewound"), Directory: d, Log: log}
	testutil.Must(t, rewound.Keep(ctx, row, map[topology.ChannelID][]change.Change{"C1": {
		{Kind: change.Message, Rev: 1, ID: "M1", Author: "U1", ClientMsgID: "a"},
		{Kind: change.Message, Rev: 2, ID: "M2", Author: "U2", ClientMsgID: "a"},
		{Kind: change.Reply, Rev: 3, ID: "M3", Author: "U1", ClientMsgID: "b"},
	}}, nil))
	primary := oneChannel{changes: []change.Change{
		{Kind: change.Reacted, Rev: 1, Author: "U1", ClientMsgID: "b"},
		{Kind: change.Message, Rev: 2, ID: "M9", Author: "U1", ClientMsgID: "a"},
	}}
	reader := recovery.LostReader{Directory: d, Log: primary, History: primary, Rewound: rewound}
	kept, err := reader.Read(ctx, row.ID, cellapi.LostRewound, cellapi.LostRequest{})
	testutil.Must(t, err)
	in := cellapi.LostRequest{Generation: 1}
	for _, c := range kept.Changes {
		in.Posts = append(in.Posts, cellapi.PostKey{Channel: c.ChannelID, Author: c.AuthorID, ClientMsgID: c.ClientMsgID})
	}
	out, err := reader.Read(ctx, row.ID, cellapi.LostDeleted, in)
	if err != nil || !slices.Equal(out.Retries, []topology.MessageID{"M9", "", ""}) {
		t.Errorf("got %q and error %v", out.Retries, err)
	}
}
