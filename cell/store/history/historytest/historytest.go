// Package historytest is the conformance suite for history.Store drivers.
//
//nolint:gosec // test values are too small to overflow
package historytest

import (
	"context"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"parley/cell/store/history"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// Instance is a store under test. It starts empty.
type Instance interface {
	// Store returns the driver. After Crash it returns a new one.
	Store() history.Store
	// Crash stops the driver abruptly, like kill -9 or a power failure, and reopens the store.
	Crash() error
	// Sweep lets the driver delete data that has expired at now.
	Sweep(ctx context.Context, now time.Time) error
	// Close releases all resources.
	Close() error
}

// Harness creates an Instance.
type Harness func() (Instance, error)

// Run runs the conformance suite. Each subtest is named after the clause it tests.
func Run(t *testing.T, h Harness) {
	t.Helper()
	for _, s := range []struct {
		name string
		run  func(*testing.T, Instance)
	}{
		{"C1_ApplyIsIdempotent", applyIsIdempotent},
		{"C1_GapIsRejected", gapIsRejected},
		{"C1_ManyChannelsInOneCall", manyChannels},
		{"C1_ConcurrentOverlaps", concurrentOverlaps},
		{"C2_CrashKeepsCheckpointedRows", crashKeepsCheckpointedRows},
		{"C3_EmittedIsMonotonic", emittedIsMonotonic},
		{"C3_SetEmittedPersistsApplied", setEmittedPersistsApplied},
		{"C3_EmittedAndApplyAreIndependent", emittedAndApply},
		{"C4_Pages", pages},
		{"C4_PageSeesWholeBatchesOnly", pageSeesWholeBatches},
		{"C5_Threads", threads},
		{"C6_Get", get},
		{"C7_DedupeWindow", dedupeWindow},
		{"C7_DedupeKeyIsPerAuthorAndChannel", dedupeScope},
		{"C7_SweepKeepsTheWindow", sweepKeepsWindow},
		{"C8_C9_AmendmentsAndIndexes", amendments},
		{"C8_LateBroadcastMarksItsReply", lateBroadcast},
		{"C10_TombstonesReplaceBodies", tombstones},
		{"C12_TombstonesWithoutChanges", tombstonesWithoutChanges},
		{"C8_FilesAreKeptUntilDeletion", files},
		{"C8_RichContentFollowsTheText", richContent},
		{"C10_C11_ExpiryErasesTextAndKeepsItsBound", expiry},
		{"NoLeakBetweenPartitions", partitionsAreIsolated},
	} {
		t.Run(s.name, func(t *testing.T) { s.run(t, testutil.Open(t, h)) })
	}
	t.Run("Model", func(t *testing.T) { runModel(t, h) })
}

func ref(ws topology.WorkspaceID, g topology.Generation, ch topology.ChannelID) topology.ChannelRef {
	return topology.ChannelRef{Workspace: ws, Generation: g, Channel: ch}
}

// general returns the channel that most tests use.
func general() topology.ChannelRef {
	return ref("W01ARZ3NDEKTSV4RRFFQ69G5FAV", 1, "C01ARZ3NDEKTSV4RRFFQ69G5FAV")
}

func apply(t testutil.TB, s history.Store, bs ...history.Batch) {
	t.Helper()
	testutil.Mustf(t, s.Apply(context.Background(), bs), "Apply")
}

func checkpoint(t testutil.TB, s history.Store, ch topology.ChannelRef) history.Checkpoint {
	t.Helper()
	m, err := s.Mark(context.Background(), ch)
	testutil.Mustf(t, err, "Mark")
	return m
}

func wantMark(t testutil.TB, s history.Store, ch topology.ChannelRef, want history.Checkpoint) {
	t.Helper()
	if d := cmp.Diff(want, checkpoint(t, s, ch)); d != "" {
		t.Fatalf("checkpoint (-want +got):\n%s", d)
	}
}

func wantPage(t testutil.TB, s history.Store, ch topology.ChannelRef, q history.PageQuery, v view) {
	t.Helper()
	got, err := s.Page(context.Background(), ch, q)
	testutil.Mustf(t, err, "Page(%+v)", q)
	if d := cmp.Diff(v.page(q), got, cmpopts.EquateEmpty()); d != "" {
		t.Fatalf("Page(%+v) (-want +got):\n%s", q, d)
	}
}

func wantThread(t testutil.TB, s history.Store, ch topology.ChannelRef, root, after topology.Seq, limit int, v view) {
	t.Helper()
	got, err := s.Thread(context.Background(), ch, root, after, limit)
	testutil.Mustf(t, err, "Thread(%d, after %d)", root, after)
	if d := cmp.Diff(v.thread(root, after, limit), got, cmpopts.EquateEmpty()); d != "" {
		t.Fatalf("Thread(%d, after %d, limit %d) (-want +got):\n%s", root, after, limit, d)
	}
}

func wantGet(t testutil.TB, s history.Store, ch topology.ChannelRef, seq topology.Seq, v view) {
	t.Helper()
	got, err := s.Get(context.Background(), ch, seq)
	if seq == 0 || int(seq) > len(v.messages) {
		if !problem.Is(err, problem.NotFound) {
			t.Fatalf("Get(%d) = %v, %v; want kind not_found", seq, got, err)
		}
		return
	}
	testutil.Mustf(t, err, "Get(%d)", seq)
	if d := cmp.Diff(v.messages[seq-1], got, cmpopts.EquateEmpty()); d != "" {
		t.Fatalf("Get(%d) (-want +got):\n%s", seq, d)
	}
}

func wantDeduped(t testutil.TB, s history.Store, ch topology.ChannelRef, k dedupeKey, now time.Time, want history.Deduped, found bool) {
	t.Helper()
	got, ok, err := s.Deduped(context.Background(), ch, k.author, k.key, now)
	testutil.Mustf(t, err, "Deduped(%v)", k)
	if ok != found {
		t.Fatalf("Deduped(%v) at %v: found = %v, want %v", k, now, ok, found)
	}
	if d := cmp.Diff(want, got); found && d != "" {
		t.Fatalf("Deduped(%v) (-want +got):\n%s", k, d)
	}
}

// wantRows checks that the store has the model's messages and replies. It allows additional newer
// ones, which a crash may leave behind.
func wantRows(t testutil.TB, s history.Store, ch topology.ChannelRef, v view) {
	t.Helper()
	bodies := cmpopts.IgnoreFields(history.Message{}, "ReplyCount", "LastReplyTS") // these may include newer replies
	got, err := s.Page(context.Background(), ch, history.PageQuery{Forward: true, Limit: len(v.messages)})
	testutil.Mustf(t, err, "Page")
	if d := cmp.Diff(v.messages, got, bodies, cmpopts.EquateEmpty()); d != "" {
		t.Fatalf("messages up to the checkpoint (-want +got):\n%s", d)
	}
	for root, replies := range v.threads {
		wantThread(t, s, ch, root, 0, len(replies), v)
	}
}

// wantView compares all of a channel's stored data, except Checkpoint.Emitted, with the model.
func wantView(t testutil.TB, s history.Store, ch topology.ChannelRef, v view) {
	t.Helper()
	got := checkpoint(t, s, ch)
	got.Emitted = 0
	if d := cmp.Diff(v.checkpoint, got); d != "" {
		t.Fatalf("checkpoint (-want +got):\n%s", d)
	}
	all := len(v.messages) + 1
	wantPage(t, s, ch, history.PageQuery{Limit: all}, v)
	wantPage(t, s, ch, history.PageQuery{Forward: true, Limit: all}, v)
	for seq := topology.Seq(0); seq <= topology.Seq(all); seq++ {
		wantGet(t, s, ch, seq, v)
		wantThread(t, s, ch, seq, 0, len(v.threads[seq])+1, v)
	}
	for k, d := range v.keys {
		wantDeduped(t, s, ch, k, at(d.TS), d, true)
	}
}

// at converts a timestamp in µs to a time.Time.
func at(us int64) time.Time { return time.UnixMicro(us) }
